//! The daemon's part in a take-over from another cluster manager, and in the hand-back. ricci leaves a file beside the
//! control socket for the next daemon that starts; a reboot deletes it.

use std::path::{Path, PathBuf};

use machine::atomic_files;
use model::attributes::AttributeChange;
use model::conf::types::Conf;
use model::ids::Time;
use model::sentence::Text;

use super::membership::identity;
use super::options::Options;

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

    pub(crate) fn is_set(self, options: &Options) -> bool {
        self.path(&options.socket).exists()
    }

    pub(crate) fn clear(self, options: &Options) {
        remove(&self.path(&options.socket));
    }
}

/// Reads and deletes `TakeOverMarker::Attributes`.
pub(crate) fn take_attributes(options: &Options) -> Vec<AttributeChange> {
    let Ok(Some(bytes)) = atomic_files::read(&TakeOverMarker::Attributes.path(&options.socket)) else {
        return Vec::new();
    };
    TakeOverMarker::Attributes.clear(options);
    serde_json::from_slice(&bytes).unwrap_or_else(|error| {
        tracing::warn!("cannot read the attributes from Pacemaker: {error}");
        Vec::new()
    })
}

/// Deletes what would make a later daemon treat the services as its own.
pub(crate) fn release(options: &Options) {
    tracing::info!("the services are handed back to another cluster manager; they keep running");
    remove(&options.places.started);
    TakeOverMarker::Release.clear(options);
}

fn remove(path: &Path) {
    if let Err(error) = atomic_files::remove_all(path) {
        tracing::warn!("{}", model::chain(&error));
    }
}

/// Why the running corosync cannot be used with this configuration; `None` if it can.
pub async fn corosync_obstacle(node: &str, conf: &Conf, corosync_conf: &Path) -> Option<Text> {
    let (local, running) = match identity::ask().await {
        Ok(answer) => answer,
        Err(error) => return Some(model::chain(&error).into()),
    };
    let difference = identity::difference(conf, &running, local)?;
    Some(difference.alarm(node, (conf, &running), corosync_conf, Time(0)).cause.into())
}
