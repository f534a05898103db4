//! Queries the fence devices of a member that has gone silent, at about half the token timeout. The agent and the route
//! to the device are then cached when fencing begins, and the log shows whether the node still had power.
//!
//! The result never replaces fencing: a node that is off now may be running again by the time it is declared lost. It
//! only ends the wait with which one of two nodes lets the other fence first.

use std::sync::Arc;
use std::time::Duration;

use shared::conf::model::{Conf, Node};
use shared::ids::NodeId;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::fence::{FenceAction, FenceAgents};
use node::corosync::query;

const LINKS_TIMEOUT: Duration = Duration::from_millis(200);
/// The exit code of a fence agent's `status` for a node that is off.
const STATUS_OFF: i32 = 2;
/// Minimum time between two queries while a link flaps.
const INTERVAL: Duration = Duration::from_secs(60);

/// What this node knows while the token is late.
pub(super) struct Silence {
    pub(super) conf: Arc<Conf>,
    pub(super) me: NodeId,
    /// Sorted by ID.
    pub(super) members: Vec<NodeId>,
    pub(super) late_ms: u64,
}

/// At most one running query.
#[derive(Default)]
pub(super) struct WarmUp {
    task: Option<JoinHandle<()>>,
    abort: CancellationToken,
}

impl WarmUp {
    /// Called repeatedly while the token is late.
    pub(super) fn start(
        &mut self,
        silence: Silence,
        agents: FenceAgents,
        on_off: impl FnOnce(NodeId) + Send + 'static,
    ) {
        if self.task.as_ref().is_none_or(JoinHandle::is_finished) {
            self.abort = CancellationToken::new();
            let abort = self.abort.clone();
            self.task = Some(tokio::spawn(async move {
                let Some(node) = silent_member(&silence, &abort).await else { return };
                if is_off(node, &agents, &abort).await {
                    on_off(node.id);
                }
                abort.run_until_cancelled(tokio::time::sleep(INTERVAL)).await;
            }));
        }
    }

    /// Called before fencing can begin, because some devices accept only one session.
    pub(super) fn cancel(&self) {
        self.abort.cancel();
    }
}

/// `None` if this node has nothing to query.
async fn silent_member<'a>(silence: &'a Silence, abort: &CancellationToken) -> Option<&'a Node> {
    let Silence { conf, me, members, late_ms } = silence;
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

/// Whether every device of the first method reports the node as off: it may have several power supplies.
async fn is_off(node: &Node, agents: &FenceAgents, abort: &CancellationToken) -> bool {
    let devices = node.methods.first().map_or(&[][..], |method| &method.devices);
    for device in devices.chunks(1) {
        let Some(run) = agents.run(device, FenceAction::Status, abort.clone()).await.pop() else { return false };
        let status = match run.code {
            _ if abort.is_cancelled() => return false,
            Some(0) => "on",
            Some(STATUS_OFF) => "off",
            _ => "unknown",
        };
        tracing::warn!("{} is not responding; status according to {}: {status}", node.name, run.device);
        if run.code != Some(STATUS_OFF) {
            return false;
        }
    }
    !devices.is_empty()
}
