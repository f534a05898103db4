//! The actions of the resource agent `ocf:ricci:compose`. Only the start needs the files of the application, so a node
//! finds and stops its containers even without its storage.
//!
//! Docker restarts nothing, because it would do so on a node that no longer owns the service. The check repairs
//! containers instead, and corrects those that somebody has created by hand.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use model::conf::services::compose::Application;
use node::applications::compose::{self, ComposeRecord, Notice, Phase, SERVICE, uptime};
use node::applications::docker;

use super::budget::Budget;
use super::docker_compose::{self, QUERY_WAIT};
use super::last_start::ProjectRecord;
use super::launch::Action;
use super::states::{ContainerObservation, ExpectedService, State, expected, observe};
use super::{by_hand, deployment, images, repairs, store, trial, volumes};

const SUCCESS: u8 = 0;
const FAILED: u8 = 1;
const UNIMPLEMENTED: u8 = 3;
const NOT_INSTALLED: u8 = 5;
const NOT_CONFIGURED: u8 = 6;
const NOT_RUNNING: u8 = 7;

const DOCKER_WAIT: Duration = Duration::from_secs(240);
const TIMEOUT_DEFAULT_MS: u64 = 300_000;

/// Returns the exit code. The parameters are in the environment.
pub async fn run(action: &str) -> u8 {
    let value = |name: &str| std::env::var(format!("OCF_RESKEY_{name}")).ok();
    let timeout_ms =
        value("CRM_meta_timeout").and_then(|text| text.parse().ok()).filter(|ms| *ms > 0).unwrap_or(TIMEOUT_DEFAULT_MS);
    let (budget, is_overdue) = Budget::new(Duration::from_millis(timeout_ms));
    // Ends with the budget.
    tokio::spawn(async {
        if is_overdue.await {
            explain("Docker or the directory does not respond");
            std::process::exit(FAILED.into());
        }
    });
    let updates = value("updates").unwrap_or_default();
    let (code, reason) = match Application::read(value) {
        Err((parameter, why)) => (NOT_CONFIGURED, format!("{parameter}: {why}")),
        Ok(_) if matches!(action, "start" | "validate-all") && !docker::is_installed() => {
            (NOT_INSTALLED, "Docker with Compose 2 is not installed".to_owned())
        }
        Ok(application) => {
            match Box::pin(act(action, &Action { application: &application, budget: &budget, updates })).await {
                Ok(code) => return code,
                Err(error) => (FAILED, format!("{error:#}")),
            }
        }
    };
    explain(&reason);
    code
}

fn explain(reason: &str) {
    // The exit code still reports the failure.
    let _ = writeln!(std::io::stderr(), "ocf-exit-reason:{}", reason.replace('\n', " "));
}

async fn act(name: &str, action: &Action<'_>) -> Result<u8> {
    match (name, ComposeRecord::read(action.application)) {
        ("start", record) => Box::pin(start(action, record)).await.map(|()| SUCCESS),
        ("stop", record) => Box::pin(stop(action, record)).await.map(|()| SUCCESS),
        ("monitor", Some(record)) => Box::pin(monitor(action, record)).await.map(|()| SUCCESS),
        ("monitor", None) => probe(action.application).await.map(|()| NOT_RUNNING),
        ("remember", Some(record)) => {
            let all = observe(action.application, &record).await?;
            Box::pin(by_hand::remember(action.application, &record, &all)).await.map(|()| SUCCESS)
        }
        ("validate-all", _) => Ok(SUCCESS),
        _ => Ok(UNIMPLEMENTED),
    }
}

async fn start_docker(action: &Action<'_>) -> Result<()> {
    if docker::is_running() { Ok(()) } else { docker_compose::start_docker(action.budget.allow(DOCKER_WAIT)).await }
}

async fn start(action: &Action<'_>, record: Option<ComposeRecord>) -> Result<()> {
    start_docker(action).await?;
    if let Some(record) = record.filter(|record| !record.parts.is_empty()) {
        return Box::pin(monitor(action, record)).await;
    }
    let mut record = ComposeRecord::default();
    record.write(action.application)?;
    Box::pin(store::enter(action.application, action.budget)).await?;
    action.launch(&mut record).await
}

/// Fails only if containers still run.
async fn stop(action: &Action<'_>, record: Option<ComposeRecord>) -> Result<()> {
    let application = action.application;
    let record = record.unwrap_or_default();
    if docker::is_running() || docker::has_any_process() {
        start_docker(action).await?;
        let was_started = !record.parts.is_empty();
        if was_started {
            drop(by_hand::remember(application, &record, &observe(application, &record).await?).await);
            for (part, id) in &application.images {
                drop(images::restore_tag(application, part, id).await);
            }
        }
        let mut foreign = volumes::started_containers(application).await.unwrap_or_default();
        foreign.retain(|it| compose::is_by_hand(it) && it.has_unnamed_volume());
        action.take_down(&record).await?;
        if was_started {
            drop(action.store_volumes().await);
        } else if !foreign.is_empty()
            && let Err(error) = Box::pin(action.store_volumes_of(&foreign)).await
        {
            docker_compose::log(application, &format!("cannot store an unnamed volume: {error:#}")).await;
        }
    }
    Ok(ComposeRecord::remove(application)?)
}

/// Containers that the cluster did not start count as a failed resource, so that they are stopped and never adopted.
async fn probe(application: &Application) -> Result<()> {
    if docker::is_running()
        && let Some(found) = docker_compose::containers(application).await?.iter().find(|container| container.runs())
    {
        bail!("the container {} runs, but the cluster has not started it", found.name());
    }
    Ok(())
}

async fn monitor(action: &Action<'_>, mut record: ComposeRecord) -> Result<()> {
    let application = action.application;
    ensure!(!record.parts.is_empty(), "the start was interrupted");
    start_docker(action).await?;
    match record.phase {
        Phase::Removing => return action.launch(&mut record).await,
        Phase::Starting => return action.bring_up(&mut record).await,
        Phase::Running => {}
    }
    let before = record.clone();
    trial::check(application, &mut record).await;
    let mut all = observe(application, &record).await?;
    for seen in all.iter().filter(|seen| seen.details.restarts) {
        docker::forbid_restart(&seen.container.id).await?;
    }
    Box::pin(repairs::follow_restarts(application, &mut record, &all, action.budget)).await?;
    if Box::pin(correct(action, &mut record, &all)).await? {
        action.launch(&mut record).await?;
        all = observe(application, &record).await?;
    }
    if let Err(error) = Box::pin(deployment::examine(action, &mut record, &all)).await {
        docker_compose::log(application, &format!("{error:#}")).await;
    }
    record.notices = repairs::notices(application, &mut record, &all);
    let unstarted = all.iter().filter(|it| !it.has_started() && !it.is_needed && !compose::is_by_hand(&it.container));
    record.notices.extend(unstarted.map(|it| Notice::Failing { container: it.container.name().to_owned() }));
    if let Some(project) = &record.project {
        let used = all.iter().map(|it| (it.container.label(SERVICE).to_owned(), it.container.image_id.clone()));
        images::restore_names(application, project, &used.collect()).await;
    }
    let kept = record.project.as_ref().map(|project| project.kept()).unwrap_or_default();
    record.notices.extend(volumes::notices(application, &kept, &all).await.unwrap_or_default());
    let differences = trial::notices(&record, &all);
    record.notices.extend(differences);
    if let Some(why) = record.files.refusal.clone() {
        let has_last_run = ProjectRecord::read(application).config.is_some_and(|it| trial::missing_file(&it).is_none());
        record.notices.push(Notice::FilesRefused { why, has_last_run, is_timeout: record.files.is_timeout });
    }
    if !application.profiles.is_empty() {
        let names = ProjectRecord::read(application).withheld(application).join(",");
        record.notices.extend((!names.is_empty()).then_some(Notice::Withheld { names }));
    }
    if record != before {
        record.write(application)?;
    }
    Ok(())
}

/// Repairs single containers. Returns whether all must be created again.
async fn correct(action: &Action<'_>, record: &mut ComposeRecord, all: &[ContainerObservation]) -> Result<bool> {
    let application = action.application;
    let mut missing = expected(application, record);
    missing.retain(|ExpectedService { part: it, .. }| {
        it.replicas > 0 && !it.may_end && all.iter().all(|own| own.container.label(SERVICE) != it.name)
    });
    let is_replaced = all.iter().any(|seen| by_hand::is_replacement(seen, record));
    let others = all.iter().filter(|seen| compose::is_by_hand(&seen.container));
    let others = others.map(|seen| format!("{}/{}", seen.container.id, seen.has_started()));
    let now = Vec::from_iter(others.chain(missing.iter().map(|it| it.part.name.clone()))).join(" ");
    // The user's command may still be at work.
    if record.changing.replace(now.clone()).unwrap_or_default() != now {
        record.changed_at = if is_replaced { Some(uptime()) } else { record.changed_at };
        record.write(application)?;
        if let Err(error) = by_hand::remember(application, record, all).await {
            docker_compose::log(application, &format!("{error:#}")).await;
        }
        return Ok(false);
    }
    let is_at_work = !now.is_empty() && by_hand::is_at_work(application, record, all).await?;
    // If the directory is full, the user's containers keep serving the newest data.
    if is_replaced
        && !is_at_work
        && record.files.refusal.is_none()
        && by_hand::remember(application, record, all).await.is_ok()
    {
        docker_compose::log(application, "containers were created by hand; creating them again for the cluster").await;
        return Ok(true);
    }
    if now.is_empty() && images::is_outdated(application, all) {
        docker_compose::log(application, "cluster.conf names other images; creating the containers again").await;
        return Ok(true);
    }
    missing.sort_by_key(|it| !it.is_needed);
    for ExpectedService { part, is_needed } in missing.iter().filter(|_| !is_at_work) {
        if *is_needed {
            let cause = format!("the container of {} was removed", part.name);
            return repairs::count(application, record, &part.name, &cause).await.map(|()| true);
        }
        if repairs::may_recreate(application, record, part).await? {
            if all.is_empty() {
                return Ok(true);
            }
            drop(action.up(["--no-deps", &part.name], QUERY_WAIT).await);
        }
    }
    // A container that has never started waits for its dependencies.
    let is_unready = |it: &ContainerObservation| {
        !matches!(it.state, State::Healthy | State::Finished)
            && (it.state != State::Running || it.part.as_ref().is_some_and(|it| it.is_awaited))
    };
    for seen in all {
        let Some(part) = &seen.part else { continue };
        let mut dependencies =
            all.iter().filter(|it| part.dependencies.iter().any(|name| name == it.container.label(SERVICE)));
        if seen.has_started() || !(is_at_work || dependencies.any(is_unready)) {
            repairs::repair(application, record, seen, action.budget).await?;
        }
    }
    Ok(false)
}
