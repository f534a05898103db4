//! Recorded incidents in the API.

use axum::Json;
use axum::extract::{Query, State};
use backend::app::{App, AppError};
use backend::clock;
use backend::incidents::Incident;
use backend::repo::clusters::Cluster;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use views::history::availability::{DAYS_MAX, days_since};

use crate::http::api::route::{ApiResult, VIEWER, says};
use crate::http::auth::{QueryParameter, Route, get};

/// Maximum number of incidents in a response.
const LISTED_MAX: i64 = 1_000;

const DAYS: &[QueryParameter] =
    &[QueryParameter::optional("days", "integer", "Days in UTC up to now, the present one included; default: 30")];

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/incidents", VIEWER, incidents).doc(
            says("List the last 1,000 incidents with their outages, phases and causes, newest first", 200)
                .gives_as::<Vec<IncidentBody>>("Incidents")
                .asking(DAYS),
        ),
    ]
}

#[derive(Deserialize)]
struct PeriodQuery {
    days: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct IncidentBody {
    /// As in notifications.
    id: i64,
    #[serde(flatten)]
    incident: Incident,
}

async fn incidents(
    State(app): State<App>,
    cluster: Cluster,
    Query(which): Query<PeriodQuery>,
) -> ApiResult<Json<Vec<IncidentBody>>> {
    let days = which.days.unwrap_or(30);
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(AppError::field("days", format!("days must be a number from 1 to {DAYS_MAX}")).into());
    }
    let incidents = app.incidents_since(&cluster, days_since(clock::now_ms(), days), LISTED_MAX).await?;
    Ok(Json(incidents.into_iter().map(|incident| IncidentBody { id: incident.id(), incident }).collect()))
}
