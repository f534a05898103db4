//! "Will it survive?": the page of the weak points, and their line on the overview.

use axum::extract::{Query, State};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use serde::Deserialize;
use shared::survival::SurvivalQuery;
use views::readiness::VerdictPanel;
use views::survival::{SurvivalPage, SurvivalView};

use super::conf::frame;
use super::pages::{Page, at, render};
use super::parts::predictions::spoken;

#[derive(Debug, Deserialize)]
pub(super) struct PairsQuery {
    pairs: Option<String>,
}

pub(super) async fn survival(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(asked): Query<PairsQuery>,
) -> Page {
    let query = SurvivalQuery { pairs: asked.pairs.is_some(), conf: None };
    let tried = spoken(app.survival(&cluster, &query).await)?.map(|told| SurvivalView::new(&told.what));
    let (mut shell, head) = frame(&app, who.clone(), &cluster, "survival").await?;
    shell.live.iter_mut().for_each(|panels| panels.push_str(",verdict"));
    render(&SurvivalPage {
        verdict: VerdictPanel::new(&who, &cluster.name, &app.watchers.snapshot_or_unknown(&cluster)),
        shell,
        head,
        root: at(&cluster, ""),
        with_pairs: query.pairs,
        tried,
    })
}
