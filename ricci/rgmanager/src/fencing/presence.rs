//! Whether a node still runs after its fence device has reported it as off. The evidence is corosync's token, which
//! passes every node of the ring, with or without rgmanager.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use model::ids::NodeId;
use node::corosync::{LastToken, forced_gather, query, token_rotates};
use tokio::sync::watch;

/// A device can report "off" while the power supply of its node runs down.
pub(crate) const AFTER_OFF: Duration = Duration::from_secs(2);
/// Some agents report success as soon as the device has accepted their command.
pub(crate) const AFTER_COMMAND: Duration = Duration::from_secs(15);
/// Without a sign of either, the node counts as gone.
const LIMIT: Duration = Duration::from_secs(120);
/// The token is sampled this often.
const SAMPLE: Duration = Duration::from_millis(100);
const QUERY_LIMIT: Duration = Duration::from_secs(2);

/// The nodes of the ring, each with the number of the ring since which it has certainly been running.
#[derive(Debug, Default)]
pub(crate) struct Ring(watch::Sender<BTreeMap<NodeId, u64>>);

impl Ring {
    pub(crate) fn change(&self, ring_seq: u64, members: &[NodeId]) {
        self.0.send_modify(|known| {
            // A ring forms again with the same nodes if one of them reboots within corosync's timeouts.
            if known.len() == members.len() && members.iter().all(|node| known.contains_key(node)) {
                known.clear();
            }
            *known = members.iter().map(|node| (*node, known.get(node).copied().unwrap_or(ring_seq))).collect();
        });
    }

    /// Called before the device is used. `None`: the node is not in the ring.
    pub(crate) fn presence(&self, node: NodeId, steady: &Arc<Mutex<Option<LastToken>>>) -> Option<RingPresence> {
        let since = *self.0.borrow().get(&node)?;
        Some(RingPresence { node, since, ring: self.0.subscribe(), steady: Arc::clone(steady) })
    }
}

/// A node that was in the ring.
#[derive(Debug, Clone)]
pub(crate) struct RingPresence {
    node: NodeId,
    since: u64,
    ring: watch::Receiver<BTreeMap<NodeId, u64>>,
    steady: Arc<Mutex<Option<LastToken>>>,
}

impl RingPresence {
    /// Waits until the node has left the ring, or has passed the token on after `grace`.
    pub(crate) async fn still_runs_after(&self, grace: Duration) -> bool {
        let mut ring = self.ring.clone();
        let has_left = async { drop(ring.wait_for(|ring| ring.get(&self.node) != Some(&self.since)).await) };
        tokio::select! {
            biased;
            () = has_left => false,
            heard = tokio::time::timeout(LIMIT, self.hear(grace)) => heard.unwrap_or(false),
        }
    }

    async fn hear(&self, grace: Duration) -> bool {
        tokio::time::sleep(grace).await;
        loop {
            // No requests while corosync forms a ring. These tokens prove nothing yet: they can be repetitions.
            let first = self.next_token(Instant::now()).await;
            let second = self.next_token(first.token_at).await;
            if first.rings == second.rings
                && token_rotates(LIMIT).await.unwrap_or(false)
                && let Ok(votes) = query::votes(QUERY_LIMIT).await
                && forced_gather::is_unchanged(first.rings, QUERY_LIMIT).await.unwrap_or(false)
            {
                // The driver may not have seen the latest ring yet.
                return votes.nodes.iter().any(|node| node.node == self.node && node.is_member);
            }
        }
    }

    async fn next_token(&self, after: Instant) -> LastToken {
        loop {
            let steady = *self.steady.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(steady) = steady.filter(|steady| steady.token_at > after) {
                return steady;
            }
            tokio::time::sleep(SAMPLE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_stays_present_until_it_leaves_or_may_have_rebooted() {
        for (next, stays) in [(&[1, 2][..], true), (&[1, 2, 3, 4], true), (&[1, 3], false), (&[1, 2, 3], false)] {
            let ring = Ring::default();
            ring.change(4, &[1, 2, 3].map(NodeId));
            let before = ring.presence(NodeId(2), &Arc::default()).unwrap();
            ring.change(8, &Vec::from_iter(next.iter().copied().map(NodeId)));
            let after = ring.presence(NodeId(2), &Arc::default());
            assert_eq!(after.is_some_and(|after| after.since == before.since), stays, "{next:?}");
        }
    }
}
