//! The panels of tasks.

use backend::app::tasks::lifecycle;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use backend::repo::tasks::{Task, TaskState};
use model::sentence::Text;
use views::Shell;
use views::clusters::guide::Guide;
use views::tasks::{TaskLine, TaskPanel, TasksPanel};

use crate::http::layout::error::PageError;
use crate::http::layout::page::{at, form_shell, shell, snapshot};

/// The most recent tasks.
pub(in crate::http) async fn tasks_panel(app: &App, who: &Principal) -> Result<TasksPanel, AppError> {
    let clusters = app.repo.clusters().await?;
    let mut tasks = app.repo.recent_tasks(who.preferences.lines).await?;
    tasks.retain(|task| who.access.on_task(task).is_some());
    let name_of = |task: &Task| clusters.iter().find(|c| Some(c.id) == task.cluster_id).map(|c| c.name.as_str());
    // Tasks that wait for the user come first, the others by time.
    tasks.sort_by_key(|task| task.is_of_ccs() || !matches!(task.state, TaskState::Confirm | TaskState::Failed));
    Ok(TasksPanel { tasks: tasks.iter().map(|task| TaskLine::new(task, name_of(task))).collect() })
}

/// The panel of a task.
pub(in crate::http) async fn task_panel(app: &App, who: &Principal, id: &str) -> Result<TaskPanel, AppError> {
    let task = app.repo.task(id).await?;
    let task = task.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })?;
    let steps = app.repo.steps(id).await?;
    let mut nodes = Vec::new();
    for step in &steps {
        if !nodes.iter().any(|node: &backend::repo::nodes::Node| node.id == step.node) {
            let Some(node) = app.repo.node(step.node).await? else { continue };
            nodes.push(app.node_of_task(&task, node).await?);
        }
    }
    let cluster = match task.cluster_id {
        Some(cluster) => app.repo.cluster(cluster).await?,
        None => None,
    };
    let name = cluster.as_ref().map(|cluster| cluster.name.as_str());
    let mut panel = TaskPanel::new(&task, &steps, &nodes, name, who.csrf(), who.may(Role::Administrator));
    if let Some(cluster) = cluster.filter(|_| panel.is_done() && panel.administrator && panel.sets_up()) {
        let conf = app.known_conf(cluster.id).await?;
        panel.next = Guide::new(&at(&cluster, ""), &snapshot(app, &cluster), conf.as_deref()).next_way();
        if let Some(node) = app.repo.nodes_of(cluster.id).await?.iter().find(|node| node.paired_at.is_none()) {
            let form = at(&cluster, &format!("/nodes/{}/pair", backend::url::part(node.name.as_str())));
            panel.next = Some((model::sentence!("Pair the other nodes").into(), form));
        }
    }
    panel.may_cancel = !task.is_of_ccs() && who.may(lifecycle::role_to_cancel(who, &task));
    Ok(TaskPanel { stopping: app.repo.is_stop_requested(id).await?, ..panel })
}

/// The frame of a task's pages: that of its cluster, if it has one.
pub(in crate::http) async fn task_shell(app: &App, who: Principal, id: &str, title: Text) -> Result<Shell, PageError> {
    match cluster_of(app, id).await? {
        Some(cluster) => form_shell(app, who, &cluster, title, "tasks").await,
        None => shell(app, who, title, "tasks").await,
    }
}

pub(in crate::http) async fn cluster_of(app: &App, task: &str) -> Result<Option<Cluster>, AppError> {
    match app.repo.task(task).await?.and_then(|task| task.cluster_id) {
        Some(cluster) => Ok(app.repo.cluster(cluster).await?),
        None => Ok(None),
    }
}
