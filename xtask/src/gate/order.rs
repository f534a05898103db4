//! The order in which the gate runs the tests on hosts. Pure.

use std::collections::BTreeMap;
use std::fmt;

use super::HostTest;
use super::capabilities::{Capability, Table};
use super::history::History;
use crate::hosts::image::{self, Suite};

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
    /// Its last run on this machine failed.
    Failed,
    /// The first test of the changed capability with this key.
    Story(String),
    /// The key of a capability whose sources have changed.
    Changed(String),
    Turn,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Selected => f.write_str("selected"),
            Self::Always => f.write_str("always"),
            Self::Failed => f.write_str("failed last time"),
            Self::Story(key) => write!(f, "first story of {key}"),
            Self::Changed(key) => write!(f, "{key} changed"),
            Self::Turn => f.write_str("its turn"),
        }
    }
}

/// The stories that always run; the tests that failed last time; one story of each changed capability; the tests of the
/// newest change; those of earlier changes; the rest, by waiting time.
pub(super) fn order(table: &Table, tests: Vec<HostTest>, history: &History) -> Vec<(HostTest, Reason)> {
    let untested = untested(table, &tests, history);
    let (always, others): (Vec<_>, Vec<_>) = tests
        .into_iter()
        .partition(|test| (test.is_in(&table.always) || test.is_in(&table.quick)) && test.suite != Suite::Trixie);
    let (failed, waiting): (Vec<_>, Vec<_>) =
        by_waiting_time(others, history).into_iter().partition(|(_, reason)| *reason == Reason::Failed);
    let waiting: Vec<_> = waiting.into_iter().map(|(test, _)| test).collect();
    let mut ordered: Vec<_> = always.into_iter().map(|test| (test, Reason::Always)).chain(failed).collect();
    let mut stories: Vec<_> =
        untested.into_iter().filter_map(|one| Some((one, *tests_of(one, &waiting).first()?))).collect();
    // If the time does not suffice for all, this order covers the most.
    stories.sort_by_key(|(_, test)| test.cost(table, &history.record));
    for (capability, test) in stories {
        if !ordered.iter().any(|(placed, _)| placed.is_in(&capability.tests)) {
            ordered.push((test.clone(), Reason::Story(capability.key.clone())));
        }
    }
    let touched = touched(table, history);
    let newest = touched.first().map(|(age, _)| *age);
    let (first, earlier): (Vec<_>, Vec<_>) = touched.into_iter().partition(|(age, _)| Some(*age) == newest);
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

/// The tests that failed last time, then those that have waited longest.
pub(super) fn by_waiting_time(mut tests: Vec<HostTest>, history: &History) -> Vec<(HostTest, Reason)> {
    let record = &history.record;
    // Without a record, the hash of the commit decides, so that every test is first on some commit.
    tests.sort_by_cached_key(|test| {
        let id = test.id();
        (!record.has_failed(&id), record.0.get(&id).map(|last| last.at_s), image::key(&(&history.head, &id)))
    });
    let with_reason = |test: HostTest| {
        let reason = if record.has_failed(&test.id()) { Reason::Failed } else { Reason::Turn };
        (test, reason)
    };
    tests.into_iter().map(with_reason).collect()
}

/// The capabilities of which no test has passed since their newest change.
pub(super) fn untested<'a>(table: &'a Table, tests: &[HostTest], history: &History) -> Vec<&'a Capability> {
    let is_untested = |(age, capability): &(usize, &Capability)| {
        let ids: Vec<_> = tests_of(capability, tests).iter().map(|test| test.id()).collect();
        ids.iter().any(|id| *age < history.unseen_by(id)) && !ids.iter().any(|id| history.is_tested_by(*age, id))
    };
    touched(table, history).into_iter().filter(is_untested).map(|(_, capability)| capability).collect()
}

/// The most telling one first. Emulated hosts and Debian 13 cost most, so they come last.
fn tests_of<'a>(capability: &Capability, tests: &'a [HostTest]) -> Vec<&'a HostTest> {
    let entry = |test: &HostTest| capability.tests.iter().position(|pattern| test.path.starts_with(pattern));
    let mut own: Vec<_> = tests.iter().filter(|test| entry(test).is_some()).collect();
    own.sort_by_key(|test| (test.suite == Suite::Trixie, test.is_emulated, entry(test), &test.path));
    own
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

/// The first test of each capability that has not seen its change, then the second, and so on.
fn alternate<'a>(
    touched: &[(usize, &Capability)],
    tests: &'a [HostTest],
    history: &History,
) -> Vec<(&'a HostTest, String)> {
    let mut rounds = Vec::new();
    for (age, capability) in touched {
        let mut own = tests_of(capability, tests);
        own.retain(|test| *age < history.unseen_by(&test.id()));
        rounds.extend(own.into_iter().enumerate().map(|(round, test)| (round, test, capability.key.clone())));
    }
    rounds.sort_by_key(|(round, test, _)| round + if test.is_emulated { EMULATED_DELAY } else { 0 });
    rounds.into_iter().map(|(_, test, key)| (test, key)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::gate::history::{Change, LastRun};

    const TABLE: &str = r#"
        quick = []
        always = ["split"]
        alone = []
        with_pacemaker = []
        with_libvirt = []
        with_docker = []
        with_kernels = []
        with_releases = []
        like_ubuntu = []
        like_enterprise_linux = []
        capability = [
            { key = "a", sources = ["a.rs"], tests = ["a2", "a1"] },
            { key = "b", sources = ["b.rs"], tests = ["b"] },
            { key = "c", sources = ["c.rs"], tests = ["c"] },
        ]"#;

    fn ordered(names: &[&str], history: &History) -> Vec<String> {
        let ordered =
            order(&toml::from_str(TABLE).unwrap(), names.iter().copied().map(HostTest::named).collect(), history);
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
    fn each_change_gets_a_story_before_the_newest_gets_all() {
        let history = history(&[&["README.md"], &["b.rs"], &["c.rs"], &["a.rs"]]);
        assert_eq!(ordered(&ALL, &history), ["split", "b1", "c1", "a2", "b2", "c2", "a1"]);
    }

    #[test]
    fn long_story_does_not_take_the_time_of_short_ones() {
        let mut history = history(&[&["a.rs", "b.rs", "c.rs"]]);
        history.record.0.insert("a2".into(), LastRun { took_s: 900, ..LastRun::default() });
        assert_eq!(ordered(&ALL, &history)[..4], ["split", "b1", "c1", "a2"]);
    }

    #[test]
    fn failed_test_runs_again_whatever_has_changed() {
        let mut history = history(&[&["a.rs"], &[]]);
        let failed = LastRun { at_s: 9, commit: "1".into(), has_failed: true, ..LastRun::default() };
        history.record.0.insert("c2".into(), failed);
        assert_eq!(ordered(&ALL, &history)[..3], ["split", "c2", "a2"]);
        assert_eq!(by_waiting_time(ALL.map(HostTest::named).into(), &history)[0].0.path, "c2");
    }

    #[test]
    fn capability_is_untested_until_one_of_its_tests_passes_with_the_change() {
        let mut history = history(&[&["a.rs", "b.rs", "c.rs"], &[]]);
        for (id, commit, has_failed) in [("a1", "0", false), ("b1", "1", false), ("c1", "0", true)] {
            history.record.0.insert(id.into(), LastRun { commit: commit.into(), has_failed, ..LastRun::default() });
        }
        let table = toml::from_str(TABLE).unwrap();
        let found = untested(&table, &ALL.map(HostTest::named), &history);
        assert_eq!(Vec::from_iter(found.iter().map(|one| &*one.key)), ["b", "c"]);
    }

    #[test]
    fn tests_that_have_seen_a_change_go_by_waiting_time() {
        let mut history = history(&[&[], &["b.rs"], &[]]);
        for (id, at_s, commit) in [("a1", 5, "2"), ("a2", 1, "2"), ("b1", 9, "1"), ("b2", 7, "2"), ("c1", 3, "2")] {
            history.record.0.insert(id.into(), LastRun { at_s, commit: commit.into(), ..LastRun::default() });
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
            history.record.0.insert(id.clone(), LastRun { commit: "gone".into(), ..LastRun::default() });
        }
        let names: Vec<&str> = changed.iter().map(String::as_str).chain(["c1"]).collect();
        assert_eq!(ordered(&names, &history).iter().position(|name| name == "c1"), Some(TURN_EVERY));
    }
}
