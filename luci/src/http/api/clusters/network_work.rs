//! Planned work on the network in the API. Its beginning and its end are tasks.

use axum::extract::State;
use axum::response::Response;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::http::api::bodies::clusters::{StartedTaskBody, begun};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, says};
use crate::http::auth::{Route, delete, put};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        put("/api/v1/clusters/{cluster}/network-work", ADMINISTRATOR, begin).doc(
            says(
                "Start planned network maintenance, during which the cluster tolerates network outages up to the \
                 length given in `interruption`",
                202,
            )
            .takes::<NetworkWork>()
            .gives_as::<StartedTaskBody>("Task"),
        ),
        delete("/api/v1/clusters/{cluster}/network-work", ADMINISTRATOR, end).doc(
            says(
                "End planned network maintenance, so that the cluster detects failures at its normal speed again",
                202,
            )
            .gives_as::<StartedTaskBody>("Task"),
        ),
    ]
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NetworkWork {
    /// The longest interruption, such as `2m`.
    interruption: String,
    /// After this time, work that has not ended is a problem. Default: `1h`.
    #[serde(default)]
    duration: String,
}

async fn begin(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(work): Body<NetworkWork>,
) -> ApiResult<Response> {
    Ok(begun(Box::pin(app.set_network_work(&who, &cluster, Some((&work.interruption, &work.duration)))).await?))
}

async fn end(State(app): State<App>, who: Principal, cluster: Cluster) -> ApiResult<Response> {
    Ok(begun(Box::pin(app.set_network_work(&who, &cluster, None)).await?))
}
