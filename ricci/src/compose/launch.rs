//! Creates the containers of an application from its present files, and waits for them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use management::setup::applications::project::managed;
use node::compose::{self, Expected, Record};
use node::docker;
use shared::conf::compose::Application;

use super::states::{State, observe};
use super::tool::{self, Resolved};
use super::{images, volumes};

/// Compose gives up if a container that another one waits for fails once.
const UP_TRIES: u32 = 3;
/// Many containers exit until their database is ready, and rely on Docker to start them again.
const RESTARTS_MAX: u32 = 10;
/// As in Docker, the pause before a restart begins with this and doubles.
const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// A database that recovers after a power cut can fail its health check for a while.
const UNHEALTHY_WAIT: Duration = Duration::from_secs(60);
/// Docker has no way to wait for several containers at once.
const POLL: Duration = Duration::from_millis(100);

pub(super) fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

/// Replaces all containers. Saves what the checks can expect in the record.
pub(super) async fn launch(application: &Application, record: &mut Record, deadline: Instant) -> Result<()> {
    let Resolved { config, mut project, .. } = tool::resolve(application, &[]).await?;
    ensure!(!project.parts.is_empty(), "the Compose file has no service for these profiles");
    let names = images::choose(application, &mut project).await?;
    tool::remove_containers(application, left(deadline) / 2).await?;
    let mut kept = project.kept();
    for volume in &mut kept {
        volume.name = volumes::provide(application, volume).await?;
    }
    record.parts = project
        .parts
        .iter()
        .map(|it| (it.name.clone(), Expected { replicas: it.replicas, may_end: it.may_end }))
        .collect();
    record.changing = None;
    record.write(application)?;
    compose::write_note(application, "json", &managed(config, &names, &kept).to_string())?;
    let file = compose::note(application, "json").display().to_string();
    let mut words = vec!["--project-directory", &application.directory, "--file", &file];
    let env_files = Vec::from_iter(
        application
            .env_files
            .iter()
            .map(|it| std::path::Path::new(&application.directory).join(it).display().to_string()),
    );
    words.extend(env_files.iter().flat_map(|file| ["--env-file", file]));
    words.extend(["up", "--detach", "--pull", "never", "--no-build"]);
    let mut result = Ok(());
    for _ in 0..UP_TRIES {
        result = tool::on_containers(application, &words, left(deadline)).await;
        if !result.as_ref().is_err_and(|error| error.to_string().contains("dependency failed")) {
            break;
        }
    }
    result
}

/// Returns when every container runs, is healthy, or has done its job. `up --wait` would refuse the last.
pub(super) async fn wait_ready(application: &Application, record: &Record, deadline: Instant) -> Result<()> {
    // For each container: its restarts, and since when it is not in order.
    let mut troubles: BTreeMap<String, (u32, Option<Instant>)> = BTreeMap::new();
    loop {
        let all = observe(application, record).await?;
        let pending = Vec::from_iter(
            all.iter().filter(|it| matches!(it.state, State::Starting | State::Unhealthy | State::Failed)),
        );
        for seen in pending.iter().filter(|seen| seen.state != State::Starting) {
            let (restarts, since) = troubles.entry(seen.container.id.clone()).or_default();
            let lasts = since.get_or_insert_with(Instant::now).elapsed();
            if *restarts >= RESTARTS_MAX || (seen.state == State::Unhealthy && lasts >= UNHEALTHY_WAIT) {
                bail!("{}", seen.describe().await);
            }
            if seen.state == State::Failed && lasts >= RESTART_PAUSE * 2_u32.pow((*restarts).min(6)) {
                (*restarts, *since) = (*restarts + 1, None);
                docker::restart(&seen.container.id).await?;
            }
        }
        match pending.first() {
            None => return Ok(()),
            Some(seen) if left(deadline).is_zero() => bail!("{}", seen.describe().await),
            Some(_) => tokio::time::sleep(POLL).await,
        }
    }
}
