//! Decides whether the daemon may join the corosync that runs on this node. Waits for corosync, starts a failed one
//! again, and replaces the one that Debian starts at installation. Never touches the corosync of another cluster.
//!
//! Called by `startup`, before any agent runs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::{self, off_loop};
use machine::clock::Clock;
use machine::systemd::{self, systemctl};
use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::status::Alarm;
use node::corosync::conf::{self, Purpose, hostname};
use node::corosync::identity::{self, DEADLINE, ask};
use node::corosync::{RuntimeConf, Value, query};
use node::other_managers;

use crate::alarms;
use crate::options::{Options, StartError};

/// Delay between queries while corosync is not running yet.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum attempts. corosync starts within a few seconds; if it does not, this start fails and the unit repeats it.
const ATTEMPTS: u32 = 30;
/// A failed corosync is started at every such attempt. systemd allows five starts in 10 s.
const ATTEMPTS_PER_START: u32 = 3;
const UNIT: &str = "corosync.service";
/// Written when corosync starts.
const PID_FILE: &str = "/run/corosync.pid";
/// A key in corosync's memory: the cluster that a daemon has joined through this corosync, and has not left.
const JOINED: &str = "rgmanager.joined";

/// Returns the ID of this node. `conf`: cluster.conf and its text; `None` if it is unreadable, which the engine
/// reports. `runs_services`: an earlier daemon has left services running.
pub(crate) async fn admit(
    options: &Options,
    conf: Option<(&Conf, &str)>,
    runs_services: bool,
) -> Result<NodeId, StartError> {
    let (mut local, mut running) = wait_for_corosync(options, |_| true).await?;
    let Some((conf, text)) = conf else { return Ok(local) };
    let joined = query::values(JOINED, DEADLINE).await.map_err(StartError::NoCorosync)?;
    let was_joined = joined.iter().any(|(_, name)| *name == Value::Text(conf.name.clone()));
    // A refusal would get the node fenced, so the successor of a member only raises alarms.
    if was_joined || (runs_services && running.name() == conf.name) {
        return Ok(enter(options, conf, local).await);
    }
    let node = hostname();
    let now = Clock::start().now();
    if let Some(manager) = off_loop(other_managers::running).await {
        return Err(refused(alarms::other_manager(&node, manager, now)));
    }
    if running.is_packaged() && identity::difference(conf, &running, local).is_some() && systemd::is_running() {
        replace_packaged(options, (conf, text), now).await?;
        (local, running) = wait_for_corosync(options, |running| !running.is_packaged()).await?;
    }
    if let Some(difference) = identity::difference(conf, &running, local)
        && !difference.is_tolerable(conf, &running)
    {
        return Err(refused(difference.alarm(&node, (conf, &running), &options.paths.corosync_conf, now)));
    }
    if let Some(own) = conf.node_by_id(local)
        && let Some(alarm) = alarms::check_sbd(own.name.as_str(), Some(conf), now).await
    {
        return Err(refused(alarm));
    }
    let key = options.paths.corosync_key();
    let is_alone = conf.nodes.len() > 1 && conf.machines().all(|node| node.id == local || !running.has_member(node.id));
    if identity::uses_key_file(&running) && is_alone && is_newer(&key, Path::new(PID_FILE)) {
        return Err(refused(identity::replaced_key(&node, &key, now)));
    }
    Ok(enter(options, conf, local).await)
}

/// Whether the previous daemon has ended without leaving the cluster, while corosync kept running. `has_signs`: there
/// is other evidence of that; releases before 0.3.0 set no key.
pub(super) async fn is_successor(has_signs: bool) -> bool {
    let joined = query::values(JOINED, DEADLINE).await;
    joined.is_ok_and(|joined| has_signs || joined.iter().any(|(_, name)| matches!(name, Value::Text(_))))
}

/// The daemon has left the cluster: the next one is checked again.
pub(super) async fn leave() {
    // Without corosync, the key is gone too.
    let _ = query::set_value(JOINED, Value::U8(0), DEADLINE).await;
}

async fn enter(options: &Options, conf: &Conf, local: NodeId) -> NodeId {
    if let Err(error) = query::set_value(JOINED, Value::Text(conf.name.clone()), DEADLINE).await {
        tracing::debug!("cannot set {JOINED}: {}", model::chain(&error));
    }
    if let Ok(links) = query::link_status(DEADLINE).await {
        let conf = conf.clone();
        let folder = options.paths.corosync_dir().to_owned();
        off_loop(move || conf::adopt_addresses(&conf, &links, &folder)).await;
    }
    local
}

fn refused(reason: Alarm) -> StartError {
    StartError::Refused(Box::new(reason))
}

/// Both times are in the past, unless the clock was set back since.
fn is_newer(file: &Path, other: &Path) -> bool {
    let age = |path: &Path| path.metadata().and_then(|about| about.modified()).ok()?.elapsed().ok();
    age(file).zip(age(other)).is_some_and(|(file, other)| file < other)
}

/// Writes this cluster's corosync.conf and restarts corosync. systemd restarts this daemon with it.
async fn replace_packaged(options: &Options, (conf, text): (&Conf, &str), now: Time) -> Result<(), StartError> {
    let key = options.paths.corosync_key();
    if let Some(error) = model::conf::load(text).findings.into_iter().find(conf::is_fatal) {
        return Err(StartError::ConfInvalid { line: error.place.line.to_string(), text: error.text.to_string() });
    }
    if !key.is_file() {
        return Err(refused(identity::missing_key(&hostname(), &key, now)));
    }
    tracing::info!("corosync runs with its packaged configuration; restarting it for the cluster {}", conf.name);
    let conf = conf.clone();
    let path = options.paths.corosync_conf.clone();
    let folder: PathBuf = options.paths.corosync_dir().to_owned();
    let write = move || {
        if identity::is_handwritten(&path) {
            atomic_files::write_atomic(
                &path.with_extension("conf.old"),
                &atomic_files::read(&path)?.unwrap_or_default(),
                0o644,
            )?;
        }
        atomic_files::write_atomic(&path, conf::render(&conf, &folder, None, Purpose::Start).as_bytes(), 0o644)
    };
    off_loop(write).await.map_err(StartError::Takeover)?;
    systemctl::succeeds_at(&options.places.systemctl, &["restart", "--no-block", UNIT]).await;
    Ok(())
}

/// Waits until corosync responds with a configuration that `is_wanted`, or with any at the last attempt.
async fn wait_for_corosync(
    options: &Options,
    is_wanted: fn(&RuntimeConf) -> bool,
) -> Result<(NodeId, RuntimeConf), StartError> {
    let mut attempt = 1;
    loop {
        match ask().await {
            Ok((local, running)) if is_wanted(&running) || attempt >= ATTEMPTS => return Ok((local, running)),
            Err(error) if attempt >= ATTEMPTS => return Err(StartError::NoCorosync(error)),
            Err(error) if attempt == 1 => tracing::warn!("waiting for corosync: {}", model::chain(&error)),
            _ => {}
        }
        let systemctl = &options.places.systemctl;
        // The cause can end: DNS, the network or the disk returns. A pending stop is never replaced.
        if attempt.is_multiple_of(ATTEMPTS_PER_START)
            && systemd::is_running()
            && systemctl::succeeds_at(systemctl, &["is-failed", "--quiet", UNIT]).await
        {
            systemctl::succeeds_at(systemctl, &["start", "--no-block", "--job-mode=fail", UNIT]).await;
        }
        attempt += 1;
        tokio::time::sleep(PAUSE).await;
    }
}
