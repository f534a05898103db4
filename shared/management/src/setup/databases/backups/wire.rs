//! The bodies of `api::path::BACKUP_INSPECTION` and `api::path::BACKUP_WORK`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shared::ids::Time;
use shared::sentence::Text;
use shared::status::{RestorablePeriod, StoredBackup};

/// A repository of a database. It has no `Debug`, because it can contain a secret key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RepositoryQuery {
    /// The name of a database in the cluster.conf of the node.
    pub database: String,
    /// The attributes of `<database>` that begin with `backup_`, as they are or will be.
    pub attributes: BTreeMap<String, String>,
}

/// What a node found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RepositoryFacts {
    /// The version of pgBackRest; `None`: it is not installed.
    pub program: Option<String>,
    /// Why the node cannot use the repository.
    pub failure: Option<String>,
    /// `None`: the repository has nothing under the name of the database.
    pub catalog: Option<Catalog>,
    /// The major version of PostgreSQL on the node.
    pub version: String,
    /// The system identifier of its data.
    pub system: Option<String>,
    pub directory: String,
    pub free_bytes: u64,
    /// Its server archives the log with a command of the administrator.
    pub has_other_archiver: bool,
    pub now: Time,
}

/// What a repository has of one database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Catalog {
    pub system: String,
    pub version: String,
    /// Oldest first.
    pub backups: Vec<StoredBackup>,
    pub periods: Vec<RestorablePeriod>,
}

/// Starts work on a node, or waits some seconds for the same work. The work continues without its caller.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BackupWork")]
pub struct Work {
    pub repository: RepositoryQuery,
    /// A restore or a test with a higher number ends an earlier one.
    pub number: u64,
    pub kind: WorkKind,
}

/// `target_us`: microseconds since 1970; `None` for the end of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "work", rename_all = "kebab-case")]
#[schemars(inline)]
pub enum WorkKind {
    /// On the primary: prepare the repository for this database.
    Prepare,
    /// On the primary: have a backup made, unless one has begun since the time `number`. The status shows its result.
    BackUp,
    /// On the primary: archive everything up to now.
    Flush,
    /// Restore into a scratch folder, record the result, and delete the folder.
    Test { target_us: Option<u64> },
    /// Restore into a folder beside the data.
    Restore { target_us: Option<u64> },
    /// The database has stopped: bring that folder up to date, and release it. It replaces the data when cluster.conf
    /// has the number of the restore.
    Release { target_us: Option<u64> },
    /// End a restore or a test that was canceled, and delete its folder.
    Discard,
}

/// How far the work has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "kebab-case")]
#[schemars(rename = "BackupWorkState")]
pub enum WorkState {
    Running {
        text: Text,
    },
    Done {
        text: Text,
        /// According to the clock of the node.
        at: Time,
    },
    /// The next request starts it again.
    Failed {
        text: Text,
    },
}
