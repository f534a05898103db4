//! How long a new cluster waits for its missing nodes, also after it was powered off as a whole.

use model::conf::types::Conf;
use model::ids::NodeId;

use crate::state::replicated::ReplicatedState;

/// How much later than the others a server may finish its self-test and its boot.
const BOOT_WAIT_S: u64 = 300;

impl ReplicatedState {
    /// How long a lost node may take to join, from the formation of the cluster or the return of quorum. `None`: forever.
    pub(crate) fn join_delay_s(&self, conf: &Conf, node: NodeId) -> Option<u64> {
        let delay_s = conf.fence_daemon.post_join_delay_s?;
        let is_booting = self.power_off.awaited.contains(&node) && self.lost.get(&node).is_some_and(|it| it.startup);
        Some(if is_booting { delay_s.max(BOOT_WAIT_S) } else { delay_s })
    }

    /// While an awaited node receives the state: how long after the formation starts wait for it. Otherwise the order
    /// of the boots would decide where the services run.
    pub(crate) fn booted_node_patience_ms(&self) -> Option<u64> {
        let is_joining = |node: &NodeId| self.members.get(node).is_some_and(|member| !member.has_state);
        self.power_off.awaited.iter().any(is_joining).then_some(BOOT_WAIT_S * 1000)
    }
}
