//! The witness, as a node sees it: the certificate database of corosync-qdevice, and the vote. luci and `ccs` call
//! these routes around the change of cluster.conf; rgmanager starts and stops corosync-qdevice.

mod probe;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files::{self, FileError};
use machine::process::capture;
use machine::systemd::systemctl;
use management::setup::witness::{WitnessCertificate, WitnessVote};
use management::wire::api::ProblemCode;
use model::sentence;
use node::corosync::query;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::host::Host;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
pub(crate) use probe::probe;

const UNIT: &str = "corosync-qdevice.service";
/// The certificate as it was received, for nodes that are added later. It also marks the database as ours.
const ORIGINAL: &str = "cluster-witness.txt";
const RUN_WAIT: Duration = Duration::from_secs(10);
/// pk12util computes 1.8 million hashes: half a second on a fast processor, far longer on a small and busy one.
const IMPORT_WAIT: Duration = Duration::from_secs(90);
/// corosync-qdevice gives up a connection after 8 s, and tries again within 5 s. This allows for three attempts.
const VOTE_WAIT: Duration = Duration::from_secs(40);
/// Polling interval: corosync does not signal a vote that leaves quorum as it is.
const VOTE_POLL: Duration = Duration::from_millis(100);
const ASK_WAIT: Duration = Duration::from_secs(2);

/// Where corosync-qdevice looks for its certificates.
fn database(app: &App) -> PathBuf {
    app.options.corosync_dir.join("qdevice/net/nssdb")
}

async fn stored(app: &App) -> Result<Option<WitnessCertificate>, ApiError> {
    let path = database(app).join(ORIGINAL);
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await?;
    Ok(bytes.map(|bytes| WitnessCertificate { text: String::from_utf8_lossy(&bytes).into_owned() }))
}

pub(crate) async fn read(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
) -> Result<Json<WitnessCertificate>, ApiError> {
    let none = || ApiError::new(ProblemCode::NotFound, "this node has no certificate for a witness (quorum device)");
    let certificate = stored(&app).await?.ok_or_else(none)?;
    tracing::info!(who = %manager, "certificate of the witness sent to a manager, for another node");
    Ok(Json(certificate))
}

/// Builds a new database, and puts it in place only when it is complete.
pub(crate) async fn put(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(certificate): JsonBody<WitnessCertificate>,
) -> Result<StatusCode, ApiError> {
    let contents = certificate.contents().map_err(ApiError::bad_request)?;
    if !probe::is_installed() {
        let text = sentence!("corosync-qdevice is not installed on {node}; install that package", node = app.hostname);
        return Err(ApiError::refused(text));
    }
    let _one_at_a_time = app.changing_files.lock().await;
    let present = stored(&app).await?;
    if present.as_ref() == Some(&certificate) {
        return Ok(StatusCode::NO_CONTENT);
    }
    let decode =
        |text: &str| STANDARD.decode(text).map_err(|error| ApiError::bad_request(unusable(&error.to_string())));
    let parts = [
        ("authority.der", decode(&contents.authority)?),
        ("cluster.p12", decode(&contents.key)?),
        (ORIGINAL, certificate.text.into_bytes()),
    ];
    let database = database(&app);
    let new = database.with_extension("new");
    let folder = new.clone();
    atomic_files::off_loop(move || {
        atomic_files::remove_all(&folder)?;
        atomic_files::create_folder(folder.parent().unwrap_or(Path::new("/")), 0o755)?;
        atomic_files::create_folder(&folder, 0o700)?;
        parts.iter().try_for_each(|(name, bytes)| atomic_files::write_atomic(&folder.join(name), bytes, 0o600))
    })
    .await?;
    if let Err(error) = import(&new.to_string_lossy()).await {
        atomic_files::off_loop(move || atomic_files::remove_all(&new)).await?;
        return Err(error);
    }
    let is_ours = present.is_some();
    atomic_files::off_loop(move || replace(&database, &new, is_ours)).await?;
    tracing::info!(who = %manager, "certificate of the witness saved");
    // It reads the database only when it starts.
    if matches!(app.host, Host::Systemd(_)) {
        systemctl::run(&["try-restart", UNIT], IMPORT_WAIT).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

fn unusable(why: &str) -> sentence::Sentence {
    sentence!("cannot import the certificate of the witness ({why}); create a new one", why)
}

/// Does what corosync-qdevice-net-certutil does, which works only on the final folder.
async fn import(folder: &str) -> Result<(), ApiError> {
    let authority = format!("{folder}/authority.der");
    let key = format!("{folder}/cluster.p12");
    let commands: [(&str, &[&str]); 3] = [
        ("certutil", &["-N", "-d", folder, "--empty-password"]),
        ("certutil", &["-A", "-d", folder, "-n", "QNet CA", "-t", "CT,c,c", "-i", &authority]),
        ("pk12util", &["-d", folder, "-W", "", "-i", &key]),
    ];
    for (program, arguments) in commands {
        let ended = capture(program, arguments, IMPORT_WAIT).await?;
        if !ended.is_success() {
            return Err(ApiError::bad_request(unusable(ended.stderr.lines().next().unwrap_or(program))));
        }
    }
    Ok(())
}

/// A database that an administrator has made is kept as `nssdb.old`.
fn replace(database: &Path, new: &Path, is_ours: bool) -> Result<(), FileError> {
    let rename = |from: &Path, to: &Path| {
        std::fs::rename(from, to).map_err(|source| FileError { doing: "rename", path: from.to_owned(), source })
    };
    if !is_ours && database.exists() {
        let old = database.with_extension("old");
        atomic_files::remove_all(&old)?;
        rename(database, &old)?;
    }
    atomic_files::remove_all(database)?;
    rename(new, database)?;
    // cluster.conf will require the certificate, also after a power cut.
    let folder = database.parent().unwrap_or(Path::new("/"));
    let synced = std::fs::File::open(folder).and_then(|folder| folder.sync_all());
    synced.map_err(|source| FileError { doing: "write", path: folder.to_owned(), source })
}

pub(crate) async fn delete(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
) -> Result<StatusCode, ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    forget(&app, &manager.to_string()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes the database, unless an administrator has made it. The caller holds `changing_files`.
pub(crate) async fn forget(app: &App, who: &str) -> Result<(), ApiError> {
    if stored(app).await?.is_some() {
        let database = database(app);
        atomic_files::off_loop(move || atomic_files::remove_all(&database)).await?;
        tracing::info!(who, "certificate of the witness deleted");
    }
    Ok(())
}

/// Waits until this node has the vote.
pub(crate) async fn vote() -> Result<Json<WitnessVote>, ApiError> {
    let until = Instant::now() + VOTE_WAIT;
    while !has_vote().await {
        if Instant::now() >= until {
            let ended =
                capture("journalctl", &["--unit", UNIT, "--lines", "2", "--output", "cat", "--quiet"], RUN_WAIT).await;
            let log = ended.map(|ended| ended.stdout.lines().collect::<Vec<_>>().join(" | ")).unwrap_or_default();
            return Ok(Json(WitnessVote { votes: false, needs_restart: false, log }));
        }
        sleep(VOTE_POLL).await;
    }
    let is_configured = query::values("quorum.wait_for_all", ASK_WAIT).await.is_ok_and(|found| !found.is_empty());
    let needs_restart =
        !is_configured && capture("corosync-quorumtool", &["-s"], RUN_WAIT).await?.stdout.contains("WaitForAll");
    Ok(Json(WitnessVote { votes: true, needs_restart, log: String::new() }))
}

async fn has_vote() -> bool {
    query::votes(ASK_WAIT).await.is_ok_and(|votes| {
        let of_nodes: u32 = votes.nodes.iter().filter(|node| node.is_member).map(|node| node.votes).sum();
        votes.votes_total > of_nodes
    })
}
