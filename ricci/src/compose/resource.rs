//! The actions of the resource agent `ocf:ricci:compose`. Only the start needs the files of the application, so a node
//! finds and stops its containers even without its storage.
//!
//! Docker restarts nothing, because it would do so on a node that no longer owns the service. The check repairs
//! containers instead, and corrects those that somebody has created by hand.

use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use node::compose::{self, Record, SERVICE};
use node::docker::{self, Container};
use shared::conf::compose::Application;

use super::launch::{launch, left, wait_ready};
use super::states::{Seen, State, observe};
use super::{images, tool};

const SUCCESS: u8 = 0;
const FAILED: u8 = 1;
const UNIMPLEMENTED: u8 = 3;
const NOT_INSTALLED: u8 = 5;
const NOT_CONFIGURED: u8 = 6;
const NOT_RUNNING: u8 = 7;

/// The time in which `max_repairs` count.
pub(crate) const REPAIRS_WINDOW_S: u64 = 600;
const TIMEOUT_DEFAULT_MS: u64 = 300_000;

/// Returns the exit code. The parameters are in the environment.
pub async fn run(action: &str) -> u8 {
    let value = |name: &str| std::env::var(format!("OCF_RESKEY_{name}")).ok();
    let timeout_ms =
        value("CRM_meta_timeout").and_then(|text| text.parse().ok()).filter(|ms| *ms > 0).unwrap_or(TIMEOUT_DEFAULT_MS);
    // The rest is for the message, or for killing what did not stop.
    let deadline = Instant::now() + Duration::from_millis(timeout_ms / 10 * 8);
    let (code, reason) = match Application::read(value) {
        Err((parameter, why)) => (NOT_CONFIGURED, format!("{parameter}: {why}")),
        Ok(_) if matches!(action, "start" | "validate-all") && !docker::is_installed() => {
            (NOT_INSTALLED, "Docker with Compose 2 is not installed".to_owned())
        }
        Ok(application) => match act(action, &application, deadline).await {
            Ok(code) => return code,
            Err(error) => (FAILED, format!("{error:#}")),
        },
    };
    // The exit code still reports the failure.
    let _ = writeln!(std::io::stderr(), "ocf-exit-reason:{}", reason.replace('\n', " "));
    code
}

async fn act(action: &str, application: &Application, deadline: Instant) -> Result<u8> {
    match (action, Record::read(application)) {
        ("start", record) => start(application, record, deadline).await.map(|()| SUCCESS),
        ("stop", record) => stop(application, record.is_some(), deadline).await.map(|()| SUCCESS),
        ("monitor", Some(record)) => monitor(application, record, deadline).await.map(|()| SUCCESS),
        ("monitor", None) => probe(application).await.map(|()| NOT_RUNNING),
        ("validate-all", _) => Ok(SUCCESS),
        _ => Ok(UNIMPLEMENTED),
    }
}

async fn start(application: &Application, record: Option<Record>, deadline: Instant) -> Result<()> {
    tool::start_docker(left(deadline)).await?;
    if let Some(record) = record.filter(|record| !record.parts.is_empty()) {
        return monitor(application, record, deadline).await;
    }
    let mut record = Record::default();
    record.write(application)?;
    launch(application, &mut record, deadline).await?;
    wait_ready(application, &record, deadline).await
}

async fn stop(application: &Application, was_started: bool, deadline: Instant) -> Result<()> {
    if docker::is_running() || docker::has_any_process() {
        tool::start_docker(left(deadline)).await?;
        // Their images may have migrated the data since the last check.
        if was_started {
            let all = tool::containers(application).await?;
            drop(images::adopt(application, &Vec::from_iter(all.iter().filter(|it| is_replacement(it)))).await);
        }
        tool::remove_containers(application, left(deadline)).await?;
    }
    Ok(Record::remove(application)?)
}

/// Containers that the cluster did not start count as a failed resource, so that they are stopped and never adopted.
async fn probe(application: &Application) -> Result<()> {
    if docker::is_running()
        && let Some(found) = tool::containers(application).await?.iter().find(|container| container.runs())
    {
        bail!("the container {} runs, but the cluster has not started it", found.name());
    }
    Ok(())
}

fn is_replacement(container: &Container) -> bool {
    compose::is_by_hand(container) && !compose::is_one_off(container)
}

async fn monitor(application: &Application, mut record: Record, deadline: Instant) -> Result<()> {
    ensure!(!record.parts.is_empty(), "the start was interrupted");
    tool::start_docker(left(deadline)).await?;
    let all = observe(application, &record).await?;
    for seen in all.iter().filter(|seen| seen.details.restarts) {
        docker::forbid_restart(&seen.container.id).await?;
    }
    let by_hand = Vec::from_iter(all.iter().map(|seen| &seen.container).filter(|it| is_replacement(it)));
    let is_missing = |name: &str| all.iter().all(|seen| seen.container.label(SERVICE) != name);
    let missing = record
        .parts
        .iter()
        .find(|(name, it)| it.replicas > 0 && !it.may_end && is_missing(name))
        .map(|(name, _)| name.clone());
    if by_hand.is_empty() && missing.is_none() {
        return repair(application, record, &all).await;
    }
    images::adopt(application, &by_hand).await?;
    // The user's command may still be at work.
    let now =
        Some(Vec::from_iter(all.iter().map(|seen| format!("{} {}", seen.container.id, seen.details.state))).join(" "));
    if record.changing != now {
        return Ok(Record { changing: now, ..record }.write(application)?);
    }
    match missing.filter(|_| by_hand.is_empty()) {
        Some(name) => {
            count_repair(application, &mut record, &name, &format!("the container of {name} was removed")).await?
        }
        None => tell(application, "containers were created by hand; creating them again for the cluster").await,
    }
    launch(application, &mut record, deadline).await
}

async fn repair(application: &Application, mut record: Record, all: &[Seen]) -> Result<()> {
    if record.changing.take().is_some() {
        record.write(application)?;
    }
    for seen in all.iter().filter(|seen| matches!(seen.state, State::Failed | State::Unhealthy)) {
        count_repair(application, &mut record, seen.container.name(), &seen.describe().await).await?;
        // The next check counts it again.
        if let Err(error) = docker::restart(&seen.container.id).await {
            tell(application, &error.to_string()).await;
        }
    }
    Ok(())
}

pub(crate) fn uptime_s() -> u64 {
    rustix::system::sysinfo().uptime.try_into().unwrap_or_default()
}

/// Fails with the cause if the container has used up its repairs.
async fn count_repair(application: &Application, record: &mut Record, name: &str, cause: &str) -> Result<()> {
    let now_s = uptime_s();
    record.repairs.retain(|(_, at_s)| now_s.saturating_sub(*at_s) < REPAIRS_WINDOW_S);
    let count = record.repairs.iter().filter(|(other, _)| other == name).count();
    ensure!(u32::try_from(count).is_ok_and(|count| count < application.max_repairs), "{cause}, after {count} repairs");
    record.repairs.push((name.to_owned(), now_s));
    record.write(application)?;
    tell(application, &format!("{cause}; starting it again")).await;
    Ok(())
}

/// rgmanager logs the output of an agent only if it fails.
async fn tell(application: &Application, text: &str) {
    let line = format!("{}: {text}", application.project);
    drop(tool::run("logger", &["-t", "compose", "-p", "daemon.warning", "--", &line], Duration::from_secs(5)).await);
}
