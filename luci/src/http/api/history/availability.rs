//! Service availability in the API.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Query, State};
use backend::app::{App, AppError};
use backend::availability::TimeSpent;
use backend::clock;
use backend::repo::clusters::Cluster;
use backend::repo::history::availability::Downtime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use views::history::availability::{DAYS_MAX, days_since};

use crate::http::api::route::{ApiResult, VIEWER, says};
use crate::http::auth::{QueryParameter, Route, get};

const DAYS: &[QueryParameter] =
    &[QueryParameter::optional("days", "integer", "Days in UTC up to now, the present one included; default: 30")];

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/availability", VIEWER, availability).doc(
            says(
                "Get the availability of each service: its uptime, its planned and unplanned downtime, and the time \
                 for which its state is unknown",
                200,
            )
            .gives_as::<AvailabilityBody>("Availability")
            .asking(DAYS),
        ),
    ]
}

#[derive(Deserialize)]
struct PeriodQuery {
    days: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct AvailabilityBody {
    from: i64,
    until: i64,
    /// Down while any service has failed, up while any runs.
    cluster: TimeSpent,
    services: BTreeMap<String, TimeSpent>,
    downtimes: Vec<Downtime>,
}

async fn availability(
    State(app): State<App>,
    cluster: Cluster,
    Query(which): Query<PeriodQuery>,
) -> ApiResult<Json<AvailabilityBody>> {
    let days = which.days.unwrap_or(30);
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(AppError::field("days", format!("days must be a number from 1 to {DAYS_MAX}")).into());
    }
    let until = clock::now_ms();
    let from = days_since(until, days);
    let record = app.availability(&cluster, from).await?;
    let spent = |service: Option<&str>| TimeSpent::sum(&record.spent(service, &[from, until]));
    Ok(Json(AvailabilityBody {
        from,
        until,
        cluster: spent(None),
        services: record.services(from).into_iter().map(|name| (name.to_owned(), spent(Some(name)))).collect(),
        downtimes: record.downtimes,
    }))
}
