//! The interface between the engine and the driver of a replicated database, and the record that members keep on disk
//! (architecture.md#databases). Nothing here depends on the kind of server.
//!
//! The engine gives each copy one `Job` at a time: the state that the copy must reach. The driver works towards it and
//! reports an `Observation` whenever something changes. A new job replaces the previous one, even if that is unfinished.
//! Every job can be repeated, and can follow any other job or a restart of the daemon. The driver never starts a
//! server again after it has reported `Failed`: the engine repeats the job.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::conf::services::databases::Database;
use model::ids::{NodeId, NodeName};
use model::status::CopyFigures;
use serde::{Deserialize, Serialize};

/// Identifies a job on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

/// The state that the copy on this node must reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub database: Database,
    pub node: (NodeId, NodeName),
    /// All nodes that have a copy.
    pub copies: BTreeMap<NodeId, NodeName>,
    /// Identifies the data. `Role::Create` writes it into the data folder, and copies inherit it; a folder without it
    /// is `Condition::Foreign`. It is 0 if it is unknown, which happens only with `Watch`, `Demote` and `Stop`.
    pub lineage: u64,
    /// Increases with every promotion.
    pub term: u64,
    pub role: Role,
    pub first_data: FirstData,
    /// The settings of `database` with which other copies cannot run, each with the cause.
    pub refused_settings: BTreeMap<String, String>,
    /// The primary does not follow `refused_settings`. Only a standby that fails keeps it from restarting.
    pub has_older_primary: bool,
    pub switchover: Option<SwitchoverStep>,
}

/// What a primary does for its clients in planned work. A failure replaces the job with one that lacks this.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SwitchoverStep {
    /// With `Role::Primary`: keep serving, and report in `Observation::ready_successor` whether the standby on this
    /// node could take over at once.
    Prepare(NodeName),
    /// With `Role::Demote`: first pause the poolers, hold new connections to these addresses, and let open
    /// transactions end, for up to `Database::drain_ms`.
    Drain(Vec<IpAddr>),
}

/// The data with which `Role::Create` begins a lineage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FirstData {
    /// Whatever the node has, or else new data.
    Any,
    /// Only data that has, or has had, this lineage. Without it, the copy reports `Empty` or `Foreign`.
    Recorded(u64),
    /// New data. Whatever the node has is set aside.
    Empty,
}

/// What a copy must be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// Change nothing, but report.
    Watch,
    /// Take over the existing data of this node, or create it, as `Job::first_data` says. Then run it as a standby
    /// without a source.
    Create,
    /// Run read-only. Without a `source`, receive nothing, and report the position only when it is final.
    Standby {
        /// Usually the primary, whose promotion may still be in progress. Before a promotion, it can be a standby.
        source: Option<NodeName>,
        repair: Repair,
        /// Restart the server if its settings need that.
        may_restart: bool,
    },
    /// Accept writes.
    Primary {
        /// Promote the copy if it is a standby with at least this position, with `acknowledgers` already in force.
        /// `None`: the copy must be the primary already. Anything else is `Failed`.
        promote: Option<Position>,
        /// The only standbys whose confirmation may complete a commit. Others may follow, but do not count.
        acknowledgers: BTreeSet<NodeName>,
        /// A commit waits for any one of `acknowledgers`, forever if there is none. Otherwise it waits for no standby.
        waits: bool,
    },
    /// If the copy is a primary, or the remains of a crashed one: end all writes, and send the rest of the log to the
    /// connected standbys. Otherwise change nothing. Report when no commit can be acknowledged any more.
    Demote,
    /// Stop the server.
    Stop,
    /// Stop the server and remove its data, then report `Empty`. With `keeps_folder`, the folder is only renamed.
    Erase { keeps_folder: bool },
}

/// What a standby does if it has no data, or cannot follow its source. It never touches foreign data, and never deletes
/// a stray copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repair {
    /// Nothing: it reports `Empty` or `Diverged`.
    Never,
    /// It is rewound or copied anew. It has no acknowledged commit that the source lacks.
    Replace,
    /// Like `Replace`, but what the source lacks is kept somewhere: it may have been acknowledged.
    SetAside,
}

/// The end of a copy's log. Of two copies, the one with the greater position has every acknowledged commit of the
/// other, unless it is a stray.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Position {
    /// Increases with every promotion in the history of this log.
    pub timeline: u64,
    pub offset: u64,
}

/// The last timeline of a log, for servers that number their timelines themselves. Two promotions can get one number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Timeline {
    pub number: u64,
    /// Where it left the previous timeline, if the promotion kept everything that the copy had received.
    pub fork: Option<Position>,
    /// A random number of the promotion; 0 if an administrator or an earlier release made it.
    pub mark: u64,
}

/// A copy that was promoted or written to outside of the cluster. The fields are those of `Condition::Standby`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StrayCopy {
    pub position: Position,
    pub is_complete: bool,
}

/// The state of a copy, as its driver sees it under the current job. Changes of only the position, the lag or the
/// figures are reported at most once a second, except by a standby that follows another standby.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Observation {
    pub condition: Condition,
    /// The server was started with other settings than the configured ones.
    pub needs_restart: bool,
    pub figures: Box<CopyFigures>,
    /// Of a primary or a standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// Comes with `Condition::Diverged`, which members of every release refuse to promote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stray: Option<StrayCopy>,
    /// The standby of `SwitchoverStep::Prepare`, while it is close enough to the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_successor: Option<NodeName>,
}

/// What a copy is. Every condition but `Primary` and `Failed` states that the copy cannot acknowledge a commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    Primary {
        /// The `acknowledgers` of the job are in force, and one of them has saved everything that was written before.
        is_settled: bool,
        /// The standbys that are connected and streaming.
        standbys: BTreeMap<NodeName, Link>,
    },
    Standby {
        position: Position,
        /// The copy has everything that it ever confirmed or acknowledged. Some servers lose that in a restart.
        is_complete: bool,
    },
    /// `position`: the exact end of the log after a clean stop of a primary, if it is known.
    Stopped {
        position: Option<Position>,
    },
    /// It starts or replays its log; its position is not known yet.
    Starting,
    Copying,
    Rewinding,
    /// There is no data, only a distribution's empty server, or an unfinished copy or rewind.
    Empty,
    /// The folder contains other data.
    Foreign,
    /// It cannot follow its source without a repair.
    Diverged,
    /// The job failed, or the server has crashed. The text says why.
    Failed(String),
}

/// A standby as the primary sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Link {
    /// It receives and replays closely enough to confirm commits and to be promoted quickly. A short delay under load
    /// must not change this.
    pub is_current: bool,
    pub lag_bytes: Option<u64>,
    pub lag_us: Option<u64>,
}

impl From<Condition> for Observation {
    fn from(condition: Condition) -> Self {
        Self {
            condition,
            needs_restart: false,
            figures: Box::default(),
            timeline: None,
            stray: None,
            ready_successor: None,
        }
    }
}

/// Orders the rosters of one database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct RosterVersion {
    /// How often an operator has accepted a loss. That decision outranks what absent nodes have saved.
    pub forced: u64,
    /// The `Roster::round` in which it was written.
    pub round: u64,
    pub change: u64,
}

/// The roles of the copies. Every acknowledged commit is on the primary and on at least one guarantor.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    pub lineage: u64,
    /// Increases whenever a cluster takes the roster over from the disks. The members save a new round before they
    /// write a version in it, so that a version that was never used cannot outrank a later one.
    pub round: u64,
    pub version: RosterVersion,
    /// 0 until the first promotion.
    pub term: u64,
    /// The copy that was promoted last. In term 0, the one that creates the data.
    pub primary: NodeId,
    #[serde(rename = "witnesses")]
    pub guarantors: BTreeSet<NodeId>,
    /// The guarantors whose confirmation completes a commit.
    pub acknowledgers: BTreeSet<NodeId>,
    /// Commits wait for a standby, if there is one.
    pub is_synchronous: bool,
    /// Copies that were absent when a loss was accepted. They may have commits that the primary lacks.
    pub doubtful: BTreeSet<NodeId>,
    /// The timeline of this term, from the first change after the promotion. The cluster has created no later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
}

/// What a member keeps on disk about a database.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SavedRoster {
    pub roster: Roster,
    /// This node is the only guarantor, and all members had saved that: no other node can have continued without it.
    pub is_sole: bool,
}
