//! Service templates and rehearsals in the API.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use backend::app::services::rename_and_copy::check_name as check_service_name;
use backend::app::services::templates::{Review, ServiceFromTemplate, ServiceLogin, TemplateOutcome};
use backend::app::{App, AppError, FieldError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use model::ids::ServiceName;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, says};
use crate::http::auth::{AccessRule, Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        post("/api/v1/clusters/{cluster}/template-review", ADMINISTRATOR, review).doc(
            says(
                "Check whether the nodes can run a service that you want to create from a template; nothing is changed",
                200,
            )
            .takes_as::<ServiceFromTemplate>("ServiceFromTemplate")
            .gives_as::<Review>("TemplateReview"),
        ),
        post("/api/v1/clusters/{cluster}/template-services", ADMINISTRATOR, create).doc(
            says("Prepare the nodes and create a service from a template; returns the task ID", 202)
                .takes_as::<ServiceFromTemplate>("ServiceFromTemplate")
                .gives_as::<CreatedBody>("TemplateTask"),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/rehearse", ADMINISTRATOR, rehearse).doc(
            says("Test a service by starting it on each node of its failover domain in turn; returns the task ID", 202)
                .gives_as::<RehearsalBody>("RehearsalTask"),
        ),
        get("/api/v1/tasks/{task}/login", AccessRule::Task(Role::Administrator), login).doc(
            says("Get the password that this task generated when it created a service from a template", 200)
                .gives_as::<ServiceLogin>("ServiceLogin"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct CreatedBody {
    task: String,
    review: Box<Review>,
}

#[derive(Serialize, JsonSchema)]
struct RehearsalBody {
    task: String,
}

async fn review(
    State(app): State<App>,
    cluster: Cluster,
    Body(wanted): Body<ServiceFromTemplate>,
) -> ApiResult<Json<Review>> {
    check_service_name(wanted.name.trim())?;
    Ok(Json(app.review_service(&cluster, wanted).await?))
}

/// Why a review did not lead to a task: its errors, or else what must be accepted.
fn refusal(review: &Review) -> AppError {
    let field = if review.has_errors() { "template" } else { "accept" };
    let findings =
        review.findings.iter().map(|finding| Text::sentences([finding.text.clone(), finding.remedy.clone()]));
    let corrections = review.corrections.iter().filter(|_| !review.has_errors()).cloned();
    AppError::Invalid { fields: findings.chain(corrections).map(|text| FieldError::new(field, text)).collect() }
}

async fn create(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(wanted): Body<ServiceFromTemplate>,
) -> ApiResult<(StatusCode, Json<CreatedBody>)> {
    check_service_name(wanted.name.trim())?;
    match Box::pin(app.create_service(&who, &cluster, wanted, None)).await? {
        TemplateOutcome::Task(task, review) => Ok((StatusCode::ACCEPTED, Json(CreatedBody { task, review }))),
        TemplateOutcome::Review(review) => Err(refusal(&review).into()),
        TemplateOutcome::Saved(..) => {
            Err(AppError::Internal("only a form saves a service without a task".into()).into())
        }
    }
}

async fn rehearse(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<(StatusCode, Json<RehearsalBody>)> {
    let task = app.rehearse(&who, &cluster, &ServiceName::parse(&service)).await?;
    Ok((StatusCode::ACCEPTED, Json(RehearsalBody { task })))
}

async fn login(State(app): State<App>, who: Principal, Path(task): Path<String>) -> ApiResult<Json<ServiceLogin>> {
    Ok(Json(app.service_login(&who, &task).await?))
}
