//! What a node keeps from a take-over, so that it can be resumed and undone.

use std::path::PathBuf;

use machine::atomic_files::{self, FileError};
use model::attributes::Attributes;
use node::conf::store;

use crate::app::App;
use crate::http::problem::ApiError;

/// Written last, and deleted first.
const CLUSTER_CONF: &str = "cluster.conf";
const COROSYNC_CONF: &str = "corosync.conf";
/// Exists if Pacemaker started at boot.
const ENABLED: &str = "pacemaker-enabled";

pub(super) struct TakeOverStore {
    folder: PathBuf,
    cluster_conf: PathBuf,
    corosync_conf: PathBuf,
    /// What rgmanager remembers of a cluster.
    state: [PathBuf; 2],
}

impl TakeOverStore {
    pub(super) fn of(App { options, .. }: &App) -> Self {
        Self {
            folder: options.state_dir.join("take-over"),
            cluster_conf: options.conf.clone(),
            corosync_conf: options.corosync_dir.join(COROSYNC_CONF),
            state: ["conf", store::INTENTS].map(|name| options.cluster_state_dir.join(name)),
        }
    }

    pub(super) fn text(&self) -> Result<Option<String>, FileError> {
        Ok(atomic_files::read(&self.folder.join(CLUSTER_CONF))?
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(super) fn require(&self) -> Result<(), ApiError> {
        self.text()?.map(drop).ok_or_else(|| ApiError::refused("no take-over has begun on this node"))
    }

    pub(super) fn attributes_path(&self) -> PathBuf {
        self.folder.join("attributes.json")
    }

    /// What the agents had set when rgmanager released the services.
    pub(super) fn attributes(&self) -> Result<Attributes, FileError> {
        Ok(atomic_files::read(&self.attributes_path())?
            .and_then(|it| serde_json::from_slice(&it).ok())
            .unwrap_or_default())
    }

    pub(super) fn was_enabled(&self) -> bool {
        self.folder.join(ENABLED).exists()
    }

    /// A repetition keeps the files that the first run has saved. A hand-back has removed cluster.conf, so the files
    /// are saved again after one, even if it has left the record.
    pub(super) fn begin(&self, text: &str, is_enabled: bool) -> Result<(), ApiError> {
        if self.text()?.is_none() || !self.cluster_conf.exists() {
            if self.cluster_conf.exists() {
                return Err(ApiError::refused(format!("{} already exists; move it away", self.cluster_conf.display())));
            }
            atomic_files::create_folder(&self.folder, 0o700)?;
            let corosync = atomic_files::read(&self.corosync_conf)?
                .ok_or_else(|| ApiError::refused("corosync.conf is missing"))?;
            atomic_files::write_atomic(&self.folder.join(COROSYNC_CONF), &corosync, 0o600)?;
            if is_enabled {
                atomic_files::write_atomic(&self.folder.join(ENABLED), b"", 0o600)?;
            } else {
                atomic_files::remove(&self.folder.join(ENABLED))?;
            }
            self.state.iter().try_for_each(|path| atomic_files::remove_all(path))?;
        }
        atomic_files::write_atomic(&self.folder.join(CLUSTER_CONF), text.as_bytes(), 0o600)?;
        if let Some(folder) = self.cluster_conf.parent().filter(|folder| !folder.exists()) {
            atomic_files::create_folder(folder, 0o755)?;
        }
        Ok(atomic_files::write_atomic(&self.cluster_conf, text.as_bytes(), 0o600)?)
    }

    /// Brings back the files of Pacemaker's cluster. The last cluster.conf is kept under another name.
    pub(super) fn restore(&self) -> Result<(), FileError> {
        let Some(corosync) = atomic_files::read(&self.folder.join(COROSYNC_CONF))? else { return Ok(()) };
        atomic_files::write_atomic(&self.corosync_conf, &corosync, 0o644)?;
        if let Some(last) = atomic_files::read(&self.cluster_conf)? {
            atomic_files::write_atomic(&self.cluster_conf.with_extension("conf.handed-back"), &last, 0o600)?;
        }
        self.state.iter().chain([&self.cluster_conf]).try_for_each(|path| atomic_files::remove_all(path))
    }

    pub(super) fn delete(&self) -> Result<(), FileError> {
        atomic_files::remove(&self.folder.join(CLUSTER_CONF))?;
        atomic_files::remove_all(&self.folder)
    }
}
