//! What the agent of `<compose>` notes on its node, and which containers belong to an application. rgmanager and ricci
//! read the notes. A reboot deletes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use management::setup::applications::project::MANAGED;
use serde::{Deserialize, Serialize};
use shared::conf::compose::{Application, write_images};

use crate::docker::Container;
use crate::files::{self, FileError};

const NOTES: &str = "/run/cluster/compose";

pub const PROJECT: &str = "com.docker.compose.project";
pub const SERVICE: &str = "com.docker.compose.service";
pub const DIRECTORY: &str = "com.docker.compose.project.working_dir";

/// Exists from before the first container is created until the last one is removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// By the name of the service in the Compose file.
    pub parts: BTreeMap<String, Expected>,
    /// The container or service of each recent repair, and its time in seconds since the boot.
    pub repairs: Vec<(String, u64)>,
    /// The containers at the last check, if somebody was changing them.
    pub changing: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expected {
    pub replicas: u64,
    pub may_end: bool,
}

/// A file that only root can read. `kind` is its extension.
pub fn note(application: &Application, kind: &str) -> PathBuf {
    Path::new(NOTES).join(format!("{}.{kind}", application.project))
}

pub fn write_note(application: &Application, kind: &str, text: &str) -> Result<(), FileError> {
    files::create_folder(Path::new(NOTES), 0o700)?;
    files::write_atomic(&note(application, kind), text.as_bytes(), 0o600)
}

impl Record {
    /// `None`: the cluster has not started the application here.
    pub fn read(application: &Application) -> Option<Self> {
        std::fs::read(note(application, "record")).ok().map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default())
    }

    pub fn write(&self, application: &Application) -> Result<(), FileError> {
        write_note(application, "record", &serde_json::to_string(self).unwrap_or_default())
    }

    pub fn remove(application: &Application) -> Result<(), FileError> {
        ["json", "record"].into_iter().try_for_each(|kind| files::remove(&note(application, kind)).map(drop))
    }
}

/// Notes whether this node runs other images than those of cluster.conf.
pub fn note_other_images(application: &Application, has_others: bool) -> Result<(), FileError> {
    match has_others {
        true => write_note(application, "differs", &write_images(&application.images)),
        false => files::remove(&note(application, "differs")).map(drop),
    }
}

/// The note outlasts a stop, and ends when cluster.conf gets new images.
pub fn has_other_images(application: &Application) -> bool {
    std::fs::read_to_string(note(application, "differs")).is_ok_and(|text| text == write_images(&application.images))
}

/// Also a container that was started in its directory under another project name.
pub fn belongs_to(container: &Container, application: &Application) -> bool {
    container.label(PROJECT) == application.project || container.label(DIRECTORY) == application.directory
}

/// One of `docker compose run`.
pub fn is_one_off(container: &Container) -> bool {
    container.label("com.docker.compose.oneoff").eq_ignore_ascii_case("true")
}

pub fn is_by_hand(container: &Container) -> bool {
    container.label(MANAGED).is_empty()
}
