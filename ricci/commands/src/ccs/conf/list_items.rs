//! The lists of `list` as JSON: elements of cluster.conf, each with its attributes and children. Pure.

use model::conf::{Document, ElementId};
use serde_json::{Map, Value, json};

use super::list::{MISC, masked_attributes};

pub(in crate::ccs) fn of(command: &str, words: &[String], document: &Document) -> Vec<Value> {
    let (tags, has_children): (&[&str], bool) = match command {
        "lsnodes" => (&["clusternode"], false),
        "lsfencedev" => (&["fencedevice"], false),
        "lsfenceinst" => (&["clusternode"], true),
        "lsfailoverdomain" => (&["failoverdomain"], true),
        "lsservices" => (&["service", "vm", "resources"], true),
        "lsrules" => (&["apart", "together", "require", "prefer", "attribute"], false),
        "lsquorum" => (&["quorumd"], true),
        _ => (&MISC.map(|(tag, _)| tag), false),
    };
    let only = words.first().filter(|_| command == "lsfenceinst");
    let mut items = Vec::new();
    let mut open = Vec::from_iter(document.root().map(|root| (root, None)));
    while let Some((id, parent)) = open.pop() {
        let name = document.attribute(id, "name");
        let is_listed = tags.contains(&document.name(id)) && only.is_none_or(|only| name == Some(only));
        if is_listed {
            let mut item = element(document, id, has_children);
            if command == "lsrules" {
                item["of"] = json!(parent);
            }
            items.push(item);
        }
        if !(is_listed && has_children) {
            open.extend(Vec::from_iter(document.children(id)).into_iter().rev().map(|child| (child, name)));
        }
    }
    items
}

fn element(document: &Document, id: ElementId, has_children: bool) -> Value {
    let attributes = Map::from_iter(masked_attributes(document, id).map(|(name, value)| (name.into(), value.into())));
    let mut item = json!({"element": document.name(id), "attributes": attributes});
    if has_children {
        item["children"] = document.children(id).map(|child| element(document, child, true)).collect();
    }
    item
}
