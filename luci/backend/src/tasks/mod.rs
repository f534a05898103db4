//! Runs the tasks that `app` stores, whatever their procedure. Steps and progress are in the database, so a task
//! continues after luci is killed, and after an outage of the database. Also the scheduled checks and the delivery of
//! notifications.

pub mod checks;
pub mod deliver;

use std::time::Duration;

use model::sentence::Text;
use procedures::RunOutcome;
use procedures::drills::DrillResult;

use crate::app::tasks::inputs::{Input, input};
use crate::app::tasks::journal::Journal;
use crate::app::{App, AppError};
use crate::ids::ClusterId;
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::tasks::{Task, TaskKind, TaskState};
use crate::watcher::{Snapshot, StreamState};

/// Delay before a task is run again after an error of the database.
const AGAIN: Duration = Duration::from_secs(2);
/// An error that lasts this many runs fails the task, so that it can be retried or canceled.
const ERRORS_MAX: u32 = 30;
const STATUS_WAIT: Duration = Duration::from_secs(10);
/// The network of a node can return minutes after its luci, for example behind a switch that runs spanning tree.
const BOOT_WAIT: Duration = Duration::from_secs(300);

/// Runs the tasks that `app` wakes, until luci stops.
pub async fn drive_woken(app: App) {
    loop {
        for task in app.woken.take().await {
            app.background.spawn("task", drive(app.clone(), task));
        }
    }
}

/// Runs a task until it finishes, fails or needs user input.
async fn drive(app: App, task: String) {
    let mut errors = 0;
    while let Err(error) = Box::pin(run(&app, &task)).await {
        if errors == 0 {
            tracing::error!(task, error = model::chain(&error), "a task is interrupted, and continues later");
        }
        errors += 1;
        if errors >= ERRORS_MAX && app.repo.leave_running(&task, TaskState::Failed).await.is_ok() {
            app.watchers.touch(None);
            return;
        }
        tokio::time::sleep(AGAIN).await;
    }
}

async fn run(app: &App, id: &str) -> Result<(), AppError> {
    let Some(task) = app.repo.task(id).await?.filter(|task| task.state == TaskState::Running) else { return Ok(()) };
    if let (TaskKind::Drill, Some(cluster)) = (task.kind, task.cluster_id)
        && let Some(cluster) = app.repo.cluster(cluster).await?
    {
        wait_for_health(app, &cluster).await?;
    }
    if let (TaskKind::Maintenance, Some(cluster)) = (task.kind, task.cluster_id) {
        wait_for_quorum(app, cluster).await;
    }
    let (journal, plan) = Journal::open(app, task).await?;
    let procedure = plan.procedure();
    let end = procedures::run(procedure, &journal.nodes, &journal).await?;
    // An imported cluster has only just become known.
    let Some(task) = app.repo.task(id).await? else { return Ok(()) };
    let state = match end {
        RunOutcome::Done => return finish(app, &task).await,
        RunOutcome::Unconfirmed => TaskState::Confirm,
        RunOutcome::Failed(failures) => {
            for (step, error) in &failures {
                tracing::warn!(task = id, step = step.name, error = model::chain(error), "a step failed");
            }
            if task.kind == TaskKind::Drill {
                fail_drill(app, &task, Text::clauses(failures.iter().map(|(_, error)| error.text()))).await?;
            }
            if procedure.can_retry() { TaskState::Failed } else { TaskState::GivenUp }
        }
        RunOutcome::Stopped => TaskState::GivenUp,
        RunOutcome::Canceled => {
            journal.undo(&plan).await;
            TaskState::GivenUp
        }
    };
    app.repo.leave_running(id, state).await?;
    app.watchers.touch(task.cluster_id);
    Ok(())
}

/// A maintenance may have rebooted the machine of this luci.
async fn wait_for_quorum(app: &App, cluster: ClusterId) {
    let Some(mut changes) = app.watchers.subscribe(cluster) else { return };
    let is_known = |snapshot: &Snapshot| {
        matches!(snapshot.link, StreamState::NotRunning { .. }) || snapshot.live().is_some_and(|it| it.quorum.quorate)
    };
    // The next step reports what is still missing.
    let _ = tokio::time::timeout(BOOT_WAIT, async { changes.wait_for(is_known).await.is_ok() }).await;
}

/// A drill is refused while fencing is untested. After a restart, luci knows the proofs of the members only once it has
/// their status.
async fn wait_for_health(app: &App, cluster: &Cluster) -> Result<(), AppError> {
    if let Some(mut changes) = app.watchers.subscribe(cluster.id) {
        let is_live = async { changes.wait_for(|snapshot| snapshot.live().is_some()).await.is_ok() };
        // The drill reports a cluster that does not respond.
        let _ = tokio::time::timeout(STATUS_WAIT, is_live).await;
    }
    Box::pin(app.refresh_health(cluster)).await
}

async fn fail_drill(app: &App, task: &Task, error: Text) -> Result<(), AppError> {
    let mut report = app.drill_of(task).await?.report;
    report.error = Some(error);
    app.repo.set_drill_report(&task.id, &report).await?;
    app.repo.end_drill(&task.id, DrillResult::Failed).await?;
    Ok(())
}

async fn finish(app: &App, task: &Task) -> Result<(), AppError> {
    if let (TaskKind::CreateCluster, Some(cluster)) = (task.kind, task.cluster_id) {
        app.repo.set_cluster_state(cluster, ClusterState::Managed).await?;
    }
    if let Input::DeleteNode { node, .. } = input(task)? {
        app.repo.remove_node(node).await?;
    }
    if let (Input::HandBack { nodes }, None) = (input(task)?, task.cluster_id) {
        app.remove_nodes(nodes.into_iter().map(|(row, _)| row).collect()).await?;
    }
    if let (TaskKind::DestroyCluster | TaskKind::HandBack, Some(cluster)) = (task.kind, task.cluster_id) {
        app.watchers.stop(cluster);
        app.repo.remove_destroyed_cluster(cluster, &task.id).await?;
    }
    app.repo.leave_running(&task.id, TaskState::Done).await?;
    app.secrets.forget(&task.id);
    if let Some(cluster) = task.cluster_id {
        app.watchers.nudge(cluster);
    }
    app.watchers.touch(task.cluster_id);
    Ok(())
}
