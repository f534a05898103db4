//! Builds the parts of edits that several formats need.

use model::agents::mapping;
use model::conf::edit::{AttributeChanges, Attributes, DomainNodeSpec, DomainSpec, ResourceSpec};
use model::ids::{DomainName, NodeName};

/// Empty values are left out.
pub(crate) fn attributes<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Attributes {
    let given = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(crate) fn changes<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> AttributeChanges {
    attributes(pairs).into_iter().map(|(name, value)| (name, Some(value))).collect()
}

pub(crate) fn resource(kind: &str, attributes: Attributes) -> ResourceSpec {
    ResourceSpec { kind: kind.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}

/// Type and name, for reports.
pub(crate) fn label(resource: &ResourceSpec) -> String {
    let name = mapping::primary_value(&resource.kind, |name| resource.attributes.get(name).map(String::as_str));
    format!("{}:{}", resource.kind, name.unwrap_or_default())
}

/// Makes each resource the only child of the one before it, because siblings start in the order of their types. The last
/// one gets `innermost` as its children.
pub(crate) fn chain(resources: Vec<ResourceSpec>, innermost: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    resources.into_iter().rev().fold(innermost, |children, resource| vec![ResourceSpec { children, ..resource }])
}

/// A restricted domain that prefers nodes with higher scores.
pub(crate) fn domain(name: &str, scores: &[(&NodeName, i64)], nofailback: bool) -> DomainSpec {
    let mut ranks: Vec<i64> = scores.iter().map(|(_, score)| *score).collect();
    ranks.sort_unstable();
    ranks.dedup();
    let ordered = ranks.len() > 1;
    let priority = |score: i64| u32::try_from(ranks.iter().filter(|rank| **rank >= score).count()).ok();
    let node = |(name, score): &(&NodeName, i64)| DomainNodeSpec {
        name: NodeName::clone(name),
        priority: priority(*score).filter(|_| ordered),
    };
    let mut nodes: Vec<DomainNodeSpec> = scores.iter().map(node).collect();
    nodes.sort_by_key(|node| node.priority);
    DomainSpec { name: DomainName::from(name), ordered, restricted: true, nofailback: nofailback && ordered, nodes }
}

/// The node that a domain prefers to all others.
pub(crate) fn home(domain: &DomainSpec) -> Option<NodeName> {
    match domain.nodes.as_slice() {
        [first, second, ..] if first.priority == second.priority => None,
        nodes => nodes.first().map(|node| node.name.clone()),
    }
}
