//! Follows containers that somebody has created with `docker compose` on the owner. Their images, files and volumes count
//! from then on. They are created again for the cluster, but not while they or a job are still at work.

use std::time::Duration;

use anyhow::Result;
use model::conf::services::compose::Application;
use node::applications::compose::{self, ComposeRecord, SERVICE};

use super::last_start::ProjectRecord;
use super::states::{ContainerObservation, State};
use super::trial::PreparedProject;
use super::{docker_compose, images, volumes};

/// For a container that does not listen on the ports of its image, and publishes none. It may be a worker.
const UNSURE_WAIT: Duration = Duration::from_secs(600);

/// It stands for a container of the cluster. Tools and jobs are left alone.
pub(super) fn is_replacement(seen: &ContainerObservation, record: &ComposeRecord) -> bool {
    compose::is_by_hand(&seen.container)
        && match &seen.part {
            Some(part) => seen.is_needed || !part.may_end,
            None => record.files.services.contains(seen.container.label(SERVICE)),
        }
}

/// Notes in the data folder what clients have seen, so that no node returns to what ran before.
pub(super) async fn remember(
    application: &Application,
    record: &ComposeRecord,
    all: &[ContainerObservation],
) -> Result<()> {
    let own = all.iter().filter(|it| compose::is_by_hand(&it.container) && it.has_started());
    let own = Vec::from_iter(own.filter(|it| !application.skip.iter().any(|name| name == it.container.label(SERVICE))));
    let mut project = record.project.clone().unwrap_or_default();
    let adopted = images::adopt(application, &Vec::from_iter(own.iter().map(|it| &it.container))).await;
    if own.iter().any(|it| it.part.is_some() || is_replacement(it, record)) {
        let present = PreparedProject::of_files(application).await.ok();
        let mut memory = ProjectRecord::read(application);
        memory.config = present.as_ref().map(|it| it.config.clone());
        memory.names.extend(own.iter().map(|it| (it.container.label(SERVICE).to_owned(), it.details.image.clone())));
        memory.write(application);
        project = present.map_or(project, |it| it.project);
        images::note_others(application, &project)?;
    }
    volumes::note_newer(application, &project.kept(), true).await.and(adopted)
}

/// Whether a restart would interrupt a migration, a job, or the user's command.
pub(super) async fn is_at_work(
    application: &Application,
    record: &ComposeRecord,
    all: &[ContainerObservation],
) -> Result<bool> {
    let stops: Duration = all.iter().filter(|it| it.details.runs()).map(|it| it.details.stop_grace).sum();
    let is_busy = |seen: &ContainerObservation| match &seen.part {
        // Compose starts it when the former container has stopped.
        _ if !seen.has_started() => record.age() < stops,
        _ if !is_replacement(seen, record) => seen.details.runs(),
        Some(part) if seen.state == State::Running && part.ports.is_empty() && record.age() > UNSURE_WAIT => false,
        _ => seen.is_warming_up(record),
    };
    let has_job = docker_compose::containers(application).await?.iter().any(|it| compose::is_one_off(it) && it.runs());
    let is_young = record.age() < application.start_wait();
    Ok(has_job || (is_young && all.iter().filter(|it| compose::is_by_hand(&it.container)).any(is_busy)))
}
