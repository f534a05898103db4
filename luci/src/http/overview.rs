//! The overview page of a cluster: which service runs on which node, and why.

use axum::extract::State;

use super::pages::{Page, cluster_shell, known_conf, render, snapshot};
use super::parts::guide::guide_of;
use super::parts::overview::{events_panel, incidents_panel, requests_panel, trouble_panel};
use super::parts::survival::survival_panel;
use crate::app::{App, Who};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::events::EventFilter;
use crate::views::availability::{days_since, month};
use crate::views::detection::detection;
use crate::views::head::HeadPanel;
use crate::views::matrix::MatrixPanel;
use crate::views::overview::{LastChange, OverviewPage};
use crate::views::tasks::TaskLine;

/// Versions that are searched for the last two that a node has accepted.
const VERSIONS: i64 = 5;

pub(super) async fn overview(State(app): State<App>, who: Who, cluster: Cluster) -> Page {
    app.refresh_health(&cluster).await?;
    let snapshot = snapshot(&app, &cluster);
    let conf = known_conf(&app, &cluster).await?;
    let tasks = app.repo.open_tasks().await?;
    let guide = guide_of(&app, &cluster).await?;
    let matrix = MatrixPanel::new(&cluster.name, &snapshot, conf.as_deref(), &who);
    let matrix = matrix.with_costs(&app.latest_events(&cluster).await?);
    let panels = format!("head,trouble,survival,incidents,matrix,requests,events&matrix={}", matrix.digest());
    let now = clock::now_ms();
    let record = app.availability(&cluster, days_since(now, 30)).await?;
    render(&OverviewPage {
        month: month(&record, now),
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        matrix,
        survival: survival_panel(&app, &cluster, &snapshot).await?,
        trouble: trouble_panel(&app, &who, &cluster, &snapshot).await?,
        incidents: incidents_panel(&app, &cluster).await?.with_logs(&cluster.name, &who),
        requests: requests_panel(&app, &cluster).await?,
        events: events_panel(&app, &cluster, &EventFilter::default()).await?,
        token_advice: conf.map(|conf| detection(&conf, &snapshot)).filter(|it| it.advised_token_ms.is_some()),
        last_change: LastChange::new(&app.repo.latest_confs(cluster.id, VERSIONS).await?, now),
        set_up: (!guide.is_complete()).then(|| (guide.done(), guide.steps.len())),
        tasks: tasks
            .iter()
            .filter(|task| task.cluster_id == Some(cluster.id))
            .map(|task| TaskLine::new(task, Some(&cluster.name)))
            .collect(),
        shell: cluster_shell(&app, who, &cluster, "overview", &panels).await?,
    })
}
