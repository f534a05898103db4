//! Which connectivity targets each member reaches, and since when by this member's clock. Members report them with
//! `Message::Sees`. They are not part of the shared state, because only the timing of decisions depends on them.

use std::collections::BTreeMap;

use model::ids::{NodeId, Time};
use model::status::TargetStatus;

/// The number of changes that are kept. Older ones are removed; no move is based on a period that is no longer covered.
const CHANGES_MAX: usize = 32;

/// The targets of all members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reachability {
    nodes: BTreeMap<NodeId, NodeReachability>,
    /// Incremented when a node reaches or loses a target.
    revision: u64,
}

#[derive(Debug, Clone, Default)]
struct NodeReachability {
    /// As last reported by the node.
    reported: Vec<TargetStatus>,
    /// Oldest first.
    changes: Vec<ReachabilityChange>,
}

/// The targets that a node has reached since this time.
#[derive(Debug, Clone)]
struct ReachabilityChange {
    from: Time,
    /// See `TargetStatus::worth`.
    reached: BTreeMap<String, u32>,
}

impl ReachabilityChange {
    /// Number of these targets that are reached, each counted by its weight; `None` if one is unknown.
    fn count(&self, targets: &[&str]) -> Option<u32> {
        targets.iter().map(|target| self.reached.get(*target).copied()).sum()
    }
}

impl Reachability {
    /// Stores the report of a member.
    pub(crate) fn note(&mut self, now: Time, node: NodeId, reported: &[TargetStatus]) {
        let history = self.nodes.entry(node).or_default();
        history.reported = reported.to_vec();
        let reached: BTreeMap<String, u32> = reported.iter().map(|one| (one.name.clone(), one.worth())).collect();
        if history.changes.last().is_some_and(|last| last.reached == reached) {
            return;
        }
        history.changes.push(ReachabilityChange { from: now, reached });
        let surplus = history.changes.len().saturating_sub(CHANGES_MAX);
        history.changes.drain(..surplus);
        self.revision += 1;
    }

    /// Removes a node that has left.
    pub(crate) fn forget(&mut self, node: NodeId) {
        if self.nodes.remove(&node).is_some() {
            self.revision += 1;
        }
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// The last report of a node; empty if there is none.
    pub(crate) fn of(&self, node: NodeId) -> &[TargetStatus] {
        self.nodes.get(&node).map(|history| history.reported.as_slice()).unwrap_or_default()
    }

    /// Number of these targets that a node reaches now; `None` if unknown.
    pub(crate) fn reaches(&self, node: NodeId, targets: &[&str]) -> Option<u32> {
        self.nodes.get(&node)?.changes.last()?.count(targets)
    }

    /// The time since which the comparison of two nodes has held continuously. `None`: it does not hold now, or one of
    /// the nodes has not reported.
    pub(crate) fn since(
        &self,
        targets: &[&str],
        (one, other): (NodeId, NodeId),
        compares: impl Fn(u32, u32) -> bool,
    ) -> Option<Time> {
        let one = &self.nodes.get(&one)?.changes;
        let other = &self.nodes.get(&other)?.changes;
        let mut times: Vec<Time> = one.iter().chain(other).map(|change| change.from).collect();
        times.sort_unstable();
        let count = |changes: &[ReachabilityChange], at: Time| {
            changes.iter().rev().find(|change| change.from <= at).and_then(|change| change.count(targets))
        };
        let holds = |at: &Time| count(one, *at).zip(count(other, *at)).is_some_and(|(one, other)| compares(one, other));
        times.into_iter().rev().take_while(holds).last()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TARGETS: &[&str] = &["dns", "gateway"];

    fn report(reachability: &mut Reachability, at: u64, node: u32, reached: [bool; 2]) {
        let reported: Vec<TargetStatus> = TARGETS
            .iter()
            .zip(reached)
            .map(|(name, reached)| TargetStatus {
                name: (*name).into(),
                reached,
                since: Time(0),
                response_us: None,
                weight: None,
            })
            .collect();
        reachability.note(Time(at), NodeId(node), &reported);
    }

    #[test]
    fn node_counts_as_better_only_since_the_last_interruption() {
        let mut reachability = Reachability::default();
        let better =
            |reachability: &Reachability| reachability.since(TARGETS, (NodeId(1), NodeId(2)), |one, other| other > one);
        report(&mut reachability, 1, 1, [true, true]);
        assert_eq!(better(&reachability), None, "the other has said nothing");
        report(&mut reachability, 2, 2, [true, true]);
        assert_eq!(better(&reachability), None);
        report(&mut reachability, 10, 1, [false, true]);
        report(&mut reachability, 20, 1, [false, false]);
        assert_eq!(better(&reachability), Some(Time(10)), "it has become even better meanwhile");
        report(&mut reachability, 30, 1, [true, true]);
        report(&mut reachability, 40, 1, [false, true]);
        assert_eq!(better(&reachability), Some(Time(40)), "there was a break");
        report(&mut reachability, 50, 2, [false, true]);
        assert_eq!(better(&reachability), None, "both reach as many, though others");
    }

    #[test]
    fn repeated_reports_are_ignored_and_old_changes_are_dropped() {
        let mut reachability = Reachability::default();
        report(&mut reachability, 1, 1, [true, true]);
        let revision = reachability.revision();
        report(&mut reachability, 2, 1, [true, true]);
        assert_eq!(reachability.revision(), revision);
        for at in 0..200 {
            report(&mut reachability, 10 + at, 1, [at % 2 == 0, true]);
        }
        assert_eq!(reachability.nodes[&NodeId(1)].changes.len(), CHANGES_MAX);
        reachability.forget(NodeId(1));
        assert_eq!(reachability.reaches(NodeId(1), TARGETS), None);
    }

    #[test]
    fn one_heavy_target_outweighs_two_others() {
        let mut reachability = Reachability::default();
        for (node, has_heavy) in [(1, false), (2, true)] {
            let targets = [("a", None, !has_heavy), ("b", Some(2), !has_heavy), ("c", Some(10), has_heavy)];
            let status = |(name, weight, reached): (&str, _, _)| TargetStatus {
                name: name.into(),
                reached,
                since: Time(0),
                response_us: None,
                weight,
            };
            reachability.note(Time(1), NodeId(node), &targets.map(status));
        }
        assert_eq!([1, 2].map(|node| reachability.reaches(NodeId(node), &["a", "b", "c"])), [Some(3), Some(10)]);
    }
}
