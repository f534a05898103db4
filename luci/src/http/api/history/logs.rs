//! Logs and the support bundle in the API.

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use backend::app::history::logs::{ClusterLog, LogChoice};
use backend::app::{App, Principal};

use crate::http::api::route::{ApiResult, OPERATOR, says};
use crate::http::auth::{QueryParameter, Route, get, post};
use crate::http::history::logs_panel::saved;

const UNTIL: QueryParameter =
    QueryParameter::optional("until", "string", "End of the period, in the form of `since`; default: now");

const LOGS: &[QueryParameter] = &[
    QueryParameter::optional("service", "string", "Only the lines that concern this service"),
    QueryParameter::optional("node", "string", "Only the lines of this node"),
    QueryParameter::optional(
        "since",
        "string",
        "An age such as `2h`, RFC 3339, or milliseconds; default: an hour before the end",
    ),
    UNTIL,
    QueryParameter::optional("words", "string", "Only lines with all these words, ignoring case"),
    QueryParameter::optional("problems", "boolean", "Only warnings and errors"),
    QueryParameter::optional("lines", "integer", "The newest so many lines, at most 2000; default: 200"),
];

const PERIOD: &[QueryParameter] = &[
    QueryParameter::optional(
        "since",
        "string",
        "An age such as `2h`, RFC 3339, or milliseconds; default: a day before the end",
    ),
    UNTIL,
];

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let read = says("Get the logs of all nodes, merged by time, with secrets masked", 200).gives::<ClusterLog>();
    let save = says("Download a support bundle, as tar.gz", 200).gives_as::<String>("Archive");
    vec![
        get("/api/v1/clusters/{cluster}/logs", OPERATOR, logs).doc(read.asking(LOGS)),
        post("/api/v1/clusters/{cluster}/support-bundle", OPERATOR, bundle).doc(save.asking(PERIOD)),
    ]
}

async fn logs(
    State(app): State<App>,
    Path(name): Path<String>,
    Query(choice): Query<LogChoice>,
) -> ApiResult<Json<ClusterLog>> {
    Ok(Json(app.logs(&app.cluster(&name).await?, &choice).await?))
}

async fn bundle(
    State(app): State<App>,
    who: Principal,
    Path(name): Path<String>,
    Query(choice): Query<LogChoice>,
) -> ApiResult<Response> {
    Ok(saved(app.support_bundle(&who, &app.cluster(&name).await?, &choice.since, &choice.until).await?))
}
