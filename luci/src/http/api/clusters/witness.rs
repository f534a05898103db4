//! The witness of a cluster in the API. A change is a task.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use backend::app::clusters::witness::{NewWitness, is_available_here};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::clusters::{StartedTaskBody, begun};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{Route, delete, get, put};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/witness", VIEWER, show)
            .doc(says("Show the witness (quorum device)", 200).gives::<Witness>()),
        put("/api/v1/clusters/{cluster}/witness", ADMINISTRATOR, set)
            .doc(says("Set up or replace the witness", 202).takes::<SetWitness>().gives_as::<StartedTaskBody>("Task")),
        delete("/api/v1/clusters/{cluster}/witness", ADMINISTRATOR, remove)
            .doc(says("Remove the witness", 202).gives_as::<StartedTaskBody>("Task")),
    ]
}

#[derive(Serialize, JsonSchema)]
struct Witness {
    /// `null` if the cluster has no quorum device.
    host: Option<String>,
    /// The package cluster-witness is set up on the machine of luci.
    available_here: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SetWitness {
    /// Default: the machine of luci.
    #[serde(default)]
    host: String,
    /// The output of `cluster-witness certificate CLUSTER`; required for another machine.
    #[serde(default)]
    certificate: String,
    /// Continue although the witness is a virtual machine or container of this cluster.
    #[serde(default)]
    accept_guest: bool,
}

async fn show(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Witness>> {
    let device = app.current_conf(&cluster).await?.loaded.conf.and_then(|conf| conf.qdevice);
    Ok(Json(Witness { host: device.map(|device| device.host), available_here: is_available_here() }))
}

async fn set(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<SetWitness>,
) -> ApiResult<Response> {
    let new = NewWitness { host: new.host, certificate: new.certificate, accept_guest: new.accept_guest };
    Ok(begun(Box::pin(app.set_witness(&who, &cluster, &new)).await?))
}

async fn remove(State(app): State<App>, who: Principal, cluster: Cluster) -> ApiResult<Response> {
    Ok(begun(Box::pin(app.remove_witness(&who, &cluster)).await?))
}
