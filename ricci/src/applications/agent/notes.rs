//! Writes the notes in the data folder of an application that keep every node from returning to older volumes or images.
//! They matter most when it is full, so each has room in reserve.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::Result;
use machine::atomic_files;
use model::conf::services::compose::Application;
use serde::Serialize;

pub(super) const NEWER_VOLUMES: &str = "newer-volumes.json";
pub(super) const IMAGES: &str = "images.json";
pub(super) const LAST_RUN: &str = "last-run.json";
const RESERVE_BYTES: usize = 16 * 1024;

pub(super) fn path(application: &Application, name: &str) -> PathBuf {
    Path::new(&application.data_folder()).join(name)
}

/// Creates the reserves. Also keeps Git from committing, stashing or cleaning away the volumes.
pub(super) fn prepare(application: &Application) {
    let reserves = [NEWER_VOLUMES, IMAGES].map(|name| (format!("{name}.reserve"), " ".repeat(RESERVE_BYTES), 0o600));
    for (name, text, mode) in reserves.into_iter().chain([(".gitignore".to_owned(), "*\n".to_owned(), 0o644)]) {
        if !path(application, &name).exists() {
            // The next start tries again.
            drop(atomic_files::write_atomic(&path(application, &name), text.as_bytes(), mode));
        }
    }
}

pub(super) fn write(application: &Application, name: &str, note: &impl Serialize) -> Result<()> {
    super::volumes::create_parents(application)?;
    let target = path(application, name);
    let mut text = serde_json::to_vec(note)?;
    let Err(error) = atomic_files::write_atomic(&target, &text, 0o600) else { return Ok(()) };
    let room = Some(path(application, &format!("{name}.reserve"))).filter(|it| it.exists()).unwrap_or(target.clone());
    let Ok(file) = std::fs::File::options().write(true).open(&room) else { return Err(error.into()) };
    text.resize(text.len().max(file.metadata()?.len().try_into()?), b' ');
    file.write_all_at(&text, 0).and_then(|()| file.sync_all()).or(Err(error))?;
    super::volumes::rename(&room, &target)
}
