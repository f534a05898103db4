//! The bodies of `api::path::BACKUP_INSPECTION` and `api::path::BACKUP_WORK`.

use std::collections::BTreeMap;

use model::ids::Time;
use model::sentence::Text;
use model::status::{RestorablePeriod, StoredBackup};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A repository of a database. It has no `Debug`, because it can contain a secret key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RepositoryQuery {
    /// The name of a database in the cluster.conf of the node.
    pub database: String,
    /// The attributes of `<database>` that begin with `backup_`, as they are or will be.
    pub attributes: BTreeMap<String, String>,
    /// The node needs no right to write there.
    #[serde(default)]
    pub only_reads: bool,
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
    /// Identifies the cluster that its data belongs to.
    pub lineage: Option<u64>,
    /// Always `true`. Release 0.6.0 sends no `RestoreOptions` or passphrases otherwise.
    pub has_options: bool,
    /// SELinux enforces its policy. It confines the server's archive command, but not the check behind `failure`.
    pub is_confined: bool,
}

/// What a repository has of one database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Catalog {
    pub system: String,
    pub version: String,
    /// The data of the node does not continue it, even if it has the same system identifier.
    pub has_other_history: bool,
    /// Oldest first.
    pub backups: Vec<StoredBackup>,
    pub periods: Vec<RestorablePeriod>,
    /// The same, but each lasts until its last WAL file was archived. Commits of that last part may be in a hole.
    pub archived_periods: Vec<RestorablePeriod>,
    /// WAL is missing or damaged after the last backup.
    pub has_hole: bool,
    /// A later timeline that another server has archived. No restore follows it.
    pub foreign_timeline: Option<u64>,
    /// The labels of backups that a test has found damaged.
    pub damaged: Vec<String>,
    /// The latest last.
    pub writers: Vec<Writer>,
    /// Without `writers`, as with release 0.4.0: when another server last archived WAL.
    pub unrecorded_write: Option<Time>,
    /// The first complete WAL file that the data of the node has, and the archive lacks.
    pub unarchived: Option<String>,
}

/// A cluster that archives in a repository, or did so. Its primary stores this there, again and again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Writer {
    pub lineage: u64,
    pub node: String,
    pub at: Time,
    pub timeline: u64,
    /// A WAL file that it has archived lately.
    pub archived: String,
    pub configuration: Configuration,
    /// Its retention. Releases up to 0.6.0 record none.
    pub keep_days: Option<u32>,
}

impl Writer {
    pub const RENEWED_EVERY_MS: u64 = 20_000;
    /// Without a renewal for this long, the cluster no longer writes.
    pub const GONE_AFTER_MS: u64 = 50_000;
    /// The lineage of a server that is known only by its WAL.
    pub const UNRECORDED: u64 = 0;
    /// Such a server archives at least once a minute while it has commits.
    pub const UNRECORDED_GONE_AFTER_MS: u64 = 75_000;
}

/// What cluster.conf has about a server, without passwords.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Configuration {
    pub settings: BTreeMap<String, String>,
    /// The names of the settings that may contain a password.
    pub omitted: Vec<String>,
    pub access: Vec<String>,
    pub clients: Vec<String>,
}

/// How a node restores.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct RestoreOptions {
    /// The restored database archives nothing.
    pub is_clone: bool,
    /// The primary still archives, so the replay up to the end continues at the release.
    pub catches_up: bool,
    /// A test stays open for this long.
    pub stay_s: Option<u64>,
    /// The lineage and the last time of the cluster whose repository is taken over. It must not have written since.
    pub former_writer: Option<(u64, Time)>,
}

/// Starts work on a node, or waits some seconds for the same work. The work continues without its caller.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BackupWork")]
pub struct BackupWorkRequest {
    pub repository: RepositoryQuery,
    /// A restore or a test with a higher number ends an earlier one.
    pub number: u64,
    pub kind: WorkKind,
    #[serde(default)]
    pub options: RestoreOptions,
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
    /// On the primary: bring the status up to date with the repository.
    Survey,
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
