//! Reads the nodes, properties and resources of a CIB. Templates, defaults and inherited values are resolved here.

use std::collections::BTreeMap;
use std::ops::Range;

use model::conf::ElementId;
use model::conf::secrets::masking;
use model::sentence;

use super::values::{Values, get, switch};
use super::xml::{Xml, current_name, is_old_name};
use crate::ledger::{Item, Ledger};
use crate::report::short;

/// Limits the run time of an import.
pub const RESOURCES_MAX: usize = 500;
/// A failover domain has this many priorities.
pub(super) const NODES_MAX: usize = 100;

/// Meta attributes that the import translates, or that have no meaning without Pacemaker.
pub(super) const KNOWN_META: &[&str] = &[
    "allow-migrate",
    "clone-max",
    "clone-node-max",
    "description",
    "failure-timeout",
    "globally-unique",
    "interleave",
    "is-managed",
    "maintenance",
    "migration-threshold",
    "notify",
    "promotable",
    "promoted-max",
    "promoted-node-max",
    "provides",
    "record-pending",
    "resource-stickiness",
    "target-role",
];

/// Meta attributes that Heartbeat 2 stored among the parameters of a primitive.
const OLD_META: &[&str] = &["target-role", "is-managed", "resource-stickiness"];

#[derive(Debug, Default)]
pub(super) struct Node {
    /// `None` for a node that is not in the CIB.
    pub(super) item: Option<Item>,
    pub(super) name: String,
    pub(super) id: String,
    pub(super) attributes: Values,
    pub(super) capacity: Values,
}

/// A cluster property, or a default for resources or operations.
#[derive(Debug)]
pub(super) struct Property {
    pub(super) item: Item,
    pub(super) section: &'static str,
    pub(super) name: String,
    pub(super) value: String,
}

#[derive(Debug)]
pub(super) struct Primitive {
    pub(super) item: Item,
    pub(super) id: String,
    pub(super) unit: usize,
    pub(super) class: String,
    pub(super) provider: String,
    pub(super) agent: String,
    pub(super) parameters: Values,
    /// With inherited values and defaults.
    pub(super) meta: Values,
    pub(super) operations: Vec<Values>,
    pub(super) load: Values,
    /// Some of its values depend on a rule.
    pub(super) has_rules: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloneKind {
    /// A primitive or a group.
    Single,
    Clone,
    Promotable,
    Bundle,
}

/// A top-level resource.
#[derive(Debug)]
pub(super) struct Unit {
    /// The ID of the group or primitive, also if it is cloned.
    pub(super) name: String,
    pub(super) shape: CloneKind,
    /// The clone and the group around the primitives.
    pub(super) containers: Vec<Item>,
    pub(super) members: Range<usize>,
}

/// What a constraint names: a unit, or some of its primitives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConstraintTarget {
    pub(super) unit: usize,
    pub(super) members: Range<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Cib {
    pub(super) nodes: Vec<Node>,
    pub(super) properties: Vec<Property>,
    pub(super) primitives: Vec<Primitive>,
    pub(super) units: Vec<Unit>,
    /// What the ID of each resource, template and tag stands for.
    pub(super) ends: BTreeMap<String, Vec<ConstraintTarget>>,
    pub(super) operation_defaults: Values,
}

/// What a resource passes on to its children.
#[derive(Debug, Clone, Default)]
struct InheritedValues {
    meta: Values,
    parameters: Values,
    load: Values,
    has_rules: bool,
}

impl Cib {
    pub(super) fn read(xml: &Xml, ledger: &mut Ledger) -> Self {
        let mut cib = Self::default();
        cib.read_properties(xml, ledger);
        cib.read_nodes(xml, ledger);
        cib.operation_defaults = cib.defaults("op_defaults", &[("default-action-timeout", "timeout")]);
        let old_defaults =
            [("default-resource-stickiness", "resource-stickiness"), ("is-managed-default", "is-managed")];
        let defaults =
            InheritedValues { meta: cib.defaults("rsc_defaults", &old_defaults), ..InheritedValues::default() };
        for element in xml.section("resources") {
            cib.read_unit(xml, element, &defaults, ledger);
        }
        for tag in xml.section("tags") {
            let ids = xml.document.children(tag).map(|reference| xml.text(reference, "id"));
            let ends: Vec<ConstraintTarget> =
                ids.filter_map(|id| cib.ends.get(id)).flatten().take(RESOURCES_MAX).cloned().collect();
            cib.ends.entry(xml.text(tag, "id").to_owned()).or_insert(ends);
            let item = xml.item(tag, ledger);
            ledger.translated(item, "the constraints on this tag are applied to each tagged resource");
        }
        read_other_sections(xml, ledger);
        cib
    }

    /// A cluster property; empty if it is not set.
    pub(super) fn property(&self, name: &str) -> &str {
        let found = self.properties.iter().find(|known| known.section == "crm_config" && known.name == name);
        found.map_or("", |property| property.value.as_str())
    }

    pub(super) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name.eq_ignore_ascii_case(name))
    }

    pub(super) fn members(&self, unit: usize) -> &[Primitive] {
        &self.primitives[self.units[unit].members.clone()]
    }

    /// `old` names the cluster properties that had the same effect.
    fn defaults(&self, section: &str, old: &[(&str, &str)]) -> Values {
        let old = old.iter().map(|(property, name)| (*name, self.property(property)));
        let own = self.properties.iter().rev().filter(|property| property.section == section);
        crate::specs::attributes(old.chain(own.map(|property| (property.name.as_str(), property.value.as_str()))))
    }

    fn read_properties(&mut self, xml: &Xml, ledger: &mut Ledger) {
        let kinds = [
            ("crm_config", "cluster_property_set"),
            ("rsc_defaults", "meta_attributes"),
            ("op_defaults", "meta_attributes"),
        ];
        for (section, kind) in kinds {
            let holders = xml.sections().filter(|element| xml.document.name(*element) == section);
            let sets = holders.flat_map(|holder| xml.sets(holder, kind));
            let mut pairs =
                Vec::from_iter(sets.flat_map(|set| xml.pairs(set).into_iter().map(move |pair| (set, pair))));
            pairs.sort_by_key(|(_, (_, name, _))| is_old_name(name));
            for (set, (pair, name, value)) in pairs {
                let word = if section == "crm_config" { "property" } else { section };
                let item = xml.item_as(pair, format!("{word} {name}={}", masking::shown(name, value)), ledger);
                if xml.has_rule(set) {
                    ledger.refused(item, "a value that depends on a Pacemaker rule cannot be imported");
                } else {
                    let name = current_name(name);
                    let value = value.trim().to_owned();
                    self.properties.push(Property { item, section, name, value });
                }
            }
        }
    }

    fn read_nodes(&mut self, xml: &Xml, ledger: &mut Ledger) {
        for element in xml.section("nodes") {
            let item = xml.item(element, ledger);
            let name = xml.any(element, &["uname", "id"]);
            if matches!(xml.text(element, "type"), "remote" | "ping") {
                ledger.refused(item, "remote and guest nodes are not supported");
            } else if self.node(name).is_some() {
                ledger.changed(item, sentence!("the node {name} is listed more than once", name = short(name)));
            } else if self.nodes.len() == NODES_MAX {
                ledger.refused(item, sentence!("only the first {limit} nodes are imported", limit = NODES_MAX));
            } else {
                self.nodes.push(Node {
                    item: Some(item),
                    name: name.to_owned(),
                    id: xml.text(element, "id").to_owned(),
                    attributes: xml.values(element, "instance_attributes"),
                    capacity: xml.values(element, "utilization"),
                });
            }
        }
    }

    fn read_unit(&mut self, xml: &Xml, element: ElementId, defaults: &InheritedValues, ledger: &mut Ledger) {
        let is_promotable =
            || switch(get(&inherit(xml, element, &InheritedValues::default()).meta, "promotable")) == Some(true);
        let shape = match xml.document.name(element) {
            "primitive" | "group" => CloneKind::Single,
            "clone" if is_promotable() => CloneKind::Promotable,
            "clone" => CloneKind::Clone,
            "master" | "master_slave" => CloneKind::Promotable,
            "bundle" => CloneKind::Bundle,
            other => {
                let item = xml.item(element, ledger);
                if other == "template" {
                    ledger.translated(item, "the values of this template are copied to each resource that uses it");
                }
                return;
            }
        };
        let count =
            xml.document.descendants(element).iter().filter(|id| xml.document.name(**id) == "primitive").count();
        if self.primitives.len().max(self.units.len()) + count.max(1) > RESOURCES_MAX {
            let item = xml.item(element, ledger);
            let text = sentence!("only the first {limit} resources are imported", limit = RESOURCES_MAX);
            return ledger.refused(item, text);
        }
        let is_cloned = |child: &ElementId| matches!(xml.document.name(*child), "primitive" | "group");
        let named =
            xml.document.children(element).find(is_cloned).filter(|_| shape != CloneKind::Single).unwrap_or(element);
        let name = xml.text(named, "id").to_owned();
        let first = self.primitives.len();
        self.units.push(Unit { name, shape, containers: Vec::new(), members: first..first });
        self.read_resource(xml, element, defaults, ledger);
    }

    /// Adds a resource and its children to the last unit.
    fn read_resource(&mut self, xml: &Xml, element: ElementId, above: &InheritedValues, ledger: &mut Ledger) {
        let unit = self.units.len() - 1;
        let first = self.primitives.len();
        let item = xml.item(element, ledger);
        let template = xml.by_id(xml.text(element, "template"));
        let own = match template {
            Some(template) => inherit(xml, element, &inherit(xml, template, above)),
            None => inherit(xml, element, above),
        };
        if xml.document.name(element) == "primitive" {
            let text = |name: &str| xml.text(template.unwrap_or(element), name).to_owned();
            let holders = template.into_iter().chain([element]);
            let is_script = text("provider") == "heartbeat" && SHELL_AGENTS.contains(&text("type").as_str());
            let is_passed = |(name, _): &(String, String)| text("class") != "ocf" || is_variable(name, is_script);
            let (parameters, others): (Values, Values) = own.parameters.into_iter().partition(is_passed);
            if !others.is_empty() {
                let names = Vec::from_iter(others.keys().take(10).map(|name| short(name))).join(", ");
                ledger.changed(
                    item,
                    sentence!(
                        "these parameters are left out, because the agent cannot read their names: {names}",
                        names
                    ),
                );
            }
            self.primitives.push(Primitive {
                item,
                id: xml.text(element, "id").to_owned(),
                unit,
                class: text("class"),
                provider: text("provider"),
                agent: text("type"),
                operations: holders.flat_map(|holder| operations(xml, holder)).collect(),
                parameters,
                meta: own.meta,
                load: own.load,
                has_rules: own.has_rules,
            });
        } else {
            self.units[unit].containers.push(item);
            for child in
                xml.document.children(element).filter(|id| matches!(xml.document.name(*id), "primitive" | "group"))
            {
                self.read_resource(xml, child, &own, ledger);
            }
        }
        self.units[unit].members.end = self.primitives.len();
        let end = ConstraintTarget { unit, members: first..self.primitives.len() };
        for id in [xml.text(element, "id"), xml.text(element, "template")].into_iter().filter(|id| !id.is_empty()) {
            self.ends.entry(id.to_owned()).or_default().push(end.clone());
        }
    }
}

/// Shell scripts that have a type in cluster.conf. A parameter that they cannot read would cost them that type.
const SHELL_AGENTS: [&str; 12] = [
    "Filesystem",
    "IPaddr",
    "IPaddr2",
    "LVM",
    "LVM-activate",
    "SAPDatabase",
    "SAPInstance",
    "VirtualDomain",
    "apache",
    "db2",
    "mysql",
    "named",
];

/// The parameters of OCF agents become environment variables.
fn is_variable(name: &str, is_for_shell: bool) -> bool {
    let others = if is_for_shell { "_" } else { "_-." };
    name.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// The values of a resource, over those of its parent.
fn inherit(xml: &Xml, element: ElementId, above: &InheritedValues) -> InheritedValues {
    let mut own = above.clone();
    let is_primitive = matches!(xml.document.name(element), "primitive" | "template");
    let misplaced = if is_primitive { OLD_META } else { KNOWN_META };
    for (name, value) in xml.document.attributes(element) {
        if KNOWN_META.contains(&current_name(name).as_str()) {
            own.meta.insert(current_name(name), value.clone());
        }
    }
    for (name, value) in xml.values(element, "instance_attributes") {
        if misplaced.contains(&current_name(&name).as_str()) {
            own.meta.insert(current_name(&name), value);
        } else {
            own.parameters.insert(name, value);
        }
    }
    let mut meta = Vec::from_iter(xml.values(element, "meta_attributes"));
    meta.sort_by_key(|(name, _)| !is_old_name(name));
    own.meta.extend(meta.into_iter().map(|(name, value)| (current_name(&name), value)));
    own.load.extend(xml.values(element, "utilization"));
    let mut sets = ["instance_attributes", "meta_attributes"].into_iter().flat_map(|kind| xml.sets(element, kind));
    own.has_rules |= sets.any(|set| xml.has_rule(set));
    own
}

/// The enabled operations, each with its attributes and attribute sets in one map.
fn operations(xml: &Xml, holder: ElementId) -> Vec<Values> {
    let lists = xml.document.children_named(holder, "operations").map(|list| xml.resolved(list));
    let read = |operation: ElementId| -> Values {
        let sets = ["instance_attributes", "meta_attributes"].into_iter().flat_map(|kind| xml.values(operation, kind));
        let all = sets.chain(xml.document.attributes(operation).iter().cloned());
        all.map(|(name, value)| (current_name(&name), value)).collect()
    };
    let all = lists.flat_map(|list| xml.document.children_named(list, "op")).map(read);
    all.filter(|values| switch(get(values, "enabled")) != Some(false) && switch(get(values, "disabled")) != Some(true))
        .collect()
}

/// Reports the sections that no other step reads.
fn read_other_sections(xml: &Xml, ledger: &mut Ledger) {
    const READ: [&str; 8] =
        ["crm_config", "rsc_defaults", "op_defaults", "nodes", "resources", "constraints", "tags", "fencing-topology"];
    for section in xml.sections() {
        let name = xml.document.name(section);
        for element in xml.document.children(section).filter(|_| !READ.contains(&name)) {
            let item = xml.item(element, ledger);
            match name {
                "alerts" => ledger.changed(item, "not run; set up notifications in luci"),
                "acls" => ledger.changed(item, "not applied; set up users and roles in luci"),
                _ => {}
            }
        }
    }
}
