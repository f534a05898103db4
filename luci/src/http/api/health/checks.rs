//! Checks of a cluster in the API: the latest results, a request to check now, and accepted problems.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use backend::app::health::checks;
use backend::app::{App, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use backend::repo::health::checks::StoredFinding;
use management::health::checks::{Check, Finding};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, OPERATOR, VIEWER, says};
use crate::http::auth::{Route, delete, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/checks", VIEWER, results).doc(
            says("Get the results of the latest cluster checks, with the cause of each problem and how to fix it", 200)
                .gives_as::<ChecksBody>("Checks"),
        ),
        post("/api/v1/clusters/{cluster}/checks", OPERATOR, check).doc(
            says(
                "Start the cluster checks now; to get the results, poll this path with GET until `running` is false",
                202,
            )
            .gives_as::<ChecksBody>("Checks"),
        ),
        post("/api/v1/clusters/{cluster}/accepted-problems", ADMINISTRATOR, accept).doc(
            says(
                "Accept a problem as a known risk, so that it does not affect the cluster's health until the time \
                 `until`",
                204,
            )
            .takes_as::<AcceptedBody>("AcceptedProblem"),
        ),
        delete("/api/v1/clusters/{cluster}/accepted-problems/{name}", ADMINISTRATOR, withdraw)
            .doc(says("Stop accepting a problem as a known risk; `{name}` is the key of the problem", 204)),
    ]
}

#[derive(Serialize, JsonSchema)]
struct ChecksBody {
    running: bool,
    /// When the last check ended.
    checked_at: Option<i64>,
    /// When the next one begins.
    next_at: Option<i64>,
    checks: Vec<CheckBody>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "CheckResult")]
struct CheckBody {
    check: Check,
    state: checks::State,
    findings: Vec<FindingBody>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FindingSince")]
struct FindingBody {
    #[serde(flatten)]
    finding: Finding,
    since_at: i64,
}

impl From<&StoredFinding> for FindingBody {
    fn from(stored: &StoredFinding) -> Self {
        Self { finding: stored.finding.clone(), since_at: stored.since_at }
    }
}

async fn body(app: &App, cluster: &Cluster) -> ApiResult<ChecksBody> {
    let checks = app.checks(cluster).await?;
    let now = clock::now_ms();
    let schedule = checks.schedule.as_ref();
    let result = |check: Check| CheckBody {
        check,
        state: checks.state(check, now),
        findings: checks.present(check).into_iter().map(FindingBody::from).collect(),
    };
    Ok(ChecksBody {
        running: checks.is_running(now),
        checked_at: schedule.and_then(|schedule| schedule.ended_at),
        next_at: schedule.map(|schedule| schedule.due_at),
        checks: Check::ALL.into_iter().map(result).collect(),
    })
}

async fn results(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<ChecksBody>> {
    Ok(Json(body(&app, &cluster).await?))
}

async fn check(State(app): State<App>, who: Principal, cluster: Cluster) -> ApiResult<(StatusCode, Json<ChecksBody>)> {
    app.request_checks(&who, &cluster).await?;
    Ok((StatusCode::ACCEPTED, Json(body(&app, &cluster).await?)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct AcceptedBody {
    /// The key of one of the cluster's `problems`.
    key: String,
    reason: String,
    /// Milliseconds since the epoch; at most a year ahead.
    until: i64,
}

async fn accept(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(body): Body<AcceptedBody>,
) -> ApiResult<StatusCode> {
    app.accept_problem(&who, &cluster, &body.key, &body.reason, body.until).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn withdraw(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, key)): Path<(String, String)>,
) -> ApiResult<StatusCode> {
    app.reopen_problem(&who, &cluster, &key).await?;
    Ok(StatusCode::NO_CONTENT)
}
