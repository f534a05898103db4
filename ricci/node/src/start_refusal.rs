//! Why rgmanager last refused to start. rgmanager writes the file and removes it when a start succeeds; the commands
//! and ricci read it. It lies beside the control socket, so a reboot removes it.

use std::path::{Path, PathBuf};

use machine::atomic_files::{self, FileError};
use model::status::Alarm;

fn path(socket: &Path) -> PathBuf {
    socket.with_file_name("refusal.json")
}

/// The reason, if the last start was refused. `socket`: the path of the control socket.
pub fn read(socket: &Path) -> Option<Alarm> {
    serde_json::from_slice(&atomic_files::read(&path(socket)).ok()??).ok()
}

/// Records the reason.
pub fn write(socket: &Path, reason: &Alarm) -> Result<(), FileError> {
    atomic_files::write_atomic(&path(socket), &serde_json::to_vec(reason).unwrap_or_default(), 0o644)
}

/// Removes the reason of an earlier start.
pub fn clear(socket: &Path) -> Result<(), FileError> {
    atomic_files::remove(&path(socket)).map(drop)
}
