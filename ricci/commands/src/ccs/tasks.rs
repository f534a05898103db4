//! `ccs --lstasks`, and what keeps a command from disturbing a task, including its own.

use calls::claims::{Claim, Lease};
use procedures::{Cluster as _, View, claims};
use shared::ids::NodeName;

use super::cluster::Nodes;
use super::fault::Fault;
use super::options::Options;
use super::remote::Remote;
use super::run::block_on;
use crate::clustat::LIMIT;
use crate::console::complain;
use crate::rgmanager_status;

pub(super) fn list(options: &Options, host: Remote, words: &[String]) -> Result<String, Fault> {
    let [] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    let (leases, view) = block_on(async { Ok((claims::all(&nodes).await?, nodes.view().await)) })?;
    let mut lines = Vec::new();
    for (place, lease @ Lease { holder, title, origin, .. }) in leases.iter().enumerate() {
        let state = if leases[..place].iter().any(|it| it.conflicts_with(lease)) { "waiting" } else { "running" };
        lines.push(format!("{holder}  {state:<11}  {title}, started by {origin}\n"));
    }
    let marks = view.live().into_iter().flat_map(|status| &status.evidence).flat_map(|evidence| &evidence.tasks);
    for mark in marks.filter(|mark| leases.iter().all(|lease| lease.holder != mark.id)) {
        lines.push(format!("{}  interrupted  {}, started by {}\n", mark.id, mark.title, mark.origin));
    }
    Ok(if lines.is_empty() { "No task holds or waits for a claim.\n".to_owned() } else { lines.concat() })
}

/// Before a node is stopped. An older ricci has no leases.
pub(super) fn warn_of_claims(host: &Remote) {
    let leases = host.call(calls::CLAIM, &claims::inquiry()).unwrap_or_default();
    for Lease { title, origin, claim, .. } in leases {
        let node = if let Claim::Node(node) = claim { format!("; it takes {node} down") } else { String::new() };
        complain(&format!("ccs: warning: a task is in progress: {title}, started by {origin}{node}"));
    }
}

/// The member of the cluster on which this command runs.
pub(super) fn own_node(view: &View) -> Option<NodeName> {
    let own = rgmanager_status::ask(LIMIT).ok()?.nodes.into_iter().find(|node| node.local && node.boot_id.is_some())?;
    (view.node(&own.name)?.boot_id == own.boot_id).then_some(own.name)
}

/// A task that reboots its own machine would end there, with the node in standby.
pub(super) fn refuse_own_reboot(nodes: &Nodes, rebooted: &[NodeName]) -> Result<(), Fault> {
    let own = own_node(&block_on(async { Ok(nodes.view().await) })?).filter(|own| rebooted.contains(own));
    own.map_or(Ok(()), |own| {
        Err(Fault::new(format!(
            "this command runs on {own}, and would end when {own} reboots; nothing was changed.\n\
             Leave out {own} here, and run the command for {own} on another node. Or use luci."
        )))
    })
}
