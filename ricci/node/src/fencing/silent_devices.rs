//! The fence devices whose last status query failed. rgmanager writes the file and the diagnosis reads it, because a
//! query of its own could lock the account or keep a device from fencing. It lies beside the control socket.

use std::path::{Path, PathBuf};

pub use management::health::diagnosis::facts::SilentDevice;

use machine::atomic_files::{self, FileError};

fn path(socket: &Path) -> PathBuf {
    socket.with_file_name("silent-devices.json")
}

/// `socket`: the path of the control socket.
pub fn read(socket: &Path) -> Vec<SilentDevice> {
    let bytes = atomic_files::read(&path(socket)).ok().flatten();
    bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// Replaces the list.
pub fn write(socket: &Path, devices: &[SilentDevice]) -> Result<(), FileError> {
    if devices.is_empty() {
        return atomic_files::remove(&path(socket)).map(drop);
    }
    atomic_files::write_atomic(&path(socket), &serde_json::to_vec(devices).unwrap_or_default(), 0o644)
}
