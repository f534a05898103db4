//! `ccs --setvoter`: adds a machine that only votes. `--rmnode` removes it.

use model::ids::NodeName;
use procedures::clusters::join::AddNode;

use super::commands::admit_and_start;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::fault::CcsError;
use crate::ccs::hosts::future_members::connect;

pub(in crate::ccs) fn set(options: &Options, near: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (name, altname) = match words {
        [name] => (name, None),
        [name, word] if let Some(altname) = word.strip_prefix("altname=") => (name, Some(altname.to_owned())),
        _ => return Err(options.misused()),
    };
    let node = NodeName::from(name.as_str());
    let present = Nodes::of_host(options, near)?.without_draft()?;
    let mut addresses = present.addresses();
    if !present.machine_names().contains(&node) {
        let found = connect(options, present.cluster.as_deref().unwrap_or_default(), std::slice::from_ref(&node))?;
        addresses.extend(found.into_iter().map(|(remote, _)| (node.clone(), remote.address)));
    }
    let mut nodes = Nodes::open(options, present.host, addresses)?.with_voter(Some(node.clone()));
    nodes.cluster = present.cluster;
    admit_and_start(options, &nodes, AddNode { node, is_voter: true, altname }.into())
}
