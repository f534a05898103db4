//! Reapplies an edit on a newer version without undoing that version's changes. Edits contain whole lists (resource
//! trees, fence methods, nodes of a failover domain), so both lists are merged against the version that the edit was
//! made for. Pure functions.

use std::collections::BTreeSet;

use model::conf::Document;
use model::conf::edit::{
    AttributeChanges, Attributes, DomainSpec, Edit, InstanceSpec, MethodSpec, ResourceSpec, ServiceSpec,
};

use crate::app::resources::tree::identity;

/// The edit for `onto`; `before` is the document for which it was made.
pub(super) fn keep_both(edit: &Edit, before: &Document, onto: &Document) -> Edit {
    merged(edit, before, onto).unwrap_or_else(|| edit.clone())
}

fn merged(edit: &Edit, before: &Document, onto: &Document) -> Option<Edit> {
    Some(match edit {
        Edit::SetService { name, attributes, resources } => {
            let base = ServiceSpec::read(before, name)?;
            let theirs = ServiceSpec::read(onto, name)?;
            Edit::SetService {
                name: name.clone(),
                attributes: own_changes(&base.attributes, attributes),
                resources: resources.as_ref().map(|mine| merge_trees(&base.resources, mine, &theirs.resources)),
            }
        }
        Edit::SetFenceMethods { node, methods } => {
            let base = MethodSpec::read(before, node)?;
            let theirs = MethodSpec::read(onto, node)?;
            let same = |one: &MethodSpec, other: &MethodSpec| one.name == other.name;
            let both = |base: &MethodSpec, mine: &MethodSpec, theirs: &MethodSpec| MethodSpec {
                name: theirs.name.clone(),
                devices: merge_devices(&base.devices, &mine.devices, &theirs.devices),
            };
            Edit::SetFenceMethods { node: node.clone(), methods: merge_lists(&base, methods, &theirs, same, both) }
        }
        Edit::SetUnfence { node, devices } => {
            let base = InstanceSpec::read_unfence(before, node)?;
            let theirs = InstanceSpec::read_unfence(onto, node)?;
            Edit::SetUnfence { node: node.clone(), devices: merge_devices(&base, devices, &theirs) }
        }
        Edit::SetDomain { name, domain } => {
            let base = DomainSpec::read(before, name)?;
            let theirs = DomainSpec::read(onto, name)?;
            let nodes = merge_lists(&base.nodes, &domain.nodes, &theirs.nodes, |a, b| a.name == b.name, pick);
            let domain = DomainSpec {
                name: pick(&base.name, &domain.name, &theirs.name),
                ordered: pick(&base.ordered, &domain.ordered, &theirs.ordered),
                restricted: pick(&base.restricted, &domain.restricted, &theirs.restricted),
                nofailback: pick(&base.nofailback, &domain.nofailback, &theirs.nofailback),
                nodes,
            };
            Edit::SetDomain { name: name.clone(), domain }
        }
        _ => return None,
    })
}

/// My value if I changed it, otherwise theirs.
fn pick<T: Clone + PartialEq>(base: &T, mine: &T, theirs: &T) -> T {
    if mine == base { theirs.clone() } else { mine.clone() }
}

/// Forms submit all attributes, including unchanged ones.
fn own_changes(base: &Attributes, changes: &AttributeChanges) -> AttributeChanges {
    let changed = changes.iter().filter(|(name, value)| base.get(*name) != value.as_ref());
    changed.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn merge_attributes(base: &Attributes, mine: &Attributes, theirs: &Attributes) -> Attributes {
    let names: BTreeSet<&String> = base.keys().chain(mine.keys()).chain(theirs.keys()).collect();
    let merged = names.into_iter().map(|name| (name, pick(&base.get(name), &mine.get(name), &theirs.get(name))));
    merged.filter_map(|(name, value)| Some((name.clone(), value?.clone()))).collect()
}

fn merge_trees(base: &[ResourceSpec], mine: &[ResourceSpec], theirs: &[ResourceSpec]) -> Vec<ResourceSpec> {
    let same = |one: &ResourceSpec, other: &ResourceSpec| identity(one) == identity(other);
    let both = |base: &ResourceSpec, mine: &ResourceSpec, theirs: &ResourceSpec| ResourceSpec {
        kind: theirs.kind.clone(),
        reference: theirs.reference.clone(),
        attributes: merge_attributes(&base.attributes, &mine.attributes, &theirs.attributes),
        actions: pick(&base.actions, &mine.actions, &theirs.actions),
        children: merge_trees(&base.children, &mine.children, &theirs.children),
    };
    merge_lists(base, mine, theirs, same, both)
}

fn merge_devices(base: &[InstanceSpec], mine: &[InstanceSpec], theirs: &[InstanceSpec]) -> Vec<InstanceSpec> {
    let both = |base: &InstanceSpec, mine: &InstanceSpec, theirs: &InstanceSpec| InstanceSpec {
        device: theirs.device.clone(),
        attributes: merge_attributes(&base.attributes, &mine.attributes, &theirs.attributes),
    };
    merge_lists(base, mine, theirs, |one, other| one.device == other.device, both)
}

/// Their list with my additions, removals and changes. `same` matches entries; `both` merges an entry that is in all
/// lists.
fn merge_lists<T: Clone>(
    base: &[T],
    mine: &[T],
    theirs: &[T],
    same: impl Fn(&T, &T) -> bool,
    both: impl Fn(&T, &T, &T) -> T,
) -> Vec<T> {
    let find = |list: &[T], entry: &T| list.iter().position(|other| same(other, entry));
    let kept = |their: &T| match (find(base, their), find(mine, their)) {
        (Some(_), None) => None,
        (Some(old), Some(my)) => Some(both(&base[old], &mine[my], their)),
        (None, _) => Some(their.clone()),
    };
    let mut merged: Vec<T> = theirs.iter().filter_map(kept).collect();
    for (place, my) in mine.iter().enumerate() {
        if find(base, my).is_some() || find(&merged, my).is_some() {
            continue;
        }
        // After the entry that precedes it in my list.
        let before = mine[..place].iter().rev().find_map(|before| find(&merged, before));
        merged.insert(before.map_or(merged.len(), |before| before + 1), my.clone());
    }
    merged
}

#[cfg(test)]
mod tests {
    use model::conf;
    use model::ids::ServiceName;

    use super::*;

    fn document(service: &str) -> Document {
        let text = format!(r#"<cluster name="a" config_version="1"><clusternodes/><rm>{service}</rm></cluster>"#);
        conf::load(&text).document
    }

    fn service(document: &Document) -> ServiceSpec {
        ServiceSpec::read(document, &ServiceName::parse("web")).expect("the service")
    }

    #[test]
    fn addresses_that_two_administrators_add_are_both_kept() {
        let base =
            document(r#"<service name="web" recovery="restart"><fs name="data"/><ip address="10.0.0.1"/></service>"#);
        let mine = document(
            r#"<service name="web" recovery="restart"><fs name="data"><ip address="10.0.0.2"/></fs></service>"#,
        );
        let theirs = document(
            r#"<service name="web" recovery="relocate"><fs name="data" device="/dev/sdb"/><ip address="10.0.0.1"/><ip address="10.0.0.3"/></service>"#,
        );
        // The form submits recovery even though it is unchanged.
        let edit = Edit::SetService {
            name: ServiceName::parse("web"),
            attributes: [("recovery".to_owned(), Some("restart".to_owned()))].into(),
            resources: Some(service(&mine).resources),
        };
        let mut merged = theirs.clone();
        conf::edit::apply(&mut merged, &keep_both(&edit, &base, &theirs)).expect("the edit applies");
        let expected = document(
            r#"<service name="web" recovery="relocate"><fs name="data" device="/dev/sdb"><ip address="10.0.0.2"/></fs><ip address="10.0.0.3"/></service>"#,
        );
        assert_eq!(service(&merged), service(&expected));
    }
}
