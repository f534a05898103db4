//! Stores cluster.conf and the generated corosync.conf on this node. While rgmanager runs, it receives new versions and
//! is the only writer; this module writes only when the cluster is not running here. The version never decreases, the
//! content of a version never changes, and a configuration with errors is never written.

use std::path::Path;

use machine::atomic_files::{self, FileError};
use management::wire::api::{ConfAccepted, ConfDocument, ConfOnDisk, ConfPreview, ProblemCode, PutConf};
use model::conf::changes::delta::Delta;
use model::conf::cluster::corosync::MADE;
use model::conf::document::encoding::{DecodedText, decode};
use model::conf::services::data_id;
use model::conf::{Document, Finding, Severity, agent_validation};
use model::control_socket::{PutConfResult, Reply, STORE_LIMIT, SocketRequest};
use model::ids::{ConfDigest, ConfVersion};
use model::sentence;
use node::conf::validation;
use node::corosync::conf::{self, Purpose, is_fatal};

use super::{corosync_key, other_cluster};
use crate::app::App;
use crate::control_socket::{self, SocketError, unexpected};
use crate::host::Daemon;
use crate::http::problem::ApiError;

/// cluster.conf holds fence device passwords.
const CONF_MODE: u32 = 0o600;
/// corosync's own commands read it as any user.
const COROSYNC_CONF_MODE: u32 = 0o644;
/// Maximum size of cluster.conf.
const TEXT_MAX: usize = 1024 * 1024;

/// The attributes of the root element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfHeader {
    pub(crate) cluster: Option<String>,
    pub(crate) version: ConfVersion,
    pub(crate) digest: ConfDigest,
}

impl ConfHeader {
    /// Accepts any text. Malformed text has no name and version 0.
    fn of(text: &str) -> Self {
        let (document, _) = Document::parse(text);
        let attribute = |name| document.root().and_then(|root| document.attribute(root, name));
        Self {
            cluster: attribute("name").map(str::to_owned),
            version: ConfVersion(attribute("config_version").and_then(|text| text.parse().ok()).unwrap_or(0)),
            digest: model::conf::digest(text),
        }
    }
}

/// The cluster.conf on disk, unmodified.
pub(crate) async fn read(app: &App) -> Result<Option<(ConfHeader, String)>, ApiError> {
    let path = app.options.conf.clone();
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await?;
    Ok(bytes.map(|bytes| {
        // Show as much of an undecodable file as possible. Its findings explain the problem.
        let text = DecodedText::of(&bytes).text;
        (ConfHeader::of(&text), text)
    }))
}

/// For the node report.
pub(crate) async fn on_disk(app: &App) -> Result<Option<ConfOnDisk>, ApiError> {
    Ok(read(app).await?.map(|(head, _)| ConfOnDisk {
        cluster: head.cluster.unwrap_or_default(),
        version: head.version,
        digest: head.digest,
    }))
}

/// The whole document on disk.
pub(crate) async fn document(app: &App) -> Result<ConfDocument, ApiError> {
    let (head, text) = read(app).await?.ok_or_else(|| {
        ApiError::new(ProblemCode::NotFound, "this node has no cluster.conf; it does not belong to a cluster yet")
    })?;
    Ok(ConfDocument { version: head.version, digest: head.digest, text })
}

/// All findings for a cluster.conf.
pub(crate) fn check(text: &str) -> Vec<Finding> {
    model::conf::load(text).findings
}

/// Has this node's agents validate all resources of a cluster.conf, or only those that differ from `present`.
pub(crate) async fn ask_agents(app: &App, text: &str, present: Option<&str>) -> Vec<Finding> {
    validation::validate(&app.options.ocf_root, &app.secrets, text, present).await
}

/// How a valid text would change the services, compared with the active configuration.
pub(crate) fn preview(present: &ConfDocument, text: &str) -> Result<ConfPreview, ApiError> {
    let (next, findings) = model::conf::load(text).accept_after(&present.text).map_err(ApiError::findings)?;
    // The active configuration may violate a newer rule.
    let now = model::conf::load(&present.text);
    let now = now.conf.ok_or_else(|| ApiError::findings(now.findings))?;
    Ok(ConfPreview { against: present.version, delta: Delta::between(&now, &next), findings })
}

/// Hands a configuration to the running cluster (`Ask::PutConf`).
pub(crate) async fn offer(app: &App, ask: &SocketRequest) -> Result<PutConfResult, ApiError> {
    match app.rgmanager.ask(ask, STORE_LIMIT).await {
        Ok(Reply::PutConf { result }) => Ok(result),
        Ok(other) => Err(unexpected(&other).into()),
        Err(SocketError::TooSlow { .. }) => Err(ApiError::new(
            ProblemCode::Timeout,
            "the nodes are still saving the configuration; it becomes active when all of them have saved it",
        )),
        Err(error) => Err(error.into()),
    }
}

/// Writes a configuration for a cluster that does not run here.
pub(crate) async fn put_offline(app: &App, who: &str, put: &PutConf) -> Result<ConfAccepted, ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    refuse_while_running(app, "send the configuration without `offline`, so that all members receive it").await?;
    let (present_head, present) = read(app).await?.unzip();
    let text = data_id::keep(present.as_deref().unwrap_or_default(), &put.text);
    let head = ConfHeader::of(&text);
    let (corosync, mut findings) = render(app, &text, present.as_deref()).await?;
    if let Some(present) = &present_head {
        check_successor(present, &head)?;
    }
    other_cluster::make_room(app, who).await?;
    // A stopped cluster is updated node by node. A rejection by one node's agents would leave the nodes with different
    // versions.
    let mut said = ask_agents(app, &text, present.as_deref()).await;
    agent_validation::overrule(&mut said);
    findings.extend(said);
    write(app, corosync, text).await?;
    tracing::info!(who, origin = put.origin, version = %head.version, digest = %head.digest, "cluster.conf written");
    Ok(ConfAccepted { version: head.version, digest: head.digest, findings })
}

/// Refuses a text that is longer than any cluster.conf.
pub(crate) fn check_length(text: &str) -> Result<(), ApiError> {
    if text.len() <= TEXT_MAX {
        return Ok(());
    }
    let text = format!("cluster.conf is larger than {TEXT_MAX} bytes; nothing was saved");
    Err(ApiError::new(ProblemCode::TooLarge, text))
}

/// Returns the generated corosync.conf and the findings. The text may contain only errors that `present` has too.
async fn render(app: &App, text: &str, present: Option<&str>) -> Result<(String, Vec<Finding>), ApiError> {
    check_length(text)?;
    let (conf, findings) =
        model::conf::load(text).accept_after(present.unwrap_or_default()).map_err(ApiError::findings)?;
    let logfile = app.options.log_dir.join("corosync.log").display().to_string();
    let corosync_dir = app.options.corosync_dir.clone();
    let rendered =
        atomic_files::off_loop(move || conf::render(&conf, &corosync_dir, Some(logfile), Purpose::Start)).await;
    Ok((rendered, findings))
}

/// Whether this text can replace the one on disk.
pub(crate) async fn may_follow(app: &App, next: &str) -> Result<bool, ApiError> {
    let present = read(app).await?;
    Ok(present.is_none_or(|(present, _)| check_successor(&present, &ConfHeader::of(next)).is_ok()))
}

/// Checks that `next` may replace the version on disk.
fn check_successor(present: &ConfHeader, next: &ConfHeader) -> Result<(), ApiError> {
    if let Some(cluster) = &present.cluster
        && Some(cluster) != next.cluster.as_ref()
    {
        return Err(ApiError::refused(sentence!(
            "this node belongs to the cluster {cluster}; remove it from that cluster first, then send the \
             configuration again",
            cluster
        )));
    }
    if next.version < present.version {
        return Err(ApiError::refused(format!(
            "version {} is lower than version {} on this node; set config_version to {} or higher",
            next.version,
            present.version,
            present.version.0.saturating_add(1),
        )));
    }
    if next.version == present.version && next.digest != present.digest && present.cluster.is_some() {
        return Err(ApiError::refused(format!(
            "this node has a different configuration with the same version {}; set config_version to {} or higher",
            present.version,
            present.version.0.saturating_add(1),
        )));
    }
    Ok(())
}

pub(crate) async fn refuse_while_running(app: &App, advice: &str) -> Result<(), ApiError> {
    let state = app.host.state(Daemon::Rgmanager).await.map_err(|error| ApiError::internal(&error))?;
    if state.running || app.rgmanager.listens(control_socket::LISTEN_POLL).await {
        let text = format!("the cluster is running on this node; {advice}");
        return Err(ApiError::new(ProblemCode::ClusterRunning, text));
    }
    Ok(())
}

/// Writes corosync.conf first. cluster.conf is authoritative, so the generated file must exist once it does.
async fn write(app: &App, corosync: String, text: String) -> Result<(), FileError> {
    let corosync_dir = app.options.corosync_dir.clone();
    let conf = app.options.conf.clone();
    atomic_files::off_loop(move || {
        atomic_files::create_folder(&corosync_dir, 0o755)?;
        atomic_files::create_folder(conf.parent().unwrap_or(Path::new("/")), 0o755)?;
        atomic_files::write_atomic(&corosync_dir.join("corosync.conf"), corosync.as_bytes(), COROSYNC_CONF_MODE)?;
        atomic_files::write_atomic(&conf, text.as_bytes(), CONF_MODE)
    })
    .await
}

/// Information needed to start the cluster with a configuration.
pub(crate) struct StartRequirements {
    /// corosync-qdevice must run, too.
    pub(crate) has_qdevice: bool,
}

/// Ensures before a start that corosync is not running for another cluster, that a usable cluster.conf and a key exist,
/// and that corosync.conf matches cluster.conf.
pub(crate) async fn prepare_start(app: &App) -> Result<StartRequirements, String> {
    let _one_at_a_time = app.changing_files.lock().await;
    other_cluster::make_room(app, "start of the cluster").await.map_err(|error| error.told())?;
    let told = |error: &FileError| model::chain(error);
    let path = app.options.conf.clone();
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await.map_err(|error| told(&error))?;
    let text = bytes.and_then(|bytes| decode(&bytes).ok()).ok_or_else(|| {
        format!("cannot read {} on this node; create a cluster, or add the node to one", app.options.conf.display())
    })?;
    let findings = check(&text);
    let mut fatal = findings.iter().filter(|finding| is_fatal(finding));
    if let Some(first) = fatal.next() {
        return Err(format!(
            "{} has {} errors; the first is in line {}: {} ({})",
            app.options.conf.display(),
            1 + fatal.count(),
            first.place.line,
            first.text,
            first.hint,
        ));
    }
    // The file is already installed, perhaps since RHEL 6. As in a running cluster, an error disables only the parts
    // that it affects.
    for finding in findings.iter().filter(|finding| finding.severity == Severity::Error) {
        tracing::warn!(place = finding.place.path, hint = %finding.hint, "started despite an error: {}", finding.text);
    }
    let key = corosync_key::path(app);
    if !key.is_file() {
        return Err(format!("{} is missing on this node; copy the cluster key from another node", key.display()));
    }
    let (corosync, _) =
        render(app, &text, Some(&text)).await.map_err(|_| format!("{} has errors", app.options.conf.display()))?;
    let conf = model::conf::load_view(&text);
    let path = app.options.corosync_dir.join("corosync.conf");
    // corosync does not start if it cannot open its log.
    let log_dir = app.options.log_dir.clone();
    atomic_files::off_loop(move || {
        atomic_files::create_folder(&log_dir, 0o755)?;
        if atomic_files::read(&path)?.as_deref() == Some(corosync.as_bytes()) {
            return Ok(());
        }
        atomic_files::write_atomic(&path, corosync.as_bytes(), COROSYNC_CONF_MODE)
    })
    .await
    .map_err(|error| told(&error))?;
    Ok(StartRequirements { has_qdevice: conf.is_some_and(|conf| conf.qdevice.is_some()) })
}

/// Generates corosync.conf if it is missing or was generated before: cluster.conf may have been replaced since, and
/// names may resolve to other addresses. Called before systemd starts corosync; leaves the configuration of any other
/// cluster alone.
pub(crate) async fn refresh(app: &App) -> Result<(), ApiError> {
    let Some((_, text)) = read(app).await? else { return Ok(()) };
    let path = app.options.corosync_dir.join("corosync.conf");
    let present = path.clone();
    let present = atomic_files::off_loop(move || atomic_files::read(&present)).await?.unwrap_or_default();
    if !present.is_empty() && !present.starts_with(MADE.as_bytes()) {
        return Ok(());
    }
    let (corosync, _) = render(app, &text, Some(&text)).await?;
    if present != corosync.as_bytes() {
        atomic_files::off_loop(move || atomic_files::write_atomic(&path, corosync.as_bytes(), COROSYNC_CONF_MODE))
            .await?;
    }
    Ok(())
}
