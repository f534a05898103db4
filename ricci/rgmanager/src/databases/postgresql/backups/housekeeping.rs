//! Runs beside every copy, also while its server is down: gets the permit to archive, archives the backlog, and watches
//! the scratch folders.

use std::time::{Duration, Instant};

use management::setup::databases::backups::Writer;
use model::conf::services::databases::Database;
use node::secrets::Secrets;
use tokio::time::sleep;

use super::pgbackrest::Pgbackrest;
use super::scratch::ScratchPurpose;
use super::{CONFIG, Task, backlog};
use crate::databases::postgresql::files::Files;
use crate::databases::reporter::Reporter;
use crate::databases::server::Context;
use crate::databases::{DriverResult, folder};

const LOOK_EVERY: Duration = Duration::from_secs(2);
const ARCHIVE_EVERY: Duration = Duration::from_secs(5);
/// A restore starts the stopped database sooner.
const REPLACEMENT_USUALLY: Duration = Duration::from_secs(25);

pub(super) fn start(ctx: &Context, files: &Files) -> Task {
    let database = ctx.job.database.clone();
    let secrets = ctx.surroundings.secrets.clone();
    let files = files.clone();
    let reporter = ctx.reporter.clone();
    let node = ctx.job.node.1.clone();
    Task(tokio::spawn(async move {
        let archiving = async {
            loop {
                sleep(ARCHIVE_EVERY).await;
                // The backup scheduler and the deputy report a repository that fails.
                if let Err(why) = Box::pin(archive_backlog(&files, &database, &secrets)).await {
                    tracing::debug!("database {}: cannot archive the backlog: {why}", database.name);
                }
            }
        };
        let renewing = async {
            loop {
                sleep(Duration::from_millis(Writer::RENEWED_EVERY_MS)).await;
                if let Ok(program) = Pgbackrest::new(&files, &database, &secrets, CONFIG) {
                    drop(Box::pin(program.renew_stopped(&node)).await);
                }
            }
        };
        tokio::join!(
            keep_permit(&files, &database, &secrets),
            archiving,
            renewing,
            watch_scratch_folders(&files, &reporter)
        );
    }))
}

/// Standbys get their permit in advance, so that a new primary archives at once.
async fn keep_permit(files: &Files, database: &Database, secrets: &Secrets) {
    while database.backup().is_some() {
        // The backup scheduler and the deputy report a repository that fails, or that has other data.
        let requested = async { Pgbackrest::new(files, database, secrets, CONFIG)?.request_permit().await };
        if let Err(why) = Box::pin(requested).await {
            tracing::debug!("database {}: cannot compare its data with the repository: {why}", database.name);
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn archive_backlog(files: &Files, database: &Database, secrets: &Secrets) -> DriverResult<()> {
    if database.backup().is_none() {
        let backlog = backlog::folder(&files.layout.data);
        return if backlog.exists() { folder::remove(backlog).await } else { Ok(()) };
    }
    if files.postmaster().is_none() {
        files.hold_unarchived(database);
        files.make_room().await?;
    }
    Pgbackrest::new(files, database, secrets, CONFIG)?.drain_backlog().await
}

async fn watch_scratch_folders(files: &Files, reporter: &Reporter) {
    let mut waits_since = None;
    loop {
        let open = files.sweep_tests().await.unwrap_or_else(|why| {
            tracing::warn!("cannot delete a test restore: {why}");
            None
        });
        if let Err(why) = files.sweep_restore().await {
            tracing::warn!("cannot delete an interrupted restore: {why}");
        }
        let waits = files.is_left(ScratchPurpose::Restore) && files.postmaster().is_none();
        waits_since = waits.then(|| waits_since.unwrap_or_else(Instant::now));
        reporter.note(|figures| {
            figures.open_restore = open.map(Box::new);
            figures.has_unfinished_restore = waits_since.is_some_and(|since| since.elapsed() >= REPLACEMENT_USUALLY);
        });
        sleep(LOOK_EVERY).await;
    }
}
