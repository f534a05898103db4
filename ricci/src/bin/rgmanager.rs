//! The resource group manager: runs the services of cluster.conf on this node as the cluster decides.
// SPDX-License-Identifier: MIT OR Apache-2.0

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use engine::ExitReason;
use machine::cgroup::Cgroups;
use node::conf::store::Paths;
use node::fencing::fence_agents::FenceAgents;
use node::secrets::Secrets;
use rgmanager::daemon::log;
use rgmanager::daemon::startup::{self, DaemonExit, Options, StartError};
use rgmanager::resources::file_system_check::{read_block, write_block};
use rgmanager::resources::paths::SystemPaths;

/// The loop runs on the main thread; these do the reading, writing and waiting beside it.
const WORKER_THREADS: usize = 2;
/// Time limit at exit for threads that still wait for corosync or a disk.
const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(2);
/// cluster.conf or the node must be changed before another start makes sense; the unit does not restart on it.
const EXIT_CONF_UNUSABLE: u8 = 6;
/// Makes the unit start a new daemon.
const EXIT_RESTART: u8 = 7;
/// For `--read-block`: the device is empty.
const EXIT_NO_BLOCK: u8 = 3;

/// Resource group manager: runs cluster services on this node.
#[derive(Parser)]
#[command(name = "rgmanager", version = release::VERSION)]
struct Arguments {
    /// Path of the control socket.
    #[arg(long, default_value = model::control_socket::SOCKET_PATH)]
    socket: PathBuf,
    /// Root directory of etc and var, for tests.
    #[arg(long, default_value = "/")]
    root: PathBuf,
    /// Parent cgroup (v2) of the services. Default: the cgroup of this daemon.
    #[arg(long)]
    cgroup: Option<PathBuf>,
    /// Do not use cgroups.
    #[arg(long, conflicts_with = "cgroup")]
    no_cgroup: bool,
    /// File that reboots the machine when `b` is written to it, for tests.
    #[arg(long, default_value = "/proc/sysrq-trigger")]
    sysrq: PathBuf,
    /// Highest protocol version to use with other members, for upgrade tests.
    #[arg(long, default_value_t = engine::PROTOCOL)]
    protocol: u8,
    /// Take over from a daemon that has ended for a reload, then leave the cluster. For the unit.
    #[arg(long)]
    leave: bool,
    /// Close the copy of the watchdog that systemd keeps, unless the node must reset. For the unit.
    #[arg(long, conflicts_with = "leave")]
    release_watchdog: bool,
    /// Record that systemd has killed a hung daemon. For the unit.
    #[arg(long, conflicts_with_all = ["leave", "release_watchdog"])]
    record_hang: bool,
    /// Read one block of a device. For the check of a file system.
    #[arg(long, hide = true)]
    read_block: Option<PathBuf>,
    /// Write one block to a new file. For the check of a file system.
    #[arg(long, hide = true)]
    write_block: Option<PathBuf>,
    /// Write one block to an existing file. For the check of a file system.
    #[arg(long, hide = true)]
    rewrite_block: Option<PathBuf>,
}

/// `None`: the arguments ask for no such test.
#[expect(clippy::print_stderr, reason = "the check reads the error, which does not belong in the log")]
fn test_block(arguments: &Arguments) -> Option<ExitCode> {
    let result = match (&arguments.read_block, &arguments.write_block, &arguments.rewrite_block) {
        (Some(device), ..) => read_block(device).map(|has_block| if has_block { 0 } else { EXIT_NO_BLOCK }),
        (_, Some(file), _) => write_block(file, true).map(|()| 0),
        (.., file) => write_block(file.as_ref()?, false).map(|()| 0),
    };
    Some(result.inspect_err(|error| eprintln!("{error}")).map_or(ExitCode::FAILURE, ExitCode::from))
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(code) = test_block(&arguments) {
        return code;
    }
    log::start();
    if arguments.record_hang {
        return record_hang(&arguments.socket);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(WORKER_THREADS).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!("cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    if arguments.release_watchdog {
        // systemd sets it for ExecStopPost=.
        let has_failed = std::env::var("SERVICE_RESULT").is_ok_and(|result| result != "success");
        runtime.block_on(startup::release_watchdog(&arguments.socket, has_failed));
        return ExitCode::SUCCESS;
    }
    tracing::info!("rgmanager {} starts", release::VERSION);
    let options = options(arguments);
    let ended = runtime.block_on(startup::run(options));
    runtime.shutdown_timeout(SHUTDOWN_PATIENCE);
    match ended {
        Ok(DaemonExit::Done(reason)) => tell_end(reason),
        Ok(DaemonExit::Stuck(services)) => {
            for service in services {
                tracing::error!(
                    "{service} did not stop, and this machine is shutting down: the other nodes will fence it"
                );
            }
            ExitCode::FAILURE
        }
        Err(error) => {
            tracing::error!("cannot start: {}", model::chain(&error));
            match error {
                StartError::NoConf { .. }
                | StartError::ConfNotText { .. }
                | StartError::ConfInvalid { .. }
                | StartError::Refused(_) => ExitCode::from(EXIT_CONF_UNUSABLE),
                _ => ExitCode::FAILURE,
            }
        }
    }
}

fn record_hang(socket: &Path) -> ExitCode {
    let recorded = startup::record_hang(socket).inspect_err(|error| tracing::error!("cannot record the hang: {error}"));
    recorded.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn options(arguments: Arguments) -> Options {
    let cgroups = match arguments.no_cgroup {
        true => Err("switched off (--no-cgroup)".to_owned()),
        false => open_cgroups(arguments.cgroup),
    };
    let mut paths = Paths::below(&arguments.root);
    // Always use the kernel's boot ID, regardless of the root directory.
    paths.boot_id = Paths::default().boot_id;
    let secrets = Secrets::beside(&paths.cluster_conf);
    // A different root means a test, with test addresses.
    let sets_addresses = arguments.root == Path::new("/");
    let ping = sets_addresses.then(|| PathBuf::from("/usr/bin/ping"));
    let fence_agents = FenceAgents::default().with_secrets(secrets.clone()).with_addresses(paths.corosync_dir());
    let unit_guards = arguments.root.join("etc/systemd/system");
    // An upgrade or a downgrade replaces the file of this program.
    let rgmanager = PathBuf::from(format!("/proc/{}/exe", std::process::id()));
    Options {
        paths,
        socket: arguments.socket,
        root: arguments.root,
        cgroups,
        places: SystemPaths { rgmanager, unit_guards, secrets, ping, sets_addresses, ..SystemPaths::default() },
        fence_agents,
        sysrq: arguments.sysrq,
        protocol: arguments.protocol,
        leaves: arguments.leave,
        // systemd sets it for ExecStopPost=.
        follows_reload: std::env::var("EXIT_STATUS").is_ok_and(|status| status.parse() == Ok(EXIT_RESTART)),
    }
}

fn open_cgroups(wanted: Option<PathBuf>) -> Result<Cgroups, String> {
    let root = wanted.or_else(Cgroups::default_root);
    let opened = match root {
        Some(root) => Cgroups::open(root).map_err(|error| error.to_string()),
        None => Err("no cgroup v2 is mounted".to_owned()),
    };
    opened.inspect_err(|why| {
        tracing::warn!("services run without cgroups ({why}); failures are detected only at the next check");
    })
}

fn tell_end(reason: ExitReason) -> ExitCode {
    match reason {
        ExitReason::Left => {
            tracing::info!("rgmanager has left the cluster");
            ExitCode::SUCCESS
        }
        ExitReason::Restart => {
            tracing::info!("rgmanager restarts; services keep running");
            ExitCode::from(EXIT_RESTART)
        }
        ExitReason::CorosyncLost { failed_to_stop } => {
            for service in failed_to_stop {
                tracing::error!("{service} did not stop and may still be running on this node");
            }
            tracing::error!("rgmanager stops because corosync stopped");
            ExitCode::FAILURE
        }
        ExitReason::ConfUnusable { findings } => {
            for finding in findings {
                let place = &finding.place;
                let text = &finding.text;
                let hint = &finding.hint;
                tracing::error!("cluster.conf, line {}, {}: {text}; {hint}", place.line, place.path);
            }
            ExitCode::from(EXIT_CONF_UNUSABLE)
        }
    }
}
