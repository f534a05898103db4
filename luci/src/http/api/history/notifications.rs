//! Notifications in the API: channels, messages and planned work.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::history::notifications::{NewChannel, address};
use backend::app::{App, Principal};
use backend::ids::ChannelId;
use backend::repo::clusters::Cluster;
use backend::repo::history::notifications::{Notice, Severity, Target};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::route::{ApiResult, Body, LUCI, OPERATOR, made, says};
use crate::http::auth::{Route, delete, get, post, put};

/// Maximum number of messages in a response.
const LINES: i64 = 100;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/notifications", LUCI, channels)
            .doc(says("List notification channels", 200).gives_as::<Vec<ChannelBody>>("Channels")),
        post("/api/v1/notifications", LUCI, add).doc(
            says("Add a notification channel: e-mail or a webhook", 201)
                .takes_as::<NewChannelBody>("NewChannel")
                .gives::<NewIdBody>(),
        ),
        put("/api/v1/notifications/{channel}", LUCI, change).doc(
            says(
                "Replace the settings of a notification channel; an empty secret keeps its value for the same server",
                204,
            )
            .takes_as::<NewChannelBody>("NewChannel"),
        ),
        delete("/api/v1/notifications/{channel}", LUCI, remove).doc(says("Remove a notification channel", 204)),
        post("/api/v1/notifications/{channel}/test", LUCI, test).doc(says(
            "Send a test message through a channel; `GET notification-messages` shows whether it was delivered",
            204,
        )),
        get("/api/v1/notification-messages", LUCI, messages).doc(
            says("List notification messages and their delivery status, newest first", 200)
                .gives_as::<Vec<Notice>>("Messages"),
        ),
        put("/api/v1/clusters/{cluster}/planned-work", OPERATOR, planned_work).doc(
            says(
                "Suppress a cluster's notifications during planned work; set `hours` to the duration, or to 0 to \
                 resume notifications",
                204,
            )
            .takes_as::<PlannedWorkBody>("PlannedWork"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct ChannelBody {
    id: i64,
    name: String,
    /// Without secrets.
    address: String,
    cluster: Option<String>,
    severity: Severity,
}

async fn channels(State(app): State<App>) -> ApiResult<Json<Vec<ChannelBody>>> {
    let clusters = app.repo.clusters().await?;
    let name = |id| clusters.iter().find(|cluster| cluster.id == id).map(|cluster| cluster.name.clone());
    let channels = app.repo.channels().await?;
    let body = channels.into_iter().map(|channel| ChannelBody {
        id: channel.id.0,
        address: address(&channel.target),
        name: channel.name,
        cluster: channel.cluster.and_then(name),
        severity: channel.severity,
    });
    Ok(Json(body.collect()))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewChannelBody {
    name: String,
    target: Target,
    #[serde(default)]
    cluster: Option<String>,
    severity: Severity,
}

impl From<NewChannelBody> for NewChannel {
    fn from(body: NewChannelBody) -> Self {
        // Severities below warning are reserved for test messages.
        let severity = body.severity.max(Severity::Warning);
        Self { name: body.name, target: body.target, cluster: body.cluster, severity }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Added")]
struct NewIdBody {
    id: i64,
}

async fn add(State(app): State<App>, who: Principal, Body(new): Body<NewChannelBody>) -> ApiResult<Response> {
    let ChannelId(id) = app.set_channel(&who, None, new.into()).await?;
    Ok(made(StatusCode::CREATED, format!("/api/v1/notifications/{id}"), NewIdBody { id }))
}

async fn change(
    State(app): State<App>,
    who: Principal,
    Path(id): Path<i64>,
    Body(new): Body<NewChannelBody>,
) -> ApiResult<StatusCode> {
    app.set_channel(&who, Some(ChannelId(id)), new.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn remove(State(app): State<App>, who: Principal, Path(id): Path<i64>) -> ApiResult<StatusCode> {
    app.remove_channel(&who, ChannelId(id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn test(State(app): State<App>, who: Principal, Path(id): Path<i64>) -> ApiResult<StatusCode> {
    app.test_channel(&who, ChannelId(id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn messages(State(app): State<App>) -> ApiResult<Json<Vec<Notice>>> {
    Ok(Json(app.repo.recent_notices(LINES).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PlannedWorkBody {
    hours: i64,
}

async fn planned_work(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(work): Body<PlannedWorkBody>,
) -> ApiResult<StatusCode> {
    app.set_planned_work(&who, &cluster, work.hours).await?;
    Ok(StatusCode::NO_CONTENT)
}
