//! The managers that are paired with the nodes, in the API.

use axum::Json;
use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use management::wire::managers::Revocation;
use procedures::clusters::managers::{Pairings, RevocationResult};

use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/managers", ADMINISTRATOR, list).doc(
            says(
                "List the managers of the cluster: the luci consoles and ccs clients that are paired with its nodes",
                200,
            )
            .gives::<Pairings>(),
        ),
        post("/api/v1/clusters/{cluster}/managers/revoke", ADMINISTRATOR, revoke).doc(
            says("Revoke the access of another luci console or ccs client to the nodes", 200)
                .takes::<Revocation>()
                .gives::<RevocationResult>(),
        ),
    ]
}

async fn list(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Pairings>> {
    Ok(Json(app.managers(&cluster).await?))
}

async fn revoke(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(body): Body<Revocation>,
) -> ApiResult<Json<RevocationResult>> {
    Ok(Json(Box::pin(app.revoke_manager(&who, &cluster, &body.fingerprint)).await?))
}
