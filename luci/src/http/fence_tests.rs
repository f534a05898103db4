//! Fencing tests: status and test runs, for pages and the API.

use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::Serialize;
use shared::ids::NodeName;

use super::conf::frame;
use super::error::PageError;
use super::pages::{Page, at, render, snapshot};
use super::session::Posted;
use super::submit::{Next, respond};
use crate::app::fence_tests::PROOF_LIFE_MS;
use crate::app::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::fence_tests::{ProofVerdict, Rung, RungVerdict};
use crate::url::part;
use crate::views::fence_tests::{CardView, FenceTestPage, MethodLine, RungLine, StandingsPanel};
use crate::views::form_errors::FormErrors;

/// The test status of the fence methods of one node, or of all.
pub(super) async fn standings_panel(
    app: &App,
    cluster: &Cluster,
    node: Option<&str>,
) -> Result<StandingsPanel, AppError> {
    let standings = app.method_standings(cluster, node.map(NodeName::from).as_ref()).await?;
    let root = node.is_none().then(|| at(cluster, ""));
    Ok(StandingsPanel { root, methods: standings.iter().map(MethodLine::new).collect() })
}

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

/// Test status of a node's fence methods.
#[derive(Serialize, JsonSchema)]
pub(super) struct FencingBody {
    node: String,
    methods: Vec<MethodBody>,
    rungs: Vec<RungBody>,
    power_cycle: Option<PowerCycleBody>,
    /// `null` unless the node has armed its watchdog as a fence method.
    watchdog: Option<shared::status::WatchdogStatus>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceMethodState")]
struct MethodBody {
    method: String,
    devices: Vec<String>,
    /// `proven`, `expired`, `changed`, `claimed`, `disproved`, `failed` or `untried`.
    #[schemars(extend("enum" = ["proven", "expired", "changed", "claimed", "disproved", "failed", "untried"]))]
    standing: &'static str,
    at: Option<i64>,
    believed_until: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceTestResult")]
struct RungBody {
    method: String,
    device: String,
    rung: Rung,
    tester: String,
    verdict: RungVerdict,
    code: Option<i64>,
    output: String,
    duration_ms: i64,
    at: i64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PowerCycle")]
struct PowerCycleBody {
    asked_at: i64,
    asked_by: String,
    answer: String,
    membership_lost_at: Option<i64>,
    fenced_at: Option<i64>,
    boot_before: String,
    boot_after: Option<String>,
    back_at: Option<i64>,
    verdict: ProofVerdict,
}

/// The fencing test status for the API.
pub(super) async fn fencing_body(app: &App, cluster: &Cluster, node: &str) -> Result<FencingBody, AppError> {
    let row = app.node(cluster, node).await?;
    let methods = app.method_standings(cluster, Some(&row.name)).await?.into_iter();
    let methods = methods.map(|one| MethodBody {
        believed_until: one.at.filter(|_| one.standing.is_proven()).map(|at| at + PROOF_LIFE_MS),
        method: one.method,
        devices: one.devices,
        standing: one.standing.key(),
        at: one.at,
    });
    let rungs = app.repo.rungs(cluster.id, node).await?.into_iter();
    let rungs = rungs.map(|one| RungBody {
        method: one.method,
        device: one.device,
        rung: one.rung,
        tester: one.tester,
        verdict: one.verdict,
        code: one.code,
        output: one.output,
        duration_ms: one.duration_ms,
        at: one.at,
    });
    let card = app.repo.newest_proofs(cluster.id).await?.into_iter().find(|card| card.node == node);
    let power_cycle = card.map(|card| PowerCycleBody {
        asked_at: card.asked_at,
        asked_by: card.user_name,
        answer: card.answer,
        membership_lost_at: card.lost_at,
        fenced_at: card.fenced_at,
        boot_before: card.boot_before,
        boot_after: card.boot_after,
        back_at: card.back_at,
        verdict: card.verdict,
    });
    let watchdog = snapshot(app, cluster).live().and_then(|status| status.node(&row.name)?.watchdog.clone());
    Ok(FencingBody { node: node.to_owned(), methods: methods.collect(), rungs: rungs.collect(), power_cycle, watchdog })
}
