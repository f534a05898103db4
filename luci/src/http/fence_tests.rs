//! Fencing tests: status and test runs, for pages and the API.

use std::time::Duration;

use axum::extract::{Path, State};

use super::conf::frame;
use super::error::PageError;
use super::pages::{Page, at, render, snapshot};
use super::session::Posted;
use super::submit::{Next, respond};
use crate::app::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::url::part;
use crate::views::fence_tests::{CardView, FenceTestPage, MethodLine, RungLine};
use crate::views::form_errors::FormErrors;

/// The page must also open while a node does not respond. The form is then checked when it is sent.
const WAIT: Duration = Duration::from_secs(4);

async fn page(
    app: &App,
    who: Who,
    cluster: &Cluster,
    node: &str,
    errors: FormErrors,
) -> Result<FenceTestPage, PageError> {
    let row = app.node(cluster, node).await?;
    let standings = app.method_standings(cluster, Some(&row.name)).await?;
    let conf = app.known_conf(cluster.id).await?;
    let methods = conf.as_ref().and_then(|conf| conf.node(&row.name)).map_or(&[][..], |node| &node.methods);
    let mut results = app.repo.rungs(cluster.id, node).await?;
    // Only existing methods and devices, in the order in which they are tried.
    results.retain(|one| standings.iter().any(|line| line.method == one.method && line.devices.contains(&one.device)));
    results.sort_by(|a, b| (&a.method, &a.device, a.rung, &a.tester).cmp(&(&b.method, &b.device, b.rung, &b.tester)));
    let digests = app.repo.digests(cluster.id).await?;
    let mut rungs = Vec::with_capacity(results.len());
    for result in &results {
        let outdated = match methods.iter().find(|method| method.name == result.method) {
            Some(method) => app.is_method_changed(cluster, &digests, (&row.name, method), result.at).await?,
            None => true,
        };
        rungs.push(RungLine::new(result, outdated));
    }
    let cards = app.repo.newest_proofs(cluster.id).await?;
    let snapshot = snapshot(app, cluster);
    let services = snapshot.live().into_iter().flat_map(|status| &status.services);
    let services = services.filter(|service| service.owner.as_ref() == Some(&row.name));
    let services = services.map(|service| service.name.to_string()).collect();
    let planned = tokio::time::timeout(WAIT, app.plan_fence_test(cluster, node, true)).await;
    let obstacle = planned.ok().and_then(Result::err).filter(|_| !methods.is_empty()).map(|error| error.text());
    let (shell, head) = frame(app, who, cluster, "nodes").await?;
    Ok(FenceTestPage {
        shell,
        head,
        back: at(cluster, &format!("/nodes/{}", part(node))),
        node: node.to_owned(),
        methods: standings.iter().map(MethodLine::new).collect(),
        rungs,
        card: cards.iter().find(|card| card.node == node).map(CardView::new),
        services,
        obstacle,
        cluster: cluster.name.clone(),
        errors,
    })
}

pub(super) async fn fence_test(
    State(app): State<App>,
    who: Who,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    render(&page(&app, who, &cluster, &node, FormErrors::default()).await?)
}

pub(super) async fn run_fence_test(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    Posted { who, fields }: Posted,
) -> Page {
    let power = fields.checked("power");
    let result = match fields.name_error(&node).filter(|_| power) {
        Some(error) => Err(AppError::field("type-name", error)),
        None => app.prove_fencing(&who, &cluster, &node, power).await,
    };
    let next = result.map(|task| Next::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, &node, errors)).await
}
