//! Whether the whole cluster can be powered off now, and what will not return with the power. `ccs --poweroffall` and
//! the console call this before they change anything.

use model::ids::NodeName;
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::sentence::Sentence;
use model::status::{ClusterStatus, ServiceStatus};

use crate::wire::api::NodeReport;

/// A node of cluster.conf, with its report if its ricci responds.
pub type ReportedNode<'a> = (&'a NodeName, Option<&'a NodeReport>);

/// The warnings, or the reason for a refusal. `status` is `None` if the cluster does not run.
pub fn review(status: Option<&ClusterStatus>, nodes: &[ReportedNode<'_>]) -> Result<Vec<Sentence>, Sentence> {
    if let Some(why) = obstacle(status, nodes) {
        return Err(sentence!("Cannot power off the cluster: {why}", why));
    }
    Ok(nodes.iter().filter_map(warning).collect())
}

fn obstacle(status: Option<&ClusterStatus>, nodes: &[ReportedNode<'_>]) -> Option<Sentence> {
    let silent: Vec<&NodeName> = nodes.iter().filter(|(_, report)| report.is_none()).map(|(node, _)| *node).collect();
    if silent.len() == nodes.len() {
        return Some(sentence!("no node responds"));
    }
    let status = status?;
    if let Some(node) = silent.into_iter().find(|node| status.node(node).is_some_and(|node| node.online)) {
        return Some(sentence!("{node} is online, but its ricci does not respond", node));
    }
    status.services.iter().find_map(blocks_leave)
}

/// A node does not leave while it may run a service.
fn blocks_leave(service: &ServiceStatus) -> Option<Sentence> {
    let name = service.name.bare();
    let failed_on = service.owner.as_ref().filter(|_| service.state == ServiceState::Failed);
    if let Some(node) = service.unstopped_on.as_ref().or(failed_on) {
        return Some(sentence!("{name} did not stop on {node}. Stop it manually, then disable it", name, node));
    }
    let command = format!("clusvcadm -U {}", shell_word(&service.name));
    let is_held = service.frozen && service.owner.is_some();
    is_held.then(|| sentence!("{name} is frozen. Unfreeze it first: {command}", name, command))
}

fn warning(&(node, report): &ReportedNode<'_>) -> Option<Sentence> {
    match report {
        None => Some(sentence!("{node} does not respond. If it is still on, shut it down manually.", node)),
        Some(report) if !report.rgmanager.enabled_at_boot => Some(sentence!(
            "{node} does not start the cluster software at boot. After you power it on again, run: ccs -h \
                 {node} --start",
            node
        )),
        Some(_) => None,
    }
}
