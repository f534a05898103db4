//! Which connectivity targets each member reaches, and since when by this member's clock. Members report them with
//! `Message::Sees`. They are not part of the shared state, because only the timing of decisions depends on them.

use std::collections::BTreeMap;

use shared::ids::{NodeId, Time};
use shared::status::TargetStatus;

/// The number of changes that are kept. Older ones are removed; no move is based on a period that is no longer covered.
const CHANGES_MAX: usize = 32;

/// The targets of all members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sights {
    nodes: BTreeMap<NodeId, Sight>,
    /// Incremented when a node reaches or loses a target.
    revision: u64,
}

#[derive(Debug, Clone, Default)]
struct Sight {
    /// As last reported by the node.
    said: Vec<TargetStatus>,
    /// Oldest first.
    changes: Vec<Change>,
}

/// The targets that a node has reached since this time.
#[derive(Debug, Clone)]
struct Change {
    from: Time,
    reached: BTreeMap<String, bool>,
}

impl Change {
    /// Number of these targets that are reached; `None` if one is unknown.
    fn count(&self, targets: &[&str]) -> Option<u32> {
        let known = targets.iter().map(|target| self.reached.get(*target).copied());
        known.map(|reached| reached.map(u32::from)).sum()
    }
}

impl Sights {
    /// Stores the report of a member.
    pub(crate) fn note(&mut self, now: Time, node: NodeId, said: &[TargetStatus]) {
        let sight = self.nodes.entry(node).or_default();
        sight.said = said.to_vec();
        let reached: BTreeMap<String, bool> = said.iter().map(|one| (one.name.clone(), one.reached)).collect();
        if sight.changes.last().is_some_and(|last| last.reached == reached) {
            return;
        }
        sight.changes.push(Change { from: now, reached });
        let surplus = sight.changes.len().saturating_sub(CHANGES_MAX);
        sight.changes.drain(..surplus);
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
        self.nodes.get(&node).map(|sight| sight.said.as_slice()).unwrap_or_default()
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
        let (one, other) = (&self.nodes.get(&one)?.changes, &self.nodes.get(&other)?.changes);
        let mut times: Vec<Time> = one.iter().chain(other).map(|change| change.from).collect();
        times.sort_unstable();
        let count = |changes: &[Change], at: Time| {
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

    fn say(sights: &mut Sights, at: u64, node: u32, reached: [bool; 2]) {
        let said: Vec<TargetStatus> = TARGETS
            .iter()
            .zip(reached)
            .map(|(name, reached)| TargetStatus { name: (*name).into(), reached, since: Time(0), response_us: None })
            .collect();
        sights.note(Time(at), NodeId(node), &said);
    }

    #[test]
    fn node_counts_as_better_only_since_the_last_interruption() {
        let mut sights = Sights::default();
        let better = |sights: &Sights| sights.since(TARGETS, (NodeId(1), NodeId(2)), |one, other| other > one);
        say(&mut sights, 1, 1, [true, true]);
        assert_eq!(better(&sights), None, "the other has said nothing");
        say(&mut sights, 2, 2, [true, true]);
        assert_eq!(better(&sights), None);
        say(&mut sights, 10, 1, [false, true]);
        say(&mut sights, 20, 1, [false, false]);
        assert_eq!(better(&sights), Some(Time(10)), "it has become even better meanwhile");
        say(&mut sights, 30, 1, [true, true]);
        say(&mut sights, 40, 1, [false, true]);
        assert_eq!(better(&sights), Some(Time(40)), "there was a break");
        say(&mut sights, 50, 2, [false, true]);
        assert_eq!(better(&sights), None, "both reach as many, though others");
    }

    #[test]
    fn repeated_reports_are_ignored_and_old_changes_are_dropped() {
        let mut sights = Sights::default();
        say(&mut sights, 1, 1, [true, true]);
        let revision = sights.revision();
        say(&mut sights, 2, 1, [true, true]);
        assert_eq!(sights.revision(), revision);
        for at in 0..200 {
            say(&mut sights, 10 + at, 1, [at % 2 == 0, true]);
        }
        assert_eq!(sights.nodes[&NodeId(1)].changes.len(), CHANGES_MAX);
        sights.forget(NodeId(1));
        assert_eq!(sights.reaches(NodeId(1), TARGETS), None);
    }
}
