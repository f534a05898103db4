//! The status of a replicated database and its copies.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BackupStatus, OpenRestore, ReplicationSlots, RestoreTest};
use crate::conf::services::databases::{DatabaseKind, ReplicationMode};
use crate::ids::{NodeName, ServiceName, Time};
use crate::sentence;
use crate::sentence::Sentence;

/// The database of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseStatus {
    pub name: String,
    pub kind: DatabaseKind,
    pub mode: ReplicationMode,
    /// The number of promotions so far.
    pub term: u64,
    /// The node whose copy accepts writes.
    pub primary: Option<NodeName>,
    pub protection: Protection,
    /// Why no copy is promoted, or why the set of standbys cannot change.
    pub waits_for: Option<DatabaseReason>,
    /// The request `accept-loss` would end the wait.
    pub can_accept_loss: bool,
    /// The request `start-empty` would end the wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_start_empty: bool,
    /// The nodes that cannot be deleted, because they may have the only copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irreplaceable: Vec<NodeName>,
    /// In the order of cluster.conf.
    pub copies: Vec<CopyStatus>,
}

impl DatabaseStatus {
    /// The copy on a node.
    pub fn copy(&self, node: &NodeName) -> Option<&CopyStatus> {
        self.copies.iter().find(|copy| copy.node == *node)
    }

    /// A copy in service that could no longer follow if the primary moved to this node.
    pub fn stranded_by(&self, node: &NodeName) -> Option<&NodeName> {
        let next = self.copy(node)?;
        let mut serving = self
            .copies
            .iter()
            .filter(|it| matches!(it.role, CopyRole::Primary | CopyRole::Streaming | CopyRole::CatchingUp));
        serving.find(|it| it.figures.is_older_than(&next.figures)).map(|it| &it.node)
    }

    /// Copies have data, but no node has a record of their roles.
    pub fn has_lost_roles(&self) -> bool {
        self.term == 0 && matches!(self.waits_for, Some(DatabaseReason::MissingCopies { has_no_data: false, .. }))
    }

    /// The database has had data, and waits because no member has it.
    pub fn has_no_data(&self) -> bool {
        self.waits_for.as_ref().is_some_and(DatabaseReason::has_no_data)
    }

    /// The database waits for nodes before its first start.
    pub fn awaits_first_start(&self) -> bool {
        matches!(self.waits_for, Some(DatabaseReason::FirstStart { .. }))
    }

    /// The nodes on which the database may have had its first start have lost their record of its roles.
    pub fn has_lost_first_start(&self) -> bool {
        self.term == 0 && matches!(self.waits_for, Some(DatabaseReason::NewerRecord { .. }))
    }
}

/// Why a node cannot be deleted, and what to do.
pub fn only_copy_refusal(node: &NodeName, service: &ServiceName) -> (Sentence, Sentence) {
    let name = service.bare();
    (
        sentence!("{node} may have the only copy of the database {name}", node, name),
        sentence!(
            "do not delete {node} until another database instance is up to date. If the data on that node is \
                 lost, accept the loss as described by clustat --problems, then enable {name}",
            node,
            name
        ),
    )
}

/// Where acknowledged commits are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    /// Every commit is on two nodes.
    TwoNodes,
    /// Some commits may be only on the primary.
    Alone,
    /// Commits wait, because no standby can confirm them.
    CommitsWait,
    /// A standby follows, but commits do not wait for it.
    Asynchronous,
    #[default]
    NoPrimary,
}

/// The copy on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct CopyStatus {
    pub node: NodeName,
    pub role: CopyRole,
    /// A failover needs the report of this copy, because it may be the only standby that has some commit.
    #[serde(rename = "is_witness")]
    pub is_guarantor: bool,
    /// The node can become the primary now. Only with asynchronous replication can that lose commits.
    pub can_take_over: bool,
    /// How far the standby is behind, as measured by the primary.
    pub lag_bytes: Option<u64>,
    pub lag_us: Option<u64>,
    /// Why the copy has failed.
    pub failure: Option<String>,
    pub figures: CopyFigures,
}

/// What a copy is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CopyRole {
    Primary,
    /// A standby that is up to date.
    Streaming,
    CatchingUp,
    /// A standby that runs, but receives nothing.
    Waiting,
    Starting,
    /// A new copy is being made.
    Copying,
    Rewinding,
    /// The node has no data.
    Empty,
    /// The node has other data, or commits that the primary lacks. Only the request `discard-data` replaces them.
    NeedsDiscard,
    Failed,
    Stopped,
    #[default]
    Offline,
}

/// What a node measures about its copy. The policy prefers copies by it; the law does not read it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CopyFigures {
    pub size_bytes: Option<u64>,
    /// While a new copy is being made: the bytes so far. `size_bytes` is the total.
    pub copied_bytes: Option<u64>,
    /// The time of the last commit that the copy has.
    pub last_commit: Option<Time>,
    /// The folder with earlier data that was renamed and kept.
    pub set_aside: Option<String>,
    /// A fault that does not stop the copy, such as a setting that the server ignores.
    pub warning: Option<String>,
    /// The copy was promoted or written to outside of the cluster, and is not replaced yet.
    pub is_stray: bool,
    /// A folder in which such a copy is kept, for as long as it exists.
    pub stray_folder: Option<String>,
    /// Why the copy has not come into service for some time.
    pub obstacle: Option<String>,
    /// Why the copy cannot write, such as a full disk.
    pub write_error: Option<String>,
    /// The setting because of which the primary refuses the writes of clients. It does not move for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_refusal: Option<String>,
    /// How often it could not write as the primary in the last hour.
    pub write_failures: u32,
    /// The free space of its disk, if that is nearly full.
    pub low_space_bytes: Option<u64>,
    /// What its data needs and its node does not have, such as a locale.
    pub lacks: Vec<String>,
    /// What its server takes from its node, such as a certificate. All copies should have the same.
    pub uses: Option<BTreeSet<String>>,
    /// Settings that were changed on this copy only, with `ALTER SYSTEM` or `SET GLOBAL`.
    pub local_settings: Vec<LocalSetting>,
    /// Access rules that its server refuses, each with the cause. They are left out.
    pub refused_rules: Vec<String>,
    /// The program of its server, if that file was replaced after the server started.
    pub replaced_program: Option<String>,
    /// The number of the last rolling restart that its server has had.
    pub restart: u64,
    /// Its server restarts when its turn comes.
    pub awaits_restart: bool,
    /// Of the primary, or of a former one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Box<BackupStatus>>,
    /// The last one on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_test: Option<Box<RestoreTest>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_restore: Option<Box<OpenRestore>>,
    /// Restored data has been waiting beside the stopped copy for a while.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_unfinished_restore: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_version: Option<ServerVersion>,
    /// Its node sorts text by another version of a locale than the indexes were built with. `lacks` names it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_other_collation: bool,
    /// The versions that its node has of the locales of the data. They are current while `uses` is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub locale_versions: Vec<String>,
    /// Of PostgreSQL. Members of 0.6.0 report none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots: Option<ReplicationSlots>,
    /// Identifies the settings of cluster.conf to which `awaits_restart` and `refused_settings` refer. It is empty
    /// until the server has any. Earlier releases do not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings_id: Option<String>,
    /// The settings that keep their previous value because a server cannot run with the new one, each with the cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub refused_settings: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unused_file: Option<Box<UnusedFile>>,
}

/// A configuration file of the distribution with lines that the cluster's server does not use.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct UnusedFile {
    pub path: String,
    /// What puts them into effect: all access rules for pg_hba.conf, and otherwise further settings as `name=value`.
    pub arguments: Vec<String>,
}

/// The major version of a server: `[15]`, `[10, 11]`. A copy cannot follow a primary with a higher one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ServerVersion(pub Vec<u32>);

impl ServerVersion {
    /// The first two numbers of a release such as `10.11.6-MariaDB`.
    pub fn of_release(text: &str) -> Option<Self> {
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Self(vec![numbers.next()??, numbers.next()??]))
    }
}

impl From<(u32, u32)> for ServerVersion {
    fn from((first, second): (u32, u32)) -> Self {
        Self(vec![first, second])
    }
}

impl std::fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(u32::to_string)).join("."))
    }
}

/// A setting of one copy that is not in cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LocalSetting {
    pub name: String,
    /// `VALUE` if it may contain a password.
    pub value: String,
    /// Replication or durability depends on the setting, so it must not be adopted.
    pub is_unsafe: bool,
}

impl CopyFigures {
    /// Whether this copy may sort text in another order than the primary. Earlier releases report no versions.
    pub fn may_sort_unlike(&self, primary: &Self) -> bool {
        let differs = !self.locale_versions.is_empty() && self.locale_versions != primary.locale_versions;
        !primary.locale_versions.is_empty() && (self.uses.is_none() || differs)
    }

    /// A disk with less free space would be full again at once.
    const ROOM_BYTES: u64 = 64 << 20;

    /// Whether the cluster may move a working or a full primary here by itself. A copy whose disk keeps filling up is
    /// left out, so that the primary does not go round in a circle.
    pub fn has_room(&self) -> bool {
        let is_nearly_full = self.low_space_bytes.is_some_and(|free| free < Self::ROOM_BYTES);
        self.write_error.is_none() && !is_nearly_full && self.write_failures < 2
    }

    /// Whether this copy could not follow that one as its primary.
    pub fn is_older_than(&self, other: &Self) -> bool {
        self.server_version.is_some() && self.server_version < other.server_version
    }

    /// Whether clients could work with this copy as the primary.
    pub fn can_serve(&self) -> bool {
        self.write_error.is_none() && self.lacks.is_empty()
    }
}

/// Why a database waits, or why it is changed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "cause", rename_all = "kebab-case")]
pub enum DatabaseReason {
    /// The first start needs all nodes that get a copy.
    FirstStart { nodes: Vec<NodeName> },
    /// After a restart of the whole cluster: these nodes may have continued without the others.
    NewerRecord { nodes: Vec<NodeName> },
    /// These copies may have commits that the others lack, and are offline or unusable.
    MissingCopies {
        nodes: Vec<NodeName>,
        /// The database has had data, and no member has it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_no_data: bool,
    },
    /// These copies have not reported their position yet.
    Reports { nodes: Vec<NodeName> },
    /// The previous primary may still accept writes.
    OldPrimary { node: NodeName },
    /// These members have not saved the roles of the copies.
    Saving { nodes: Vec<NodeName> },
    /// The members that run rgmanager have too few votes to record a change.
    TooFewMembers,
    /// No node that can run the service has an up-to-date copy.
    NoCurrentCopy {
        /// Only in predictions: the primary runs, and it is the standby that is missing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        commits_wait: bool,
    },
    /// The primary was stopped.
    PrimaryStopped,
    /// Changed settings need a restart.
    Settings,
    /// The state of a copy has changed.
    CopiesChanged {
        /// The node of a primary that cannot write.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unwritable: Option<NodeName>,
    },
    /// A service that reads from the database belongs on a standby.
    StandbyReady { node: NodeName },
}

impl DatabaseReason {
    /// The nodes that the database waits for.
    pub fn nodes(&self) -> &[NodeName] {
        match self {
            Self::FirstStart { nodes }
            | Self::NewerRecord { nodes }
            | Self::MissingCopies { nodes, .. }
            | Self::Reports { nodes }
            | Self::Saving { nodes } => nodes,
            Self::OldPrimary { node } => std::slice::from_ref(node),
            _ => &[],
        }
    }

    /// Whether the database has had data, and no member has it.
    pub fn has_no_data(&self) -> bool {
        matches!(self, Self::MissingCopies { has_no_data: true, .. })
    }

    /// The reason as a clause that can follow "because".
    pub fn sentence(&self) -> Sentence {
        let nodes = self.nodes().iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::FirstStart { .. } => {
                sentence!("the database is waiting for {nodes} before it starts for the first time", nodes)
            }
            Self::NewerRecord { .. } => {
                sentence!("the database may have kept running on {nodes}, so newer data may exist there", nodes)
            }
            Self::MissingCopies { has_no_data: true, .. } => {
                sentence!("the database had data before, but no online node is known to have that data")
            }
            Self::MissingCopies { .. } => {
                sentence!("the latest committed transactions may exist only on {nodes}", nodes)
            }
            Self::Reports { .. } => sentence!("the database is still starting on {nodes}", nodes),
            Self::OldPrimary { node } => sentence!("the previous primary on {node} has not stopped yet", node),
            Self::Saving { .. } => {
                sentence!("the database roles (primary and replica) have not been saved on {nodes} yet", nodes)
            }
            Self::TooFewMembers => {
                sentence!("rgmanager is running on too few nodes to change the database roles (primary and replica)")
            }
            Self::NoCurrentCopy { commits_wait: true } => {
                sentence!("database commits must be confirmed by a replica, but no replica is available")
            }
            Self::NoCurrentCopy { .. } => sentence!("no suitable node has an up-to-date instance of the database"),
            Self::PrimaryStopped => sentence!("the primary of its database is not running"),
            Self::Settings => sentence!("the database must restart to apply its changed settings"),
            Self::CopiesChanged { unwritable: None } => sentence!("the state of a database instance changed"),
            Self::CopiesChanged { unwritable: Some(node) } => sentence!("the primary on {node} cannot write", node),
            Self::StandbyReady { node } => sentence!("the replica on {node} can answer queries", node),
        }
    }
}
