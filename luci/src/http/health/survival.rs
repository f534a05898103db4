//! "Will it survive?": the page of the weak points, and their line on the overview.

use axum::extract::{Query, State};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::survival::SurvivalQuery;
use serde::Deserialize;
use views::health::readiness::VerdictPanel;
use views::health::survival::{SurvivalPage, SurvivalView};

use super::predictions_panel::spoken;
use crate::http::configuration::conf::frame;
use crate::http::layout::page::{Page, at, render};

#[derive(Debug, Deserialize)]
pub(in crate::http) struct PairsQuery {
    pairs: Option<String>,
}

pub(in crate::http) async fn survival(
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
        verdict: VerdictPanel::new(&app.watchers.snapshot_or_unknown(&cluster)),
        shell,
        head,
        root: at(&cluster, ""),
        with_pairs: query.pairs,
        tried,
    })
}
