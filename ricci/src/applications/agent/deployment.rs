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

/// Fills in `additions` and `deployed` of the record, from the containers that a check has seen.
pub(super) async fn examine(
    action: &Action<'_>,
    record: &mut ComposeRecord,
    containers: &[ContainerObservation],
) -> Result<()> {
    let application = action.application;
    let Some(project) = &record.project else { return Ok(()) };
    if record.additions.is_none() {
        record.additions = Some(unreviewed_uses(application, project).await);
    }
    record.deployed = None;
    // The images of containers that somebody has created by hand count only after the cluster has taken them over.
    if containers.iter().any(|it| by_hand::is_replacement(it, record)) {
        return Ok(());
    }
    images::note_others(application, project)?;
    let is_ready = |it: &ContainerObservation| {
        !it.is_needed || matches!(it.state, State::Running | State::Healthy | State::Finished)
    };
    if compose::has_other_images(application) && !containers.is_empty() && containers.iter().all(is_ready) {
        record.deployed = Some(images::settle(application, project, &action.updates).await?);
    }
    Ok(())
}

/// What the project has begun to use of this node since its review, and would lose in a failover.
async fn unreviewed_uses(application: &Application, project: &Project) -> BTreeSet<String> {
    let used = uses_of_node(application, project);
    let reviewed = load_or_save_reviewed(application, &used);
    let directory = machine::atomic_files::resolved(Path::new(&application.directory));
    let mut unreviewed = BTreeSet::new();
    for name in used.difference(&reviewed) {
        let follows_service = Path::new(name).starts_with(&directory) || is_on_shared_file_system(name).await;
        if !follows_service {
            unreviewed.insert(name.clone());
        }
    }
    unreviewed
}

/// The paths and other objects of this node that the project uses. A symbolic link can lead out of its directory.
fn uses_of_node(application: &Application, project: &Project) -> BTreeSet<String> {
    let inner = project.paths().into_iter().filter(|it| Path::new(it).starts_with(&application.directory));
    let links =
        inner.map(|it| (it.clone(), machine::atomic_files::resolved(Path::new(it)).display().to_string())).collect();
    bound_to_node(&InspectedProject {
        application: application.clone(),
        project: project.clone(),
        links,
        ..InspectedProject::default()
    })
}

/// The first project that the cluster has run counts as reviewed, so the first call saves `used`.
fn load_or_save_reviewed(application: &Application, used: &BTreeSet<String>) -> BTreeSet<String> {
    let mut saved = ProjectRecord::read(application);
    let reviewed = saved.reviewed.get_or_insert_with(|| used.clone()).clone();
    saved.write(application);
    reviewed
}

async fn is_on_shared_file_system(path: &str) -> bool {
    if !path.starts_with('/') {
        return false;
    }
    let found = docker_compose::run("findmnt", &["-nfo", "FSTYPE", "--target", path], docker_compose::QUERY_WAIT).await;
    found.is_ok_and(|ended| SHARED_FILE_SYSTEMS.contains(&ended.stdout.trim()))
}
