//! The current or most recent start, stop or reboot of this node, which is saved so that it outlasts ricci.
//! `cluster::operations` carries it out.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use management::wire::api::{HostOperation, HostOperationKind};
use node::files::{self, FileError};
use shared::ids::BootId;

use super::clock::now_ms;

/// One operation as stored on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OperationRecord {
    pub(super) operation: HostOperation,
    /// Also change whether the cluster starts at boot.
    pub(super) at_boot: bool,
    pub(super) boot_id: BootId,
}

/// The current or most recent operation.
#[derive(Debug)]
pub(super) struct Operations {
    pub(super) path: PathBuf,
    pub(super) boot_id_path: PathBuf,
    pub(super) state: Mutex<State>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) last: Option<OperationRecord>,
    pub(super) task: Option<JoinHandle<()>>,
}

impl Operations {
    /// Loads the operation that was running when ricci exited. A corrupt record is dropped, since it holds only the
    /// last request.
    pub(super) fn open(state_dir: &std::path::Path) -> Result<Self, FileError> {
        let path = state_dir.join("operation.json");
        let last = files::read(&path)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let boot_id_path = state_dir.join("boot_id");
        Ok(Self { path, boot_id_path, state: Mutex::new(State { last, task: None }) })
    }

    /// The last operation, for the node report.
    pub(super) async fn last(&self) -> Option<HostOperation> {
        self.state.lock().await.last.as_ref().map(|record| record.operation.clone())
    }

    pub(super) async fn end(&self, mut record: OperationRecord, outcome: Result<(), String>) {
        match &outcome {
            Ok(()) => tracing::info!("{} of this node finished", name(record.operation.kind)),
            Err(why) => tracing::error!(error = why, "{} of this node failed", name(record.operation.kind)),
        }
        // A reboot is complete once the node has booted again.
        if record.operation.kind == HostOperationKind::Reboot && outcome.is_ok() {
            return;
        }
        record.operation.ended_ms = Some(now_ms());
        record.operation.failure = outcome.err();
        let mut state = self.state.lock().await;
        if let Err(error) = self.store(&record).await {
            tracing::error!(error = %shared::chain(&error), "cannot save the result; the operation will be repeated \
                after a restart");
        }
        state.last = Some(record);
    }

    pub(super) async fn store(&self, record: &OperationRecord) -> Result<(), FileError> {
        let bytes = serde_json::to_vec_pretty(record).map_err(|error| FileError {
            doing: "encode",
            path: self.path.clone(),
            source: error.into(),
        })?;
        let path = self.path.clone();
        files::off_loop(move || files::write_atomic(&path, &bytes, 0o600)).await
    }
}

impl State {
    pub(super) fn running(&self) -> Option<&OperationRecord> {
        self.last.as_ref().filter(|record| record.operation.ended_ms.is_none())
    }
}

pub(super) fn name(kind: HostOperationKind) -> &'static str {
    match kind {
        HostOperationKind::Start => "start of the cluster",
        HostOperationKind::Stop => "stop of the cluster",
        HostOperationKind::Reboot => "reboot",
    }
}
