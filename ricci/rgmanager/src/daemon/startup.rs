//! Prepares the daemon before its loop starts: reads the files, checks corosync, and unfences the node.
//!
//! Called by `main`. If the daemon cannot start, the error says what to do. Makes no decisions about services.

use std::path::Path;

use engine::{ConfText, ExitReason, Incarnation, Intents};
use model::conf::Severity;
use model::conf::document::encoding::decode;
use model::conf::types::Conf;
use model::ids::NodeId;
use model::sentence;
use model::status::{Alarm, AlarmKind};
use tokio_util::sync::CancellationToken;

pub use super::driver::DaemonExit;
use super::driver::{BootData, Driver, log_devices};
use super::{admission, sleep};
use crate::control::socket;
use crate::fencing::watchdog::Watchdog;
pub use crate::fencing::watchdog::release as release_watchdog;
pub use crate::hangs::record::add as record_hang;
pub use crate::options::{Options, StartError};
use crate::resources::units::drop_ins;
use crate::resources::{agents, orphaned_agents};
use crate::take_over;
use machine::clock::Clock;
use node::conf::store::Files;
use node::corosync::conf::hostname;
use node::fencing::device_addresses::FenceAddresses;
use node::fencing::fence_agents::{self, FenceAction, FenceAgents};
use node::start_refusal;
use node::started_services::StartRecords;
use node::take_over::TakeOverMarker;

/// Runs the daemon until it exits.
pub async fn run(options: Options) -> Result<DaemonExit, StartError> {
    let socket = options.socket.clone();
    let root = options.root.clone();
    let ended = Box::pin(serve(options)).await;
    if matches!(ended, Ok(DaemonExit::Done(ExitReason::Left))) {
        sleep::allow(&root);
    }
    match &ended {
        Ok(DaemonExit::Done(ExitReason::Left | ExitReason::ConfUnusable { .. })) => {
            // An address can become that of the node.
            drop(machine::atomic_files::remove(&model::floating_ips::path(&socket)));
            admission::leave().await;
        }
        // The socket belongs to a running daemon.
        Ok(_) | Err(StartError::Socket { .. }) => {}
        // The log has the reason, too.
        Err(error) => drop(start_refusal::write(&socket, &reason(error))),
    }
    ended
}

fn reason(error: &StartError) -> Alarm {
    if let StartError::Refused(reason) = error {
        return (**reason).clone();
    }
    let node = hostname();
    let cause = sentence!("rgmanager cannot start on {node}: {error}", node, error = model::chain(error));
    let remedy = sentence!("Correct the cause, then run on {node}: systemctl start rgmanager", node);
    Alarm::new(AlarmKind::Other, cause, remedy, Clock::start().now())
}

async fn serve(options: Options) -> Result<DaemonExit, StartError> {
    let files = Files::open(options.paths.clone());
    let boot = files.boot_id()?;
    let conf = conf_on_disk(&files.paths().cluster_conf)?;
    let intents = intents_on_disk(&files)?;
    let conf_before = if intents.is_some() {
        files.text_before(&conf.digest).unwrap_or_else(|| conf.text.clone())
    } else {
        String::new()
    };
    let listener =
        socket::bind(&options.socket).map_err(|source| StartError::Socket { path: options.socket.clone(), source })?;
    if take_over::is_set(TakeOverMarker::Release, &options) {
        take_over::release(&options);
        drop_ins::remove_guards(&options.places).await;
        drop(machine::atomic_files::remove(&options.socket));
        return Ok(DaemonExit::Done(ExitReason::Left));
    }
    // Only now: the socket shows that no other daemon runs.
    let mut watchdog = Watchdog::resume(&options.root, &options.socket);
    // `admission` finds the reason again if it still holds. Other errors stay visible while the unit retries.
    if start_refusal::read(&options.socket).is_some_and(|reason| reason.kind != AlarmKind::Other) {
        drop(start_refusal::clear(&options.socket));
    }
    if let Err(error) = agents::prepare(&options.places) {
        tracing::warn!("cannot create the directories for agents: {error}");
    }
    // The socket answers from here on, while corosync may still be starting.
    let (driver, mut reports) = Driver::start(options.clone(), files, listener)?;
    watchdog.feed_during(orphaned_agents::end_all(&options.places.records)).await;
    let started = StartRecords::new(options.places.started.clone()).read();
    let has_signs = options.follows_reload || !started.is_empty();
    let is_successor = watchdog.feed_during(Box::pin(admission::is_successor(has_signs))).await;
    if options.leaves && !is_successor {
        return Ok(DaemonExit::Done(ExitReason::Left));
    }
    let model = model::conf::load_view(&conf.text);
    let admit =
        admission::admit(&options, model.as_ref().map(|model| (model, conf.text.as_str())), !started.is_empty());
    let node = tokio::select! {
        node = watchdog.feed_during(Box::pin(admit)) => node?,
        // This daemon has started nothing that would have to be stopped. A successor handles the signal in its loop.
        _ = reports.terminate.recv(), if !is_successor => return Ok(DaemonExit::Done(ExitReason::Left)),
    };
    // Before anything can start here: other nodes rely on this record instead of fencing.
    node::clean_leave::clear(&options.socket).map_err(StartError::CleanLeave)?;
    sleep::forbid(&options.root);
    if let Some(model) = &model {
        FenceAddresses::in_folder(options.paths.corosync_dir()).remember(model);
    }
    watchdog.feed_during(Box::pin(unfence(node, model.as_ref(), &options.fence_agents))).await?;
    take_over::clear(TakeOverMarker::AwaitAllNodes, &options);
    let incarnation = Incarnation(uuid::Uuid::new_v4().as_u64_pair().0);
    Box::pin(driver.drive(
        reports,
        watchdog,
        BootData { node, incarnation, boot, conf, conf_before, intents, started, is_successor },
    ))
    .await
}

/// Fails if the next daemon could not start with this file. The other members would then fence the node.
pub(super) fn require_usable_conf(file: &Path) -> Result<(), StartError> {
    let loaded = model::conf::load(&conf_on_disk(file)?.text);
    let fault = loaded.findings.iter().find(|finding| loaded.conf.is_none() && finding.severity == Severity::Error);
    fault.map_or(Ok(()), |it| {
        Err(StartError::ConfInvalid { line: it.place.line.to_string(), text: it.text.to_string() })
    })
}

fn conf_on_disk(file: &Path) -> Result<ConfText, StartError> {
    let path = || file.to_owned();
    let bytes = node::conf::store::read(file)?.ok_or_else(|| StartError::NoConf { path: path() })?;
    let text = decode(&bytes).map_err(|source| StartError::ConfNotText { path: path(), source })?;
    // A text that is not a cluster.conf has no version; the engine refuses it with all findings.
    let version = model::conf::load_view(&text).map(|conf| conf.version).unwrap_or_default();
    Ok(ConfText { version, digest: model::conf::digest(&text), text })
}

fn intents_on_disk(files: &Files) -> Result<Option<Intents>, StartError> {
    let Some(bytes) = files.intents()? else { return Ok(None) };
    match serde_json::from_slice(&bytes) {
        Ok(intents) => Ok(Some(intents)),
        Err(error) => {
            // Other members have the intents too. Without intents, services start as configured in cluster.conf.
            tracing::error!("ignoring {}: {error}", files.paths().intents.display());
            Ok(None)
        }
    }
}

/// Restores this node's access (usually to storage) before any resource is probed or started.
async fn unfence(node: NodeId, conf: Option<&Conf>, agents: &FenceAgents) -> Result<(), StartError> {
    let Some(local) = conf.and_then(|conf| conf.node_by_id(node)).filter(|local| !local.unfence.is_empty()) else {
        return Ok(());
    };
    let devices = agents.run(&local.unfence, FenceAction::Unfence, CancellationToken::new()).await;
    log_devices(&local.name, &devices);
    if !fence_agents::succeeded(&local.unfence, &devices) {
        return Err(StartError::Unfence { node: local.name.clone() });
    }
    tracing::info!("unfence {} success", local.name);
    Ok(())
}
