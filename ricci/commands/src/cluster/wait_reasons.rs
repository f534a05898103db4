//! Tells the user of any command which nodes this one is waiting for. Only tests whether they answer, so it is
//! quick; `clustat --diagnose` also asks them why they have not joined.

use std::net::IpAddr;
use std::time::Duration;

use model::ids::NodeName;
use model::status::{AlarmKind, ClusterStatus};
use node::corosync::query::{self, NodeLinks};
use node::fencing::machines;

use crate::cluster::members::{self, Members};

/// Time limit for corosync.
const LIMIT: Duration = Duration::from_secs(1);

/// "Waiting for node2. If node2 is off, run …", if this node has no quorum because nodes are absent.
pub(crate) fn of(members: &Members) -> Option<String> {
    let local = members.nodes.iter().find(|node| node.id == members.local)?.name.as_ref()?;
    let absent: Vec<&NodeName> =
        members.nodes.iter().filter(|it| !it.online).filter_map(|it| it.name.as_ref()).collect();
    // Fewer expected votes would start a second cluster, unless the absent nodes are known to be silent.
    (!members.quorate && !absent.is_empty()).then(|| match answering(&absent).as_deref() {
        Some([]) => {
            let cause = management::health::diagnosis::waiting(local, &absent, members.votes);
            format!("{}\nOtherwise, find the cause with: clustat --diagnose", cause.line())
        }
        Some([node, ..]) => {
            format!("Waiting for {node}, which is up but has not joined. Find the cause with: clustat --diagnose")
        }
        None => "Waiting for other nodes. Find the cause with: clustat --diagnose".to_owned(),
    })
}

/// Those of these nodes whose corosync or machine answers. `None`: corosync is too busy to say, or has just ended.
fn answering(absent: &[&NodeName]) -> Option<Vec<NodeName>> {
    let mut nodes = members::block_on(query::link_status(LIMIT)).ok()?;
    nodes.retain(|node| node.name.as_ref().is_some_and(|name| absent.contains(&name)));
    let address = |node: &NodeLinks| node.links.first()?.to_address.parse::<IpAddr>().ok();
    let addresses = Vec::from_iter(nodes.iter().filter_map(address));
    let up = members::block_on(async { Ok(machines::up(addresses).await) }).ok()?;
    nodes.retain(|node| node.reachable || address(node).is_some_and(|it| up.contains(&it)));
    Some(nodes.into_iter().filter_map(|node| node.name).collect())
}

/// Like [`of`], for the running corosync.
pub(crate) fn now() -> Option<String> {
    of(&members::of_corosync(LIMIT).ok()?)
}

/// Replaces an error message if the true reason is that this node is waiting for others.
pub(crate) fn or(message: String) -> String {
    now().unwrap_or(message)
}

/// Adds the nodes that this one is waiting for to the reason of a refusal.
pub(crate) fn after(message: String) -> String {
    now().map_or_else(|| message.clone(), |waiting| format!("{message}\n{waiting}"))
}

/// For which members a new configuration waits, and why.
pub(crate) fn of_change(status: &ClusterStatus) -> Option<String> {
    of_alarms(status, AlarmKind::ChangeWaits)
}

/// For which services the leaving members wait, and what helps.
pub(crate) fn of_leaving(status: &ClusterStatus) -> Option<String> {
    of_alarms(status, AlarmKind::LeaveWaits)
}

fn of_alarms(status: &ClusterStatus, kind: AlarmKind) -> Option<String> {
    let alarms = status.nodes.iter().flat_map(|node| &node.alarms).filter(|it| it.kind == kind);
    let lines = Vec::from_iter(alarms.map(|alarm| format!("{}. {}", alarm.cause, alarm.remedy)));
    (!lines.is_empty()).then(|| lines.join("\n"))
}
