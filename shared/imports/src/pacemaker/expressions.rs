//! The rules of location constraints. A rule on names or permanent node attributes is evaluated once, for each node.

use std::cmp::Ordering;

use model::conf::ElementId;
use model::conf::services::placement::Condition;
use model::sentence;
use model::sentence::Text;

use super::agents::sets_attributes;
use super::cib::{Cib, Node};
use super::values::{INFINITY, score};
use super::xml::Xml;
use crate::report::short;

/// What a location constraint does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Effect {
    /// For each node; `None` if the constraint does not mention it.
    Scores(Vec<Option<i64>>),
    /// The resource follows these attributes of ping resources.
    Connectivity {
        attributes: Vec<String>,
        /// Each responding host adds to the score. Otherwise one is enough.
        counts_hosts: bool,
    },
    /// On an attribute that an agent sets. Without a score, other nodes are excluded.
    Condition { condition: Condition, score: Option<i64> },
}

/// `pings` are the attributes that ping resources set. `Err`: why the rule cannot be translated.
pub(super) fn effect(xml: &Xml, rule: ElementId, cib: &Cib, pings: &[&str]) -> Result<Effect, Text> {
    let mut attributes = Vec::new();
    for part in xml.document.descendants(rule) {
        match xml.document.name(part) {
            "expression" if matches!(xml.text(part, "value-source"), "" | "literal") => {
                attributes.push(xml.text(part, "attribute"));
            }
            "rule" if xml.text(part, "id-ref").is_empty() => {}
            "date_expression" => return Err("time rules are not supported".into()),
            _ => return Err("this kind of rule is not supported".into()),
        }
    }
    let counted = xml.any(rule, &["score-attribute", "score_attribute"]);
    if !counted.is_empty() && !pings.contains(&counted) {
        return Err(sentence!("the score is computed from the attribute {name}", name = short(counted)).into());
    }
    attributes.extend(Some(counted).filter(|name| !name.is_empty()));
    if !attributes.is_empty() && attributes.iter().all(|name| pings.contains(name)) {
        let attributes = attributes.into_iter().map(str::to_owned).collect();
        return Ok(Effect::Connectivity { attributes, counts_hosts: !counted.is_empty() });
    }
    if let Some(name) = attributes.into_iter().find(|name| cib.nodes.iter().all(|node| value(node, name).is_none())) {
        let has_setter = cib.primitives.iter().any(|primitive| sets_attributes(cib, primitive));
        if let Some(effect) = condition(xml, rule, name).filter(|_| has_setter) {
            return Ok(effect);
        }
        return Err(sentence!(
            "the rule needs {name}, which is not a permanent attribute of any node",
            name = short(name)
        )
        .into());
    }
    let score = score(xml.text(rule, "score")).ok_or("the score is invalid")?;
    Ok(Effect::Scores(cib.nodes.iter().map(|node| holds(xml, rule, node).then_some(score)).collect()))
}

/// The rules that `<require>` or `<prefer>` can express. Both treat a missing attribute as a mismatch.
fn condition(xml: &Xml, rule: ElementId, name: &str) -> Option<Effect> {
    let is_expression = |part: &ElementId| xml.text(*part, "attribute") == name;
    let parts = Some(Vec::from_iter(xml.document.children(rule))).filter(|parts| parts.iter().all(is_expression))?;
    let is_any = xml.any(rule, &["boolean-op", "boolean_op"]) == "or";
    let (unset, compared): (Vec<_>, Vec<_>) =
        parts.into_iter().partition(|part| xml.text(*part, "operation") == "not_defined");
    let [compared] = compared[..] else { return None };
    let operation = xml.text(compared, "operation");
    let value = xml.text(compared, "value");
    let score = score(xml.text(rule, "score"))?;
    let excludes = score <= -INFINITY && (unset.is_empty() || is_any);
    let excludes_unset = is_any && !unset.is_empty();
    let number = || value.parse::<i64>().ok();
    let (equals, at_least) = match operation {
        "ne" if excludes => (Some(value.to_owned()), None),
        // Monitors such as `ethmonitor` report 0 for a failure.
        "eq" if excludes && excludes_unset && value == "0" => (None, Some(1)),
        "lt" if excludes && excludes_unset => (None, Some(number()?)),
        "lte" if excludes && excludes_unset => (None, Some(number()?.checked_add(1)?)),
        _ if score <= 0 || !unset.is_empty() => return None,
        "eq" => (Some(value.to_owned()), None),
        "gte" => (None, Some(number()?)),
        "gt" => (None, Some(number()?.checked_add(1)?)),
        _ => return None,
    };
    let condition = Condition { attribute: name.to_owned(), equals, at_least };
    Some(Effect::Condition { condition, score: (!excludes).then_some(score) })
}

fn value<'n>(node: &'n Node, attribute: &str) -> Option<&'n str> {
    match attribute {
        "#uname" => Some(&node.name),
        "#id" => Some(&node.id),
        "#kind" => Some("cluster"),
        _ => node.attributes.get(attribute).map(String::as_str),
    }
}

fn holds(xml: &Xml, element: ElementId, node: &Node) -> bool {
    if xml.document.name(element) == "rule" {
        let mut parts = xml.document.children(element);
        return match xml.any(element, &["boolean-op", "boolean_op"]) {
            "or" => parts.any(|part| holds(xml, part, node)),
            _ => parts.all(|part| holds(xml, part, node)),
        };
    }
    let operation = xml.text(element, "operation");
    let Some(own) = value(node, xml.text(element, "attribute")) else {
        return matches!(operation, "not_defined" | "ne");
    };
    let kind = match xml.text(element, "type") {
        "" if matches!(operation, "eq" | "ne") => "string",
        kind => kind,
    };
    let order = compare(kind, own, xml.text(element, "value"));
    match operation {
        "defined" => true,
        "eq" => order.is_eq(),
        "ne" => order.is_ne(),
        "lt" => order.is_lt(),
        "lte" => order.is_le(),
        "gt" => order.is_gt(),
        "gte" => order.is_ge(),
        _ => false,
    }
}

/// Values that are not numbers are compared as text, without case.
fn compare(kind: &str, one: &str, other: &str) -> Ordering {
    let parts = |text: &str| -> Vec<u64> { text.split('.').map(|part| part.parse().unwrap_or(0)).collect() };
    match (kind, one.trim().parse::<f64>(), other.parse::<f64>()) {
        ("version", ..) => parts(one).cmp(&parts(other)),
        ("" | "number" | "integer", Ok(one), Ok(other)) => one.total_cmp(&other),
        _ => one.to_ascii_lowercase().cmp(&other.to_ascii_lowercase()),
    }
}
