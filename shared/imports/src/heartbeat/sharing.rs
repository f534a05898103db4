//! Resources that several groups use. A program becomes a shared resource. An address or a disk stays in the first of
//! its groups, because two nodes would otherwise use it at the same time. Called by `groups`.

use std::collections::BTreeMap;

use super::groups::Draft;
use crate::report::{Report, short};
use model::agents::mapping;
use model::conf::Edit;
use model::conf::edit::ResourceSpec;
use model::sentence;

/// Attributes that must be unique among resources of the same type.
const UNIQUE: &[&str] = &["address", "device", "mountpoint", "vg_name", "instance", "unit", "file"];

/// A group and the position of a resource in it.
type Position = (usize, usize);

/// Resolves resources that are used more than once. Returns the edits that define the shared resources.
pub(super) fn share(drafts: &mut [Draft<'_>], report: &mut Report) -> Vec<Edit> {
    let mut first: BTreeMap<(String, String), Position> = BTreeMap::new();
    let mut definitions: BTreeMap<Position, Edit> = BTreeMap::new();
    for index in 0..drafts.len() {
        for resource in std::mem::take(&mut drafts[index].resources) {
            let identities = identities(&resource);
            let Some(known) = identities.iter().find_map(|identity| first.get(identity)).copied() else {
                let position = (index, drafts[index].resources.len());
                first.extend(identities.into_iter().map(|identity| (identity, position)));
                drafts[index].resources.push(resource);
                continue;
            };
            let other = drafts[known.0].name.clone();
            let is_exclusive = mapping::kind(&resource.kind).is_some_and(|kind| kind.max_instances == 1);
            if is_exclusive || known.0 == index {
                leave_out(&resource, &mut drafts[index], &other, report);
                continue;
            }
            ask_about_program(&resource, &drafts[index], &other, report);
            let definition = &mut drafts[known.0].resources[known.1];
            definitions.extend(define(definition).map(|edit| (known, edit)));
            let reference = definition.clone();
            drafts[index].resources.push(reference);
        }
    }
    definitions.into_values().collect()
}

fn identities(resource: &ResourceSpec) -> Vec<(String, String)> {
    let values = UNIQUE.iter().filter_map(|name| Some((*name, resource.attributes.get(*name)?)));
    let identity = |(name, value): (&str, &String)| {
        // Addresses that differ only in prefix length are the same address.
        let value = if name == "address" { value.split('/').next().unwrap_or(value) } else { value };
        (format!("{} {name}", resource.kind), value.to_owned())
    };
    values.map(identity).collect()
}

fn leave_out(resource: &ResourceSpec, draft: &mut Draft<'_>, other: &str, report: &mut Report) {
    draft.is_complete = false;
    let text = sentence!("{resource} is also used by {other}", resource = label(resource), other);
    let hint = sentence!(
        "the resource is left out of {service}, and that service does not start automatically",
        service = draft.name
    );
    report.error(draft.group.place, "resource-shared", text, hint);
}

fn ask_about_program(resource: &ResourceSpec, draft: &Draft<'_>, other: &str, report: &mut Report) {
    let label = label(resource);
    let name = &draft.name;
    let text =
        sentence!("{label} is used by {other} and {name}. Can it run on all nodes at all times?", label, other, name);
    let default = "both services share the program; if they run on the same node and one service stops, the other \
        service restarts the program";
    report.ask(draft.group.place, "program-shared", text, default);
}

/// Converts an inline resource to a reference. Returns the edit that defines it; `None` if it is already a reference.
fn define(resource: &mut ResourceSpec) -> Option<Edit> {
    let name = primary(resource).filter(|_| resource.reference.is_none())?;
    resource.reference = Some(name);
    let kind = resource.kind.clone();
    let attributes = std::mem::take(&mut resource.attributes);
    Some(Edit::AddResource { kind, attributes, actions: Vec::new() })
}

fn primary(resource: &ResourceSpec) -> Option<String> {
    let value = |name: &str| resource.attributes.get(name).map(String::as_str);
    mapping::primary_value(&resource.kind, value).map(str::to_owned)
}

/// Type and name of a resource, for reports.
pub(super) fn label(resource: &ResourceSpec) -> String {
    let name = resource.reference.clone().or_else(|| primary(resource)).unwrap_or_default();
    format!("{} {}", resource.kind, short(&name))
}
