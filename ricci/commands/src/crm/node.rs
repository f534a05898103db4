//! `crm_node`: the name of this node, the members, and quorum.

use super::arguments::{Arguments, OptionSpec};
use super::{Cluster, CrmError, Effect};

const KNOWN: &[OptionSpec] = &[
    ('n', &["name"], false),
    ('i', &["cluster-id"], false),
    ('l', &["list"], false),
    ('p', &["partition"], false),
    ('q', &["quorum"], false),
    ('Q', &["quiet"], false),
];

pub(super) fn crm_node(words: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    let call = Arguments::parse(words, KNOWN)?;
    let nodes = cluster.status.nodes.iter().filter(|node| node.configured);
    let lines = if call.has("name") {
        vec![cluster.node(None)?.name.to_string()]
    } else if call.has("cluster-id") {
        vec![cluster.node(None)?.id.to_string()]
    } else if call.has("quorum") {
        vec![u8::from(cluster.status.quorum.quorate).to_string()]
    } else if call.has("partition") {
        vec![Vec::from_iter(nodes.filter(|node| node.online).map(|node| node.name.as_str())).join(" ")]
    } else if call.has("list") {
        nodes.map(|it| format!("{} {} {}", it.id, it.name, if it.online { "member" } else { "lost" })).collect()
    } else {
        return Err(CrmError::unsupported("this call"));
    };
    Ok(Effect::print(lines.join("\n") + "\n"))
}
