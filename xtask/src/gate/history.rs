//! What git says has changed, and the record of the tests that passed on this machine.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::run;

/// Commits that are examined at most.
const COMMITS_MAX: &str = "300";

/// For a test that has no record, the commits of this period before the newest one count as the change.
const RECENT: Duration = Duration::from_hours(12);

/// The last time that a test passed.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Passed {
    pub(super) at_s: u64,
    pub(super) took_s: u64,
    pub(super) commit: String,
}

/// By the ID of the test. It is kept in the build directory.
#[derive(Clone, Default)]
pub(super) struct Record(pub(super) BTreeMap<String, Passed>);

impl Record {
    fn path() -> PathBuf {
        run::target().join("passed-on-hosts.json")
    }

    /// A missing or damaged record is an empty one.
    pub(super) fn read() -> Self {
        Self(fs::read(Self::path()).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default())
    }

    pub(super) fn note(&mut self, id: String, took: Duration) -> Result<()> {
        let at_s = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        let commit = git(&["rev-parse", "HEAD"]).trim().to_owned();
        self.0.insert(id, Passed { at_s, took_s: took.as_secs(), commit });
        let new = Self::path().with_extension("new");
        fs::write(&new, serde_json::to_vec_pretty(&self.0)?)?;
        Ok(fs::rename(new, Self::path())?)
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
        let passed = |commit: &str| (commit.to_owned(), Passed { at_s: 1, took_s: 1, commit: commit.into() });
        let record = Record([passed("c"), passed("b"), passed("rebased away")].into());
        let history = History { changes, record, head: "c".into() };
        assert_eq!(["c", "b", "rebased away", "never"].map(|id| history.unseen_by(id)), [0, 1, 2, 2]);
    }
}
