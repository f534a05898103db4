//! "Will it survive?": the page of the weak points, and their line on the overview.

use axum::extract::{Query, State};
use serde::Deserialize;
use shared::survival::SurvivalQuery;

use super::conf::frame;
use super::pages::{Page, at, render};
use super::predictions::spoken;
use crate::app::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::views::survival::{SurvivalPage, SurvivalPanel, Tried, Verdict};
use crate::watcher::Snapshot;

/// Never waits for a node. During an outage, the overview has more urgent things to show.
pub(super) async fn survival_panel(
    app: &App,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<SurvivalPanel, AppError> {
    let working = snapshot.live().filter(|status| status.quorum.quorate && status.waits_for_fencing_of.is_empty());
    let working = working.filter(|status| !status.services.is_empty());
    let verdict = working.map(|status| Verdict::of_cached(app.cached_survival(cluster, status)));
    Ok(SurvivalPanel::new(at(cluster, ""), verdict, app.repo.last_drill(cluster.id).await?))
}

#[derive(Debug, Deserialize)]
pub(super) struct Asked {
    pairs: Option<String>,
}

pub(super) async fn survival(State(app): State<App>, who: Who, cluster: Cluster, Query(asked): Query<Asked>) -> Page {
    let query = SurvivalQuery { pairs: asked.pairs.is_some(), conf: None };
    let tried = spoken(app.survival(&cluster, &query).await)?.map(|told| Tried::new(&told.what));
    let (shell, head) = frame(&app, who, &cluster, "survival").await?;
    render(&SurvivalPage { shell, head, root: at(&cluster, ""), with_pairs: query.pairs, tried })
}
