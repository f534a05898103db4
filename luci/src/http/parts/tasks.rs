//! The panels of tasks.

use crate::app::{App, AppError, Who};
use crate::repo::tasks::{Task, TaskState};
use crate::repo::users::Role;
use crate::views::tasks::{TaskLine, TaskPanel, TasksPanel};

/// The most recent tasks.
pub(in crate::http) async fn tasks_panel(app: &App, who: &Who) -> Result<TasksPanel, AppError> {
    let clusters = app.repo.clusters().await?;
    let mut tasks = app.repo.recent_tasks(who.preferences.lines).await?;
    tasks.retain(|task| who.access.on_task(task).is_some());
    let name_of = |task: &Task| clusters.iter().find(|c| Some(c.id) == task.cluster_id).map(|c| c.name.as_str());
    // Tasks that wait for the user come first, the others by time.
    tasks.sort_by_key(|task| !matches!(task.state, TaskState::Confirm | TaskState::Failed));
    Ok(TasksPanel { tasks: tasks.iter().map(|task| TaskLine::new(task, name_of(task))).collect() })
}

/// The panel of a task.
pub(in crate::http) async fn task_panel(app: &App, who: &Who, id: &str) -> Result<TaskPanel, AppError> {
    let task = app.repo.task(id).await?;
    let task = task.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })?;
    let steps = app.repo.steps(id).await?;
    let mut nodes = Vec::new();
    for step in &steps {
        if !nodes.iter().any(|node: &crate::repo::nodes::Node| node.id == step.node) {
            nodes.extend(app.repo.node(step.node).await?);
        }
    }
    let cluster = match task.cluster_id {
        Some(cluster) => app.repo.cluster(cluster).await?.map(|cluster| cluster.name),
        None => None,
    };
    let panel = TaskPanel::new(&task, &steps, &nodes, cluster.as_deref(), who.csrf(), who.may(Role::Administrator));
    Ok(TaskPanel { stopping: app.repo.is_stop_requested(id).await?, ..panel })
}
