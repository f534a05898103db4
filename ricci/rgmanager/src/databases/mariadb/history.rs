//! Global transaction IDs as positions of the cluster.
//!
//! A GTID is `DOMAIN-SERVER-SEQUENCE`. A primary runs with a server ID that stands for its term, so every transaction
//! names the term in which it was written, and two copies can tell exactly whether one continues the other.

use std::collections::{BTreeMap, BTreeSet};

use engine::database::Position;
use model::ids::NodeId;

/// The server ID of term 0. Standbys have lower ones.
pub(super) const FIRST_TERM: u64 = 1 << 31;

pub(super) fn primary_id(term: u64) -> u64 {
    FIRST_TERM + term % FIRST_TERM
}

pub(super) fn standby_id(node: NodeId) -> u64 {
    (u64::from(node.0) % FIRST_TERM).max(1)
}

/// The last sequence number of each domain and server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History(BTreeMap<(u64, u64), u64>);

impl History {
    /// Reads GTIDs with commas between them.
    pub(super) fn read(list: &str) -> Self {
        let mut history = Self::default();
        for gtid in list.split(',') {
            let numbers: Option<Vec<u64>> = gtid.trim().split('-').map(|number| number.parse().ok()).collect();
            if let Some(&[domain, server, sequence]) = numbers.as_deref() {
                history.note((domain, server), sequence);
            }
        }
        history
    }

    fn note(&mut self, origin: (u64, u64), sequence: u64) {
        let last = self.0.entry(origin).or_default();
        *last = sequence.max(*last);
    }

    pub(super) fn extend(&mut self, other: &Self) {
        other.0.iter().for_each(|(origin, sequence)| self.note(*origin, *sequence));
    }

    /// The sequence number and the server of the last transaction in each domain.
    fn ends(&self) -> BTreeMap<u64, (u64, u64)> {
        let mut ends: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
        for (&(domain, server), &sequence) in &self.0 {
            let end = ends.entry(domain).or_default();
            *end = (sequence, server).max(*end);
        }
        ends
    }

    /// The value for `gtid_slave_pos`.
    pub(super) fn end(&self) -> String {
        let gtid = |(domain, (sequence, server)): (u64, (u64, u64))| format!("{domain}-{server}-{sequence}");
        self.ends().into_iter().map(gtid).collect::<Vec<_>>().join(",")
    }

    /// The number of transactions.
    pub(super) fn offset(&self) -> u64 {
        self.ends().values().fold(0, |sum, (sequence, _)| sum.saturating_add(*sequence))
    }

    pub(super) fn position(&self) -> Position {
        let terms = self.0.keys().map(|(_, server)| server.saturating_sub(FIRST_TERM));
        Position { timeline: terms.max().unwrap_or_default(), offset: self.offset() }
    }

    /// Whether this copy has every transaction of the other one.
    pub(super) fn contains(&self, other: &Self) -> bool {
        let has = |(domain, (sequence, server)): (u64, (u64, u64))| self.0.get(&(domain, server)) >= Some(&sequence);
        other.ends().into_iter().all(has)
    }

    /// Whether it is at least as long as the other one, of which it knows only the end.
    pub(super) fn reaches(&self, other: &Self) -> bool {
        let own = self.ends();
        other.ends().iter().all(|(domain, end)| own.get(domain).is_some_and(|own| own.0 >= end.0))
    }

    /// An account with the privilege to ignore `read_only` has written to a standby.
    pub(super) fn has_local_writes(&self) -> bool {
        !self.local_domains().is_empty()
    }

    /// The history before these writes, and their GTIDs.
    pub(super) fn split_local_writes(&self) -> (Self, impl Iterator<Item = String> + use<>) {
        let mut clean = self.clone();
        let mut local = self.ends();
        local.retain(|domain, (_, server)| *server < FIRST_TERM && clean.0.remove(&(*domain, *server)).is_some());
        let ends = clean.ends();
        let gtids = local.into_iter().flat_map(move |(domain, (last, server))| {
            let first = ends.get(&domain).map_or(1, |(sequence, _)| sequence.saturating_add(1)).min(last);
            (first..=last).map(move |sequence| format!("{domain}-{server}-{sequence}"))
        });
        (clean, gtids)
    }

    /// The value for `gtid_binlog_state`, in which the last GTID of a domain is its newest.
    pub(super) fn state(&self) -> String {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(_, sequence)| **sequence);
        all.iter()
            .map(|((domain, server), sequence)| format!("{domain}-{server}-{sequence}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    pub(super) fn domains(&self) -> BTreeSet<u64> {
        self.0.keys().map(|(domain, _)| *domain).collect()
    }

    /// The domains that end with such a write.
    pub(super) fn local_domains(&self) -> BTreeSet<u64> {
        self.ends().into_iter().filter(|(_, (_, server))| *server < FIRST_TERM).map(|(domain, _)| domain).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(terms: &[(u64, u64)]) -> History {
        let gtids: Vec<String> = terms.iter().map(|(term, last)| format!("0-{}-{last}", primary_id(*term))).collect();
        History::read(&gtids.join(","))
    }

    #[test]
    fn former_primary_with_an_unconfirmed_commit_cannot_follow_and_ranks_lower() {
        let (old, behind, new) = (history(&[(1, 105)]), history(&[(1, 90)]), history(&[(1, 100), (2, 101)]));
        assert!(new.contains(&behind) && !new.contains(&old) && !behind.contains(&new));
        assert!(!history(&[(1, 100), (2, 200)]).contains(&old));
        assert!(behind.position() < old.position() && old.position() < new.position());
        assert_eq!(new.end(), "0-2147483650-101");
    }

    #[test]
    fn write_on_a_standby_is_recognized() {
        let written = History::read("0-2147483649-7,0-2-8,,0-2147483649-7");
        assert!(written.has_local_writes() && !history(&[(1, 7)]).has_local_writes());
        assert!(!history(&[(1, 9)]).contains(&written));
    }

    #[test]
    fn every_domain_counts() {
        let (both, one) = (History::read("0-2147483649-7, 5-2147483649-2"), history(&[(1, 8)]));
        assert_eq!(both.offset(), 9);
        assert!(!one.reaches(&both) && !both.reaches(&one) && both.reaches(&history(&[(1, 7)])));
    }
}
