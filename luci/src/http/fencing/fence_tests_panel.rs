//! The results of fencing tests, for pages and the API.

use backend::app::fencing::fence_tests::PROOF_LIFE_MS;
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use backend::repo::fence_tests::{ProofVerdict, Rung, RungVerdict};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::Serialize;
use views::fencing::fence_tests::{MethodLine, StandingsPanel};

use crate::http::layout::page::{at, snapshot};

/// The test status of the fence methods of one node, or of all.
pub(in crate::http) async fn standings_panel(
    app: &App,
    cluster: &Cluster,
    node: Option<&str>,
) -> Result<StandingsPanel, AppError> {
    let standings = app.method_standings(cluster, node.map(NodeName::from).as_ref()).await?;
    let root = node.is_none().then(|| at(cluster, ""));
    Ok(StandingsPanel { root, methods: standings.iter().map(MethodLine::new).collect() })
}

/// Test status of a node's fence methods.
#[derive(Serialize, JsonSchema)]
pub(in crate::http) struct FencingBody {
    pub(in crate::http) node: String,
    pub(in crate::http) methods: Vec<MethodBody>,
    pub(in crate::http) rungs: Vec<RungBody>,
    pub(in crate::http) power_cycle: Option<PowerCycleBody>,
    /// `null` unless the node has armed its watchdog as a fence method.
    pub(in crate::http) watchdog: Option<model::status::WatchdogStatus>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceMethodState")]
pub(in crate::http) struct MethodBody {
    pub(in crate::http) method: String,
    pub(in crate::http) devices: Vec<String>,
    /// `proven`, `expired`, `changed`, `claimed`, `disproved`, `failed` or `untried`.
    #[schemars(extend("enum" = ["proven", "expired", "changed", "claimed", "disproved", "failed", "untried"]))]
    standing: &'static str,
    pub(in crate::http) at: Option<i64>,
    believed_until: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceTestResult")]
pub(in crate::http) struct RungBody {
    pub(in crate::http) method: String,
    pub(in crate::http) device: String,
    pub(in crate::http) rung: Rung,
    pub(in crate::http) tester: String,
    verdict: RungVerdict,
    code: Option<i64>,
    output: String,
    duration_ms: i64,
    pub(in crate::http) at: i64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PowerCycle")]
pub(in crate::http) struct PowerCycleBody {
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
pub(in crate::http) async fn fencing_body(app: &App, cluster: &Cluster, node: &str) -> Result<FencingBody, AppError> {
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
