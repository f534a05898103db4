//! Replaces cluster.conf and the key of this node for `ccs --sync`, whatever the present files hold. A node without
//! quorum runs no services, so it is stopped for this and started again. A node that a quorate cluster relies on is
//! never stopped, and never gets files that differ from those in use.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files::{self, FileError};
use management::health::diagnosis::facts::KeyFile;
use management::health::diagnosis::repair::{RepairNode, RepairResult};
use management::wire::api::{HostOperationKind, ProblemCode, PutConf};
use model::conf::cluster::corosync::DIGEST_KEY;
use model::conf::types::Conf;
use model::conf::{agent_validation, digest, load};
use model::control_socket::{Reply, SocketRequest};
use model::status::ClusterStatus;
use node::conf::store;
use node::corosync::query;

use super::{conf, corosync_key, other_cluster};
use crate::app::App;
use crate::control_socket::SocketError;
use crate::host::{Daemon, HostError};
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// Time limit for corosync and rgmanager. Without their response nothing is changed.
const ASK_WAIT: Duration = Duration::from_secs(10);
/// Appended to the name of a replaced file.
const BACKUP: &str = "before-sync";

/// The request, checked against the present files.
struct Repair {
    conf: Conf,
    text: String,
    key: Vec<u8>,
    present: Option<String>,
    has_key: bool,
    /// The present cluster.conf is an earlier version of the same cluster.
    follows: bool,
    /// The present cluster.conf names another cluster.
    is_foreign: bool,
}

pub(crate) async fn repair(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(request): JsonBody<RepairNode>,
) -> Result<Json<RepairResult>, ApiError> {
    let who = manager.to_string();
    let repair = check(&app, &request).await?;
    let mut findings = conf::ask_agents(&app, &repair.text, repair.present.as_deref()).await;
    agent_validation::overrule(&mut findings);
    let status = match app.rgmanager.ask(&SocketRequest::Status, ASK_WAIT).await {
        Ok(Reply::Status { status }) => Some(*status),
        Ok(_) | Err(SocketError::NotRunning { .. }) => None,
        Err(error) => return Err(error.into()),
    };
    make_room(&app, &who).await?;
    let is_in_use = is_in_use(&app, &repair, status.as_ref()).await?;
    let (rgmanager, corosync) = match is_in_use {
        true => (false, false),
        false => (stop(&app, Daemon::Rgmanager).await?, stop(&app, Daemon::Corosync).await?),
    };
    let backups = write(&app, repair).await?;
    tracing::info!(who, origin = request.origin, ?backups, "cluster.conf and key synchronized");
    if !is_in_use {
        // Generates corosync.conf.
        let put = PutConf { text: request.text, origin: request.origin, offline: true, despite_agents: true };
        conf::put_offline(&app, &who, &put).await?;
    }
    if rgmanager {
        app.operations.begin(&app, HostOperationKind::Start, false, &who).await?;
    } else if corosync {
        app.host.start(Daemon::Corosync).await.map_err(internal)?;
    }
    Ok(Json(RepairResult { backups, restarting: rgmanager, findings }))
}

fn internal(error: HostError) -> ApiError {
    ApiError::internal(&error)
}

async fn check(app: &App, request: &RepairNode) -> Result<Repair, ApiError> {
    conf::check_length(&request.text)?;
    let key =
        STANDARD.decode(request.key.key_base64.trim()).ok().filter(|key| corosync_key::BYTES.contains(&key.len()));
    let key = key.ok_or_else(|| {
        ApiError::bad_request("a corosync key has 128 to 4096 bytes, encoded as base64; nothing was saved")
    })?;
    let (head, present) = conf::read(app).await?.unzip();
    // An error that is in force never keeps a node from joining.
    let known = if request.active { &request.text } else { present.as_deref().unwrap_or_default() };
    let (conf, _) = load(&request.text).accept_after(known).map_err(ApiError::findings)?;
    let is_foreign = head.as_ref().and_then(|head| head.cluster.as_ref()).is_some_and(|name| *name != conf.name);
    let is_intact = present.as_deref().is_some_and(|text| load(text).accept_after(&request.text).is_ok());
    if let Some(head) = head.as_ref().filter(|head| is_intact && !is_foreign && head.version > conf.version)
        && !request.active
    {
        return Err(ApiError::refused(format!(
            "version {} is lower than version {} on this node; set config_version to {} or higher, or synchronize from \
             this node",
            conf.version,
            head.version,
            head.version.0.saturating_add(1),
        )));
    }
    let follows = is_intact && !is_foreign && head.is_some_and(|head| head.version < conf.version);
    let path = corosync_key::path(app);
    let has_key = atomic_files::off_loop(move || atomic_files::read(&path)).await?.as_ref() == Some(&key);
    Ok(Repair { conf, text: request.text.clone(), key, present, has_key, follows, is_foreign })
}

/// Refuses beside Pacemaker or a corosync that somebody else has configured. Stops the corosync of the distribution.
async fn make_room(app: &App, who: &str) -> Result<(), ApiError> {
    let is_ours = query::values(DIGEST_KEY, ASK_WAIT).await.is_ok_and(|digest| !digest.is_empty());
    if is_ours && atomic_files::off_loop(node::other_managers::running).await.is_none() {
        return Ok(());
    }
    other_cluster::make_room(app, who).await
}

/// Whether a quorate cluster relies on this node. Refuses if that cluster uses other files than the new ones.
async fn is_in_use(app: &App, repair: &Repair, status: Option<&ClusterStatus>) -> Result<bool, ApiError> {
    let active = status.filter(|status| status.quorum.quorate && status.conf.is_some());
    let cluster = match active {
        Some(status) => {
            let has_company = status.nodes.iter().any(|node| node.online && !node.local);
            let has_services = status.services.iter().any(|service| service.owner.is_some() || service.copies);
            (has_company || has_services || status.cluster == repair.conf.name).then(|| status.cluster.clone())
        }
        None => needs_vote(app).await?,
    };
    let Some(cluster) = cluster else { return Ok(false) };
    let refuse = |why: &str| {
        let host = &app.hostname;
        let text = format!(
            "The cluster {cluster} is running on {host} with {why}; nothing was changed there. Synchronize from that \
             node, or stop it first with: ccs -h {host} --stop"
        );
        Err(ApiError::new(ProblemCode::ClusterRunning, text))
    };
    let in_force = active.and_then(|status| status.conf.as_ref());
    if cluster != repair.conf.name || in_force.is_some_and(|conf| conf.digest != digest(&repair.text)) {
        return refuse("another configuration");
    }
    // A key file that is older than corosync is the key in use.
    if !repair.has_key && commands::clustat::diagnosis::key_state(&corosync_key::path(app)) == KeyFile::Usable {
        return refuse("another key");
    }
    Ok(true)
}

/// The name of the cluster, if corosync has quorum together with other nodes.
async fn needs_vote(app: &App) -> Result<Option<String>, ApiError> {
    if !app.host.state(Daemon::Corosync).await.map_err(internal)?.running {
        return Ok(None);
    }
    let asked = tokio::try_join!(query::votes(ASK_WAIT), query::cluster_name(ASK_WAIT));
    let (votes, name) = asked.map_err(|error| ApiError::refused(model::chain(&error)))?;
    let has_company = votes.nodes.iter().any(|node| node.is_member && node.node != votes.local);
    Ok((votes.quorate && has_company).then(|| name.unwrap_or_default()))
}

/// Returns whether the daemon was running.
async fn stop(app: &App, daemon: Daemon) -> Result<bool, ApiError> {
    let running = app.host.state(daemon).await.map_err(internal)?.running;
    if running {
        app.host.stop(daemon).await.map_err(internal)?;
    }
    Ok(running)
}

/// Returns the backups.
async fn write(app: &App, repair: Repair) -> Result<Vec<String>, FileError> {
    let _one_at_a_time = app.changing_files.lock().await;
    let conf = app.options.conf.clone();
    let key = corosync_key::path(app);
    let intents = app.options.cluster_state_dir.join(store::INTENTS);
    atomic_files::off_loop(move || {
        let mut backups = Vec::new();
        if repair.is_foreign {
            // What was disabled or frozen in another cluster must not apply to services of the same name in this one.
            backups.extend(back_up(&intents)?);
            atomic_files::remove(&intents)?;
        }
        if !repair.has_key {
            backups.extend(back_up(&key)?);
            replace(&key, &repair.key, 0o400)?;
        }
        if repair.present.as_ref() != Some(&repair.text) {
            if !repair.follows {
                backups.extend(back_up(&conf)?);
            }
            replace(&conf, repair.text.as_bytes(), 0o600)?;
        }
        Ok(backups.iter().map(|path| path.display().to_string()).collect())
    })
    .await
}

fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FileError> {
    atomic_files::create_folder(path.parent().unwrap_or(Path::new("/")), 0o755)?;
    atomic_files::write_atomic(path, bytes, mode)
}

fn back_up(path: &Path) -> Result<Option<PathBuf>, FileError> {
    let Some(bytes) = atomic_files::read(path)? else { return Ok(None) };
    let backup = path.with_added_extension(BACKUP);
    atomic_files::write_atomic(&backup, &bytes, 0o600).map(|()| Some(backup))
}
