//! An operator stops the whole cluster, and the ricci of a node confirms its clean leave.

use engine::Event;
use model::ids::NodeId;

use crate::sim::{Sim, Task};

/// The node may start its daemon while its answer is on the way.
const ANSWER_MS: u64 = 300;

impl Sim {
    /// The request reaches only this node.
    pub(crate) fn stop_cluster(&mut self, id: NodeId, powers_off: bool) {
        let what = if powers_off { "power off" } else { "stop" };
        self.tell(|| format!("operator on n{id}: {what} all nodes"));
        self.happen(id, Event::ClusterStopRequested { powers_off });
        self.happen(id, Event::LeaveRequested);
    }

    /// A node that cannot be reached does not answer.
    pub(crate) fn query_leave(&mut self, by: NodeId, pid: u32, node: NodeId, query: u64) {
        let is_connected = self.sides.get(&by) == self.sides.get(&node);
        if let Some(asked) = self.nodes.get(&node).filter(|asked| is_connected && asked.power && !asked.frozen) {
            let has_left = asked.has_left;
            self.later(ANSWER_MS, Task::LeaveAnswer { by, pid, node, query, has_left });
        }
    }
}
