//! Measures the engines' CPU time per event, including the query for the next timeout. Used by `engine_bench`; the
//! simulation does not depend on it.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::{Action, Message};
use model::ids::NodeId;
use rustix::time::{ClockId, clock_gettime};

/// Processor time of the engines, since the meter was last replaced.
#[derive(Debug, Clone, Default)]
pub struct Meter {
    /// Time per event handled by a member, in order. Events before joining, such as the many probes, cost less.
    pub events: Vec<Duration>,
    pub nodes: BTreeMap<NodeId, Duration>,
    /// Time that the node of the last decision had used up to that decision.
    pub last_decision: Option<Duration>,
}

impl Meter {
    /// An event has been handled.
    pub(crate) fn note(&mut self, node: NodeId, spent: Duration, is_member: bool, actions: &[Action]) {
        if is_member {
            self.events.push(spent);
        }
        let total = self.nodes.entry(node).or_default();
        *total += spent;
        let decides =
            |action: &Action| matches!(action, Action::Multicast(message) if matches!(**message, Message::Decide(_)));
        if actions.iter().any(decides) {
            self.last_decision = Some(*total);
        }
    }

    /// Total of all engines.
    pub fn total(&self) -> Duration {
        self.nodes.values().sum()
    }
}

/// CPU time used by this thread so far.
pub(crate) fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let part = |value: i64| u64::try_from(value).unwrap_or(0);
    Duration::from_secs(part(time.tv_sec)) + Duration::from_nanos(part(time.tv_nsec))
}
