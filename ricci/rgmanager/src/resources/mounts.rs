//! What the daemon does around the agent `Filesystem`: it empties the mount point of a replicated folder, mounts its
//! parts, and ends foreign processes that keep a file system busy. Called by `agents`. It never fails a stop.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant};

use engine::Operation;
use machine::atomic_files::off_loop;
use machine::cgroup::Cgroups;
use machine::open_files;
use machine::process::{ProcessResult, Termination};
use management::setup::storage::drbd::resource_of;
use node::folders::{files_and_store, mount_points};
use rustix::process::{Pid, Signal, kill_process};

use super::run::{OCF_ERR_GENERIC, RunSpec, Runner};

/// Between SIGTERM and SIGKILL. The agent alone waits for half of its timeout, and interactive shells ignore SIGTERM.
const TERM_GRACE: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Runs `agent`, which may be any agent.
pub(super) async fn around(
    spec: &RunSpec,
    cgroups: Option<&Cgroups>,
    agent: impl Future<Output = ProcessResult>,
) -> ProcessResult {
    let is_mount = matches!(&spec.runner, Runner::Ocf { kind, .. } if kind == "Filesystem");
    let Some(directory) = spec.parameters.get("directory").filter(|_| is_mount).map(Path::new) else {
        return agent.await;
    };
    let is_folder =
        || spec.parameters.get("device").and_then(|device| node::folders::mountpoint(resource_of(device)?)).is_some();
    match spec.operation {
        Operation::Start if is_folder() => {
            empty(directory).await;
            let ended = agent.await;
            return match Box::pin(files_and_store::mount(directory)).await {
                Ok(()) => ended,
                // The service would write to the bare mount point.
                Err(error) => {
                    let output = format!("ocf-exit-reason:{}", model::chain(&error));
                    ProcessResult { how: Termination::Exited(OCF_ERR_GENERIC), output, ..ended }
                }
            };
        }
        // From now on, the disk has the newer files.
        Operation::Start => drop(mount_points::forget(directory)),
        Operation::Stop => {
            // Release 0.4.0 left the originals below the mount.
            let hides_files =
                is_folder() && mount_points::record(directory).is_none() && mount_points::is_mounted(directory);
            let store = files_and_store::store_of(directory);
            let device = spec.parameters.get("device").filter(|_| is_folder()).map(Path::new);
            let has_store = device.is_some_and(|it| files_and_store::is_on(&store, it));
            let ended = tokio::select! {
                ended = agent => ended,
                never = end_holders(spec, cgroups, &store), if has_store => match never {},
                never = end_holders(spec, cgroups, directory) => match never {},
            };
            if let Some(device) = device
                && let Err(error) = Box::pin(files_and_store::release(directory, device)).await
            {
                tracing::warn!("{}", model::chain(&error));
            }
            if hides_files {
                empty(directory).await;
            }
            return ended;
        }
        Operation::Monitor | Operation::MigrateTo | Operation::MigrateFrom => {}
    }
    agent.await
}

/// Sets the files in the mount point of a folder aside.
pub(crate) async fn empty(directory: &Path) {
    match mount_points::set_aside(directory).await {
        Ok(Some(kept)) => tracing::info!("the files in the mount point {} were moved to {kept}", directory.display()),
        Ok(None) => {}
        Err(error) => tracing::warn!("{}", model::chain(&error)),
    }
}

/// The other resources of the service have stopped by now. What they have left may still be saving its data, and keeps
/// the time that the agent gives it.
async fn end_holders(spec: &RunSpec, cgroups: Option<&Cgroups>, directory: &Path) -> Infallible {
    // As the agent reads it.
    let is_forced = |value: &String| ["true", "safe", "yes", "on", "1"].contains(&value.to_lowercase().as_str());
    let may_force = spec.parameters.get("force_unmount").is_none_or(is_forced);
    let mut seen: BTreeMap<u32, Instant> = BTreeMap::new();
    loop {
        let path = directory.to_owned();
        for (pid, name) in off_loop(move || open_files::holders(&path)).await {
            if pid == 1 || pid == std::process::id() || cgroups.is_some_and(|all| all.has_process(&spec.instance, pid))
            {
                continue;
            }
            let (signal, action) = match seen.get(&pid) {
                None if may_force => (Some(Signal::TERM), "terminating it"),
                None => (None, "end it, or set force_unmount"),
                Some(since) if may_force && since.elapsed() >= TERM_GRACE => (Some(Signal::KILL), "killing it"),
                Some(_) => continue,
            };
            seen.insert(pid, Instant::now());
            let service = &spec.service;
            let resource = &spec.resource;
            let directory = directory.display();
            tracing::warn!("{service} {resource}: {} ({pid}) keeps {directory} busy; {action}", name.escape_debug());
            if let Some((pid, signal)) = Pid::from_raw(pid.cast_signed()).zip(signal) {
                // It may have ended meanwhile.
                let _ = kill_process(pid, signal);
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
