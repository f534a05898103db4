//! One run of a procedure, as the program that runs it keeps it: its steps, its notes, and what it changes in the name
//! of its user.

use std::fmt;

use model::ids::{ConfVersion, NodeName, Time};
use model::sentence::Text;
use model::status::Command;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::runner::cluster::BoxFuture;
use crate::runner::failure::Result;

/// Turns the text of the latest cluster.conf into that of the next version.
pub type EditConf<'a> = &'a (dyn Fn(&str) -> Result<String> + Sync);

/// Everything that it saves survives a restart of the program.
pub trait Task: Sync {
    fn id(&self) -> &str;

    /// The user and the program, for the logs of the cluster.
    fn origin(&self) -> String;

    fn started(&self) -> Time;

    /// In the order of their stages.
    fn steps(&self) -> BoxFuture<'_, Result<Vec<StepRecord>>>;

    fn set_step<'a>(&'a self, step: &'a StepRecord, state: StepState, text: &'a Text) -> BoxFuture<'a, Result<()>>;

    /// Shows what a step waits for.
    fn say<'a>(&'a self, step: &'a StepRecord, text: &'a Text) -> BoxFuture<'a, Result<()>>;

    fn wish(&self) -> BoxFuture<'_, Result<TaskControl>>;

    /// Whether the user has confirmed the results of the steps before this one.
    fn is_confirmed<'a>(&'a self, step: &'a StepRecord) -> BoxFuture<'a, Result<bool>>;

    fn note<'a>(&'a self, note: NoteKey<'a>) -> BoxFuture<'a, Result<Option<Value>>>;

    fn set_note<'a>(&'a self, note: NoteKey<'a>, value: Value) -> BoxFuture<'a, Result<()>>;

    /// The password or key that the user has supplied for this step. It is not saved.
    fn secret(&self, step: &StepRecord) -> Option<String>;

    /// Saves a new version of cluster.conf on all members.
    fn save<'a>(&'a self, message: Text, edit: EditConf<'a>) -> BoxFuture<'a, Result<ConfVersion>>;

    /// Sends a request to the cluster, unless the task has sent one with this word.
    fn send<'a>(&'a self, word: &'a str, command: Command) -> BoxFuture<'a, Result<()>>;

    fn request<'a>(&'a self, word: &'a str) -> BoxFuture<'a, Result<RequestState>>;

    /// Changes what the program itself knows about a node or the cluster.
    fn register<'a>(&'a self, step: &'a StepRecord, what: Registration) -> BoxFuture<'a, Result<Text>>;
}

named! {
    pub enum StepState {
        Waiting = "waiting",
        Running = "running",
        Done = "done",
        Failed = "failed",
    }
}

/// One step on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    /// Counts from 1.
    pub stage: i64,
    /// Identifies the step within its stage.
    pub id: i64,
    /// `None` for the cluster as a whole.
    pub node: Option<NodeName>,
    pub name: String,
    pub state: StepState,
    /// It has been running at some time.
    pub has_begun: bool,
}

/// What the user wants of a running task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskControl {
    Continue,
    /// End before the next step that allows it.
    Stop,
    Cancel,
}

/// What a procedure saves beside its steps.
#[derive(Debug, Clone, Copy)]
pub enum NoteKey<'a> {
    /// Of the step with this name on this node.
    OfStep(&'static str, Option<&'a NodeName>),
    /// A `fence_tests::Check`. luci keeps all of them for its pages; no procedure reads one.
    FenceCheck,
    /// The `fence_tests::PowerCycle` of a node.
    PowerCycle(&'a NodeName),
    /// A `DrillRecord`.
    Drill,
}

/// A key that is unique within the task.
impl fmt::Display for NoteKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OfStep(step, node) => write!(f, "{step}/{}", node.map_or("", NodeName::as_str)),
            Self::FenceCheck => f.write_str("fence-check"),
            Self::PowerCycle(node) => write!(f, "power-cycle/{node}"),
            Self::Drill => f.write_str("drill"),
        }
    }
}

/// How far a request of the task has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestState {
    NotSent,
    Sending,
    /// No member has accepted it, so it has no effect.
    Refused(Text),
    Accepted,
    Done(Text),
    Failed(Text),
}

/// A change of the program's own records. `ccs` pairs when it connects, and has no list of clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Registration {
    /// Fetch the certificate of the step's node.
    Contact,
    Pair,
    Unpair,
    /// Fail if another cluster has this name.
    CheckName(String),
    /// Add the cluster of the step's node, or of all nodes of the task.
    Adopt,
}
