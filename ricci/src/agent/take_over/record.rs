//! What a node keeps from a take-over, so that it can be resumed and undone.

use std::path::PathBuf;

use node::files::{self, FileError};
use shared::attributes::Attributes;

use crate::agent::app::App;
use crate::agent::problem::ApiError;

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
            state: ["conf", rgmanager::files::INTENTS].map(|name| options.cluster_state_dir.join(name)),
        }
    }

    pub(super) fn text(&self) -> Result<Option<String>, FileError> {
        Ok(files::read(&self.folder.join(CLUSTER_CONF))?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(super) fn require(&self) -> Result<(), ApiError> {
        self.text()?.map(drop).ok_or_else(|| ApiError::refused("no take-over has begun on this node"))
    }

    pub(super) fn attributes_path(&self) -> PathBuf {
        self.folder.join("attributes.json")
    }

    /// What the agents had set when rgmanager released the services.
    pub(super) fn attributes(&self) -> Result<Attributes, FileError> {
        Ok(files::read(&self.attributes_path())?.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default())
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
            files::create_folder(&self.folder, 0o700)?;
            let corosync =
                files::read(&self.corosync_conf)?.ok_or_else(|| ApiError::refused("corosync.conf is missing"))?;
            files::write_atomic(&self.folder.join(COROSYNC_CONF), &corosync, 0o600)?;
            if is_enabled {
                files::write_atomic(&self.folder.join(ENABLED), b"", 0o600)?;
            } else {
                files::remove(&self.folder.join(ENABLED))?;
            }
            self.state.iter().try_for_each(|path| files::remove_all(path))?;
        }
        files::write_atomic(&self.folder.join(CLUSTER_CONF), text.as_bytes(), 0o600)?;
        if let Some(folder) = self.cluster_conf.parent().filter(|folder| !folder.exists()) {
            files::create_folder(folder, 0o755)?;
        }
        Ok(files::write_atomic(&self.cluster_conf, text.as_bytes(), 0o600)?)
    }

    /// Brings back the files of Pacemaker's cluster. The last cluster.conf is kept under another name.
    pub(super) fn restore(&self) -> Result<(), FileError> {
        let Some(corosync) = files::read(&self.folder.join(COROSYNC_CONF))? else { return Ok(()) };
        files::write_atomic(&self.corosync_conf, &corosync, 0o644)?;
        if let Some(last) = files::read(&self.cluster_conf)? {
            files::write_atomic(&self.cluster_conf.with_extension("conf.handed-back"), &last, 0o600)?;
        }
        self.state.iter().chain([&self.cluster_conf]).try_for_each(|path| files::remove_all(path))
    }

    pub(super) fn delete(&self) -> Result<(), FileError> {
        files::remove(&self.folder.join(CLUSTER_CONF))?;
        files::remove_all(&self.folder)
    }
}
