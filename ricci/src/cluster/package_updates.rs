//! Updates the packages of this node, if its administrator allows that.
//!
//! An update may restart ricci, so it runs as a daemon of its own, `ricci update-packages`, and leaves its result in a
//! file. It is never killed: an interrupted package manager leaves packages half installed.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use machine::atomic_files::{self, FileError};
use machine::packages::{self, PackageManager};
use machine::process::detach::{self, Start};
use management::wire::packages::{NodePackages, PackageUpdate, PackageUpdateState, UpdatePackages};
use model::sentence;

use crate::app::App;
use crate::control_socket::Rgmanager;
use crate::host::Host;
use crate::host::log::last_lines;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::options::{Options, Switch};

const ID_MAX: usize = 100;
const SOCKET_WAIT: Duration = Duration::from_secs(10);
/// How much of the output explains a failure.
const OUTPUT_LINES: usize = 4;
const OUTPUT_MAX_CHARS: usize = 1000;

/// Held from the record of a new update until its process exists.
static STARTING: Mutex<()> = Mutex::new(());

fn record_file(options: &Options) -> PathBuf {
    options.state_dir.join("package-update.json")
}

fn pid_file(options: &Options) -> PathBuf {
    options.run_dir.join("package-update.pid")
}

fn log_file(options: &Options) -> PathBuf {
    options.log_dir.join("package-update.log")
}

/// A corrupt record is dropped, since it holds only the last request.
fn load(options: &Options) -> Result<Option<PackageUpdate>, FileError> {
    Ok(atomic_files::read(&record_file(options))?.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

fn store(options: &Options, update: &PackageUpdate) -> Result<(), FileError> {
    let path = record_file(options);
    let bytes = serde_json::to_vec_pretty(update);
    let bytes = bytes.map_err(|error| FileError { doing: "encode", path: path.clone(), source: error.into() })?;
    atomic_files::write_atomic(&path, &bytes, 0o600)
}

fn report(options: &Options) -> Result<NodePackages, FileError> {
    // The process saves its result before it exits, so it is looked for first.
    let is_running = detach::find(&pid_file(options)).is_some();
    let mut update = load(options)?;
    if let Some(update) = update.as_mut().filter(|update| update.state == PackageUpdateState::Running && !is_running) {
        update.state = PackageUpdateState::Interrupted;
    }
    let manager = PackageManager::find().map(|manager| manager.name.to_owned());
    Ok(NodePackages { allowed: options.package_updates == Switch::On, manager, update })
}

pub(crate) async fn state(State(app): State<Arc<App>>) -> Result<Json<NodePackages>, ApiError> {
    let read = move || {
        let _starting = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        report(&app.options)
    };
    Ok(Json(atomic_files::off_loop(read).await?))
}

pub(crate) async fn update(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(UpdatePackages { id }): JsonBody<UpdatePackages>,
) -> Result<StatusCode, ApiError> {
    if !(1..=ID_MAX).contains(&id.len()) {
        return Err(ApiError::bad_request(format!("the id must have 1 to {ID_MAX} bytes")));
    }
    atomic_files::off_loop(move || begin(&app, id, &manager)).await?;
    Ok(StatusCode::ACCEPTED)
}

fn begin(app: &App, id: String, manager: &Manager) -> Result<(), ApiError> {
    let _starting = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    let options = &app.options;
    let packages = report(options)?;
    if let Some(refusal) = packages.refusal(&app.hostname) {
        return Err(ApiError::refused(refusal));
    }
    match packages.update.map(|last| (last.state, last.id == id)) {
        Some((PackageUpdateState::Running | PackageUpdateState::Done, true)) => return Ok(()),
        Some((PackageUpdateState::Running, false)) => {
            let node = &app.hostname;
            let text = sentence!("another package update is running on {node}; wait until it finishes", node);
            return Err(ApiError::refused(text));
        }
        _ => {}
    }
    store(options, &PackageUpdate { id, state: PackageUpdateState::Running, output: String::new() })?;
    let state_dir = options.state_dir.display().to_string();
    let log_dir = options.log_dir.display().to_string();
    let init = if matches!(app.host, Host::Systemd(_)) { "systemd" } else { "direct" };
    let rgmanager = options.rgmanager().display().to_string();
    let socket = options.socket.display().to_string();
    detach::start(&Start {
        program: Path::new("/proc/self/exe"),
        arguments: &["update-packages"],
        environment: &[
            ("RICCI_PACKAGE_UPDATES", "on"),
            ("RICCI_STATE_DIR", state_dir.as_str()),
            ("RICCI_LOG_DIR", log_dir.as_str()),
            ("RICCI_INIT", init),
            ("RICCI_SOCKET", socket.as_str()),
            ("RICCI_RGMANAGER", rgmanager.as_str()),
        ],
        pid_file: &pid_file(options),
        log_file: &log_file(options),
    })?;
    tracing::info!(origin = %manager, "package update started");
    Ok(())
}

/// Runs the update that `serve` has recorded, and saves its result. Its output is the log file.
pub async fn run_package_update(options: &Options) -> anyhow::Result<()> {
    let recorded = load(options)?.filter(|update| update.state == PackageUpdateState::Running);
    let (Some(mut update), Some(manager), Switch::On) = (recorded, PackageManager::find(), options.package_updates)
    else {
        anyhow::bail!("no package update was requested");
    };
    // ricci's own umask would make the files of package scripts unreadable.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    (update.state, update.output) = match run_commands(options, manager).await {
        Ok(()) => (PackageUpdateState::Done, String::new()),
        Err(why) => {
            let lines = last_lines(&log_file(options), OUTPUT_LINES).join(" | ");
            let output = without_credentials(&format!("{why}: {lines}"));
            (PackageUpdateState::Failed, output.chars().take(OUTPUT_MAX_CHARS).collect())
        }
    };
    Ok(store(options, &update)?)
}

async fn run_commands(options: &Options, manager: &PackageManager) -> Result<(), String> {
    manager.update_all()?;
    // The package leaves the previous rgmanager running. An earlier, failed update may have installed it.
    let daemon = Rgmanager::at(options.socket.clone());
    let installed = options.rgmanager();
    let is_outdated = daemon.replaced_program(&installed, SOCKET_WAIT).await.is_some();
    if is_outdated && matches!(Host::new(options), Host::Systemd(_)) {
        packages::restart_after_update("rgmanager.service")?;
    }
    Ok(())
}

/// The address of a repository can contain a password.
fn without_credentials(text: &str) -> String {
    let masked = text.split(' ').map(|word| match (word.split_once("://"), word.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://{host}"),
        _ => word.to_owned(),
    });
    masked.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_of_repositories_are_removed_from_the_output() {
        assert_eq!(
            without_credentials("Curl error (6) for https://anna:p@ss@mirror.example/repomd.xml in getty@tty1"),
            "Curl error (6) for https://mirror.example/repomd.xml in getty@tty1"
        );
    }
}
