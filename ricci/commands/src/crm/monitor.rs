//! `crm_mon` and `cibadmin --query`: the nodes, and the running copies of `<replicated>` resources.
//!
//! Agents search these texts line by line, so the order of the attributes matters. The roles have their old names,
//! which old and new agents know.

use std::collections::BTreeSet;

use model::attributes::{ROLE_PREFIX, Role};
use model::status::{Membership, NodeStatus};

use super::arguments::{Arguments, OptionSpec};
use super::{Cluster, CrmError, Effect};

const OF_CRM_MON: &[OptionSpec] = &[
    ('X', &["as-xml"], false),
    (' ', &["output-as"], true),
    ('A', &["show-node-attributes"], false),
    // The status is printed once, with all its sections.
    ('1', &["one-shot"], false),
    ('n', &["group-by-node"], false),
    ('r', &["inactive"], false),
    ('f', &["failcounts"], false),
    ('I', &["include"], true),
    ('U', &["exclude"], true),
];

pub(super) fn crm_mon(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, OF_CRM_MON)?;
    let lines = match call.get("output-as") {
        Some("xml") => xml(cluster, "pacemaker-result"),
        None if call.has("as-xml") => xml(cluster, "crm_mon"),
        None | Some("text") => text(cluster, call.has("show-node-attributes")),
        Some(other) => return Err(CrmError::unsupported(other)),
    };
    Ok(Effect::print(lines.join("\n") + "\n"))
}

/// Agents only pass the result on to `crm_mon`.
pub(super) fn cibadmin(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    if !Arguments::parse(words, &[('Q', &["query"], false), ('l', &["local"], false)])?.has("query") {
        return Err(CrmError::unsupported("this call"));
    }
    let node = |node: &NodeStatus| format!("      <node id=\"{}\" uname=\"{}\"/>\n", node.id, node.name);
    Ok(Effect::print(format!(
        "<cib validate-with=\"none\" have-quorum=\"{}\">\n  <configuration>\n    <nodes>\n{}    </nodes>\n  </configuration>\n</cib>\n",
        u8::from(cluster.status.quorum.quorate),
        String::from_iter(nodes(cluster).map(node))
    )))
}

/// Their names contain no character that XML reserves.
fn nodes(cluster: &Cluster) -> impl Iterator<Item = &NodeStatus> {
    cluster.status.nodes.iter().filter(|node| node.configured)
}

fn is_online(node: &NodeStatus) -> bool {
    node.local || matches!(node.member, Membership::Member | Membership::Joining | Membership::Grace)
}

fn is_unclean(node: &NodeStatus) -> bool {
    matches!(node.member, Membership::Lost | Membership::Victim)
}

fn instances(cluster: &Cluster) -> BTreeSet<&str> {
    let names = cluster.attributes.of_boots.values().flat_map(|values| values.keys());
    names.filter_map(|name| name.strip_prefix(ROLE_PREFIX)).collect()
}

fn role_name(role: Role) -> &'static str {
    if role == Role::Promoted { "Master" } else { "Slave" }
}

fn xml(cluster: &Cluster, root: &str) -> Vec<String> {
    let mut lines = vec![
        format!("<{root}>"),
        format!(
            "  <summary><current_dc present=\"true\" with_quorum=\"{}\"/></summary>",
            cluster.status.quorum.quorate
        ),
        "  <nodes>".to_owned(),
    ];
    lines.extend(nodes(cluster).map(|node| {
        format!(
            "    <node name=\"{}\" id=\"{}\" online=\"{}\" standby=\"{}\" maintenance=\"false\" unclean=\"{}\" type=\"member\"/>",
            node.name,
            node.id,
            is_online(node),
            node.standby,
            is_unclean(node)
        )
    }));
    lines.extend(["  </nodes>", "  <resources>"].map(str::to_owned));
    for instance in instances(cluster) {
        lines.push(format!("    <clone id=\"{instance}-clone\" multi_state=\"true\">"));
        for (node, role) in cluster.attributes.roles(instance) {
            lines.push(format!(
                "      <resource id=\"{instance}\" resource_agent=\"ocf\" role=\"{}\" active=\"true\" orphaned=\"false\" \
                 managed=\"true\" failed=\"false\" nodes_running_on=\"1\">",
                role_name(role)
            ));
            lines.extend([format!("        <node name=\"{node}\"/>"), "      </resource>".to_owned()]);
        }
        lines.push("    </clone>".to_owned());
    }
    lines.extend(["  </resources>".to_owned(), format!("</{root}>")]);
    lines
}

fn text(cluster: &Cluster, shows_attributes: bool) -> Vec<String> {
    let list =
        |title: &str, names: Vec<&str>| (!names.is_empty()).then(|| format!("  * {title}: [ {} ]", names.join(" ")));
    let with = |is_wanted: fn(&NodeStatus) -> bool| {
        nodes(cluster).filter(|it| is_wanted(it)).map(|it| it.name.as_str()).collect()
    };
    let mut lines = vec!["Node List:".to_owned()];
    lines.extend(nodes(cluster).filter(|node| node.standby).map(|node| format!("  * Node {}: standby", node.name)));
    lines.extend(list("Online", with(|node| is_online(node) && !node.standby)));
    lines.extend(list("OFFLINE", with(|node| !is_online(node))));
    for instance in instances(cluster) {
        lines.extend([String::new(), format!("Clone Set: {instance}-clone [{instance}] (promotable):")]);
        let roles = cluster.attributes.roles(instance);
        for title in ["Master", "Slave"] {
            let names = roles.iter().filter(|(_, role)| role_name(**role) == title).map(|(node, _)| node.as_str());
            lines.extend(list(&format!("{title}s"), names.collect()));
        }
    }
    if shows_attributes {
        lines.extend([String::new(), "Node Attributes:".to_owned()]);
        for node in nodes(cluster) {
            lines.push(format!("  * Node: {}:", node.name));
            let all = cluster.attributes.all_of_node(&node.name).into_iter();
            lines.extend(
                all.filter(|(name, _)| !name.starts_with(ROLE_PREFIX))
                    .map(|(name, value)| format!("    * {name}: {value}")),
            );
        }
    }
    lines
}
