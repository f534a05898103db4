//! What the agent of `<compose>` notes on its node, and which containers belong to an application. rgmanager and ricci
//! read the notes. A reboot deletes them.
//!
//! A *job* is a service of the Compose file that may end, such as a migration. `skip` is the attribute of `<compose>`
//! with the services that the cluster does not start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::{self, FileError};
use management::setup::applications::project::{MANAGED, Project};
use model::conf::services::compose::{Application, Images, write_images};
use serde::{Deserialize, Serialize};

use crate::applications::docker::Container;

const NOTES: &str = "/run/cluster/compose";

pub const PROJECT: &str = "com.docker.compose.project";
pub const SERVICE: &str = "com.docker.compose.service";
pub const DIRECTORY: &str = "com.docker.compose.project.working_dir";

/// Exists from before the first container is created until the last one is removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ComposeRecord {
    /// By the name of the service in the Compose file.
    pub parts: BTreeMap<String, ExpectedContainers>,
    /// The container or service of each recent repair, and its time in seconds since the boot.
    pub repairs: Vec<(String, u64)>,
    /// The containers made by hand and the missing ones at the last check. If they differ at the next, somebody is
    /// still at work.
    pub changing: Option<String>,
    /// The project as it was started. `None` if release 0.4.0 has written the record.
    pub project: Option<Project>,
    pub phase: Phase,
    /// When the cluster or the user last created containers or restarted a server, as the time since the boot.
    pub changed_at: Option<Duration>,
    /// The IDs of the containers that have passed their health check.
    pub were_healthy: BTreeSet<String>,
    /// How often each container that clients do not need was started again.
    pub restarts: BTreeMap<String, u64>,
    /// The process of each container at the last check, by its ID.
    pub pids: BTreeMap<String, u64>,
    pub files: FileCheck,
    pub notices: Vec<Notice>,
    /// The images that run, once their containers are ready, if cluster.conf names others.
    pub deployed: Option<Images>,
    /// What the project uses of its node, and did not at its review. `None`: not examined since the start.
    pub additions: Option<BTreeSet<String>>,
}

/// An action of the agent can be interrupted, and the next one continues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    Removing,
    Starting,
    #[default]
    Running,
}

/// The last test of the user's files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileCheck {
    /// Changes with the files.
    pub stamp: String,
    /// In seconds since the boot.
    pub at_s: u64,
    pub refusal: Option<String>,
    /// The refusal is a timeout, so the files may be correct.
    pub is_timeout: bool,
    /// Docker has refused to create the containers, which a test does not find.
    pub is_from_start: bool,
    /// What the next start would run.
    pub services: BTreeSet<String>,
    /// The services in `skip` that are no jobs.
    pub skipped_servers: BTreeSet<String>,
    /// `SERVICE:PATH` of the mounts that the next start would give other data.
    pub changed_mounts: Vec<String>,
}

/// What the agent has found. rgmanager makes an alarm of each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Notice {
    /// A container that clients do not need.
    Failing {
        container: String,
    },
    Slow {
        container: String,
    },
    FilesRefused {
        why: String,
        has_last_run: bool,
        #[serde(default)]
        is_timeout: bool,
    },
    /// A volume was created anew, and its former data is at this path.
    TwoSets {
        volume: String,
        former: String,
    },
    /// Containers that somebody started beside the service wrote to an unnamed volume, whose copy is at this path.
    WrittenByHand {
        volume: String,
        copy: String,
    },
    /// The newest data of a volume is in Docker's own folder.
    NotStored {
        volume: String,
    },
    /// Services of a profile that are not started. Release 0.4.0 has adopted the project, and did not note whether they
    /// are jobs.
    Withheld {
        names: String,
    },
    /// A service that somebody has started, although it is in `skip`.
    Skipped {
        part: String,
    },
    /// The files name other data than the containers have.
    MountsChanged {
        mounts: String,
    },
    /// The folder of a volume was deleted.
    Deleted {
        volume: String,
    },
    /// The directory has volumes, although the application uses those in its store.
    UnusedVolumes,
    /// Docker has other data under the name of a volume.
    NameTaken {
        volume: String,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedContainers {
    pub replicas: u64,
    pub may_end: bool,
}

/// A file that only root can read. `kind` is its extension.
pub fn note(application: &Application, kind: &str) -> PathBuf {
    Path::new(NOTES).join(format!("{}.{kind}", application.project))
}

pub fn write_note(application: &Application, kind: &str, text: &str) -> Result<(), FileError> {
    atomic_files::create_folder(Path::new(NOTES), 0o700)?;
    atomic_files::write_atomic(&note(application, kind), text.as_bytes(), 0o600)
}

impl ComposeRecord {
    /// `None`: the cluster has not started the application here.
    pub fn read(application: &Application) -> Option<Self> {
        std::fs::read(note(application, "record")).ok().map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default())
    }

    /// The time since containers were last created.
    pub fn age(&self) -> Duration {
        self.changed_at.map_or(Duration::MAX, |at| uptime().saturating_sub(at))
    }

    pub fn write(&self, application: &Application) -> Result<(), FileError> {
        write_note(application, "record", &serde_json::to_string(self).unwrap_or_default())
    }

    pub fn remove(application: &Application) -> Result<(), FileError> {
        ["json", "record"].into_iter().try_for_each(|kind| atomic_files::remove(&note(application, kind)).map(drop))
    }
}

/// Whether new containers have not answered a client yet, and still have time. They may be migrating the data.
pub fn is_warming_up(application: &Application, silence_ms: Option<u64>) -> bool {
    let limit = application.start_wait().min(silence_ms.map_or(Duration::MAX, Duration::from_millis));
    ComposeRecord::read(application).is_some_and(|it| it.phase != Phase::Running || it.age() < limit)
}

/// The clock of the notes, which does not jump.
pub fn uptime() -> Duration {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split(' ').next().and_then(|it| Duration::try_from_secs_f64(it.parse().ok()?).ok()).unwrap_or_default()
}

/// Notes whether this node runs other images than those of cluster.conf.
pub fn note_other_images(application: &Application, has_others: bool) -> Result<(), FileError> {
    match has_others {
        true => write_note(application, "differs", &write_images(&application.images)),
        false => atomic_files::remove(&note(application, "differs")).map(drop),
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

/// One of `docker compose run`, or of a hook.
pub fn is_one_off(container: &Container) -> bool {
    container.label("com.docker.compose.oneoff").eq_ignore_ascii_case("true")
        || !container.label("com.docker.compose.hook").is_empty()
}

pub fn is_by_hand(container: &Container) -> bool {
    container.label(MANAGED).is_empty()
}
