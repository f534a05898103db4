//! The record that rgmanager on this node has left the cluster and runs nothing. rgmanager writes it after its goodbye,
//! and removes it before it can start anything. ricci confirms it to other nodes, which then do not fence this one.

use std::path::{Path, PathBuf};

use machine::atomic_files::{self, FileError};
use model::ids::{BootId, NodeId};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct CleanLeave {
    node: NodeId,
    boot: BootId,
}

fn path(socket: &Path) -> PathBuf {
    socket.with_file_name("clean-leave.json")
}

/// The ID with which this node has left during this boot. `socket`: the path of the control socket.
pub fn read(socket: &Path, boot: &BootId) -> Option<NodeId> {
    let leave: CleanLeave = serde_json::from_slice(&atomic_files::read(&path(socket)).ok()??).ok()?;
    (leave.boot == *boot).then_some(leave.node)
}

pub fn write(socket: &Path, node: NodeId, boot: BootId) -> Result<(), FileError> {
    let content = serde_json::to_vec(&CleanLeave { node, boot }).unwrap_or_default();
    atomic_files::write_atomic(&path(socket), &content, 0o644)
}

pub fn clear(socket: &Path) -> Result<(), FileError> {
    atomic_files::remove(&path(socket)).map(drop)
}
