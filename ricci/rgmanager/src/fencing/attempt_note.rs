//! A note on disk while this node runs a fence method. If the note outlasts a reboot, the node went down at that moment,
//! and the method may have switched off this node instead of the other one.

use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;

use machine::atomic_files;
use model::ids::{BootId, NodeId, Time};
use serde::{Deserialize, Serialize};

/// An agent reaches its device within this time after its `delay`. A later failure of this node has another cause.
const LIFE: Duration = Duration::from_secs(10);
const FILE_MODE: u32 = 0o600;

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FenceNote {
    pub(crate) at: Time,
    /// Of this node.
    pub(crate) boot: BootId,
    pub(crate) victim: NodeId,
    pub(crate) target: String,
    /// The victim may have had quorum, too, and may have fenced this node first.
    pub(crate) is_race: bool,
}

impl FenceNote {
    /// Keeps the note until the result is dropped. Fencing does not wait for the disk.
    pub(crate) fn keep(self, path: PathBuf, delay: Duration) -> mpsc::Sender<()> {
        let (guard, dropped) = mpsc::channel();
        tokio::task::spawn_blocking(move || {
            let written = atomic_files::write_atomic(&path, &serde_json::to_vec(&self).unwrap_or_default(), FILE_MODE);
            let _ = dropped.recv_timeout(LIFE.saturating_add(delay));
            if let Err(error) = written.and_then(|()| atomic_files::remove(&path)) {
                tracing::warn!("{}", model::chain(&error));
            }
        });
        guard
    }

    /// Removes the file, and returns a note of an earlier boot.
    pub(crate) fn take(path: &std::path::Path, boot: &BootId) -> Option<Self> {
        let bytes = atomic_files::read(path).ok()??;
        atomic_files::remove(path).ok()?;
        serde_json::from_slice::<Self>(&bytes).ok().filter(|note| note.boot != *boot)
    }
}
