//! The list of clusters.

use backend::app::clusters::tags;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::tasks::Task;
use model::conf::services;
use serde::Deserialize;
use views::clusters::pages::{ClusterLine, ClustersPanel};
use views::clusters::search::ClusterFilter;
use views::components::badge::Kind;
use views::tasks::TaskLine;

/// The search on the list of clusters.
#[derive(Debug, Clone, Deserialize)]
pub(in crate::http) struct ClustersQuery {
    #[serde(default)]
    pub(in crate::http) q: String,
    /// `problems` or empty.
    #[serde(default)]
    pub(in crate::http) only: String,
    #[serde(default)]
    pub(in crate::http) tag: String,
}

/// The list of clusters with their status.
pub(in crate::http) async fn clusters_panel(
    app: &App,
    who: &Principal,
    asked: &ClustersQuery,
) -> Result<ClustersPanel, AppError> {
    let sought = ClusterFilter::new(&asked.q, asked.only == "problems");
    let mut tasks = app.repo.open_tasks().await?;
    tasks.retain(|task| who.access.on_task(task).is_some());
    let mut lines = Vec::new();
    let mut hits = Vec::new();
    let clusters = app.repo.clusters().await?;
    let counts = app.repo.node_counts().await?;
    let mut all_tags = std::collections::BTreeSet::new();
    for cluster in &clusters {
        let Some(role) = who.access.on(cluster.id) else { continue };
        let own_tags = services::tags::read(&cluster.tags);
        all_tags.extend(own_tags.iter().cloned());
        if !tags::matches(&asked.tag, &own_tags) {
            continue;
        }
        let task = tasks.iter().find(|task| task.cluster_id == Some(cluster.id)).map(|task| task.id.clone());
        let snapshot = app.watchers.snapshot(cluster.id);
        let nodes = counts.get(&cluster.id).copied().and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
        let line = ClusterLine::new(cluster, snapshot.as_ref(), nodes, task, role);
        if sought.problems && line.badge.kind == Kind::Ok {
            continue;
        }
        if !sought.text.is_empty() {
            let conf = app.known_conf(cluster.id).await?;
            let found = sought.hits(&cluster.name, conf.as_deref(), &app.repo.nodes_of(cluster.id).await?);
            if found.is_empty() && !sought.is_in(&cluster.name) {
                continue;
            }
            hits.extend(found);
        }
        lines.push(line);
    }
    let name_of = |task: &Task| clusters.iter().find(|c| Some(c.id) == task.cluster_id).map(|c| c.name.as_str());
    let tasks = tasks.iter().map(|task| TaskLine::new(task, name_of(task))).collect();
    Ok(ClustersPanel::new(lines, tasks, who.may(Role::Administrator))
        .with_search(sought, hits)
        .with_tags(all_tags, &asked.tag))
}
