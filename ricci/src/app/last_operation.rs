//! The current or most recent start, stop or reboot of this node, which is saved so that it outlasts ricci.
//! `cluster::operations` carries it out.

use std::path::PathBuf;

use machine::atomic_files::{self, FileError};
use management::wire::api::{HostOperation, HostOperationKind};
use model::ids::BootId;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use crate::clock::now_ms;

/// One operation as stored on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OperationRecord {
    pub(crate) operation: HostOperation,
    /// Also change whether the cluster starts at boot.
    pub(crate) at_boot: bool,
    pub(crate) boot_id: BootId,
    /// Not a kind of operation, because earlier managers could not read the report of a node with a new kind.
    #[serde(default, skip_serializing_if = "StopScope::is_node")]
    pub(crate) scope: StopScope,
}

/// What a stop includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum StopScope {
    /// The services move to other nodes.
    #[default]
    Node,
    /// All members leave together.
    Cluster,
    /// Like `Cluster`, and then this node is powered off.
    PowerOff,
}

impl StopScope {
    fn is_node(&self) -> bool {
        *self == Self::Node
    }
}

impl OperationRecord {
    /// Such an operation is complete once the node has booted again.
    pub(crate) fn ends_boot(&self) -> bool {
        self.operation.kind == HostOperationKind::Reboot || self.scope == StopScope::PowerOff
    }
}

/// The current or most recent operation.
#[derive(Debug)]
pub(crate) struct Operations {
    pub(crate) path: PathBuf,
    pub(crate) boot_id_path: PathBuf,
    pub(crate) state: Mutex<State>,
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) last: Option<OperationRecord>,
    pub(crate) task: Option<JoinHandle<()>>,
}

impl Operations {
    /// Loads the operation that was running when ricci exited. A corrupt record is dropped, since it holds only the
    /// last request.
    pub(crate) fn open(state_dir: &std::path::Path) -> Result<Self, FileError> {
        let path = state_dir.join("operation.json");
        let last = atomic_files::read(&path)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let boot_id_path = state_dir.join("boot_id");
        Ok(Self { path, boot_id_path, state: Mutex::new(State { last, task: None }) })
    }

    /// The last operation, for the node report.
    pub(crate) async fn last(&self) -> Option<HostOperation> {
        self.state.lock().await.last.as_ref().map(|record| record.operation.clone())
    }

    pub(crate) async fn end(&self, mut record: OperationRecord, outcome: Result<(), String>) {
        match &outcome {
            Ok(()) => tracing::info!("{} of this node finished", name(record.operation.kind)),
            Err(why) => tracing::error!(error = why, "{} of this node failed", name(record.operation.kind)),
        }
        if record.ends_boot() && outcome.is_ok() {
            return;
        }
        record.operation.ended_ms = Some(now_ms());
        record.operation.failure = outcome.err();
        let mut state = self.state.lock().await;
        if let Err(error) = self.store(&record).await {
            tracing::error!(error = %model::chain(&error), "cannot save the result; the operation will be repeated \
                after a restart");
        }
        state.last = Some(record);
    }

    pub(crate) async fn store(&self, record: &OperationRecord) -> Result<(), FileError> {
        let bytes = serde_json::to_vec_pretty(record).map_err(|error| FileError {
            doing: "encode",
            path: self.path.clone(),
            source: error.into(),
        })?;
        let path = self.path.clone();
        atomic_files::off_loop(move || atomic_files::write_atomic(&path, &bytes, 0o600)).await
    }
}

impl State {
    pub(crate) fn running(&self) -> Option<&OperationRecord> {
        self.last.as_ref().filter(|record| record.operation.ended_ms.is_none())
    }
}

pub(crate) fn name(kind: HostOperationKind) -> &'static str {
    match kind {
        HostOperationKind::Start => "start of the cluster",
        HostOperationKind::Stop => "stop of the cluster",
        HostOperationKind::Reboot => "reboot",
    }
}
