//! Answers the questions of other members. Contents leave this node only for the paths of its own cluster.conf.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::packages::Packages;
use model::ids::NodeName;
use model::sentence;
use node::service_files::Result;
use node::service_files::messages::{ScanRequest, ScanResponse, ScanTrigger};
use node::service_files::version::FileEntry;
use serde::Serialize;

use super::context::{Context, STATUS_LIFE};
use super::local::replica::Replica;
use super::peer::{Envelope, Offer, PROOF_HEADER, Question, TOPIC};
use super::{comparison, daemon_socket, releases};
use crate::app::App;
use crate::cluster::peers::{Confirmation, PeerCall, check_proof};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

pub(crate) async fn answer_peer(
    State(app): State<Arc<App>>,
    call: PeerCall,
    JsonBody(envelope): JsonBody<Envelope>,
) -> std::result::Result<Response, ApiError> {
    let (_, own) = check_proof(&app, TOPIC, &envelope.proof).await?;
    let answer = Box::pin(answer(app, &call, envelope)).await.unwrap_or_else(|why| json::<()>(Err(why)));
    Ok(([(PROOF_HEADER, own.proof)], answer).into_response())
}

fn json<T: Serialize>(answer: Result<T>) -> Response {
    Json(answer).into_response()
}

async fn require_member(ctx: &Context, call: &PeerCall, from: &NodeName) -> Result<()> {
    if !ctx.is_member(from) && !ctx.renewed().await?.is_member(from) {
        return Err(sentence!("{node} is not a member", node = from));
    }
    match call.confirmation_by(from).await {
        Confirmation::Given => Ok(()),
        Confirmation::Unreachable => Err(sentence!("ricci on {node} is not responding", node = from)),
        Confirmation::Denied => {
            call.log_refusal();
            Err(sentence!("ricci on {node} has not confirmed the request", node = from))
        }
    }
}

async fn answer(
    app: Arc<App>,
    call: &PeerCall,
    Envelope { from, service, question, .. }: Envelope,
) -> Result<Response> {
    let ctx = &Context::new(&app, &service, STATUS_LIFE).await?;
    Box::pin(require_member(ctx, call, &from)).await?;
    call.keep_connection();
    Ok(match question {
        Question::Offer { known } => json(ctx.replica(move |replica, ctx| Ok(offer(replica, ctx, known))).await),
        Question::Version { id } => json(ctx.replica(move |replica, _| replica.version(&id)).await),
        Question::Contents { id, places } => {
            json(ctx.replica(move |replica, ctx| contents(replica, ctx, &id, &places)).await)
        }
        Question::Listing { reviewed, is_asked } => json(comparison::listing(ctx, reviewed, is_asked).await),
        Question::Meanings { reviewed, paths, names } => json(comparison::meanings(ctx, reviewed, paths, &names).await),
        Question::Release => json(Box::pin(releases::of_owner(ctx)).await),
        Question::Fetch => {
            json(Ok(daemon_socket::look(app, ScanRequest { service, occasion: ScanTrigger::Routine }).await))
        }
        Question::Follow if ctx.renewed().await?.owner() != Some(&from) => json(Ok(ScanResponse::Later)),
        Question::Follow => {
            json(Ok(daemon_socket::look(app, ScanRequest { service, occasion: ScanTrigger::Move }).await))
        }
    })
}

fn offer(replica: &Replica, ctx: &Context, known: Option<String>) -> Offer {
    let current = replica.current().filter(|current| current.files == ctx.files);
    let id = current.as_ref().map(|current| current.id().to_owned());
    let packages = Packages::read();
    Offer {
        version: current.filter(|_| id != known),
        id,
        names: ctx.own_names(),
        packages: packages.versions(&ctx.files),
        packages_unknown: packages.is_incomplete,
        served: replica.served(),
    }
}

/// `places` is sorted.
fn contents(replica: &Replica, ctx: &Context, id: &str, places: &[usize]) -> Result<Vec<String>> {
    let version = replica.version(id)?;
    let wanted = version
        .tree
        .iter()
        .enumerate()
        .filter(|(place, (path, _))| places.binary_search(place).is_ok() && ctx.files.covers(path));
    let digests = wanted.map(|(_, (_, entry))| entry).filter_map(FileEntry::digest);
    digests.map(|digest| Ok(STANDARD.encode(ctx.store.content(digest)?))).collect()
}
