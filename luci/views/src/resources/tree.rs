//! The resource tree of a service.

use std::collections::BTreeMap;

use askama::Template;
use backend::app::resources::{agent_of, tree};
use backend::language::filters;
use management::formats::secret_marks::holds_secret;
use model::conf::edit::ResourceSpec;
use model::conf::services::start_order::child_start_order;
use model::conf::types::{Isolation, Resource};
use model::conf::view::{Names, unique_name};
use model::ids::ResourceName;
use model::sentence::Text;

use super::kinds::kind_title;
use super::state::{StatePart, States};
use crate::Shell;
use crate::layout::header::HeadPanel;

/// A resource in the tree of a service.
#[derive(Debug, Clone)]
pub struct ResourceNode {
    /// Position in the tree: `0`, `0.1`, ….
    pub place: String,
    /// Fingerprint of the resource, to detect that another one has taken its position.
    pub identity: String,
    pub kind: String,
    pub title: String,
    /// The agent, if the type does not determine it.
    pub agent: String,
    pub name: String,
    pub shared: bool,
    pub note: &'static str,
    pub detail: String,
    /// Start order in the whole tree, from 1.
    pub order: usize,
    /// Current state, if the service is running.
    pub state: StatePart,
    /// Position of the parent; empty for the service itself.
    pub above: String,
    /// Index of the next position among the siblings.
    pub behind: usize,
    pub first: bool,
    pub last: bool,
    /// The resource has a parent resource.
    pub nested: bool,
    /// Number of descendants.
    pub below: usize,
    pub children: Vec<ResourceNode>,
}

/// One level of the tree.
#[derive(Debug, Template)]
#[template(path = "resources/tree.html")]
pub struct ResourceTree<'a> {
    pub nodes: &'a [ResourceNode],
    /// Address of the service's page.
    pub root: &'a str,
    pub csrf: &'a str,
    pub base: &'a str,
    pub administrator: bool,
}

impl ResourceTree<'_> {
    /// The next level, rendered separately because an askama template cannot include itself.
    pub fn below<'b>(&'b self, node: &'b ResourceNode) -> ResourceTree<'b> {
        ResourceTree { nodes: &node.children, ..*self }
    }
}

/// The resource tree of a service for its page.
pub fn resource_nodes(specs: &[ResourceSpec], now: &States) -> Vec<ResourceNode> {
    let mut order = BTreeMap::new();
    number("service", &stand_ins(specs, ""), &mut order);
    nodes(specs, "", &mut TreeAnnotations { order, now, names: Names::new() })
}

/// Data about resources, by position or by name.
struct TreeAnnotations<'a> {
    order: BTreeMap<String, usize>,
    now: &'a States,
    /// Names in the order of the file.
    names: Names,
}

fn place(above: &str, index: usize) -> String {
    if above.is_empty() { index.to_string() } else { format!("{above}.{index}") }
}

fn nodes(specs: &[ResourceSpec], above: &str, marks: &mut TreeAnnotations<'_>) -> Vec<ResourceNode> {
    let count = specs.len();
    let node = |(index, spec): (usize, &ResourceSpec)| {
        let place = place(above, index);
        let name = unique_name(format!("{}:{}", spec.kind, spec_name(spec)), &mut marks.names);
        ResourceNode {
            identity: tree::identity(spec),
            title: kind_title(&spec.kind),
            agent: match spec.kind.as_str() {
                "ocf" => agent_of(&spec.kind, &spec.attributes).unwrap_or_default(),
                _ => String::new(),
            },
            name: spec_name(spec),
            shared: spec.reference.is_some(),
            note: match spec.attributes.get("__independent_subtree").map(String::as_str) {
                Some("1" | "yes") => "independent subtree",
                Some("2" | "non-critical") => "non-critical",
                _ => "",
            },
            detail: detail(spec),
            order: marks.order.get(&place).copied().unwrap_or_default(),
            state: StatePart::new(&name, marks.now),
            above: above.to_owned(),
            behind: index + 1,
            first: index == 0,
            last: index + 1 == count,
            nested: !above.is_empty(),
            below: count_below(spec),
            children: nodes(&spec.children, &place, marks),
            kind: spec.kind.clone(),
            place,
        }
    };
    specs.iter().enumerate().map(node).collect()
}

fn count_below(spec: &ResourceSpec) -> usize {
    spec.children.iter().map(|child| 1 + count_below(child)).sum()
}

/// The tree with positions as names, because the start order depends on types only.
fn stand_ins(specs: &[ResourceSpec], above: &str) -> Vec<Resource> {
    let stand_in = |(index, spec): (usize, &ResourceSpec)| {
        let place = place(above, index);
        Resource {
            kind: spec.kind.clone(),
            attributes: BTreeMap::new(),
            isolation: Isolation::default(),
            actions: Vec::new(),
            children: stand_ins(&spec.children, &place),
            name: ResourceName(place),
        }
    };
    specs.iter().enumerate().map(stand_in).collect()
}

fn number(parent_kind: &str, children: &[Resource], order: &mut BTreeMap<String, usize>) {
    for child in child_start_order(parent_kind, children) {
        order.insert(child.name.0.clone(), order.len() + 1);
        number(&child.kind, &child.children, order);
    }
}

/// The name of a resource in a tree.
pub fn spec_name(spec: &ResourceSpec) -> String {
    tree::name(spec).unwrap_or("unnamed").to_owned()
}

/// The most relevant attributes, without secrets.
pub fn detail(spec: &ResourceSpec) -> String {
    let name = spec_name(spec);
    let told_already = |key: &str| key == "name" || spec.kind == "ocf" && matches!(key, "provider" | "type");
    let is_secret = |key: &str| holds_secret(key, |other| spec.attributes.get(other).map(String::as_str));
    let shown = spec.attributes.iter().filter(|(key, value)| {
        let is_line = **value != name && !value.contains('\n');
        is_line && !key.starts_with("__") && !is_secret(key) && !told_already(key.as_str())
    });
    shown.take(3).map(|(key, value)| format!("{key} {value}")).collect::<Vec<_>>().join(", ")
}

/// What happens to the children of a removed resource.
#[derive(Debug, Template)]
#[template(path = "resources/remove.html")]
pub struct RemovePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub heading: Text,
    pub name: String,
    pub shared: bool,
    /// Its child resources.
    pub children: Vec<String>,
    /// The commands that remove it with its children.
    pub commands: Vec<String>,
    pub action: String,
    pub back: String,
    pub expected: String,
    pub base: String,
}
