//! The status of a replicated database and its copies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conf::database::{DatabaseKind, ReplicationMode};
use crate::ids::{NodeName, Time};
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
    /// In the order of cluster.conf.
    pub copies: Vec<CopyStatus>,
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
    pub is_witness: bool,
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

/// What a node measures about its copy. No decision depends on it.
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
    MissingCopies { nodes: Vec<NodeName> },
    /// These copies have not reported their position yet.
    Reports { nodes: Vec<NodeName> },
    /// The previous primary may still accept writes.
    OldPrimary { node: NodeName },
    /// These members have not saved the roles of the copies.
    Saving { nodes: Vec<NodeName> },
    /// The members that run rgmanager have too few votes to record a change.
    TooFewMembers,
    /// No node that can run the service has an up-to-date copy.
    NoCurrentCopy,
    /// The primary was stopped.
    PrimaryStopped,
    /// Changed settings need a restart.
    Settings,
    /// The state of a copy has changed.
    CopiesChanged,
    /// A service that reads from the database belongs on a standby.
    StandbyReady { node: NodeName },
}

impl DatabaseReason {
    /// The nodes that the database waits for.
    pub fn nodes(&self) -> &[NodeName] {
        match self {
            Self::FirstStart { nodes }
            | Self::NewerRecord { nodes }
            | Self::MissingCopies { nodes }
            | Self::Reports { nodes }
            | Self::Saving { nodes } => nodes,
            Self::OldPrimary { node } => std::slice::from_ref(node),
            _ => &[],
        }
    }

    /// The reason as a clause that can follow "because".
    pub fn sentence(&self) -> Sentence {
        let nodes = self.nodes().iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::FirstStart { .. } => sentence!("the first start of the database needs {nodes}", nodes),
            Self::NewerRecord { .. } => sentence!("the database may have continued on {nodes}", nodes),
            Self::MissingCopies { .. } => sentence!("the last commits may be only on {nodes}", nodes),
            Self::Reports { .. } => sentence!("the database is still starting on {nodes}", nodes),
            Self::OldPrimary { node } => sentence!("the previous primary on {node} has not stopped yet", node),
            Self::Saving { .. } => sentence!("the roles of the copies are not saved yet on {nodes}", nodes),
            Self::TooFewMembers => sentence!("rgmanager runs on too few nodes to change the roles of the copies"),
            Self::NoCurrentCopy => sentence!("no suitable node has an up-to-date copy of the database"),
            Self::PrimaryStopped => sentence!("the primary of its database is not running"),
            Self::Settings => sentence!("changed database settings need a restart"),
            Self::CopiesChanged => sentence!("the state of a database copy changed"),
            Self::StandbyReady { node } => sentence!("the standby on {node} can answer queries", node),
        }
    }
}
