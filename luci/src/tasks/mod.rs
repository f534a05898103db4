//! Runs the tasks that `app` stores: creating and importing clusters, and adding, pairing and deleting nodes. Steps and
//! progress are in the database. A stateless driver runs them stage by stage, can repeat any step, and resumes after
//! luci is killed. Passwords are kept only in memory, so a step prompts for them again after a restart.

pub mod checks;
mod databases;
pub mod deliver;
mod drills;
pub mod fence_tests;
mod maintenance;
mod services;
mod steps;
mod storage;
mod take_over;
mod witness;

use shared::sentence::Text;

use crate::app::take_over::checked_at;
use crate::app::tasks::{Input, input};
use crate::app::{App, AppError, errors_of};
use crate::repo::clusters::ClusterState;
use crate::repo::tasks::{Step, StepKind, StepState, Task, TaskKind, TaskState};

/// Runs the tasks that `app` wakes, until luci stops.
pub async fn drive_woken(app: App) {
    loop {
        for task in app.woken.take().await {
            drive(&app, task);
        }
    }
}

/// Runs a task until it finishes, fails or needs user input.
fn drive(app: &App, task: String) {
    let app = app.clone();
    app.background.clone().spawn("task", async move {
        if let Err(error) = run(&app, &task).await {
            tracing::error!(task, error = shared::chain(&error), "a task cannot be carried on");
        }
    });
}

async fn run(app: &App, id: &str) -> Result<(), AppError> {
    loop {
        let Some(task) = app.repo.task(id).await? else { return Ok(()) };
        if task.state != TaskState::Running {
            return Ok(());
        }
        let steps = app.repo.steps(id).await?;
        let Some(stage) = steps.iter().filter(|step| step.state != StepState::Done).map(|step| step.stage).min() else {
            return finish(app, &task).await;
        };
        let is_unseen = checked_at(&steps).is_some_and(|at| task.confirmed_at.is_none_or(|confirmed| confirmed < at));
        let now: Vec<Step> =
            steps.into_iter().filter(|step| step.stage == stage && step.state != StepState::Done).collect();
        // A user must confirm the fingerprints before luci sends credentials to a node.
        if is_unseen || (task.confirmed_at.is_none() && now.iter().any(|step| step.step == StepKind::Pair)) {
            app.repo.set_task_state(id, TaskState::Confirm).await?;
            app.watchers.touch(task.cluster_id);
            return Ok(());
        }
        if maintenance::is_stopped(app, &task, &now).await? {
            app.repo.set_task_state(id, TaskState::GivenUp).await?;
            app.watchers.touch(task.cluster_id);
            return Ok(());
        }
        if !run_stage(app, &task, now).await? {
            // A retry would cause or follow up a failure at an unexpected time.
            let state = if task.kind == TaskKind::Drill { TaskState::GivenUp } else { TaskState::Failed };
            app.repo.set_task_state(id, state).await?;
            app.watchers.touch(task.cluster_id);
            return Ok(());
        }
    }
}

/// Runs the steps of a stage concurrently; returns whether all succeeded.
async fn run_stage(app: &App, task: &Task, steps: Vec<Step>) -> Result<bool, AppError> {
    let results = futures_util::future::join_all(steps.into_iter().map(|step| async move {
        app.repo.set_step(&task.id, step.stage, step.node, StepState::Running, &Text::default()).await?;
        app.watchers.touch(task.cluster_id);
        let (state, text) = match steps::perform(app, task, &step).await {
            Ok(text) => (StepState::Done, text),
            Err(error) => {
                tracing::warn!(task = task.id, step = ?step.step, error = shared::chain(&error), "a step failed");
                (StepState::Failed, step_error(&error))
            }
        };
        app.repo.set_step(&task.id, step.stage, step.node, state, &text).await?;
        // An imported cluster has only just become known, and the next page needs it.
        app.watchers.touch(task.cluster_id);
        Ok::<bool, AppError>(state == StepState::Done)
    }))
    .await;
    let mut all = true;
    for result in results {
        all &= result?;
    }
    Ok(all)
}

/// The user-visible error of a failed step, without internal details.
fn step_error(error: &AppError) -> Text {
    match error {
        AppError::Repo(_) | AppError::Internal(_) => "internal error; see luci's log for details".into(),
        AppError::Findings(findings) => Text::clauses(errors_of(findings).map(|finding| finding.text.clone())),
        other => other.text(),
    }
}

async fn finish(app: &App, task: &Task) -> Result<(), AppError> {
    if let (TaskKind::CreateCluster, Some(cluster)) = (task.kind, task.cluster_id) {
        app.repo.set_cluster_state(cluster, ClusterState::Managed).await?;
    }
    if let (TaskKind::DeleteNode, Input::DeleteNode { node, .. }) = (task.kind, input(task)?) {
        app.repo.remove_node(node).await?;
    }
    if let (Input::HandBack { nodes }, None) = (input(task)?, task.cluster_id) {
        app.remove_nodes(nodes.into_iter().map(|(row, _)| row).collect()).await?;
    }
    if let (TaskKind::DestroyCluster | TaskKind::HandBack, Some(cluster)) = (task.kind, task.cluster_id) {
        app.watchers.stop(cluster);
        app.repo.remove_destroyed_cluster(cluster, &task.id).await?;
    }
    app.repo.set_task_state(&task.id, TaskState::Done).await?;
    app.secrets.forget(&task.id);
    if let Some(cluster) = task.cluster_id {
        app.watchers.nudge(cluster);
    }
    app.watchers.touch(task.cluster_id);
    Ok(())
}
