//! `crm_resource`: where the copies of a `<replicated>` run, and bans.

use model::attributes::{AttributeChange, Role, Scope, ban_name};
use model::ids::NodeName;

use super::arguments::{Arguments, OptionSpec};
use super::{Cluster, CrmError, Effect};

const KNOWN: &[OptionSpec] = &[
    ('r', &["resource"], true),
    ('N', &["node"], true),
    ('W', &["locate"], false),
    ('B', &["ban"], false),
    ('U', &["clear"], false),
    ('Q', &["quiet"], false),
];

pub(super) fn crm_resource(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, KNOWN)?;
    let resource = cluster.resource(call.get("resource"))?;
    let ban = |node, value| AttributeChange { scope: Scope::Node(node), name: ban_name(resource), value };
    if call.has("locate") {
        let line = |(node, role): (NodeName, Role)| match (call.has("quiet"), role) {
            (true, _) => format!("{node}\n"),
            (false, Role::Promoted) => format!("resource {resource} is running on: {node} Master\n"),
            (false, _) => format!("resource {resource} is running on: {node}\n"),
        };
        Ok(Effect::print(cluster.attributes.roles(resource).into_iter().map(line).collect()))
    } else if call.has("ban") && call.has("node") {
        Ok(Effect::change(ban(cluster.node_name(call.get("node"))?, Some("1".to_owned()))))
    } else if call.has("clear") && call.has("node") {
        Ok(Effect::change(ban(cluster.node_name(call.get("node"))?, None)))
    } else if call.has("clear") {
        let changes = cluster.attributes.kept.nodes.keys().map(|node| ban(node.clone(), None)).collect();
        Ok(Effect { output: String::new(), changes })
    } else {
        Err(CrmError::unsupported("this call"))
    }
}
