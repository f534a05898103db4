//! The certificate of a witness, as an administrator pastes it.

use management::setup::witness::WitnessCertificate;

fn certificate(key: &str) -> String {
    let identity = format!("server={}\nhostname=third\nboot=1f\nmac=52:54:00:aa:bb:01", "ab".repeat(32));
    format!(
        "-----BEGIN CLUSTER WITNESS-----\ncluster=a\n{identity}\nauthority=QQ==\n{key}-----END CLUSTER WITNESS-----\n"
    )
}

pub(crate) fn samples() -> Vec<String> {
    vec![large(1), large(3)]
}

/// The kind of line break does not matter, and nothing but base64 reaches the decoder.
pub(crate) fn check(text: &str) {
    let read = |text: String| WitnessCertificate { text }.contents().ok().map(|it| (it.identity, it.authority, it.key));
    let Some(found) = read(text.to_owned()) else { return };
    assert!(found.1.bytes().chain(found.2.bytes()).all(|byte| byte.is_ascii_graphic()), "{text:?}");
    assert_eq!(read(text.replace('\n', "\t")), Some(found), "{text:?}");
}

pub(crate) fn large(parts: usize) -> String {
    certificate(&"key=QUJD\n".repeat(parts))
}
