//! Queries the fence devices of a member as soon as all its links are down, at about half the token timeout. The agent
//! and the route to the device are then cached when fencing begins, and the log shows whether the node still had power.
//!
//! The result decides nothing: a node that is off now may be running again by the time it is declared lost.

use std::sync::Arc;
use std::time::Duration;

use shared::conf::model::Conf;
use shared::ids::NodeId;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::fence::{FenceAction, FenceAgents};
use crate::corosync::query;

const LINKS_TIMEOUT: Duration = Duration::from_millis(200);
/// Minimum time between two queries while a link flaps.
const INTERVAL: Duration = Duration::from_secs(60);

/// At most one running query.
#[derive(Default)]
pub(super) struct WarmUp {
    task: Option<JoinHandle<()>>,
    abort: CancellationToken,
}

impl WarmUp {
    /// Called repeatedly while the token is late. `members` are sorted by ID.
    pub(super) fn start(&mut self, conf: Arc<Conf>, members: Vec<NodeId>, agents: FenceAgents) {
        if self.task.as_ref().is_none_or(JoinHandle::is_finished) {
            self.abort = CancellationToken::new();
            let abort = self.abort.clone();
            self.task = Some(tokio::spawn(async move {
                if query_devices(&conf, &members, &agents, &abort).await.is_some() {
                    abort.run_until_cancelled(tokio::time::sleep(INTERVAL)).await;
                }
            }));
        }
    }

    /// Called before fencing can begin, because some devices accept only one session.
    pub(super) fn cancel(&self) {
        self.abort.cancel();
    }
}

/// `None` if this node has nothing to query.
async fn query_devices(conf: &Conf, members: &[NodeId], agents: &FenceAgents, abort: &CancellationToken) -> Option<()> {
    let nodes = abort.run_until_cancelled(query::link_status(LINKS_TIMEOUT)).await?.ok()?;
    let members = members.iter().filter_map(|id| nodes.iter().find(|node| node.node == *id));
    let (connected, silent): (Vec<_>, Vec<_>) =
        members.partition(|node| node.is_local || node.links.iter().any(|link| link.connected));
    // The remaining member with the lowest ID makes the first fencing attempt.
    if !connected.first()?.is_local {
        return None;
    }
    let node = conf.node_by_id(silent.first()?.node)?;
    for run in agents.run(&node.methods.first()?.devices, FenceAction::Status, abort.clone()).await {
        let status = match run.code {
            Some(0) => "on",
            Some(2) => "off",
            _ => "unknown",
        };
        tracing::warn!("all links to {} are down; status according to {}: {status}", node.name, run.device);
    }
    Some(())
}
