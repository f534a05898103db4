//! This node's part in a take-over from Pacemaker or keepalived, and in the hand-back (`imports::take_over`). Runs only
//! fixed commands.
//!
//! This folder also reads the files of Heartbeat and Pacemaker for an import.

pub(crate) mod heartbeat_files;
mod pacemaker;
pub(crate) mod pacemaker_files;
mod record;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use imports::take_over::{PacemakerForecast, TakeOverFacts, TakeOverRecord, TakeOverStep};
use machine::atomic_files::{self, off_loop};
use machine::systemd::systemctl;
use management::wire::api::{CheckConf, StorageStepResult};
use model::adoption::{Adoption, AdoptionForecast};
use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::ids::Time;
use model::sentence;
use model::sentence::Text;
use node::corosync::identity;
use node::fencing::sbd;
use node::take_over::TakeOverMarker;
use rgmanager::resources::without_cluster;
use serde::Serialize;

use self::record::TakeOverStore;
use super::app::App;
use crate::cluster::conf;
use crate::host::programs::{QUERY_WAIT, query, run, run_systemctl};
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

type AppState = State<Arc<App>>;

/// The other members wait 30 s for a daemon that restarts.
const RELEASE_LIMIT: Duration = Duration::from_secs(15);
const CONTINUE_TIMER: &str = "keepalived-continue.timer";
const POLL: Duration = Duration::from_millis(100);

/// The text of another cluster manager's file.
fn text_of(path: &Path, bytes: &[u8]) -> Result<String, ApiError> {
    imports::decode(bytes).map_err(|_| {
        ApiError::refused(sentence!(
            "the file {path} contains NUL bytes, as in UTF-32 or in UTF-16 without a byte order mark; save it as UTF-8",
            path = path.to_string_lossy()
        ))
    })
}

pub(super) async fn ask_pacemaker(State(app): AppState) -> Result<Json<PacemakerForecast>, ApiError> {
    pacemaker::forecast(&app.options.run_dir).await.map(Json)
}

pub(super) async fn record(State(app): AppState) -> Result<Json<TakeOverRecord>, ApiError> {
    Ok(Json(TakeOverRecord { text: TakeOverStore::of(&app).text()? }))
}

pub(super) async fn inspect(
    State(app): AppState,
    JsonBody(CheckConf { text, .. }): JsonBody<CheckConf>,
) -> Result<Json<TakeOverFacts>, ApiError> {
    let conf = accept(&text)?;
    let mut facts = TakeOverFacts { runs_pacemaker: is_active("pacemaker").await?, ..TakeOverFacts::default() };
    if facts.runs_pacemaker {
        let corosync_conf = app.options.corosync_dir.join("corosync.conf");
        facts.obstacles.extend(corosync_obstacle(&app.hostname, &conf, &corosync_conf).await);
        if off_loop(sbd::daemon).await.is_running {
            let text = format!("sbd runs on {} and needs Pacemaker; replace it with other fencing first", app.hostname);
            facts.obstacles.push(text.into());
        }
    }
    for (resource, step) in Box::pin(without_cluster::probe(&conf)).await {
        match step.failure {
            None => facts.running.extend([resource]),
            // Not running, or not installed.
            Some(failure) if matches!(failure.code, Some(7 | 5)) => {}
            Some(failure) => facts.uncertain.extend([(resource, failure.text())]),
        }
    }
    Ok(Json(facts))
}

pub(super) async fn forecast(JsonBody(adoption): JsonBody<Adoption>) -> Result<Json<AdoptionForecast>, ApiError> {
    accept(&adoption.text)?;
    let forecast = off_loop(move || engine::forecast_adoption(&adoption)).await;
    forecast.map(Json).ok_or_else(|| ApiError::refused("no cluster can be formed with this cluster.conf"))
}

fn accept(text: &str) -> Result<Conf, ApiError> {
    conf::check_length(text)?;
    model::conf::load(text).accept().map_err(ApiError::findings)
}

pub(super) async fn step(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(step): JsonBody<TakeOverStep>,
) -> Result<Json<StorageStepResult>, ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    let done = Box::pin(perform(&app, step)).await?;
    tracing::info!(who = %manager, "take-over: {done}");
    Ok(Json(StorageStepResult { text: done.into() }))
}

async fn perform(app: &App, step: TakeOverStep) -> Result<&'static str, ApiError> {
    let record = TakeOverStore::of(app);
    Ok(match step {
        TakeOverStep::Prepare { text } => {
            accept(&text)?;
            record.begin(&text, pacemaker::is_enabled().await?)?;
            "cluster.conf is written"
        }
        TakeOverStep::BeginMaintenance => {
            pacemaker::set_maintenance(true).await?;
            "Pacemaker is in maintenance mode"
        }
        TakeOverStep::StopPacemaker => {
            record.require()?;
            let is_running = is_active("pacemaker").await?;
            if is_running {
                write_json(&TakeOverMarker::Attributes.path(&app.options.socket), &pacemaker::attributes().await?)?;
            }
            pacemaker::stop(is_running).await?;
            "Pacemaker is stopped"
        }
        TakeOverStep::StartRgmanager => {
            record.require()?;
            start_rgmanager(app).await?;
            "rgmanager is started"
        }
        TakeOverStep::ReleaseServices => {
            release_services(app, &record).await?;
            "rgmanager is stopped; the services keep running"
        }
        TakeOverStep::StartPacemaker => {
            if is_active("rgmanager").await? {
                return Err(ApiError::refused("rgmanager is still running"));
            }
            atomic_files::remove(&TakeOverMarker::Attributes.path(&app.options.socket))?;
            record.restore()?;
            pacemaker::start(record.was_enabled()).await?;
            "Pacemaker is started"
        }
        TakeOverStep::Reprobe => {
            pacemaker::reprobe(&record.attributes()?).await?;
            "Pacemaker has probed all resources"
        }
        TakeOverStep::EndMaintenance => {
            pacemaker::set_maintenance(false).await?;
            "Pacemaker manages the resources"
        }
        TakeOverStep::DeleteRecord => {
            record.delete()?;
            "the hand-back is complete"
        }
        TakeOverStep::PauseKeepalived => {
            pause_keepalived().await?;
            "keepalived is paused"
        }
        TakeOverStep::ContinueKeepalived => {
            signal_keepalived("CONT").await?;
            systemctl::run(&["stop", CONTINUE_TIMER], QUERY_WAIT).await?;
            "keepalived continues"
        }
        TakeOverStep::EndKeepalived => {
            // While they are paused, its children cannot react to the end of their parent.
            signal_keepalived("KILL").await?;
            run_systemctl(&["disable", "--now", "keepalived"]).await?;
            systemctl::run(&["reset-failed", "keepalived"], QUERY_WAIT).await?;
            systemctl::run(&["stop", CONTINUE_TIMER], QUERY_WAIT).await?;
            "keepalived is stopped and disabled"
        }
    })
}

/// Why the running corosync cannot be used with this configuration; `None` if it can.
async fn corosync_obstacle(node: &str, conf: &Conf, corosync_conf: &Path) -> Option<Text> {
    let (local, running) = match identity::ask().await {
        Ok(answer) => answer,
        Err(error) => return Some(model::chain(&error).into()),
    };
    let difference = identity::difference(conf, &running, local)?;
    Some(difference.alarm(node, (conf, &running), corosync_conf, Time(0)).cause.into())
}

fn write_json(path: &Path, content: &impl Serialize) -> Result<(), ApiError> {
    let bytes = serde_json::to_vec(content).map_err(|error| ApiError::refused(error.to_string()))?;
    Ok(atomic_files::write_atomic(path, &bytes, 0o600)?)
}

/// Also true while the unit starts or stops.
async fn is_active(unit: &str) -> Result<bool, ApiError> {
    Ok(!matches!(systemctl::run(&["is-active", unit], QUERY_WAIT).await?.stdout.trim(), "inactive" | "failed"))
}

async fn start_rgmanager(app: &App) -> Result<(), ApiError> {
    atomic_files::remove(&TakeOverMarker::Release.path(&app.options.socket))?;
    if !is_active("rgmanager").await? {
        atomic_files::write_atomic(&TakeOverMarker::AwaitAllNodes.path(&app.options.socket), b"", 0o600)?;
    }
    run_systemctl(&["enable", "--now", "rgmanager"]).await
}

/// Replaces the daemon with one that exits at once.
async fn release_services(app: &App, record: &TakeOverStore) -> Result<(), ApiError> {
    if is_active("rgmanager").await? {
        record.require()?;
        if let Ok(Reply::Attributes { attributes }) = app.rgmanager.ask(&SocketRequest::Attributes, RELEASE_LIMIT).await
        {
            write_json(&record.attributes_path(), &attributes)?;
        }
        atomic_files::write_atomic(&TakeOverMarker::Release.path(&app.options.socket), b"", 0o600)?;
        run_systemctl(&["reload", "rgmanager"]).await?;
        let deadline = tokio::time::Instant::now() + RELEASE_LIMIT;
        while is_active("rgmanager").await? {
            if tokio::time::Instant::now() > deadline {
                return Err(ApiError::refused("rgmanager did not exit; see: journalctl -u rgmanager"));
            }
            tokio::time::sleep(POLL).await;
        }
    }
    run_systemctl(&["disable", "rgmanager"]).await
}

/// systemd ends the pause, so that it also ends if the client or ricci has gone.
async fn pause_keepalived() -> Result<(), ApiError> {
    if is_active("keepalived").await? {
        systemctl::run(&["stop", CONTINUE_TIMER], QUERY_WAIT).await?;
        let unit = format!("--unit={CONTINUE_TIMER}");
        let delay = format!("--on-active={}", calls::KEEPALIVED_PAUSE_S);
        let timer = [unit.as_str(), &delay, "--timer-property=AccuracySec=1s", "--collect"];
        run("systemd-run", &[&timer[..], &[systemctl::NAME, "kill", "--signal", "CONT", "keepalived"]].concat())
            .await?;
    }
    signal_keepalived("STOP").await
}

async fn signal_keepalived(signal: &str) -> Result<(), ApiError> {
    if is_active("keepalived").await? {
        return run_systemctl(&["kill", "--signal", signal, "keepalived"]).await;
    }
    if query("pidof", &["keepalived"]).await?.is_success() {
        return Err(ApiError::refused("keepalived runs, but not as the unit keepalived.service"));
    }
    Ok(())
}
