//! Queries the fence devices of a member that has gone silent, at about half the token timeout. The agent and the route
//! to the device are then cached when fencing begins, and the log shows whether the node still had power.
//!
//! The result never replaces fencing: a node that is off now may be running again by the time it is declared lost. It
//! only ends the wait with which one of two nodes lets the other fence first. `fast_detection` usually has the
//! result sooner; this query remains for clusters with `fast_detection` off.

use std::sync::Arc;
use std::time::Duration;

use model::conf::types::{Conf, FenceInstance, Node};
use model::ids::NodeId;
use node::corosync::query;
use node::fencing::fence_agents::{FenceAction, FenceAgents};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::fast_detection::Power;

const LINKS_TIMEOUT: Duration = Duration::from_millis(200);
/// The exit code of a fence agent's `status` for a node that is off.
const STATUS_OFF: i32 = 2;
/// Minimum time between two queries while a link flaps.
const INTERVAL: Duration = Duration::from_secs(60);

/// What this node knows while the token is late.
pub(crate) struct LateToken {
    pub(crate) conf: Arc<Conf>,
    pub(crate) me: NodeId,
    /// Sorted by ID.
    pub(crate) members: Vec<NodeId>,
    pub(crate) late_ms: u64,
}

/// At most one running query.
#[derive(Default)]
pub(crate) struct WarmUp {
    task: Option<JoinHandle<()>>,
    abort: CancellationToken,
}

impl WarmUp {
    /// Called repeatedly while the token is late.
    pub(crate) fn start(
        &mut self,
        silence: LateToken,
        agents: FenceAgents,
        on_off: impl FnOnce(NodeId) + Send + 'static,
    ) {
        if self.task.as_ref().is_none_or(JoinHandle::is_finished) {
            self.abort = CancellationToken::new();
            let abort = self.abort.clone();
            self.task = Some(tokio::spawn(async move {
                let Some(node) = silent_member(&silence, &abort).await else { return };
                let power = power(first_devices(node), &agents, &abort).await;
                if !abort.is_cancelled() {
                    log_power(node, power);
                }
                if power == Power::Off {
                    on_off(node.id);
                }
                abort.run_until_cancelled(tokio::time::sleep(INTERVAL)).await;
            }));
        }
    }

    /// Called before fencing can begin, because some devices accept only one session.
    pub(crate) fn cancel(&self) {
        self.abort.cancel();
    }
}

/// `None` if this node has nothing to query.
async fn silent_member<'a>(silence: &'a LateToken, abort: &CancellationToken) -> Option<&'a Node> {
    let LateToken { conf, me, members, late_ms } = silence;
    // With two members, only the other one can hold the token up. The links may be reported as down much later.
    if let [first, second] = members[..] {
        let other = if first == *me { second } else { first };
        return conf.node_by_id(other).filter(|_| *late_ms >= conf.totem.token_ms / 4);
    }
    let nodes = abort.run_until_cancelled(query::link_status(LINKS_TIMEOUT)).await?.ok()?;
    let members = members.iter().filter_map(|id| nodes.iter().find(|node| node.node == *id));
    let (connected, silent): (Vec<_>, Vec<_>) =
        members.partition(|node| node.is_local || node.links.iter().any(|link| link.connected));
    // The remaining member with the lowest ID makes the first fencing attempt.
    if !connected.first()?.is_local {
        return None;
    }
    conf.node_by_id(silent.first()?.node)
}

/// "Off" only if every device reports it: the node may have several power supplies.
pub(crate) async fn power(devices: &[FenceInstance], agents: &FenceAgents, abort: &CancellationToken) -> Power {
    let mut power = Power::Unknown;
    for device in devices.chunks(1) {
        let run = agents.run(device, FenceAction::Status, abort.clone()).await.pop();
        match run.and_then(|run| run.code).filter(|_| !abort.is_cancelled()) {
            Some(STATUS_OFF) => power = Power::Off,
            Some(0) => return Power::On,
            _ => return Power::Unknown,
        }
    }
    power
}

/// Logs the result for a node that is silent.
pub(crate) fn log_power(node: &Node, power: Power) {
    let mut devices: Vec<&str> = first_devices(node).iter().map(|device| device.device.as_str()).collect();
    devices.sort_unstable();
    devices.dedup();
    let status = match power {
        Power::On => "on",
        Power::Off => "off",
        Power::Unknown => "unknown",
    };
    if !devices.is_empty() {
        tracing::warn!("{} is not responding; status according to {}: {status}", node.name, devices.join(", "));
    }
}

/// The devices of the first method.
pub(crate) fn first_devices(node: &Node) -> &[FenceInstance] {
    node.methods.first().map_or(&[][..], |method| &method.devices)
}
