//! The placeholders for passwords in luci's text editor.

use luci::secrets::{mark, put_back};

/// The prefix of placeholders; a text that already contains it can be refused.
const MARK: &str = "[secret ";

pub(crate) fn check(text: &str) {
    let marked = mark(text);
    match put_back(&marked, text) {
        Ok(restored) => assert_eq!(restored, text, "the secrets are not put back"),
        Err(error) => assert!(text.contains(MARK), "{error}\n{marked}"),
    }
    // A text that somebody else wrote, or that is older.
    let _ = put_back(text, &marked);
    let _ = put_back(text, crate::conf::samples().first().map_or("", String::as_str));
}

pub(crate) fn large(parts: usize) -> String {
    (0..parts).map(|part| format!("<fencedevice name=\"d{part}\" agent=\"fence_apc\" passwd=\"p{part}\"/>\n")).collect()
}
