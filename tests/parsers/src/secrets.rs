//! The placeholders for passwords in luci's text editor.

use std::sync::LazyLock;

use luci::secrets::{mark, put_back};

/// The prefix of placeholders; a text that already contains it can be refused.
const MARK: &str = "[secret ";

static OTHER: LazyLock<String> = LazyLock::new(|| crate::conf::samples().into_iter().next().unwrap_or_default());

pub(crate) fn check(text: &str) {
    let marked = mark(text);
    match put_back(&marked, text) {
        Ok(restored) => assert_eq!(restored, text, "the secrets are not put back"),
        Err(error) => assert!(text.contains(MARK), "{error}\n{marked}"),
    }
    // A text that somebody else wrote, or that is older.
    let _ = put_back(text, &marked);
    let _ = put_back(text, &OTHER);
}

pub(crate) fn large(parts: usize) -> String {
    (0..parts).map(|part| format!("<fencedevice name=\"d{part}\" agent=\"fence_apc\" passwd=\"p{part}\"/>\n")).collect()
}
