//! The overview page of a cluster: which service runs on which node, and why.

use axum::extract::State;
use backend::app::configuration::drafts::restore::restore_obstacle;
use backend::app::{App, AppError, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventFilter;
use views::health::detection::detection;
use views::overview::matrix::MatrixPanel;
use views::overview::pages::{LastChange, OverviewPage};

use super::panels::{events_panel, head_panel, history, incidents_panel, requests_panel, tiles_panel, trouble_panel};
use crate::http::layout::page::{Page, cluster_shell, known_conf, render, snapshot};

/// Versions that are searched for the last two that a node has accepted.
const VERSIONS: i64 = 5;

pub(in crate::http) async fn overview(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    app.refresh_health(&cluster).await?;
    let snapshot = snapshot(&app, &cluster);
    let conf = known_conf(&app, &cluster).await?;
    let matrix = MatrixPanel::new(&cluster.name, &snapshot, conf.as_deref(), &who);
    let matrix = matrix.with_history(&history(&app, &cluster, &snapshot).await?);
    let panels = format!("head,trouble,tiles,incidents,matrix,requests,events&matrix={}", matrix.digest());
    let is_disturbed = snapshot.health().is_disturbed();
    let advice = conf.filter(|_| !is_disturbed).map(|conf| detection(&conf, &snapshot));
    render(&OverviewPage {
        head: head_panel(&app, &who, &cluster, &snapshot).await?,
        matrix,
        tiles: tiles_panel(&app, &who, &cluster, &snapshot).await?,
        trouble: trouble_panel(&app, &who, &cluster, &snapshot).await?,
        incidents: incidents_panel(&app, &cluster).await?.with_logs(&cluster.name, &who),
        requests: requests_panel(&app, &cluster).await?,
        events: events_panel(&app, &cluster, &EventFilter::default()).await?,
        is_disturbed,
        token_advice: advice.filter(|it| it.advised_token_ms.is_some()),
        last_change: last_change(&app, &cluster).await?,
        shell: cluster_shell(&app, who, &cluster, "overview", &panels).await?,
    })
}

async fn last_change(app: &App, cluster: &Cluster) -> Result<Option<LastChange>, AppError> {
    let versions = app.repo.latest_confs(cluster.id, VERSIONS).await?;
    let mut last = LastChange::new(&versions, clock::now_ms());
    let view = async |version| match versions.iter().find(|it| it.accepted && it.version == version) {
        Some(entry) => app.conf_with(cluster.id, &entry.digest).await,
        None => Ok(None),
    };
    if let Some(change) = &mut last
        && let Some((before, after)) = view(change.before).await?.zip(view(change.version).await?)
    {
        change.can_undo = restore_obstacle(&after, &before).is_none();
        if change.is_undescribed {
            change.describe(&before, &after);
        }
    }
    Ok(last)
}
