//! Decodes a cluster.conf from the encodings that editors use: UTF-8, UTF-16, UTF-32, or Latin-1 if the XML declaration
//! specifies it.
//!
//! Called wherever the file is read from disk. UTF-8 input is kept byte for byte, because members compare its digest.
//! Output is always UTF-8.

use thiserror::Error;

/// A file that is not text in any supported encoding.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}: byte 0x{byte:02X} is not valid UTF-8; convert the file with: iconv -f {from} -t UTF-8")]
pub struct NotText {
    pub line: usize,
    pub byte: u8,
    /// The probable encoding, by its iconv name.
    pub from: String,
}

/// Single-byte encodings.
const LATIN: [&str; 5] = ["iso-8859-1", "latin1", "latin-1", "windows-1252", "cp1252"];

/// The Windows characters that replace Latin-1's control characters, from 0x80.
const WINDOWS: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}', '‘', '’',
    '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// The text of a file.
pub fn decode(bytes: Vec<u8>) -> Result<String, NotText> {
    if let Some(text) = decode_utf32(&bytes).or_else(|| decode_utf16(&bytes)) {
        return Ok(declared_as_utf8(&text));
    }
    let error = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    let valid = error.utf8_error().valid_up_to();
    let bytes = error.into_bytes();
    // The declaration is ASCII.
    let declared = declaration(&String::from_utf8_lossy(&bytes[..valid])).map(|(_, name)| name.to_ascii_lowercase());
    match declared {
        Some(name) if LATIN.contains(&name.as_str()) => {
            let character = |byte: &u8| match byte {
                0x80..=0x9f => WINDOWS[usize::from(byte - 0x80)],
                byte => char::from(*byte),
            };
            Ok(declared_as_utf8(&bytes.iter().map(character).collect::<String>()))
        }
        declared => Err(NotText {
            line: bytes[..valid].iter().filter(|byte| **byte == b'\n').count() + 1,
            byte: bytes[valid],
            from: declared.filter(|name| name != "utf-8").unwrap_or_else(|| "ISO-8859-1".to_owned()).to_uppercase(),
        }),
    }
}

/// `None` if the input is not UTF-32. Its byte order mark starts like that of UTF-16.
fn decode_utf32(bytes: &[u8]) -> Option<String> {
    let (is_little, body) = match bytes {
        [0xff, 0xfe, 0, 0, rest @ ..] => (true, rest),
        [0, 0, 0xfe, 0xff, rest @ ..] => (false, rest),
        [b'<', 0, 0, 0, ..] => (true, bytes),
        [0, 0, 0, b'<', ..] => (false, bytes),
        _ => return None,
    };
    let read = if is_little { u32::from_le_bytes } else { u32::from_be_bytes };
    body.as_chunks().0.iter().map(|&unit| char::from_u32(read(unit))).collect()
}

/// `None` if the input is not UTF-16. Without a byte order mark, the zero byte next to the leading `<` identifies it.
fn decode_utf16(bytes: &[u8]) -> Option<String> {
    let (is_little, body) = match bytes {
        [0xff, 0xfe, rest @ ..] => (true, rest),
        [0xfe, 0xff, rest @ ..] => (false, rest),
        [b'<', 0, ..] => (true, bytes),
        [0, b'<', ..] => (false, bytes),
        _ => return None,
    };
    let read = if is_little { u16::from_le_bytes } else { u16::from_be_bytes };
    let units = body.as_chunks().0.iter().map(|&pair| read(pair));
    char::decode_utf16(units).collect::<Result<String, _>>().ok()
}

/// The position and name of the encoding in the XML declaration.
fn declaration(text: &str) -> Option<(std::ops::Range<usize>, &str)> {
    let head = &text[..text.find("?>").filter(|_| text.starts_with("<?xml"))?];
    let at = head.find("encoding")? + "encoding".len();
    let open = at + head[at..].find(['"', '\''])?;
    let quote = head[open..].chars().next()?;
    let start = open + 1;
    let end = start + head[start..].find(quote)?;
    Some((start..end, &text[start..end]))
}

/// The text with its XML declaration adjusted for UTF-8.
pub fn declared_as_utf8(text: &str) -> String {
    match declaration(text) {
        Some((place, name)) if !name.eq_ignore_ascii_case("utf-8") => {
            format!("{}UTF-8{}", &text[..place.start], &text[place.end..])
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<cluster name=\"é\"/>\n";

    fn latin(text: &str) -> Vec<u8> {
        text.chars().map(|c| u8::try_from(u32::from(c)).unwrap()).collect()
    }

    #[test]
    fn supported_encodings_decode_to_same_text() {
        assert_eq!(decode(CLEAN.into()).as_deref(), Ok(CLEAN));
        assert_eq!(decode(latin(&CLEAN.replace("UTF-8", "ISO-8859-1"))).as_deref(), Ok(CLEAN));
        let units = || CLEAN.replace("UTF-8", "UTF-16").encode_utf16().collect::<Vec<u16>>();
        let little: Vec<u8> = units().into_iter().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = [0xfe, 0xff].into_iter().chain(units().into_iter().flat_map(u16::to_be_bytes)).collect();
        assert_eq!(decode(little).as_deref(), Ok(CLEAN));
        assert_eq!(decode(big).as_deref(), Ok(CLEAN));
        let units = || CLEAN.replace("UTF-8", "UTF-32").chars().map(u32::from).collect::<Vec<u32>>();
        let little: Vec<u8> =
            [0xff, 0xfe, 0, 0].into_iter().chain(units().into_iter().flat_map(u32::to_le_bytes)).collect();
        let big: Vec<u8> = units().into_iter().flat_map(u32::to_be_bytes).collect();
        assert_eq!(decode(little).as_deref(), Ok(CLEAN));
        assert_eq!(decode(big).as_deref(), Ok(CLEAN));
    }

    #[test]
    fn utf_8_is_unchanged_regardless_of_declaration() {
        let text = "<?xml version='1.0' encoding='ISO-8859-1'?><cluster/>";
        assert_eq!(decode(text.into()).as_deref(), Ok(text));
    }

    #[test]
    fn undeclared_encoding_is_reported_with_line_and_remedy() {
        let error = decode(latin(CLEAN)).unwrap_err().to_string();
        assert_eq!(error, "line 2: byte 0xE9 is not valid UTF-8; convert the file with: iconv -f ISO-8859-1 -t UTF-8");
    }
}
