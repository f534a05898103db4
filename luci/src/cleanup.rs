//! Removes old history once an hour, so that disk and database stop growing. Started by `server`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backend::app::App;
use backend::clock;

use crate::audit_files;
use crate::state_folder::SET_ASIDE;

const EVERY: Duration = Duration::from_secs(3600);
const DAY_MS: i64 = 24 * 3600 * 1000;

/// Runs until luci stops.
pub async fn run(app: App, state_dir: PathBuf) {
    loop {
        if let Some(before) = first_kept(app.keep_days) {
            remove_history(&app, &state_dir, before).await;
        }
        if let Some(before) = first_kept(app.keep_audit_days) {
            match audit_files::move_old(&app.repo, &state_dir, before).await {
                Ok(0) => {}
                Ok(entries) => tracing::info!(entries, "old audit entries moved to files"),
                Err(error) => tracing::warn!("cannot move old audit entries to files: {error:#}"),
            }
        }
        tokio::time::sleep(EVERY).await;
    }
}

/// The retention cutoff; `None` for 0 days, which keeps everything.
fn first_kept(days: u32) -> Option<i64> {
    (days > 0).then(|| clock::now_ms() - i64::from(days) * DAY_MS)
}

async fn remove_history(app: &App, state_dir: &Path, before: i64) {
    if let Err(error) = remove_older(app, before).await {
        tracing::warn!(error = model::chain(&error), "cannot remove old history");
    }
    let state_dir = state_dir.to_owned();
    let folders = tokio::task::spawn_blocking(move || remove_folders(&state_dir, before)).await;
    if let Ok(Err(error)) = folders {
        tracing::warn!(%error, "cannot remove data of before a restore");
    }
}

async fn remove_older(app: &App, before: i64) -> Result<(), backend::repo::RepoError> {
    app.repo.remove_older_tasks(before).await?;
    for cluster in app.repo.clusters().await? {
        let rows = app.repo.remove_older(cluster.id, before).await?;
        if rows > 0 {
            tracing::info!(cluster = cluster.name, rows, days = app.keep_days, "old history removed");
        }
    }
    Ok(())
}

/// Data that `luci restore` has set aside.
pub fn remove_folders(state_dir: &Path, before: i64) -> std::io::Result<()> {
    for entry in fs::read_dir(state_dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let made_at = name.to_str().and_then(|name| name.strip_prefix(SET_ASIDE)?.parse::<i64>().ok());
        if made_at.is_some_and(|made_at| made_at < before) {
            tracing::info!(folder = %entry.path().display(), "old data of before a restore removed");
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}
