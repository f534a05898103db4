//! Pages that explain and predict: they query a cluster member for the engine's answer and change nothing. If no member
//! responds, the rest of the page is still shown.

use axum::extract::{Path, Query, State};
use serde::Deserialize;
use shared::conf::edit::Edit;
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::why::{Assumption, Prediction};

use super::error::PageError;
use super::pages::{Page, cluster_shell, known_conf, render, snapshot};
use super::services::requests::command_of;
use crate::app::predictions::Told;
use crate::app::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::views::head::HeadPanel;
use crate::views::predictions::{
    DraftPrediction, NodeWhy, NodeWhyPage, Predicted, Question, ServiceWhy, WhatIf, WhatIfPage, WhyPage, effects,
};

/// Possible requests for a service, with the names from `clusvcadm`.
const VERBS: &[&str] = &["enable", "relocate", "restart", "stop", "disable"];

/// The answer, or the reason why there is none. Other errors fail the whole page.
pub(super) fn spoken<T>(told: Result<T, AppError>) -> Result<Result<T, Text>, PageError> {
    match told {
        Ok(told) => Ok(Ok(told)),
        Err(
            error @ (AppError::Unreachable(_) | AppError::Ricci(_) | AppError::Conflict(_) | AppError::NoSuch { .. }),
        ) => Ok(Err(error.text())),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn service_why(
    State(app): State<App>,
    who: Who,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let service = ServiceName::parse(&service);
    let snapshot = snapshot(&app, &cluster);
    let known = known_conf(&app, &cluster).await?.is_some_and(|conf| conf.service(&service).is_some());
    if !known && snapshot.status.as_deref().is_none_or(|status| status.service(&service).is_none()) {
        return Err(AppError::NoSuch { what: "service", name: service.into() }.into());
    }
    let why = spoken(app.explain(&cluster, &service).await)?;
    render(&WhyPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        shell: cluster_shell(&app, who, &cluster, "services", "head").await?,
        service: service.into(),
        why: why.map(|told| ServiceWhy::new(&told)),
        cluster: cluster.name,
    })
}

pub(super) async fn node_why(
    State(app): State<App>,
    who: Who,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    let node = app.node(&cluster, &node).await?.name;
    let snapshot = snapshot(&app, &cluster);
    let services: Vec<ServiceName> = snapshot
        .status
        .as_deref()
        .map(|status| status.services.iter().map(|service| service.name.clone()).collect())
        .unwrap_or_default();
    let why = spoken(app.explain_node(&cluster, &node, &services).await)?;
    render(&NodeWhyPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        shell: cluster_shell(&app, who, &cluster, "nodes", "head").await?,
        why: why.map(|told| NodeWhy::new(&node, &told)),
        node: node.0,
        cluster: cluster.name,
    })
}

/// The selected assumption; no query if everything is empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Asked {
    lost: String,
    service: String,
    verb: String,
    node: String,
    draft: Option<String>,
}

impl Asked {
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

pub(super) async fn what_if(State(app): State<App>, who: Who, cluster: Cluster, Query(asked): Query<Asked>) -> Page {
    let snapshot = snapshot(&app, &cluster);
    let what_if = if asked.draft.is_some() {
        Some(assuming("If you apply your draft".into(), app.predict_draft(&who, &cluster).await)?)
    } else {
        predict(&app, &cluster, &asked).await?
    };
    let status = snapshot.status.as_deref();
    render(&WhatIfPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        nodes: status.map(|s| s.nodes.iter().map(|node| node.name.to_string()).collect()).unwrap_or_default(),
        services: status.map(|s| s.services.iter().map(|one| one.name.to_string()).collect()).unwrap_or_default(),
        verbs: VERBS,
        question: Question {
            lost: asked.lost,
            service: asked.service,
            verb: asked.verb,
            node: asked.node,
            draft: asked.draft.is_some(),
        },
        what_if,
        shell: cluster_shell(&app, who, &cluster, "what-if", "head").await?,
        cluster: cluster.name,
    })
}

fn predicted(told: Result<Told<Prediction>, AppError>) -> Result<Result<Predicted, Text>, PageError> {
    Ok(spoken(told)?.map(|told| Predicted::new(&told)))
}

pub(super) fn assuming(assumed: Text, told: Result<Told<Prediction>, AppError>) -> Result<WhatIf, PageError> {
    Ok(WhatIf { assumed, predicted: predicted(told)? })
}

/// The predicted result; `None` if no assumption is selected.
pub(super) async fn predict(app: &App, cluster: &Cluster, asked: &Asked) -> Result<Option<WhatIf>, PageError> {
    match asked.assumption()? {
        Some((text, assumption)) => Ok(Some(assuming(text, app.predict(cluster, &assumption).await)?)),
        None => Ok(None),
    }
}

/// Predicts the effect of an unsaved edit together with the user's draft.
pub(super) async fn predict_edit(app: &App, who: &Who, cluster: &Cluster, edit: Edit) -> Result<WhatIf, PageError> {
    let drafting = app.repo.draft(cluster.id, who.id).await?.is_some();
    let text = if drafting { "If you apply your draft and this change now" } else { "If you apply this change now" };
    assuming(text.into(), app.predict_edits(who, cluster, &[edit]).await)
}

/// Predicts the effect of the user's draft, for its review.
pub(super) async fn draft_prediction(app: &App, who: &Who, cluster: &Cluster) -> Result<DraftPrediction, PageError> {
    let delta = app.draft_delta(who, cluster).await?;
    Ok(DraftPrediction {
        effects: delta.map(|delta| effects(&delta)).unwrap_or_default(),
        predicted: predicted(app.predict_draft(who, cluster).await)?,
    })
}
