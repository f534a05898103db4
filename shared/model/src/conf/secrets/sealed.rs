//! Secrets stored outside cluster.conf: an attribute holds `secret:NAME`, and each node keeps the value under that name
//! in a file that only root can read (decisions.md#secrets).
//!
//! Pure: finds references and plain-text secrets in a document, and replaces secrets with references. luci generates
//! the names, ricci stores the values, and rgmanager resolves them just before an agent runs. A name's value never
//! changes, so older versions of the configuration stay usable.

use super::masking::is_secret;
use crate::conf::document::{Document, ElementId};
use crate::conf::finding::ConfLocation;

/// Prefix of a reference to a secret.
pub const PREFIX: &str = "secret:";

/// Maximum length of a name, which is used as a file name.
pub const NAME_LENGTH_MAX: usize = 100;

/// Maximum length of a value, in bytes.
pub const VALUE_BYTES_MAX: usize = 4096;

/// The name of the secret that a value refers to; `None` if it is not a reference.
pub fn referred(value: &str) -> Option<&str> {
    value.strip_prefix(PREFIX).filter(|name| is_name(name))
}

/// The value that refers to a secret.
pub fn reference(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// Whether this is a valid secret name: a plain file name.
pub fn is_name(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    (1..=NAME_LENGTH_MAX).contains(&name.len()) && !name.starts_with('.') && name.chars().all(allowed)
}

/// Whether this is a valid secret value: one line, because agents read one argument per line.
pub fn is_value(value: &str) -> bool {
    !value.is_empty() && value.len() <= VALUE_BYTES_MAX && !value.contains(['\n', '\r', '\0'])
}

/// The location of a secret or a reference in a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretLocation {
    pub element: ElementId,
    pub attribute: String,
    pub value: String,
    pub place: ConfLocation,
}

/// Elements whose attributes are passed to agents; references are resolved only there.
fn elements(document: &Document) -> Vec<ElementId> {
    let mut found: Vec<ElementId> = Vec::new();
    for path in [
        "/cluster/fencedevices/fencedevice",
        "/cluster/clusternodes/clusternode/fence/method/device",
        "/cluster/clusternodes/clusternode/unfence/device",
    ] {
        found.extend(document.select(path));
    }
    for manager in document.select("/cluster/rm") {
        found.extend(document.descendants(manager).into_iter().filter(|element| *element != manager));
    }
    found
}

fn attributes(document: &Document, wanted: impl Fn(ElementId, &str, &str) -> bool) -> Vec<SecretLocation> {
    let mut found = Vec::new();
    for element in elements(document) {
        for (attribute, value) in document.attributes(element) {
            if wanted(element, attribute, value) {
                let place = document.attribute_place(element, attribute);
                found.push(SecretLocation { element, attribute: attribute.clone(), value: value.clone(), place });
            }
        }
    }
    found
}

/// Every reference, in the order of the document.
pub fn references(document: &Document) -> Vec<SecretLocation> {
    attributes(document, |_, _, value| referred(value).is_some())
}

/// All plain-text secrets in the document. `also` identifies secrets that cannot be recognised by name.
pub fn plain(document: &Document, also: impl Fn(&Document, ElementId, &str) -> bool) -> Vec<SecretLocation> {
    attributes(document, |element, attribute, value| {
        let is_token = attribute == super::masking::TOKEN && matches!(document.name(element), "fencedevice" | "device");
        !value.is_empty()
            && referred(value).is_none()
            && (is_secret(attribute) || is_token || also(document, element, attribute))
    })
}

/// Replaces a plain-text secret with a reference.
pub fn replace(document: &mut Document, found: &SecretLocation, name: &str) {
    document.set_attribute(found.element, &found.attribute, &reference(name));
}

/// Replaces a plain-text secret with the mask.
pub fn mask(document: &mut Document, found: &SecretLocation) {
    document.set_attribute(found.element, &found.attribute, super::masking::MASK);
}

/// Replaces all secrets that their names reveal. Returns the new names with their values. `random` ends each name.
pub fn extract(document: &mut Document, random: impl FnMut() -> u32) -> Vec<(String, String)> {
    let all = plain(document, |_, _, _| false);
    extract_these(document, all, random)
}

/// Like `extract`, for a result of `plain`.
pub fn extract_these(
    document: &mut Document,
    all: Vec<SecretLocation>,
    mut random: impl FnMut() -> u32,
) -> Vec<(String, String)> {
    let one = |found: SecretLocation| {
        let name = format!("{}.{:08x}", stem(document, &found), random());
        replace(document, &found, &name);
        (name, found.value)
    };
    all.into_iter().map(one).collect()
}

/// The prefix of a new secret's name, which identifies its owner in a file listing: `bmc1.passwd`.
pub fn stem(document: &Document, found: &SecretLocation) -> String {
    let own = ["name", "ref", "address", "mountpoint"];
    let name = own.iter().find_map(|attribute| document.attribute(found.element, attribute));
    let owner = name.unwrap_or_else(|| document.name(found.element));
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '_' | '-') { c } else { '-' };
    let cut = |text: &str| text.chars().map(plain).take(32).collect::<String>();
    format!("{}.{}", cut(owner).trim_start_matches('.'), cut(&found.attribute))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = r#"<cluster name="a" config_version="1"><!-- keep me -->
<fencedevices><fencedevice name="bmc 1" agent="fence_ipmilan" login="root" passwd='hunter2'/></fencedevices>
<clusternodes><clusternode name="n1" nodeid="1"><fence><method name="m"><device name="bmc 1" passwd="secret:n1.x"/></method></fence></clusternode></clusternodes>
<rm><resources><mysql name="db" test_passwd="geheim" token="t"/></resources></rm>
<cman key="not an agent's"/></cluster>"#;

    fn document() -> Document {
        Document::parse(CONF).0
    }

    fn told(found: &[SecretLocation]) -> Vec<(&str, &str)> {
        found.iter().map(|found| (found.attribute.as_str(), found.value.as_str())).collect()
    }

    #[test]
    fn plain_secrets_and_references_are_found_where_agents_get_them() {
        let document = document();
        assert_eq!(told(&references(&document)), [("passwd", "secret:n1.x")]);
        assert_eq!(told(&plain(&document, |_, _, _| false)), [("passwd", "hunter2"), ("test_passwd", "geheim")]);
        let also =
            plain(&document, |document, element, attribute| document.name(element) == "mysql" && attribute == "token");
        assert_eq!(told(&also)[2], ("token", "t"));
    }

    #[test]
    fn a_replaced_secret_leaves_everything_else_byte_for_byte() {
        let mut document = document();
        let found = plain(&document, |_, _, _| false).remove(0);
        let name = format!("{}.1f", stem(&document, &found));
        assert_eq!(name, "bmc-1.passwd.1f");
        replace(&mut document, &found, &name);
        assert_eq!(document.print(), CONF.replace("hunter2", "secret:bmc-1.passwd.1f"));
    }

    #[test]
    fn secret_name_prevents_path_traversal() {
        for name in ["", ".", "..", "../x", "a/b", ".hidden", "a b", "ä", &"x".repeat(101)] {
            assert!(!is_name(name), "{name:?}");
            assert_eq!(referred(&reference(name)), None);
        }
        assert!(is_name("bmc1.passwd.3f9a") && !is_value("two\nlines") && !is_value(""));
    }
}
