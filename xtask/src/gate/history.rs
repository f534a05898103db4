//! What git says has changed, and the record of the tests that ran on this machine.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::passes::{self, PassLog};
use crate::run;

/// Commits that are examined at most.
const COMMITS_MAX: &str = "300";

/// For a test that has no record, the commits of this period before the newest one count as the change.
const RECENT: Duration = Duration::from_hours(12);

/// With one of these variables, a test on hosts may check less than usual.
const OVERRIDES: [&str; 7] =
    ["CASES", "LAB_PAUSES", "LAB_ROUNDS", "LAB_SECONDS", "POWER_CUTS", "SERVERS", "UPDATE_EXPECT"];

/// The last run of a test.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LastRun {
    pub(super) at_s: u64,
    /// When it last passed; 0 if it never has.
    pub(super) took_s: u64,
    pub(super) commit: String,
    /// The files differed from the commit.
    pub(super) is_edited: bool,
    pub(super) has_failed: bool,
}

/// What the programs are built from. It is read before the build, because work in the checkout continues during a run.
pub(crate) struct Checkout {
    pub(crate) commit: String,
    pub(super) is_edited: bool,
}

impl Checkout {
    pub(crate) fn read() -> Self {
        let is_edited = !Self::edits().unwrap_or_default().is_empty();
        Self { commit: git(&["rev-parse", "HEAD"]).trim().to_owned(), is_edited }
    }

    /// Edits during the build count, too, and so do variables that change tests.
    pub(crate) fn after_build(&self) -> Self {
        let is_edited = self.is_edited
            || OVERRIDES.iter().any(|name| std::env::var_os(name).is_some())
            || !git(&["diff", "--name-only", &self.commit, "--", &format!(":!{}", passes::FILE)]).is_empty();
        Self { commit: self.commit.clone(), is_edited }
    }

    /// The files that differ from the commit, without the record, which the tests write themselves.
    pub(crate) fn edits() -> Result<String> {
        run::output("git", &["status", "--porcelain", "--untracked-files=no", "--", &format!(":!{}", passes::FILE)])
    }
}

/// By the ID of the test. It is kept in the build directory.
#[derive(Clone, Default)]
pub(super) struct Record(pub(super) BTreeMap<String, LastRun>);

impl Record {
    fn path() -> PathBuf {
        run::target().join("passed-on-hosts.json")
    }

    /// With the passes in the repository. A missing or damaged record is an empty one.
    pub(super) fn read() -> Self {
        let own = fs::read(Self::path()).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let mut record = Self(own.unwrap_or_default());
        PassLog::read().add_to(&mut record);
        record
    }

    /// Runs side by side take turns to read, change and save both records.
    pub(super) fn lock() -> Result<fs::File> {
        let file = fs::File::create(Self::path().with_extension("lock"))?;
        file.lock()?;
        Ok(file)
    }

    pub(super) fn save(&self) -> Result<()> {
        run::save_json(&Self::path(), &self.0)
    }

    /// `took`: `None` for a failure, whose time says nothing about the next run. Only a pass that counts ends a failure.
    pub(super) fn note(&mut self, id: String, took: Option<Duration>, checkout: &Checkout) {
        let last = self.0.entry(id).or_default();
        *last = LastRun {
            at_s: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
            took_s: took.map_or(last.took_s, |took| took.as_secs().max(1)),
            commit: checkout.commit.clone(),
            is_edited: checkout.is_edited,
            has_failed: took.is_none() || (last.has_failed && checkout.is_edited),
        };
    }

    pub(super) fn has_failed(&self, id: &str) -> bool {
        self.0.get(id).is_some_and(|last| last.has_failed)
    }
}

/// A commit, or the changes that are not committed.
pub(super) struct Change {
    pub(super) commit: String,
    pub(super) is_recent: bool,
    pub(super) files: Vec<String>,
}

#[derive(Default)]
pub(super) struct History {
    /// The newest first.
    pub(super) changes: Vec<Change>,
    pub(super) head: String,
    pub(super) record: Record,
}

impl History {
    pub(super) fn read(record: &Record) -> Self {
        let edited = git(&["diff", "--name-only", "HEAD"]) + &git(&["ls-files", "--others", "--exclude-standard"]);
        let files = edited.lines().map(str::to_owned).collect();
        let log = git(&["log", "-n", COMMITS_MAX, "--no-renames", "--name-only", "--format=%x00%H %ct"]);
        let commits = parse_log(&log);
        Self {
            head: commits.first().map(|newest| newest.commit.clone()).unwrap_or_default(),
            changes: [Change { commit: "edited".into(), is_recent: true, files }].into_iter().chain(commits).collect(),
            record: record.clone(),
        }
    }

    /// Whether a test has passed with the change that has this index.
    pub(super) fn is_tested_by(&self, age: usize, id: &str) -> bool {
        self.record.0.get(id).is_some_and(|last| !last.has_failed) && age >= self.unseen_by(id)
    }

    /// How many of the changes a test has not seen.
    pub(super) fn unseen_by(&self, id: &str) -> usize {
        let passed = self.record.0.get(id);
        let since = passed.and_then(|passed| self.changes.iter().position(|change| change.commit == passed.commit));
        since.unwrap_or_else(|| self.changes.iter().take_while(|change| change.is_recent).count())
    }
}

fn parse_log(log: &str) -> Vec<Change> {
    let mut newest_s = None;
    let change = |entry: &str| {
        let mut lines = entry.lines().filter(|line| !line.is_empty());
        let (commit, at_s) = lines.next()?.split_once(' ')?;
        let at_s: u64 = at_s.parse().ok()?;
        let is_recent = newest_s.get_or_insert(at_s).saturating_sub(at_s) <= RECENT.as_secs();
        Some(Change { commit: commit.to_owned(), is_recent, files: lines.map(str::to_owned).collect() })
    };
    log.split('\0').filter_map(change).collect()
}

/// Empty outside of a repository: then all tests only take turns.
fn git(words: &[&str]) -> String {
    run::output("git", words).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_without_a_record_has_not_seen_the_recent_commits() {
        let changes = parse_log("\0c 100000\n\nthree.rs\n\0b 90000\n\none.rs\ntwo.rs\n\0a 10000\n\nold.rs\n");
        assert_eq!(changes[1].files, ["one.rs", "two.rs"]);
        let passed = |commit: &str| (commit.to_owned(), LastRun { commit: commit.into(), ..LastRun::default() });
        let record = Record([passed("c"), passed("b"), passed("rebased away")].into());
        let history = History { changes, record, head: "c".into() };
        assert_eq!(["c", "b", "rebased away", "never"].map(|id| history.unseen_by(id)), [0, 1, 2, 2]);
    }

    #[test]
    fn pass_with_edited_files_does_not_end_a_failure() {
        let mut record = Record::default();
        let passed = Some(Duration::from_secs(9));
        for (took, is_edited, has_failed) in [(None, false, true), (passed, true, true), (passed, false, false)] {
            record.note("a".into(), took, &Checkout { commit: "c".into(), is_edited });
            assert_eq!(record.has_failed("a"), has_failed);
        }
    }
}
