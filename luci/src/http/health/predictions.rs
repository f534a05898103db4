//! Pages that explain and predict: they query a cluster member for the engine's answer and change nothing. If no member
//! responds, the rest of the page is still shown.

use axum::extract::{Path, Query, State};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::ids::ServiceName;
use views::health::predictions::{
    NodeExplanationView, NodeWhyPage, Question, ServiceExplanationView, WhatIfPage, WhyPage,
};
use views::health::readiness::VerdictPanel;
use views::layout::header::HeadPanel;

use super::predictions_panel::{AssumptionQuery, assuming, predict, spoken};
use crate::http::layout::page::{Page, cluster_shell, known_conf, render, snapshot};

/// Possible requests for a service, with the names from `clusvcadm`.
const VERBS: &[&str] = &["enable", "relocate", "restart", "stop", "disable"];

pub(in crate::http) async fn service_why(
    State(app): State<App>,
    who: Principal,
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
        why: why.map(|told| ServiceExplanationView::new(&told)),
        cluster: cluster.name,
    })
}

pub(in crate::http) async fn node_why(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    let node = app.node(&cluster, &node).await?.name;
    let snapshot = snapshot(&app, &cluster);
    let why = spoken(app.explain_node(&cluster, &node).await)?;
    render(&NodeWhyPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        shell: cluster_shell(&app, who, &cluster, "nodes", "head").await?,
        why: why.map(|told| NodeExplanationView::new(&node, &told)),
        node: node.0,
        cluster: cluster.name,
    })
}

pub(in crate::http) async fn what_if(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(asked): Query<AssumptionQuery>,
) -> Page {
    let snapshot = snapshot(&app, &cluster);
    let what_if = if asked.draft.is_some() {
        Some(assuming("If you apply your draft".into(), app.predict_draft(&who, &cluster).await)?)
    } else {
        predict(&app, &cluster, &asked).await?
    };
    let status = snapshot.status.as_deref();
    render(&WhatIfPage {
        verdict: VerdictPanel::new(&snapshot),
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
        shell: cluster_shell(&app, who, &cluster, "what-if", "head,verdict").await?,
        cluster: cluster.name,
    })
}
