//! `crm_attribute`, `crm_master` and `attrd_updater`: read, set and delete one attribute.

use model::attributes::{AttributeChange, Scope, score_name};

use super::arguments::{Arguments, OptionSpec};
use super::{Cluster, Code, CrmError, Effect};

const OF_CRM_ATTRIBUTE: &[OptionSpec] = &[
    ('n', &["name", "attr-name"], true),
    ('v', &["update", "attr-value"], true),
    ('G', &["query", "get-value"], false),
    ('D', &["delete", "delete-attr"], false),
    ('N', &["node", "uname", "node-uname"], true),
    ('U', &["node"], true),
    ('l', &["lifetime"], true),
    ('t', &["type"], true),
    ('d', &["default"], true),
    ('r', &["resource"], true),
    ('p', &["promotion"], false),
    ('q', &["quiet"], false),
    ('Q', &["quiet"], false),
    // There is one set, and attributes have no IDs.
    ('s', &["set-name"], true),
    ('i', &["id", "attr-id"], true),
    ('V', &["verbose"], false),
];

const OF_ATTRD_UPDATER: &[OptionSpec] = &[
    ('n', &["name"], true),
    ('U', &["update"], true),
    ('v', &["update"], true),
    ('B', &["update", "update-both"], true),
    ('Q', &["query"], false),
    ('D', &["delete"], false),
    ('N', &["node"], true),
    ('A', &["all"], false),
    // Every change is written at once, and lasts until the reboot.
    ('R', &["refresh"], false),
    ('Y', &["refresh", "update-delay"], false),
    ('d', &["delay"], true),
    ('l', &["lifetime"], true),
    ('p', &["private"], false),
    ('s', &["set"], true),
    ('S', &["section"], true),
    ('q', &["quiet"], false),
    ('V', &["verbose"], false),
];

pub(super) fn crm_attribute(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, OF_CRM_ATTRIBUTE)?;
    let Some(resource) = call.get("promotion") else {
        return access(&call, (scope(&call, None, cluster)?, name(&call)?.to_owned()), cluster);
    };
    let resource = cluster.resource(call.operands.first().map(String::as_str).or(Some(resource)))?;
    access(&call, (scope(&call, Some("reboot"), cluster)?, score_name(resource)), cluster)
}

pub(super) fn crm_master(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, OF_CRM_ATTRIBUTE)?;
    let name = score_name(cluster.resource(call.get("resource"))?);
    access(&call, (scope(&call, Some("forever"), cluster)?, name), cluster)
}

pub(super) fn attrd_updater(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, OF_ATTRD_UPDATER)?;
    if call.has("refresh") {
        return Ok(Effect::default());
    }
    let node = cluster.node_name(call.get("node"))?;
    let name = name(&call)?;
    if call.has("update") || call.has("delete") {
        return Ok(write(&call, Scope::Boot(node), name.to_owned()));
    }
    let asked = cluster.attributes.of_boots.iter().filter(|(other, _)| call.has("all") || **other == node);
    let line = |node, value| format!("name=\"{name}\" host=\"{node}\" value=\"{value}\"\n");
    let lines: String = asked.filter_map(|(node, values)| Some(line(node, values.get(name)?))).collect();
    if lines.is_empty() { Err(missing(name)) } else { Ok(Effect::print(lines)) }
}

fn name(call: &Arguments) -> Result<&str, CrmError> {
    call.get("name").ok_or_else(|| CrmError(Code::Usage, "name the attribute with -n".into()))
}

fn missing(name: &str) -> CrmError {
    CrmError(Code::NoSuchObject, format!("the attribute {name} is not set"))
}

/// `usual`: the lifetime if the call names none.
fn scope(call: &Arguments, usual: Option<&str>, cluster: &Cluster) -> Result<Scope, CrmError> {
    let node = || cluster.node_name(call.get("node"));
    match call.get("lifetime").or(call.get("type")).or(usual) {
        Some("reboot" | "status") => node().map(Scope::Boot),
        Some("forever" | "nodes") => node().map(Scope::Node),
        None if call.has("node") => node().map(Scope::Node),
        None | Some("crm_config") => Ok(Scope::Cluster),
        Some(other) => Err(CrmError::unsupported(other)),
    }
}

fn write(call: &Arguments, scope: Scope, name: String) -> Effect {
    Effect::change(AttributeChange {
        scope,
        name,
        value: call.get("update").filter(|_| !call.has("delete")).map(str::to_owned),
    })
}

fn access(call: &Arguments, (scope, name): (Scope, String), cluster: &Cluster) -> Result<Effect, CrmError> {
    let own = own_value(&scope, &name, cluster);
    if call.has("update") || call.has("delete") {
        return if own.is_some() {
            Err(CrmError::unsupported(&format!("a change of {name}")))
        } else {
            Ok(write(call, scope, name))
        };
    }
    let value = own.or(cluster.attributes.get(&scope, &name)).or(call.get("default")).ok_or_else(|| missing(&name))?;
    let section = match scope {
        Scope::Boot(_) => "status",
        Scope::Node(_) => "nodes",
        Scope::Cluster => "crm_config",
    };
    let described = || format!("scope={section}  name={name} value={value}\n");
    Ok(Effect::print(if call.has("quiet") { format!("{value}\n") } else { described() }))
}

/// The attributes that control Pacemaker itself. They show the state of rgmanager, and a change would have no effect.
fn own_value(scope: &Scope, name: &str, cluster: &Cluster) -> Option<&'static str> {
    match (scope, name) {
        (Scope::Node(node), "standby") => Some(if cluster.status.node(node)?.standby { "on" } else { "off" }),
        (Scope::Node(_), "maintenance") => Some("off"),
        (Scope::Cluster, "maintenance-mode") => Some("false"),
        (Scope::Cluster, "stonith-enabled") => Some("true"),
        _ => None,
    }
}
