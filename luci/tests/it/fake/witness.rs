//! The witness, as the fake nodes see it.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use management::setup::witness::{WitnessCertificate, WitnessProbe, WitnessVote};
use management::wire::api::{ProblemCode, path};

use super::{Server, no_path, problem};

/// What a node has and finds.
#[derive(Debug, Clone, Default)]
pub struct Witness {
    pub certificate: Option<WitnessCertificate>,
    /// `None`: reached.
    pub probe: Option<WitnessProbe>,
    pub withholds_vote: bool,
}

pub(super) fn routes() -> Router<Server> {
    Router::new()
        .route(path::WITNESS, get(read).put(put).delete(delete))
        .route(path::WITNESS_PROBE, post(probe))
        .route(path::WITNESS_VOTE, get(vote))
}

fn witness(server: &Server) -> Witness {
    server.fake.world.lock().expect("lock").nodes[&server.name].witness.clone()
}

fn store(server: &Server, certificate: Option<WitnessCertificate>) -> StatusCode {
    server.fake.change(|world| world.nodes.get_mut(&server.name).expect("node").witness.certificate = certificate);
    StatusCode::NO_CONTENT
}

async fn read(State(server): State<Server>) -> Response {
    match witness(&server).certificate {
        Some(certificate) => Json(certificate).into_response(),
        None => problem(
            StatusCode::NOT_FOUND,
            ProblemCode::NotFound,
            "this node has no certificate for a witness (quorum device)",
        ),
    }
}

async fn put(State(server): State<Server>, Json(certificate): Json<WitnessCertificate>) -> StatusCode {
    store(&server, Some(certificate))
}

async fn delete(State(server): State<Server>) -> StatusCode {
    store(&server, None)
}

async fn probe(State(server): State<Server>) -> Response {
    if server.fake.world.lock().expect("lock").nodes[&server.name].is_old {
        return no_path(path::WITNESS_PROBE);
    }
    Json(witness(&server).probe.unwrap_or(WitnessProbe::Reached)).into_response()
}

async fn vote(State(server): State<Server>) -> Json<WitnessVote> {
    let votes = !witness(&server).withholds_vote;
    Json(WitnessVote { votes, needs_restart: false, log: if votes { "" } else { "Connect timeout" }.to_owned() })
}
