//! Weak points and drills in the API.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::health::drills::{DRILLS_MAX, Drill, DrillReport, DrillTarget};
use backend::url::part;
use model::detection::forecast::Forecast;
use model::ids::{NodeName, ServiceName};
use model::survival::{Fault, SurvivalQuery, WeakPoint};
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, made, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/survival", VIEWER, single).doc(
            says("List the single points of failure: each failure that would be enough to stop a service", 200)
                .gives::<WeakPoints>(),
        ),
        post("/api/v1/clusters/{cluster}/survival", VIEWER, search).doc(
            says(
                "List the failures that would stop a service; set `pairs` to include two nodes failing together, or \
                 `conf` to test a cluster.conf before you apply it",
                200,
            )
            .takes::<SurvivalQuery>()
            .gives::<WeakPoints>(),
        ),
        post("/api/v1/clusters/{cluster}/drill-predictions", ADMINISTRATOR, predict).doc(
            says("Predict the result of a drill (a failover test) without running it", 200)
                .takes::<DrillTarget>()
                .gives::<DrillReport>(),
        ),
        get("/api/v1/clusters/{cluster}/drills", VIEWER, drills)
            .doc(says("List drills (failover tests), newest first", 200).gives_as::<Vec<Drill>>("Drills")),
        post("/api/v1/clusters/{cluster}/drills", ADMINISTRATOR, start).doc(
            says(
                "Start a drill, which makes a node or service fail on purpose and measures how long the recovery takes",
                202,
            )
            .takes::<DrillTarget>()
            .gives::<Drill>(),
        ),
        get("/api/v1/clusters/{cluster}/drills/{task}", VIEWER, drill)
            .doc(says("Get the report of a drill", 200).gives::<Drill>()),
        post("/api/v1/clusters/{cluster}/drills/{task}/abort", ADMINISTRATOR, abort)
            .doc(says("Abort a drill", 200).gives::<Drill>()),
    ]
}

#[derive(Serialize, JsonSchema)]
struct WeakPoints {
    /// The member that tried the failures.
    by: NodeName,
    at: i64,
    /// The result for single failures.
    headline: String,
    weak_points: Vec<ExplainedWeakPoint>,
    /// The failures after which all services run.
    survived: Vec<Fault>,
    /// For each member and kind of failure, the estimated time until its services can start elsewhere.
    forecasts: Vec<Forecast>,
}

#[derive(Serialize, JsonSchema)]
struct ExplainedWeakPoint {
    #[serde(flatten)]
    point: WeakPoint,
    summary: String,
    why: String,
    remedy: String,
}

async fn find(app: &App, cluster: &Cluster, query: &SurvivalQuery) -> ApiResult<Json<WeakPoints>> {
    let told = app.survival(cluster, query).await?;
    let explain = |point: WeakPoint| ExplainedWeakPoint {
        summary: point.summary().text(),
        why: point.why().text(),
        remedy: point.remedy().text(),
        point,
    };
    Ok(Json(WeakPoints {
        by: told.by,
        at: told.at,
        headline: told.what.headline().text(),
        weak_points: told.what.weak_points.into_iter().map(explain).collect(),
        survived: told.what.survived,
        forecasts: told.what.forecasts,
    }))
}

async fn single(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<WeakPoints>> {
    find(&app, &cluster, &SurvivalQuery::default()).await
}

async fn search(
    State(app): State<App>,
    cluster: Cluster,
    Body(query): Body<SurvivalQuery>,
) -> ApiResult<Json<WeakPoints>> {
    find(&app, &cluster, &query).await
}

/// `web` stands for `service:web`.
fn complete(target: DrillTarget) -> DrillTarget {
    match target {
        DrillTarget::Service(service) => DrillTarget::Service(ServiceName::parse(service.as_str())),
        node @ DrillTarget::Node(_) => node,
    }
}

async fn predict(
    State(app): State<App>,
    cluster: Cluster,
    Body(target): Body<DrillTarget>,
) -> ApiResult<Json<DrillReport>> {
    Ok(Json(app.plan_drill(&cluster, &complete(target)).await?))
}

async fn drills(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<Drill>>> {
    Ok(Json(app.repo.drills(cluster.id, DRILLS_MAX).await?))
}

async fn start(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(target): Body<DrillTarget>,
) -> ApiResult<Response> {
    let id = app.begin_drill(&who, &cluster, &complete(target)).await?;
    let location = format!("/api/v1/clusters/{}/drills/{id}", part(&cluster.name));
    Ok(made(StatusCode::ACCEPTED, location, app.drill(&cluster, &id).await?))
}

async fn drill(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, id)): Path<(String, String)>,
) -> ApiResult<Json<Drill>> {
    Ok(Json(app.drill(&cluster, &id).await?))
}

async fn abort(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, id)): Path<(String, String)>,
) -> ApiResult<Json<Drill>> {
    app.abort_drill(&who, &cluster, &id).await?;
    Ok(Json(app.drill(&cluster, &id).await?))
}
