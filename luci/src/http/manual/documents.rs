//! The files of the manual, by their paths in the source. A file has the same path below `/manual`.

use std::borrow::Cow;

use rust_embed::RustEmbed;

#[derive(RustEmbed)]
#[folder = "../docs"]
#[prefix = "docs/"]
struct Docs;

/// The documents outside of `docs`.
const AT_THE_TOP: [(&str, &str); 5] = [
    ("README.md", include_str!("../../../../README.md")),
    ("README.zh-CN.md", include_str!("../../../../README.zh-CN.md")),
    ("CHANGELOG.md", include_str!("../../../../CHANGELOG.md")),
    ("CONTRIBUTING.md", include_str!("../../../../CONTRIBUTING.md")),
    ("SECURITY.md", include_str!("../../../../SECURITY.md")),
];

pub(super) const INDEX: &str = "docs/README.md";

/// The Markdown of a page.
pub(super) fn page(path: &str) -> Option<Cow<'static, str>> {
    if let Some((_, text)) = AT_THE_TOP.iter().find(|(name, _)| *name == path) {
        return Some(Cow::Borrowed(text));
    }
    let file = Docs::get(path).filter(|_| path.ends_with(".md"))?;
    Some(String::from_utf8_lossy(&file.data).into_owned().into())
}

pub(super) fn picture(path: &str) -> Option<Cow<'static, [u8]>> {
    Docs::get(path).filter(|_| path.ends_with(".png")).map(|file| file.data)
}

pub(super) fn exists(path: &str) -> bool {
    page(path).is_some() || picture(path).is_some()
}

/// The pages for administrators, without those about developing the product.
pub(super) fn searchable() -> impl Iterator<Item = String> {
    let is_in_a_folder = |path: &Cow<'_, str>| path.ends_with(".md") && path.matches('/').count() > 1;
    Docs::iter().filter(is_in_a_folder).map(Cow::into_owned).chain(["SECURITY.md".to_owned()])
}
