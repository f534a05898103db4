//! The files that ricci leaves beside the control socket for the next rgmanager, in a take-over or a hand-back. A reboot
//! deletes them.

use std::path::{Path, PathBuf};

/// What the next daemon is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TakeOverMarker {
    /// Form the cluster only together with all nodes.
    AwaitAllNodes,
    /// Forget the services, which keep running, and exit.
    Release,
    /// Set the attributes that the file lists, which agents had set under Pacemaker.
    Attributes,
}

impl TakeOverMarker {
    pub fn path(self, socket: &Path) -> PathBuf {
        socket.with_file_name(match self {
            Self::AwaitAllNodes => "await-all-nodes",
            Self::Release => "release-services",
            Self::Attributes => "attributes.json",
        })
    }
}
