//! Storage in the API: disks and volumes as the nodes see them, iSCSI targets, and plans that change them.

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use backend::app::storage::plans::{PlanOutcome, Warnings};
use backend::app::{App, AppError, FieldError, Principal};
use backend::repo::clusters::Cluster;
use management::setup::review::Finding;
use management::setup::storage::{NodeStorage, Plan};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{QueryParameter, Route, get, post};

const PORTAL: &[QueryParameter] = &[QueryParameter::required("portal", "string", "Address of the iSCSI server")];

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/storage", VIEWER, storage).doc(
            says("Get disks, volumes and iSCSI sessions of all nodes", 200).gives_as::<Vec<StorageBody>>("Storage"),
        ),
        get("/api/v1/clusters/{cluster}/storage/targets", ADMINISTRATOR, targets).doc(
            says("List the targets of an iSCSI server", 200).gives_as::<Vec<String>>("IscsiTargets").asking(PORTAL),
        ),
        post("/api/v1/clusters/{cluster}/storage", ADMINISTRATOR, change).doc(
            says(
                "Change the iSCSI sessions, volumes, DRBD resources or SBD fencing of the nodes; returns the task ID",
                202,
            )
            .takes_as::<ChangeBody>("ChangeStorage")
            .gives_as::<TaskBody>("StorageTask"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "StorageOfNode")]
struct StorageBody {
    node: NodeName,
    /// `null` if the node did not report it.
    storage: Option<NodeStorage>,
    problem: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct ChangeBody {
    #[serde(flatten)]
    plan: Plan,
    /// CHAP password of the target.
    #[serde(default)]
    password: Option<String>,
    /// Continue although the checks warn of a loss of data. Without it, the refusal lists the warnings.
    #[serde(default)]
    accept: bool,
}

#[derive(Serialize, JsonSchema)]
struct TaskBody {
    task: String,
    /// Findings of the checks that do not prevent the change.
    warnings: Vec<Finding>,
}

#[derive(Deserialize)]
struct PortalQuery {
    portal: String,
}

async fn storage(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<StorageBody>>> {
    let nodes = app.storage(&cluster).await?.into_iter();
    let body = nodes.map(|node| {
        let (storage, problem) = match node.storage {
            Ok(storage) => (Some(storage), None),
            Err(why) => (None, Some(why)),
        };
        StorageBody { node: node.name, storage, problem }
    });
    Ok(Json(body.collect()))
}

async fn targets(
    State(app): State<App>,
    cluster: Cluster,
    Query(query): Query<PortalQuery>,
) -> ApiResult<Json<Vec<String>>> {
    Ok(Json(app.storage_targets(&cluster, &query.portal).await?))
}

async fn change(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(body): Body<ChangeBody>,
) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    let warnings = if body.accept { Warnings::Accept } else { Warnings::AskAboutLosses };
    match app.begin_storage(&who, &cluster, body.plan, body.password, warnings).await? {
        PlanOutcome::Task(task, warnings) => Ok((StatusCode::ACCEPTED, Json(TaskBody { task, warnings }))),
        PlanOutcome::Refused(findings) | PlanOutcome::Warned(findings) => {
            let told = findings.iter().map(|finding| {
                let node = finding.node.as_ref().map_or("plan", |node| node.as_str());
                let field = if finding.loss.is_some() { "accept" } else { node };
                FieldError::new(field, format!("{}. {}", finding.text, finding.remedy))
            });
            Err(AppError::Invalid { fields: told.collect() }.into())
        }
    }
}
