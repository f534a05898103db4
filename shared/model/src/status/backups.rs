//! The status of the backups of a database. The node of the primary measures it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::DatabaseStatus;
use crate::ids::{NodeName, Time};

/// What the repository holds, and what its primary is doing about it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BackupStatus {
    /// When the repository was last read. Until then, `periods` and `last` are unknown.
    pub checked: Option<Time>,
    /// The times that can be restored, oldest first.
    pub periods: Vec<RestorablePeriod>,
    pub last: Option<StoredBackup>,
    /// When the next backup is due.
    pub next: Option<Time>,
    pub is_overdue: bool,
    pub running_since: Option<Time>,
    /// Of the running backup.
    pub percent: Option<u8>,
    /// Of the last attempt.
    pub failure: Option<BackupFailure>,
    /// Why the log does not reach the repository.
    pub archive_failure: Option<BackupFailure>,
    /// Why backups that `keep` no longer needs are still in the repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiry_failure: Option<BackupFailure>,
    /// Files of the log that are not archived yet.
    pub waiting_files: u64,
    /// Log is missing after the last backup, so later times cannot be restored until the next one.
    pub has_hole: bool,
    /// While the archive is stuck: how long the room on the disk of the primary lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room_minutes: Option<u64>,
    /// When the last test restore from this repository ended, if it passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tested: Option<Time>,
    /// Whether a standby tests restores. Absent until the administrator has decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tests_weekly: Option<bool>,
}

/// Both ends can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct RestorablePeriod {
    pub from: Time,
    pub until: Time,
}

/// A complete backup in a repository.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct StoredBackup {
    /// Its name in pgBackRest.
    pub label: String,
    /// Otherwise it has only the changes since a full one.
    pub is_full: bool,
    pub started: Time,
    pub finished: Time,
    /// The size of the database.
    pub size_bytes: u64,
    /// Pages of the database had invalid checksums.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_page_errors: bool,
}

/// Why a backup or the archive fails.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BackupFailure {
    pub at: Time,
    pub why: String,
}

/// The result of a restore into a scratch folder.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
pub struct RestoreTest {
    /// When it ended.
    pub at: Time,
    pub duration_ms: u64,
    /// The last commit that was replayed.
    pub last_commit: Option<Time>,
    /// `None`: it passed.
    pub failure: Option<String>,
    /// Of pgBackRest and PostgreSQL.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A test restore that stays for a while, read-only and on a local socket.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct OpenRestore {
    pub until: Time,
    /// Dumps a table from it.
    pub command: String,
}

impl DatabaseStatus {
    /// The report of the primary. Without a primary, the newest report of an earlier one.
    pub fn backup(&self) -> Option<&BackupStatus> {
        let copies = self.copies.iter().filter(|copy| self.primary.as_ref().is_none_or(|node| *node == copy.node));
        copies.filter_map(|copy| copy.figures.backup.as_deref()).max_by_key(|backup| backup.checked)
    }

    /// When a test restore from the present repository passed, unless a later one has failed.
    pub fn tested(&self) -> Option<Time> {
        let recorded = self.backup().and_then(|backup| backup.tested);
        match self.restore_test().filter(|(_, test)| Some(test.at) > recorded) {
            Some((_, test)) => test.failure.is_none().then_some(test.at),
            None => recorded,
        }
    }

    /// The last test on any member.
    pub fn restore_test(&self) -> Option<(&NodeName, &RestoreTest)> {
        let tests = self.copies.iter().filter_map(|copy| Some((&copy.node, copy.figures.restore_test.as_deref()?)));
        tests.max_by_key(|(_, test)| test.at)
    }
}
