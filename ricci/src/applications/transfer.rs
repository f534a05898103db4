//! Carries images from one node to another: `docker save` there, `docker load` here. Nodes are not paired with each
//! other, so both prove that they have the corosync key, and the receiving node confirms its call (`peers`).

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use commands::cluster::peer_client::PeerClient;
use machine::process::inheriting;
use management::setup::applications::ImagesQuestion;
use management::wire::api::{ProblemCode, path};
use model::conf::services::compose::{Application, REPOSITORY};
use model::ids::NodeName;
use node::applications::docker;
use node::corosync::addresses::Addresses;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::app::App;
use crate::applications::agent::images;
use crate::cluster::peers::{Fallback, PeerCall, check_proof, places};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const TOPIC: &str = "images";
const PROOF_HEADER: &str = "x-cluster-proof";

/// Docker writes the whole archive to its disk before it sends the first byte, and unpacks it after the last one.
const SILENCE_MAX: Duration = Duration::from_secs(1800);
const LOOKUP_WAIT: Duration = Duration::from_secs(10);
const PIECE_BYTES: usize = 256 * 1024;

pub(crate) async fn send_images(
    State(app): State<Arc<App>>,
    call: PeerCall,
    JsonBody(question): JsonBody<ImagesQuestion>,
) -> Result<Response, ApiError> {
    let (_, own) = check_proof(&app, TOPIC, &question.proof).await?;
    Box::pin(call.require_node(Fallback::None)).await?;
    call.keep_connection();
    let present = docker::tags(REPOSITORY).await.map_err(super::refused)?;
    if let Some(tag) = question.tags.iter().find(|tag| !present.contains(tag)) {
        return Err(ApiError::new(ProblemCode::NotFound, format!("this node does not have the image {tag}")));
    }
    let child = inheriting::start_piped("docker", &[vec!["save".to_owned()], question.tags].concat())
        .map_err(|error| ApiError::internal(&error))?;
    let pieces = futures_util::stream::try_unfold(child, |mut child| async move {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let output = child.stdout.as_mut().ok_or(std::io::ErrorKind::BrokenPipe)?;
        let length = timeout(SILENCE_MAX, output.read_buf(&mut piece)).await??;
        Ok::<_, std::io::Error>((length > 0).then_some((piece, child)))
    });
    Ok(([(PROOF_HEADER, own.proof)], Body::from_stream(pieces)).into_response())
}

/// Makes sure that this node can run every image of an application. Returns whether it has copied one.
pub(super) async fn complete(app: &App, application: &Application, from: &[NodeName]) -> Result<bool> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let _turn = ONE_AT_A_TIME.lock().await;
    let mut missing = Vec::new();
    for (part, id) in &application.images {
        let tag = application.tag(part, id);
        if !images::restore_tag(application, part, id).await? || images::verify(&tag).await.is_err() {
            missing.push(tag);
        }
    }
    let mut result = if missing.is_empty() { Ok(()) } else { fetch(app, from, &missing).await };
    for tag in &missing {
        result = result.and(images::verify(tag).await);
    }
    result.map(|()| !missing.is_empty())
}

/// Loads the images from the first of these nodes that has them.
async fn fetch(app: &App, from: &[NodeName], tags: &[String]) -> Result<()> {
    let places = places(app);
    let key = places.corosync_key().await.context("this node has no corosync key to identify itself with")?;
    let mut result = Err(anyhow!("no other node can send the images"));
    for node in from {
        let known = Addresses::read(&places.corosync_dir).of(node.as_str()).map(|it| SocketAddr::new(it, places.port));
        let looked_up = async {
            timeout(LOOKUP_WAIT, tokio::net::lookup_host((node.as_str(), places.port))).await.ok()?.ok()?.next()
        };
        let address = if known.is_some() { known } else { looked_up.await };
        result = load(address, &key, &places.run_dir, tags)
            .await
            .with_context(|| format!("cannot copy the images from {node}"));
        if result.is_ok() {
            break;
        }
    }
    result
}

async fn load(address: Option<SocketAddr>, key: &[u8], run_dir: &Path, tags: &[String]) -> Result<()> {
    let address = address.context("its address is unknown")?;
    let peer =
        PeerClient::connect(address, TOPIC).await.with_context(|| format!("ricci does not respond at {address}"))?;
    let question = ImagesQuestion { proof: peer.proof(key), tags: tags.to_vec() };
    let request = peer.post(path::PEER_IMAGES).json(&question);
    let mut response = timeout(SILENCE_MAX, peer.send(request, run_dir)).await??;
    ensure!(response.status() != reqwest::StatusCode::NOT_FOUND, "it does not have all of them");
    let given = response.headers().get(PROOF_HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default();
    ensure!(peer.has_key(key, given), "it has refused them ({}), or has another corosync key", response.status());
    let mut child = inheriting::start_piped("docker", &["load".to_owned(), "--quiet".to_owned()])?;
    let mut input = child.stdin.take().context("docker load has no input")?;
    while let Some(piece) = timeout(SILENCE_MAX, response.chunk()).await?? {
        // It has failed, and says why.
        if timeout(SILENCE_MAX, input.write_all(&piece)).await?.is_err() {
            break;
        }
    }
    drop(input);
    let ended = timeout(SILENCE_MAX, child.wait_with_output()).await??;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr).trim());
    Ok(())
}
