//! Waits until rgmanager has fenced a node, for clients that depend on fencing: dlm and DRBD. A failed node is fenced
//! once.
//!
//! These clients also request fencing if only their own connection to the node failed. rgmanager cannot detect that, so
//! the node is fenced on their behalf.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use model::control_socket::{FenceOperation, Reply, SocketRequest};
use model::ids::{NodeId, NodeName, Time};
use model::status::{ClusterStatus, FenceOutcome, Membership, Phase, StreamItem};

use crate::cluster::client::{self, AskError};
use crate::cluster::members;
use crate::terminal::console::complain;

/// Time limit for connections and queries.
const QUICK: Duration = Duration::from_secs(2);
/// rgmanager detects a failed node at the same time as its client. Wait this long before checking whether the node is
/// still in corosync.
const SETTLED: Duration = Duration::from_secs(5);
/// A reload replaces rgmanager within a few seconds. After this time without it, another node has to fence.
const ABSENT: Duration = Duration::from_secs(30);
/// `fence_node` fences a node before corosync notices that it is gone.
const NOTICED_LATER_MS: u64 = 30_000;
/// Time limit for fencing, as in `fence_node`.
const FENCING_LIMIT: Duration = Duration::from_secs(3 * 3600);

/// The node that must be fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Victim {
    pub(crate) node: NodeId,
    /// When the client noticed the failure.
    pub(crate) failed: Time,
}

/// The client that needs the node to be fenced.
pub(crate) struct Client<'a> {
    pub(crate) name: &'a str,
    /// Whether the client still needs fencing when rgmanager detects no failure.
    pub(crate) is_waiting: &'a dyn Fn() -> bool,
}

#[derive(Debug, PartialEq, Eq)]
enum FenceProgress {
    Wait,
    Fenced,
    /// rgmanager has no reason to fence it.
    Fence(NodeName),
}

/// Returns when the node is fenced.
pub(super) fn wait_until_fenced(socket: &Path, victim: Victim, client: &Client<'_>) -> anyhow::Result<()> {
    let begun = Instant::now();
    let mut last_heard = Instant::now();
    loop {
        match follow(socket, victim, begun, &mut last_heard) {
            Ok(FenceProgress::Fence(node)) => return fence(socket, &node, client),
            Ok(_) => {
                complain(&format!("node {} is fenced", victim.node));
                return Ok(());
            }
            Err(error) if last_heard.elapsed() > ABSENT => {
                return Err(error).with_context(|| format!("cannot learn whether node {} is fenced", victim.node));
            }
            Err(_) => thread::sleep(Duration::from_millis(500)),
        }
    }
}

/// Follows the status until there is a verdict.
fn follow(socket: &Path, victim: Victim, begun: Instant, last_heard: &mut Instant) -> Result<FenceProgress, AskError> {
    let mut client = client::Client::connect(socket, QUICK)?;
    let mut reply = client.ask(&SocketRequest::Watch { since: None }, QUICK);
    let mut known: Option<ClusterStatus> = None;
    loop {
        match (reply, &mut known) {
            (Ok(Reply::Stream { stream }), Some(status)) => status.apply(&stream),
            (Ok(Reply::Stream { stream: StreamItem::Whole { status, .. } }), None) => known = Some(*status),
            // Nothing has changed.
            (Ok(_), _) | (Err(AskError::Late { .. }), Some(_)) => {}
            (Err(error), _) => return Err(error),
        }
        *last_heard = Instant::now();
        let verdict = known.as_ref().map(|status| verdict_of(status, victim, begun.elapsed() >= SETTLED));
        if let Some(verdict) = verdict.filter(|verdict| *verdict != FenceProgress::Wait) {
            return Ok(verdict);
        }
        reply = client.next_reply(SETTLED);
    }
}

fn verdict_of(status: &ClusterStatus, victim: Victim, is_settled: bool) -> FenceProgress {
    let Some(node) = status.nodes.iter().find(|node| node.id == victim.node) else { return FenceProgress::Wait };
    let is_due = node.fencing.is_some()
        || status.waits_for_fencing_of.contains(&node.name)
        || matches!(node.member, Membership::Grace | Membership::Lost | Membership::Victim);
    // A node that returned with the same boot ID was not off.
    let is_of_now = |outcome: &&FenceOutcome| match outcome.witnessed_reboot {
        // It has been off since.
        None if !node.online => true,
        rebooted => outcome.at.0 + NOTICED_LATER_MS >= victim.failed.0 && rebooted != Some(false),
    };
    if is_due || status.phase != Phase::Member {
        return FenceProgress::Wait;
    }
    if node.last_fenced.as_ref().filter(is_of_now).is_some() {
        return FenceProgress::Fenced;
    }
    let is_for_client = match node.member {
        // It had left rgmanager before it failed.
        Membership::Absent if !node.online => true,
        _ => node.online && is_settled && is_in_corosync(node.id),
    };
    if is_for_client { FenceProgress::Fence(node.name.clone()) } else { FenceProgress::Wait }
}

/// On a busy node, rgmanager may notice a failure later.
fn is_in_corosync(node: NodeId) -> bool {
    match members::of_corosync(QUICK) {
        Ok(known) => known.nodes.iter().any(|one| one.id == node && one.online),
        // If corosync is busy, the query is retried.
        Err(error) => error.errno_text == "Connection refused",
    }
}

fn fence(socket: &Path, node: &NodeName, client: &Client<'_>) -> anyhow::Result<()> {
    let name = client.name;
    if !(client.is_waiting)() {
        bail!("{name} reaches {node} again; it is not fenced");
    }
    complain(&format!("{name} on {node} has failed, and rgmanager did not fence the node; fencing it now"));
    let ask = SocketRequest::FenceNode { node: node.clone(), operation: FenceOperation::Fence };
    match client::Client::connect(socket, QUICK)?.ask(&ask, FENCING_LIMIT)? {
        Reply::Fence { attempts } if attempts.last().is_some_and(|attempt| attempt.succeeded) => Ok(()),
        Reply::Error { text } => bail!("cannot fence {node}: {text}"),
        _ => bail!("cannot fence {node}; see: fence_check {node}"),
    }
}
