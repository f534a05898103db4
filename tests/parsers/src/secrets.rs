//! The placeholders for passwords in luci's text editor.

use std::sync::LazyLock;

use management::formats::secret_marks::{mark, put_back};
use model::conf::changes::diff::{diff, line_diff};
use model::conf::secrets::masking::{MASK, find, is_secret, mask_text};
use model::conf::secrets::sealed::referred;
use model::conf::{Document, load, load_view};

/// The prefix of placeholders; a text that already contains it can be refused.
const MARK: &str = "[secret ";

/// A password that is easy to find.
const CANARY: &str = "canary-7f3a";

static OTHER: LazyLock<String> = LazyLock::new(|| crate::files("tests/fixtures/conf", "two-node-apache.conf").concat());

/// Text that resembles the start of a secret, before a real one.
const LOOKALIKES: &str = r#"<cluster><!-- passwd=" --><a passwd="1"/><b options="--password=" passwd="2"/>
key=" <c key="3"/><d note="pass='" pass="it's 4"/></cluster>"#;

pub(crate) fn samples() -> Vec<String> {
    crate::conf::samples().into_iter().chain([LOOKALIKES.to_owned()]).collect()
}

pub(crate) fn check(text: &str) {
    let marked = mark(text);
    if let Some(count) = secrets(text).map(|all| all.len()) {
        for (hidden, mask) in [(&marked, MARK), (&mask_text(text), MASK)] {
            let shown = secrets(hidden).unwrap_or_default();
            let masks = shown.iter().filter(|value| value.starts_with(mask)).count();
            assert!(masks >= count && masks == shown.len(), "a secret is not hidden:\n{hidden}");
        }
        // Not if a value contains something like a secret: other values are shown.
        if count > 0 && count == find(text).len() && !text.contains(MASK) && !text.contains(CANARY) {
            check_reports(&mask_text(text).replace(MASK, CANARY));
        }
    }
    match put_back(&marked, text) {
        Ok(restored) => assert_eq!(restored, text, "the secrets are not put back"),
        Err(error) => assert!(text.contains(MARK), "{error}\n{marked}"),
    }
    // A text that somebody else wrote, or that is older.
    let _ = put_back(text, &marked);
    let _ = put_back(text, &OTHER);
}

/// Findings and comparisons are shown to users who may not see secrets.
fn check_reports(text: &str) {
    let (loaded, other) = (load(text), load_view(&OTHER).expect("the sample is valid"));
    let changes = loaded.conf.as_ref().map(|conf| [diff(conf, &other), diff(&other, conf)]);
    let shown = format!("{:?} {changes:?} {:?}", loaded.findings, line_diff(&OTHER, text));
    assert!(!shown.contains(CANARY), "a secret is shown: {shown}\n{text}");
}

/// The secrets according to the XML parser; `None` if the text is not well-formed.
fn secrets(text: &str) -> Option<Vec<String>> {
    let document = Some(Document::parse(text).0).filter(Document::is_well_formed)?;
    let root = document.root()?;
    let elements = std::iter::once(root).chain(document.descendants(root));
    let attributes = elements.flat_map(|element| document.attributes(element));
    let found = attributes.filter(|(name, value)| is_secret(name) && !value.is_empty() && referred(value).is_none());
    Some(found.map(|(_, value)| value.clone()).collect())
}

pub(crate) fn large(parts: usize) -> String {
    (0..parts).map(|part| format!("<fencedevice name=\"d{part}\" agent=\"fence_apc\" passwd=\"p{part}\"/>\n")).collect()
}
