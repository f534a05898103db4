//! Notes what a deployment with `docker compose` has changed: its images, and what it newly uses of this node. ricci then
//! writes the images into cluster.conf, unless the review objects.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use management::setup::applications::project::Project;
use management::setup::applications::{InspectedProject, bound_to_node};
use model::conf::services::compose::Application;
use node::applications::compose::{self, ComposeRecord};
use node::folders::mount_points::SHARED_FILE_SYSTEMS;

use super::last_start::ProjectRecord;
use super::launch::Action;
use super::states::{ContainerObservation, State};
use super::{by_hand, docker_compose, images};

/// The first project that the cluster has run counts as reviewed.
async fn additions(application: &Application, project: &Project) -> BTreeSet<String> {
    let inner = project.paths().into_iter().filter(|it| Path::new(it).starts_with(&application.directory));
    let links =
        inner.map(|it| (it.clone(), machine::atomic_files::resolved(Path::new(it)).display().to_string())).collect();
    let used = bound_to_node(&InspectedProject {
        application: application.clone(),
        project: project.clone(),
        links,
        ..InspectedProject::default()
    });
    let mut memory = ProjectRecord::read(application);
    let directory = machine::atomic_files::resolved(Path::new(&application.directory));
    let mut added = &used - memory.reviewed.get_or_insert_with(|| used.clone());
    memory.write(application);
    added.retain(|it| !Path::new(it).starts_with(&directory));
    for path in added.clone().into_iter().filter(|it| it.starts_with('/')) {
        let kind =
            docker_compose::run("findmnt", &["-nfo", "FSTYPE", "--target", &path], docker_compose::QUERY_WAIT).await;
        if kind.is_ok_and(|ended| SHARED_FILE_SYSTEMS.contains(&ended.stdout.trim())) {
            added.remove(&path);
        }
    }
    added
}

pub(super) async fn examine(
    action: &Action<'_>,
    record: &mut ComposeRecord,
    all: &[ContainerObservation],
) -> Result<()> {
    let (application, Some(project)) = (action.application, &record.project) else { return Ok(()) };
    if record.additions.is_none() {
        record.additions = Some(additions(application, project).await);
    }
    record.deployed = None;
    if all.iter().any(|it| by_hand::is_replacement(it, record)) {
        return Ok(());
    }
    images::note_others(application, project)?;
    let is_ready = |it: &ContainerObservation| {
        !it.is_needed || matches!(it.state, State::Running | State::Healthy | State::Finished)
    };
    if compose::has_other_images(application) && !all.is_empty() && all.iter().all(is_ready) {
        record.deployed = Some(images::settle(application, project, &action.updates).await?);
    }
    Ok(())
}
