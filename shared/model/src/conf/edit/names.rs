//! The names in use in a document. An import adds thousands of elements, and must not search the document for each.

use std::collections::{BTreeMap, BTreeSet};

use crate::conf::document::{Document, ElementId};
use crate::conf::services::placement::{APART, TOGETHER, lists, service_elements};
use crate::ids::ServiceName;

/// An `<apart>` or `<together>`: its element name, its services, and `always`.
pub(super) type List = (&'static str, Vec<ServiceName>, bool);

/// Edits that add something keep it up to date; all others discard it.
#[derive(Debug, Default)]
pub(super) struct Names {
    pub(super) services: BTreeMap<ServiceName, ElementId>,
    /// What the agents of each `<service>` know it by.
    pub(super) instances: BTreeSet<String>,
    /// In lower case.
    pub(super) domains: BTreeSet<String>,
    pub(super) devices: BTreeSet<String>,
    pub(super) lists: BTreeMap<List, ElementId>,
}

impl Names {
    pub(super) fn read(document: &Document) -> Self {
        let names = |path: &str| document.select(path).into_iter().filter_map(|id| document.attribute(id, "name"));
        let instance = |id| document.attribute(id, "instance").or(document.attribute(id, "name")).map(str::to_owned);
        // Of several elements with one name, the first counts.
        let services: BTreeMap<_, _> =
            service_elements(document).into_iter().rev().map(|(id, name)| (name, id)).collect();
        let known = services.keys().cloned().collect();
        let of_kind = |kind| {
            let all = lists(document, kind, &known).into_iter().rev();
            all.map(move |(id, list)| ((kind, list.services, list.always), id))
        };
        Self {
            instances: document.select("/cluster/rm/service").into_iter().filter_map(instance).collect(),
            domains: names("/cluster/rm/failoverdomains/failoverdomain").map(str::to_ascii_lowercase).collect(),
            devices: names("/cluster/fencedevices/fencedevice").map(str::to_owned).collect(),
            lists: [APART, TOGETHER].into_iter().flat_map(of_kind).collect(),
            services,
        }
    }
}
