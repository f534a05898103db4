//! The order in which the gate runs the tests on hosts. Pure.

use std::collections::BTreeMap;
use std::fmt;

use super::HostTest;
use super::capabilities::{Capability, Table};
use super::history::History;
use crate::image::{self, Suite};

/// After the tests of the newest change, one in so many places belongs to the test that has waited longest.
const TURN_EVERY: usize = 8;

/// A test on emulated hosts costs as much as twenty others. It comes so many rounds later, unless its capability is the
/// only one that changed.
const EMULATED_DELAY: usize = 3;

/// Why a test has its place.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Reason {
    Selected,
    /// A story about two owners or lost commits.
    Always,
    /// The key of a capability whose sources have changed.
    Changed(String),
    Turn,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Selected => f.write_str("selected"),
            Self::Always => f.write_str("always"),
            Self::Changed(key) => write!(f, "{key} changed"),
            Self::Turn => f.write_str("its turn"),
        }
    }
}

/// The stories that always run; the tests of the newest change; those of earlier changes; the rest, by waiting time.
pub(super) fn order(table: &Table, tests: Vec<HostTest>, history: &History) -> Vec<(HostTest, Reason)> {
    let (always, mut waiting): (Vec<_>, Vec<_>) =
        tests.into_iter().partition(|test| test.is_in(&table.always) && test.suite != Suite::Trixie);
    // Without a record, the hash of the commit decides, so that every test is first on some commit.
    waiting.sort_by_cached_key(|test| {
        (history.record.0.get(&test.id()).map(|passed| passed.at_s), image::key(&(&history.head, test.id())))
    });
    let touched = touched(table, history);
    let newest = touched.first().map(|(age, _)| *age);
    let (first, earlier): (Vec<_>, Vec<_>) = touched.into_iter().partition(|(age, _)| Some(*age) == newest);
    let mut ordered: Vec<_> = always.into_iter().map(|test| (test, Reason::Always)).collect();
    let mut place = |test: HostTest, reason| {
        let is_new = ordered.iter().all(|(placed, _)| placed.id() != test.id());
        ordered.extend(is_new.then_some((test, reason)));
        is_new
    };
    for (test, key) in alternate(&first, &waiting, history) {
        place(test.clone(), Reason::Changed(key));
    }
    let mut turns = waiting.iter();
    let mut placed = 0;
    for (test, key) in alternate(&earlier, &waiting, history) {
        if place(test.clone(), Reason::Changed(key)) {
            placed += 1;
            if placed % (TURN_EVERY - 1) == 0 {
                turns.find(|test| place((*test).clone(), Reason::Turn));
            }
        }
    }
    for test in turns {
        place(test.clone(), Reason::Turn);
    }
    ordered
}

/// Each changed capability with the index of its newest change, the newest first.
fn touched<'a>(table: &'a Table, history: &History) -> Vec<(usize, &'a Capability)> {
    let mut ages = BTreeMap::new();
    for (age, change) in history.changes.iter().enumerate() {
        for capability in change.files.iter().flat_map(|file| table.touched_by(file)) {
            ages.entry(&capability.key).or_insert(age);
        }
    }
    let mut touched: Vec<_> = table.capabilities.iter().filter_map(|one| Some((*ages.get(&one.key)?, one))).collect();
    touched.sort_by_key(|(age, _)| *age);
    touched
}

/// The first test of each capability that has not seen its change, then the second, and so on. Emulated hosts and
/// Debian 13 cost most, so they come last in a capability.
fn alternate<'a>(
    touched: &[(usize, &Capability)],
    tests: &'a [HostTest],
    history: &History,
) -> Vec<(&'a HostTest, String)> {
    let mut rounds = Vec::new();
    for (age, capability) in touched {
        let entry = |test: &HostTest| capability.tests.iter().position(|pattern| test.path.starts_with(pattern));
        let mut own: Vec<_> =
            tests.iter().filter(|test| entry(test).is_some() && *age < history.unseen_by(&test.id())).collect();
        own.sort_by_key(|test| (test.suite == Suite::Trixie, test.is_emulated, entry(test), &test.path));
        rounds.extend(own.into_iter().enumerate().map(|(round, test)| (round, test, capability.key.clone())));
    }
    rounds.sort_by_key(|(round, test, _)| round + if test.is_emulated { EMULATED_DELAY } else { 0 });
    rounds.into_iter().map(|(_, test, key)| (test, key)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::gate::history::{Change, Passed};
    use crate::programs::Program;

    const TABLE: &str = r#"
        quick = []
        always = ["split"]
        alone = []
        with_pacemaker = []
        with_libvirt = []
        with_docker = []
        with_kernels = []
        with_releases = []
        capability = [
            { key = "a", sources = ["a.rs"], tests = ["a2", "a1"] },
            { key = "b", sources = ["b.rs"], tests = ["b"] },
            { key = "c", sources = ["c.rs"], tests = ["c"] },
        ]"#;

    fn ordered(names: &[&str], history: &History) -> Vec<String> {
        let program = Program { name: "hosts".into(), path: "hosts".into(), folder: "lab".into() };
        let test = |name: &&str| HostTest {
            path: (*name).into(),
            name: (*name).into(),
            program: program.clone(),
            suite: Suite::Bookworm,
            is_ignored: false,
            is_emulated: false,
        };
        let ordered = order(&toml::from_str(TABLE).unwrap(), names.iter().map(test).collect(), history);
        ordered.into_iter().map(|(test, _)| test.path).collect()
    }

    fn history(changes: &[&[&str]]) -> History {
        let change = |(age, files): (usize, &&[&str])| Change {
            commit: age.to_string(),
            is_recent: true,
            files: files.iter().map(|file| (*file).into()).collect(),
        };
        History { changes: changes.iter().enumerate().map(change).collect(), ..History::default() }
    }

    const ALL: [&str; 7] = ["a1", "a2", "b1", "b2", "c1", "c2", "split"];

    #[test]
    fn newest_change_comes_first_and_earlier_changes_alternate() {
        let history = history(&[&["README.md"], &["b.rs"], &["c.rs"], &["a.rs"]]);
        assert_eq!(ordered(&ALL, &history), ["split", "b1", "b2", "c1", "a2", "c2", "a1"]);
    }

    #[test]
    fn tests_that_have_seen_a_change_go_by_waiting_time() {
        let mut history = history(&[&[], &["b.rs"], &[]]);
        for (id, at_s, commit) in [("a1", 5, "2"), ("a2", 1, "2"), ("b1", 9, "1"), ("b2", 7, "2"), ("c1", 3, "2")] {
            history.record.0.insert(id.into(), Passed { at_s, took_s: 1, commit: commit.into() });
        }
        assert_eq!(ordered(&ALL, &history), ["split", "b2", "c2", "a2", "c1", "a1", "b1"]);
    }

    #[test]
    fn without_a_record_every_test_is_first_on_some_commit() {
        let first = |commit: u32| ordered(&ALL, &History { head: commit.to_string(), ..History::default() })[1].clone();
        assert_eq!((0..100).map(first).collect::<BTreeSet<_>>().len(), 6);
    }

    #[test]
    fn large_change_leaves_places_for_the_test_that_has_waited_longest() {
        let mut history = history(&[&["a.rs"], &["b.rs"]]);
        let changed: Vec<String> = (10..30).map(|number| format!("b{number}")).collect();
        for id in &changed {
            history.record.0.insert(id.clone(), Passed { at_s: 1, took_s: 1, commit: "gone".into() });
        }
        let names: Vec<&str> = changed.iter().map(String::as_str).chain(["c1"]).collect();
        assert_eq!(ordered(&names, &history).iter().position(|name| name == "c1"), Some(TURN_EVERY - 1));
    }
}
