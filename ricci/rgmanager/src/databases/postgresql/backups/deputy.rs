//! Runs beside a standby: reports if it could not continue the backups after a failover, and archives what it has left
//! from its time as the primary. Its successor may never have had those files.

use std::time::Duration;

use shared::status::{BackupFailure, BackupStatus};
use tokio::time::sleep;

use super::pgbackrest::Pgbackrest;
use super::{CONFIG, Task, now};
use crate::databases::postgresql::files::Files;
use crate::databases::server::{Context, Outcome};

/// The primary has the first attempt at a hole.
const FIRST_WAIT: Duration = Duration::from_secs(40);
/// Between two looks at the repository, and the same after a failure.
const LOOK_EVERY: [Duration; 2] = [Duration::from_secs(600), Duration::from_secs(15)];

pub(super) fn start(ctx: &Context, files: &Files) -> Task {
    let (database, secrets) = (ctx.job.database.clone(), ctx.surroundings.secrets.clone());
    let (files, reporter) = (files.clone(), ctx.reporter.clone());
    Task(tokio::spawn(async move {
        sleep(FIRST_WAIT).await;
        let mut since = None;
        loop {
            let why = async { look(&Pgbackrest::new(&files, &database, &secrets, CONFIG)?).await }.await.err();
            since = why.as_ref().map(|_| since.unwrap_or_else(now));
            let archive_failure = since.zip(why).map(|(at, why)| BackupFailure { at, why });
            let status = since.map(|_| Box::new(BackupStatus { archive_failure, ..BackupStatus::default() }));
            reporter.note(|figures| figures.backup = status);
            sleep(LOOK_EVERY[usize::from(since.is_some())]).await;
        }
    }))
}

async fn look(program: &Pgbackrest) -> Outcome<()> {
    program.version().await.ok_or("pgBackRest is not installed")?;
    program.check_access().await?;
    let unarchived = program.files.unarchived();
    if unarchived.is_empty() {
        return program.info().await?.map(drop).ok_or_else(|| program.missing());
    }
    let mut archive = program.archive().await?.ok_or_else(|| program.missing())?;
    let timeline = archive.newest();
    program.fill(&mut archive, timeline, |name| unarchived.contains(name)).await
}
