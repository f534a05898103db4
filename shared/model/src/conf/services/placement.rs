//! The placement rules of cluster.conf: `<apart>`, `<together>`, `<require>`, `<prefer>`, `after`, and memory and
//! processors as capacity. This module reads them; `crate::placement::constraints` applies them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::mapping::is_true;
use crate::conf::cluster::connectivity::words;
use crate::conf::document::{Document, ElementId};
use crate::conf::types::{Conf, Node, Service};
use crate::ids::{NodeId, ServiceName};
use crate::sentence;
use crate::sentence::Sentence;

pub const APART: &str = "apart";
pub const TOGETHER: &str = "together";
pub const REQUIRE: &str = "require";
pub const PREFER: &str = "prefer";
/// The element below `<clusternode>`.
pub const ATTRIBUTE: &str = "attribute";

/// Maximum number of services in one `<apart>` or `<together>`.
pub const SERVICES_MAX: usize = 64;
/// Maximum number of `<require>`, and of `<prefer>`, in one service.
pub const CONDITIONS_MAX: usize = 32;

/// Whether an element below a service is a condition, and not a resource.
pub fn is_condition(element: &str) -> bool {
    matches!(element, REQUIRE | PREFER)
}

/// `<apart>`. A later service gives way to an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApartRule {
    pub services: Vec<ServiceName>,
    pub always: bool,
}

/// A condition on a node attribute, with either `equals` or `at_least`. A node without the attribute does not match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NodeCondition")]
pub struct Condition {
    pub attribute: String,
    /// Upper and lower case are equal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equals: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<i64>,
}

impl Condition {
    pub fn is_met_by(&self, node: &Node) -> bool {
        node.attributes.get(&self.attribute).is_some_and(|value| self.accepts(value))
    }

    pub fn accepts(&self, value: &str) -> bool {
        match (&self.equals, self.at_least) {
            (Some(wanted), _) => value.eq_ignore_ascii_case(wanted),
            (None, Some(least)) => value.parse::<i64>().is_ok_and(|number| number >= least),
            (None, None) => false,
        }
    }

    /// `site = east` or `gpus ≥ 2`.
    pub fn text(&self) -> String {
        match (&self.equals, self.at_least) {
            (None, Some(least)) => format!("{} ≥ {least}", self.attribute),
            (wanted, _) => format!("{} = {}", self.attribute, wanted.as_deref().unwrap_or_default()),
        }
    }

    pub(in crate::conf) fn read(document: &Document, element: ElementId) -> Self {
        let text = |name| document.attribute(element, name).map(str::trim).filter(|value| !value.is_empty());
        Self {
            attribute: text("attribute").unwrap_or_default().to_owned(),
            equals: text("equals").map(str::to_owned),
            at_least: text("at_least").and_then(|number| number.parse().ok()),
        }
    }
}

/// What a node has a limited amount of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dimension {
    /// In MiB.
    Memory,
    Cpus,
}

impl Dimension {
    pub const ALL: [Self; 2] = [Self::Memory, Self::Cpus];

    /// The attribute in cluster.conf.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Cpus => "cpus",
        }
    }

    /// Reads `4` processors, or memory such as `512M`, `1.5 GiB` or `8gb`. Units are powers of 1024; the default is M.
    pub fn parse(self, text: &str) -> Option<u64> {
        let text = text.trim().to_ascii_lowercase();
        if self == Self::Cpus {
            return text.parse::<u32>().ok().map(u64::from);
        }
        let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
        let unit_kib: u64 = match unit.trim_start() {
            "k" | "kb" | "kib" => 1,
            "" | "m" | "mb" | "mib" => 1 << 10,
            "g" | "gb" | "gib" => 1 << 20,
            "t" | "tb" | "tib" => 1 << 30,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let scale = 10_u64.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        let scaled = format!("{whole}{fraction}").parse::<u64>().ok()?.checked_mul(unit_kib)?;
        Some(scaled.div_ceil(scale.checked_mul(1024)?)).filter(|mib| u32::try_from(*mib).is_ok())
    }

    /// An amount as it is written in cluster.conf.
    pub fn write(self, amount: u64) -> String {
        match self {
            Self::Cpus => amount.to_string(),
            Self::Memory if amount.is_multiple_of(1024) => format!("{}G", amount / 1024),
            Self::Memory => format!("{amount}M"),
        }
    }

    /// What to enter instead of an invalid amount.
    pub fn hint(self) -> Sentence {
        match self {
            Self::Memory => sentence!("enter a number with a unit: 512M, 8G, 1T"),
            Self::Cpus => sentence!("enter a whole number without a unit"),
        }
    }
}

/// `memory` and `cpus`. Without a value, a node has no limit and a service needs nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Size {
    pub memory_mib: Option<u64>,
    pub cpus: Option<u64>,
}

impl Size {
    pub fn of(self, dimension: Dimension) -> Option<u64> {
        match dimension {
            Dimension::Memory => self.memory_mib,
            Dimension::Cpus => self.cpus,
        }
    }

    /// The value of the attribute in cluster.conf.
    pub fn text(self, dimension: Dimension) -> Option<String> {
        self.of(dimension).map(|amount| dimension.write(amount))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(in crate::conf) fn read<'a>(attribute: impl Fn(&str) -> Option<&'a str>) -> Self {
        let amount = |dimension: Dimension| dimension.parse(attribute(dimension.name())?);
        Self { memory_mib: amount(Dimension::Memory), cpus: amount(Dimension::Cpus) }
    }
}

/// The placement rules that a service has by itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ServiceRules {
    /// Its start waits for these services while they are starting.
    pub after: Vec<ServiceName>,
    pub require: Vec<Condition>,
    /// The first one counts most.
    pub prefer: Vec<Condition>,
    pub demand: Size,
}

impl ServiceRules {
    pub fn is_empty(&self) -> bool {
        self.after.is_empty() && self.require.is_empty() && self.prefer.is_empty() && self.demand.is_empty()
    }
}

/// A placement rule that is an element of cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum PlacementRule {
    /// The services run on different nodes. A later one gives way to an earlier one.
    Apart {
        services: Vec<ServiceName>,
        /// Otherwise they share a node if there is no other.
        #[serde(default)]
        always: bool,
    },
    /// The services run on one node and move together.
    Together { services: Vec<ServiceName> },
    /// The service runs only on nodes that meet the condition.
    Require { service: ServiceName, condition: Condition },
    /// The service starts on a node that meets the condition, if there is one.
    Prefer { service: ServiceName, condition: Condition },
}

impl PlacementRule {
    /// The name of its element.
    pub fn element(&self) -> &'static str {
        match self {
            Self::Apart { .. } => APART,
            Self::Together { .. } => TOGETHER,
            Self::Require { .. } => REQUIRE,
            Self::Prefer { .. } => PREFER,
        }
    }

    pub fn sentence(&self) -> Sentence {
        match self {
            Self::Apart { services, always: true } => {
                sentence!("{services} always run on different nodes", services = write_names(services))
            }
            Self::Apart { services, always: false } => {
                sentence!("{services} run on different nodes if possible", services = write_names(services))
            }
            Self::Together { services } => sentence!("{services} run on one node", services = write_names(services)),
            Self::Require { service, condition } => {
                sentence!(
                    "{service} runs only on nodes with the attribute {condition}",
                    service,
                    condition = condition.text()
                )
            }
            Self::Prefer { service, condition } => {
                sentence!(
                    "{service} prefers nodes with the attribute {condition}",
                    service,
                    condition = condition.text()
                )
            }
        }
    }
}

/// Services as the value of an attribute.
pub fn write_names(services: &[ServiceName]) -> String {
    services.iter().map(ServiceName::as_str).collect::<Vec<_>>().join(", ")
}

/// The services in a list that is separated by commas or blanks, each once. The name of a service that exists can
/// contain a blank, and a comma if it is the whole list.
pub fn read_names(text: &str, exists: impl Fn(&ServiceName) -> bool) -> Vec<ServiceName> {
    let whole = |text: &str| Some(ServiceName::parse(text.trim())).filter(&exists).map(|name| vec![name]);
    let of_piece = |piece: &str| whole(piece).unwrap_or_else(|| words(piece).map(ServiceName::parse).collect());
    let mut names = whole(text).unwrap_or_else(|| text.split(',').flat_map(of_piece).collect());
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// The elements of the services and virtual machines, with their names.
pub(in crate::conf) fn service_elements(document: &Document) -> Vec<(ElementId, ServiceName)> {
    let children = document.select("/cluster/rm").into_iter().flat_map(|rm| document.children(rm));
    let named = children.filter(|child| matches!(document.name(*child), "service" | "vm")).filter_map(|element| {
        let name = document.attribute(element, "ref").or(document.attribute(element, "name"))?;
        Some((element, ServiceName::from(format!("{}:{}", document.name(element), name.trim()))))
    });
    named.collect()
}

/// The `<apart>` or `<together>` elements, with their services.
pub(in crate::conf) fn lists(
    document: &Document,
    kind: &str,
    known: &BTreeSet<ServiceName>,
) -> Vec<(ElementId, ApartRule)> {
    let read = |element: ElementId| {
        let text = |name| document.attribute(element, name).unwrap_or_default().trim();
        let services = read_names(text("services"), |name| known.contains(name));
        (element, ApartRule { services, always: is_true(text("always")) })
    };
    document.select(&format!("/cluster/rm/{kind}")).into_iter().map(read).collect()
}

pub(in crate::conf) fn conditions(document: &Document, service: ElementId, kind: &str) -> Vec<Condition> {
    document.children_named(service, kind).map(|element| Condition::read(document, element)).collect()
}

pub(in crate::conf) fn node_attributes(document: &Document, node: ElementId) -> BTreeMap<String, String> {
    let pairs = document.children_named(node, ATTRIBUTE).map(|element| {
        let text = |name| document.attribute(element, name).unwrap_or_default().trim().to_owned();
        (text("name"), text("value"))
    });
    pairs.collect()
}

impl Service {
    /// Its `<require>` and `<prefer>`.
    pub fn condition_rules(&self) -> impl Iterator<Item = PlacementRule> {
        let require = |it: &Condition| PlacementRule::Require { service: self.name.clone(), condition: it.clone() };
        let prefer = |it: &Condition| PlacementRule::Prefer { service: self.name.clone(), condition: it.clone() };
        self.rules.require.iter().map(require).chain(self.rules.prefer.iter().map(prefer))
    }
}

impl Conf {
    /// The `<apart>` and `<together>` rules.
    pub fn list_rules(&self) -> impl Iterator<Item = PlacementRule> {
        let apart = |it: &ApartRule| PlacementRule::Apart { services: it.services.clone(), always: it.always };
        let together = self.together.iter().map(|services| PlacementRule::Together { services: services.clone() });
        self.apart.iter().map(apart).chain(together)
    }

    /// All rules that are elements.
    pub fn placement_rules(&self) -> Vec<PlacementRule> {
        self.list_rules().chain(self.services.iter().flat_map(Service::condition_rules)).collect()
    }
}

/// Whether the failover domain of a service allows a node, whichever other nodes are online.
pub fn is_allowed(conf: &Conf, service: &Service, node: NodeId) -> bool {
    let domain = service.domain.as_ref().and_then(|name| conf.domain(name)).filter(|domain| domain.restricted);
    domain.is_none_or(|domain| {
        conf.node_by_id(node).is_some_and(|node| domain.nodes.iter().any(|(name, _)| *name == node.name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_with_and_without_a_unit() {
        let valid = [("512", 512), ("512M", 512), (" 8 gb ", 8192), ("1.5GiB", 1536), ("1T", 1 << 20), ("1k", 1)];
        for (text, mib) in valid {
            assert_eq!(Dimension::Memory.parse(text), Some(mib), "{text}");
            assert_eq!(Dimension::Memory.parse(&Dimension::Memory.write(mib)), Some(mib));
        }
        for text in ["", "G", "-1G", "8 cows", "1.2.3G", "99999999999999999999G", "9999999T", "８G"] {
            assert_eq!(Dimension::Memory.parse(text), None, "{text}");
        }
        assert_eq!([" 4 ", "4G", "0.5"].map(|text| Dimension::Cpus.parse(text)), [Some(4), None, None]);
    }

    #[test]
    fn list_keeps_existing_names_with_blanks() {
        let read = |text| write_names(&read_names(text, |name| name.as_str() == "service:my web"));
        assert_eq!(read("a b,vm:c , a"), "service:a, service:b, vm:c");
        assert_eq!(read("my web"), "service:my web");
        assert_eq!(read("a, service:my web"), "service:a, service:my web");
        assert_eq!(read(" , "), "");
    }
}
