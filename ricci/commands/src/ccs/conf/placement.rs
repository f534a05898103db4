//! The `ccs` options for placement rules, and for the capacity and attributes of nodes. Pure.

use std::fmt::Write as _;

use model::conf::edit::AttributeChanges;
use model::conf::services::placement::{Condition, Dimension, PlacementRule, Size, read_names, write_names};
use model::conf::{Document, Edit, apply, view};
use model::ids::ServiceName;

use crate::ccs::command_line::options::pairs;
use crate::ccs::fault::CcsError;

const RULES: &str = "a rule is: apart SERVICE SERVICE... [always], together SERVICE SERVICE..., or require|prefer \
    SERVICE attribute=NAME equals=VALUE|at_least=NUMBER";

/// `--addrule` and `--rmrule`.
pub(super) fn change_rule(document: &mut Document, words: &[&str], add: bool) -> Result<(), CcsError> {
    let rule = parse_rule(document, words)?;
    Ok(apply(document, &if add { Edit::AddRule { rule } } else { Edit::RemoveRule { rule } })?)
}

fn parse_rule(document: &Document, words: &[&str]) -> Result<PlacementRule, CcsError> {
    let conf = view::read(document).0;
    let exists = |name: &ServiceName| conf.as_ref().is_some_and(|conf| conf.service(name).is_some());
    // A virtual machine needs no `vm:` unless a service has the same name.
    let complete = |name: ServiceName| {
        let guest = ServiceName::from(format!("vm:{}", name.bare()));
        if !exists(&name) && exists(&guest) { guest } else { name }
    };
    let names = |words: &[&str]| -> Vec<ServiceName> {
        read_names(&words.join(","), exists).into_iter().map(complete).collect()
    };
    Ok(match words {
        ["apart", services @ .., "always" | "always=1"] => {
            PlacementRule::Apart { services: names(services), always: true }
        }
        ["apart", services @ ..] => PlacementRule::Apart { services: names(services), always: false },
        ["together", services @ ..] => PlacementRule::Together { services: names(services) },
        ["require", service, rest @ ..] => {
            PlacementRule::Require { service: complete(ServiceName::parse(service)), condition: parse_condition(rest)? }
        }
        ["prefer", service, rest @ ..] => {
            PlacementRule::Prefer { service: complete(ServiceName::parse(service)), condition: parse_condition(rest)? }
        }
        _ => return Err(CcsError::usage(RULES)),
    })
}

fn parse_condition(words: &[&str]) -> Result<Condition, CcsError> {
    let mut condition = Condition { attribute: String::new(), equals: None, at_least: None };
    for (name, value) in pairs(words)? {
        match name.as_str() {
            "attribute" => condition.attribute = value,
            "equals" => condition.equals = Some(value),
            "at_least" => {
                let invalid = |_| CcsError::new(format!("at_least requires a whole number, not '{value}'"));
                condition.at_least = Some(value.parse::<i64>().map_err(invalid)?);
            }
            _ => return Err(CcsError::usage(RULES)),
        }
    }
    Ok(condition)
}

/// `--setnode`, or with `own_attributes` `--setnodeattr`. An empty value removes the setting.
pub(super) fn set_node(
    document: &mut Document,
    node: &str,
    words: &[&str],
    own_attributes: bool,
) -> Result<(), CcsError> {
    let attributes: AttributeChanges = pairs(words)?.into_iter().map(|(name, value)| (name, Some(value))).collect();
    if own_attributes {
        return Ok(apply(document, &Edit::SetNodeAttributes { node: node.into(), attributes })?);
    }
    if let Some(other) = attributes.keys().find(|name| !matches!(name.as_str(), "memory" | "cpus" | "votes")) {
        return Err(CcsError::new(format!("--setnode sets memory, cpus and votes; set {other} with --setnodeattr")));
    }
    Ok(apply(document, &Edit::SetNode { name: node.into(), attributes, altname: None })?)
}

/// `--lsrules`.
pub(in crate::ccs) fn list(document: &Document) -> String {
    let Some(conf) = view::read(document).0 else { return String::new() };
    let amounts =
        |size: Size| Dimension::ALL.into_iter().filter_map(move |it| Some(format!("{}={}", it.name(), size.text(it)?)));
    let mut text = String::new();
    let mut push = |what: &str, name: &str, words: Vec<String>| {
        if !words.is_empty() {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{what}{name}: {}", words.join(", "));
        }
    };
    for node in &conf.nodes {
        let attributes = node.attributes.iter().map(|(name, value)| format!("{name}={value}"));
        push("node ", node.name.as_str(), amounts(node.capacity).chain(attributes).collect());
    }
    for service in &conf.services {
        let lists = [("depend", &service.depend), ("after", &service.rules.after)];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
        let lists = lists.map(|(attribute, names)| format!("{attribute}=\"{}\"", write_names(names)));
        push("", service.name.as_str(), amounts(service.rules.demand).chain(lists).collect());
    }
    for rule in conf.placement_rules() {
        push("", rule.element(), vec![rule.sentence().text()]);
    }
    text
}
