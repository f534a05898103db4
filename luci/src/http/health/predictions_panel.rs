//! Predictions for forms and drafts.

use backend::app::health::predictions::MemberResponse;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::edit::Edit;
use model::ids::{NodeName, ServiceName};
use model::placement::why::{Assumption, Prediction};
use model::sentence;
use model::sentence::Text;
use serde::Deserialize;
use views::components::preferred;
use views::health::predictions::{DraftPrediction, PredictionView, WhatIf, effects};

use crate::http::layout::error::PageError;
use crate::http::services::request_verbs::command_of;

/// The answer, or the reason why there is none. Other errors fail the whole page.
pub(in crate::http) fn spoken<T>(told: Result<T, AppError>) -> Result<Result<T, Text>, PageError> {
    match told {
        Ok(told) => Ok(Ok(told)),
        Err(
            error @ (AppError::Unreachable(_) | AppError::Ricci(_) | AppError::Conflict(_) | AppError::NoSuch { .. }),
        ) => Ok(Err(error.text())),
        Err(error) => Err(error.into()),
    }
}

/// The selected assumption; no query if everything is empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(in crate::http) struct AssumptionQuery {
    pub(in crate::http) lost: String,
    pub(in crate::http) service: String,
    pub(in crate::http) verb: String,
    pub(in crate::http) node: String,
    pub(in crate::http) draft: Option<String>,
}

impl AssumptionQuery {
    /// The assumption as text and for the engine; for a draft it is created from the draft's text.
    fn assumption(&self) -> Result<Option<(Text, Assumption)>, AppError> {
        if !self.lost.is_empty() {
            let text = sentence!("If {lost} loses power", lost = self.lost);
            return Ok(Some((text.into(), Assumption::NodeLost { node: NodeName(self.lost.clone()) })));
        }
        if self.service.is_empty() || self.verb.is_empty() {
            return Ok(None);
        }
        let node = Some(NodeName(self.node.clone())).filter(|node| !node.as_str().is_empty());
        let service = ServiceName::parse(&self.service);
        let verb = &self.verb;
        let text = match &node {
            Some(node) => sentence!("If you {verb} {service} on {node}", verb, service, node),
            None => sentence!("If you {verb} {service}", verb, service),
        };
        Ok(Some((text.into(), Assumption::Request { command: command_of(&self.verb, node, service)? })))
    }
}

fn predicted(told: Result<MemberResponse<Prediction>, AppError>) -> Result<Result<PredictionView, Text>, PageError> {
    Ok(spoken(told)?.map(|told| PredictionView::new(&told)))
}

pub(in crate::http) fn assuming(
    assumed: Text,
    told: Result<MemberResponse<Prediction>, AppError>,
) -> Result<WhatIf, PageError> {
    Ok(WhatIf { assumed, predicted: predicted(told)? })
}

/// The predicted result; `None` if no assumption is selected.
pub(in crate::http) async fn predict(
    app: &App,
    cluster: &Cluster,
    asked: &AssumptionQuery,
) -> Result<Option<WhatIf>, PageError> {
    match asked.assumption()? {
        Some((text, assumption)) => Ok(Some(assuming(text, app.predict(cluster, &assumption).await)?)),
        None => Ok(None),
    }
}

/// Predicts the effect of an unsaved edit together with the user's draft.
pub(in crate::http) async fn predict_edit(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    edit: Edit,
) -> Result<WhatIf, PageError> {
    let drafting = app.repo.draft(cluster.id, who.id).await?.is_some();
    let text = if drafting { "If you apply your draft and this change now" } else { "If you apply this change now" };
    assuming(text.into(), app.predict_edits(who, cluster, &[edit]).await)
}

/// Predicts the effect of the user's draft, for its review.
pub(in crate::http) async fn draft_prediction(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
) -> Result<DraftPrediction, PageError> {
    let delta = app.draft_delta(who, cluster).await?;
    let conf = app.working_conf(who, cluster).await?.and_then(|draft| model::conf::load_view(&draft.text));
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let moves = preferred::moves(&snapshot, conf.as_ref());
    let prefers_other_node =
        delta.as_ref().is_some_and(|delta| moves.iter().any(|it| delta.domains.contains(&it.domain)));
    Ok(DraftPrediction {
        prefers_other_node,
        effects: delta.map(|delta| effects(&delta, snapshot.live())).unwrap_or_default(),
        predicted: predicted(app.predict_draft(who, cluster).await)?,
    })
}
