//! Runs beside a standby: reports if it could not continue the backups after a failover, and tests restores.

use std::time::Duration;

use engine::database::{Job, Role};
use model::ids::Time;
use model::status::{BackupFailure, BackupStatus};
use tokio::time::sleep;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use super::recovery::Recovery;
use super::scratch::ScratchPurpose;
use super::{CONFIG, Task, now};
use crate::databases::DriverResult;
use crate::databases::postgresql::files::Files;
use crate::databases::server::Context;

/// A new primary first fills the holes that its predecessor has left.
const FIRST_WAIT: Duration = Duration::from_secs(40);
/// Between two looks at the repository, and the same after a failure or while a test awaits a backup.
const LOOK_EVERY: [Duration; 2] = [Duration::from_secs(600), Duration::from_secs(15)];
const HOUR_MS: u64 = 3_600_000;
/// After a test that has failed, and after one that has passed.
const TEST_EVERY_MS: [u64; 2] = [24 * HOUR_MS, 7 * 24 * HOUR_MS];
/// Each standby leaves a test to those before it for this long.
const TURN_MS: u64 = 6 * HOUR_MS;
const LOW_PRIORITY: [&str; 6] = ["nice", "-n10", "ionice", "-t", "-c2", "-n7"];

pub(super) fn start(ctx: &Context, files: &Files) -> Task {
    let job = ctx.job.clone();
    let secrets = ctx.surroundings.secrets.clone();
    let files = files.clone();
    let reporter = ctx.reporter.clone();
    Task(tokio::spawn(async move {
        sleep(FIRST_WAIT).await;
        let mut since = None;
        loop {
            let looked = async { look(Pgbackrest::new(&files, &job.database, &secrets, CONFIG)?).await }.await;
            let why = looked.as_ref().err().cloned();
            since = why.as_ref().map(|_| since.unwrap_or_else(now));
            let archive_failure = since.zip(why).map(|(at, why)| BackupFailure { at, why });
            let status = since.map(|_| Box::new(BackupStatus { archive_failure, ..BackupStatus::default() }));
            reporter.note(|figures| figures.backup = status);
            let looks_soon = match looked {
                Ok(program) => Box::pin(test_if_due(program, &job)).await.unwrap_or(true),
                Err(_) => true,
            };
            sleep(LOOK_EVERY[usize::from(looks_soon)]).await;
        }
    }))
}

async fn look(program: Pgbackrest) -> DriverResult<Pgbackrest> {
    program.version().await.ok_or("pgBackRest is not installed")?;
    program.check_access().await?;
    program.info().await?.ok_or_else(|| program.missing())?;
    Ok(program)
}

/// `None` without a backup.
fn next_test(archive: &Archive) -> Option<Time> {
    let verdict = &archive.verdict;
    let head = archive.head();
    head.backups().next()?;
    let untried = head.backups().map(|it| it.backup.finished).find(|at| !verdict.has_passed && *at > verdict.at);
    Some(untried.unwrap_or(verdict.at.plus_ms(TEST_EVERY_MS[usize::from(verdict.has_passed)])))
}

/// Returns whether a test awaits a backup.
async fn test_if_due(mut program: Pgbackrest, job: &Job) -> DriverResult<bool> {
    let (Role::Standby { source: Some(primary), .. }, Some(true)) = (&job.role, program.backup.tests_weekly) else {
        return Ok(false);
    };
    let turn = job.copies.range(..job.node.0).filter(|(_, node)| *node != primary).count() as u64;
    let archive = program.outline().await?.filter(|archive| program.is_own(archive));
    let Some(archive) = archive else { return Ok(false) };
    let Some(next) = next_test(&archive) else { return Ok(true) };
    if now() < next.plus_ms(turn * TURN_MS) {
        return Ok(!archive.verdict.has_passed && now().since_ms(archive.verdict.at) < HOUR_MS);
    }
    // The primary reports a hole, and makes a new backup.
    if program.archive().await?.is_none_or(|archive| archive.head().has_hole(&[])) {
        return Ok(false);
    }
    let name = &job.database.name;
    program.priority = &LOW_PRIORITY;
    match Recovery::new(&program, &job.database, ScratchPurpose::WeeklyTest, now().0).test().await {
        Ok(recovered) => tracing::info!("database {name}: the test restore of {} has passed", recovered.label),
        Err(why) => tracing::error!("database {name}: the test restore failed: {why}"),
    }
    // Without a new verdict, the test would be repeated at once.
    Ok(program.outline().await?.is_some_and(|later| later.verdict != archive.verdict))
}
