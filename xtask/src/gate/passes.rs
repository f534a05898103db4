//! The record in the repository: one line for each test on hosts, with its last pass on an unchanged commit. Failures
//! and runs with edited files stay in the record of the machine.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::DEBIAN_13;
use super::history::{LastRun, Record};

pub(super) const FILE: &str = "tests/passed-on-hosts.jsonl";

#[derive(Serialize, Deserialize)]
struct Line {
    test: String,
    #[serde(flatten)]
    pass: Option<Pass>,
}

/// A later pass is greater.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Pass {
    at_s: u64,
    took_s: u64,
    commit: String,
}

/// By the ID of the test.
#[derive(Default)]
pub(super) struct PassLog(BTreeMap<String, Option<Pass>>);

impl PassLog {
    pub(super) fn read() -> Self {
        Self::from_text(&fs::read_to_string(FILE).unwrap_or_default())
    }

    /// A merge can leave two lines for a test. A damaged line is no pass.
    fn from_text(text: &str) -> Self {
        let mut passes = Self::default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).for_each(|line| passes.keep_later(line));
        passes
    }

    fn keep_later(&mut self, Line { test, pass }: Line) {
        let kept = self.0.entry(test).or_default();
        *kept = kept.take().max(pass);
    }

    /// Adds the passes that are later than the runs on this machine.
    pub(super) fn add_to(self, record: &mut Record) {
        for (id, Pass { at_s, took_s, commit }) in self.0.into_iter().filter_map(|(id, pass)| Some((id, pass?))) {
            let last = record.0.entry(id).or_default();
            if last.at_s < at_s {
                *last = LastRun { at_s, took_s, commit, ..LastRun::default() };
            }
        }
    }

    /// `ids`: all tests on hosts. A test that exists keeps its line for the other release of Debian.
    pub(super) fn updated(mut self, ids: &[String], record: &Record) -> Self {
        self.0
            .retain(|kept, _| ids.iter().any(|id| id.trim_end_matches(DEBIAN_13) == kept.trim_end_matches(DEBIAN_13)));
        self.0.retain(|_, pass| pass.is_some());
        for id in ids {
            let last = record.0.get(id).filter(|last| !last.has_failed && !last.is_edited && !last.commit.is_empty());
            let pass = last.map(|last| Pass { at_s: last.at_s, took_s: last.took_s, commit: last.commit.clone() });
            self.keep_later(Line { test: id.clone(), pass });
        }
        self
    }

    /// The tests without a pass on one of these commits, and those that have failed since.
    pub(super) fn lacking(&self, mut ids: Vec<String>, commits: &[&str], record: &Record) -> Vec<String> {
        let is_recent = |pass: &Pass| commits.contains(&pass.commit.as_str());
        ids.retain(|id| record.has_failed(id) || !self.0.get(id).and_then(Option::as_ref).is_some_and(is_recent));
        ids
    }

    fn text(&self) -> Result<String> {
        let lines = self.0.clone().into_iter().map(|(test, pass)| Line { test, pass });
        lines.map(|line| Ok(serde_json::to_string(&line)? + "\n")).collect()
    }

    pub(super) fn save(&self) -> Result<()> {
        crate::run::replace(FILE.as_ref(), self.text()?).with_context(|| format!("cannot write {FILE}"))
    }

    pub(super) fn summary(&self) -> String {
        let times_s: Vec<u64> = self.0.values().flatten().map(|pass| pass.took_s).collect();
        let minutes = times_s.iter().sum::<u64>().div_ceil(60);
        format!("{FILE}: {} of {} tests have a pass; they take {minutes} min together", times_s.len(), self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(test: &str, at_s: u64) -> String {
        format!("{{\"test\":\"{test}\",\"at_s\":{at_s},\"took_s\":60,\"commit\":\"c{at_s}\"}}\n")
    }

    fn run(at_s: u64) -> LastRun {
        LastRun { at_s, took_s: 60, commit: format!("c{at_s}"), ..LastRun::default() }
    }

    #[test]
    fn only_a_later_pass_on_an_unchanged_commit_is_written() {
        let runs = [
            ("earlier", run(1)),
            ("edited", LastRun { is_edited: true, ..run(9) }),
            ("failed", LastRun { has_failed: true, ..run(9) }),
            ("later", run(9)),
            ("without git", LastRun { commit: String::new(), ..run(9) }),
        ];
        let record = Record(runs.map(|(id, run)| (id.to_owned(), run)).into());
        let kept = ["earlier", "edited", "failed", "failed (Debian 13)"].map(|test| line(test, 5)).concat();
        let before = PassLog::from_text(&(kept.clone() + &line("later", 5) + &line("deleted", 5)));
        let after = before.updated(&Vec::from_iter(record.0.keys().cloned()), &record);
        assert_eq!(after.text().unwrap(), kept + &line("later", 9) + "{\"test\":\"without git\"}\n");
        assert!(after.summary().ends_with("5 of 6 tests have a pass; they take 5 min together"));
    }

    #[test]
    fn line_without_a_pass_stays_only_for_a_planned_test() {
        let before = PassLog::from_text("{\"test\":\"a\"}\n{\"test\":\"a (Debian 13)\"}\n");
        assert_eq!(before.updated(&["a".into()], &Record::default()).text().unwrap(), "{\"test\":\"a\"}\n");
    }

    #[test]
    fn release_needs_a_recent_pass_and_no_later_failure() {
        let text =
            [("deleted", 5), ("failed", 7), ("good", 7), ("old", 5)].map(|(test, at_s)| line(test, at_s)).concat();
        let record = Record([("failed".to_owned(), LastRun { has_failed: true, ..run(9) })].into());
        let passes = PassLog::from_text(&(text + "{\"test\":\"never\"}\n"));
        let ids = ["added", "failed", "good", "never", "old"].map(String::from).into();
        assert_eq!(passes.lacking(ids, &["c9", "c7"], &record), ["added", "failed", "never", "old"]);
    }

    #[test]
    fn another_machine_continues_from_a_merged_file_and_keeps_its_later_failures() {
        let text = [("a", 7), ("a", 5), ("b", 5), ("c", 5)].map(|(test, at_s)| line(test, at_s)).concat();
        let failed = |(id, at_s): (&str, u64)| (id.to_owned(), LastRun { has_failed: true, ..run(at_s) });
        let mut record = Record([("b", 9), ("c", 1)].map(failed).into());
        PassLog::from_text(&(text + "=======\n{\"test\":\"a\"}\n{\"test\":\"never\"}\n")).add_to(&mut record);
        let found = Vec::from_iter(record.0.iter().map(|(id, last)| (&**id, &*last.commit, last.has_failed)));
        assert_eq!(found, [("a", "c7", false), ("b", "c9", true), ("c", "c5", false)]);
    }
}
