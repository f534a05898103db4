//! The certificate that a server sends. Each character of a text stands for one byte.

pub(crate) fn samples() -> Vec<String> {
    [1, 40, 100].map(large).to_vec()
}

/// An upgraded certificate has gained only its version, and is left as it is.
pub(crate) fn check(text: &str) {
    let bytes = Vec::from_iter(text.chars().map(|letter| u32::from(letter).to_le_bytes()[0]));
    let Some(upgraded) = pinning::version1::upgraded(&bytes) else { return };
    assert!(upgraded.len() <= bytes.len() + 7, "{bytes:?}");
    assert!(upgraded.windows(6).take(9).any(|part| part == [0xa0, 3, 2, 1, 2, 2]), "{bytes:?}");
    assert_eq!(pinning::version1::upgraded(&upgraded), None, "{bytes:?}");
}

pub(crate) fn large(parts: usize) -> String {
    let sequence = |content: Vec<u8>| {
        let length = match u16::try_from(content.len()).unwrap_or(u16::MAX).to_be_bytes() {
            [0, short @ ..=0x7f] => vec![short],
            [0, low] => vec![0x81, low],
            [high, low] => vec![0x82, high, low],
        };
        [vec![0x30], length, content].concat()
    };
    let signed = sequence([2, 1, 7].repeat(parts));
    sequence([signed, b"signature".to_vec()].concat()).into_iter().map(char::from).collect()
}
