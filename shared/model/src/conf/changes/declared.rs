//! A configuration that is declared instead of edited (`ccs --apply`): a whole cluster.conf, or a part of `<rm>`.
//! Applying the same declaration twice changes nothing.

use crate::conf::document::splice::NewElement;
use crate::conf::document::{Document, ElementId};
use crate::conf::edit::EditError;

/// The roots of a declaration that is a part of the configuration.
pub const PARTS: [&str; 3] = ["rm", "service", "vm"];

/// Whether two documents have the same elements and attributes. The version, comments, white space and the order of
/// attributes do not count.
pub fn is_same(one: &Document, other: &Document) -> bool {
    let content = |document: &Document| {
        let mut root = copy(document, document.root()?);
        root.attributes.retain(|(name, _)| name != "config_version");
        sort_attributes(&mut root);
        Some(root)
    };
    content(one) == content(other)
}

/// Adds one of [`PARTS`] to a configuration. A service, failover domain or other named element replaces the one with
/// its name; everything else stays.
pub fn merge(into: &mut Document, from: &Document, part: ElementId) -> Result<(), EditError> {
    let root = into.root().ok_or(EditError::NotEditable)?;
    let mut part = copy(from, part);
    if part.name != "rm" {
        if name_of(&part.name, &part.attributes).is_empty() {
            return Err(EditError::AttributeMissing { what: "service".into(), attribute: "name" });
        }
        part = NewElement { name: "rm".to_owned(), attributes: Vec::new(), children: vec![part] };
    }
    merge_below(into, root, &part);
    Ok(())
}

fn merge_below(into: &mut Document, parent: ElementId, new: &NewElement) {
    let name = name_of(&new.name, &new.attributes);
    let is_list = matches!(new.name.as_str(), "rm" | "failoverdomains" | "resources" | "connectivity");
    let is_it = |id: &ElementId| name_of(&new.name, into.attributes(*id)) == name;
    let found = into.children_named(parent, &new.name).find(is_it);
    match found {
        None => drop(into.append(parent, new)),
        Some(list) if is_list => {
            new.attributes.iter().for_each(|(name, value)| into.set_attribute(list, name, value));
            new.children.iter().for_each(|child| merge_below(into, list, child));
        }
        Some(element) => {
            into.set_attributes(element, &new.attributes);
            into.reconcile(element, &new.children, |_| true, name_of);
        }
    }
}

/// What identifies an element among its siblings of the same type.
fn name_of(_: &str, attributes: &[(String, String)]) -> String {
    let value = |wanted: &str| attributes.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone());
    ["name", "ref", "address", "services"].into_iter().find_map(value).unwrap_or_default()
}

/// Without empty attributes, which have no effect.
fn copy(document: &Document, element: ElementId) -> NewElement {
    NewElement {
        name: document.name(element).to_owned(),
        attributes: document.attributes(element).iter().filter(|(_, value)| !value.is_empty()).cloned().collect(),
        children: document.children(element).map(|child| copy(document, child)).collect(),
    }
}

fn sort_attributes(element: &mut NewElement) {
    element.attributes.sort();
    element.children.iter_mut().for_each(sort_attributes);
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = "<cluster name='c' config_version='4'>
  <rm>
    <failoverdomains><failoverdomain name='east'/></failoverdomains>
    <!-- the shop -->
    <service name='web' recovery='relocate'><ip address='10.0.0.1'/><script name='a' file='/a'/></service>
    <service name='db'/>
  </rm>
</cluster>";

    fn parse(text: &str) -> Document {
        Document::parse(text).0
    }

    fn merged(part: &str) -> String {
        let (mut conf, part) = (parse(CONF), parse(part));
        merge(&mut conf, &part, part.root().unwrap()).unwrap();
        let once = conf.print();
        merge(&mut conf, &part, part.root().unwrap()).unwrap();
        assert_eq!(conf.print(), once);
        once
    }

    #[test]
    fn only_elements_their_order_and_their_values_count() {
        for (old, new, same) in [
            ("version='4'", "version='9'", true),
            ("<!-- the shop -->", "\r\n", true),
            ("name='a' file='/a'", "file=\"/a\" name='a' options=''", true),
            ("'/a'", "'/b'", false),
            ("<service name='db'/>", "", false),
            (
                "<ip address='10.0.0.1'/><script name='a' file='/a'/>",
                "<script name='a' file='/a'/><ip address='10.0.0.1'/>",
                false,
            ),
        ] {
            assert_eq!(is_same(&parse(CONF), &parse(&CONF.replace(old, new))), same, "{old}");
        }
    }

    #[test]
    fn service_replaces_the_one_with_its_name_and_nothing_else() {
        let expected =
            CONF.replace(" recovery='relocate'", "").replace("<ip address='10.0.0.1'/>", "").replace("/a", "/b");
        assert_eq!(merged("<service name='web'><script name='a' file='/b'/></service>"), expected);
        assert!(merged("<vm name='web'/>").contains("<service name='db'/>\n    <vm name=\"web\"/>"));
    }

    #[test]
    fn lists_keep_their_other_entries() {
        let text = merged("<rm><failoverdomains><failoverdomain name='west'/></failoverdomains></rm>");
        assert!(["'east'", "\"west\"", "'web'", "'db'"].iter().all(|name| text.contains(name)), "{text}");
    }

    #[test]
    fn service_without_a_name_is_refused() {
        let part = parse("<service/>");
        assert!(merge(&mut parse(CONF), &part, part.root().unwrap()).is_err());
    }
}
