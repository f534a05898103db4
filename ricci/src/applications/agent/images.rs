//! Which image each container gets. cluster.conf names them, unless somebody has run the application with others by
//! hand: these may have migrated the data, so a note with the data keeps every node from returning to the old ones.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use machine::atomic_files;
use management::setup::applications::project::Project;
use model::conf::services::compose::{Application, Images, REPOSITORY, short_id};
use node::applications::compose::{self, SERVICE};
use node::applications::docker::{self, Container, DockerError};
use serde::{Deserialize, Serialize};

use super::last_start::ProjectRecord;
use super::notes;
use super::states::ContainerObservation;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct ImageOverride {
    /// The note ends with the next update.
    instead_of: Images,
    images: Images,
    /// The attribute `updates` when the images were offered for cluster.conf. From then on, only its rise ends the
    /// note, because a tool that applies an earlier cluster.conf must not bring the earlier images back.
    #[serde(default)]
    updates: Option<String>,
    /// The names with which the containers were created.
    #[serde(default)]
    names: BTreeMap<String, String>,
}

fn note(application: &Application) -> PathBuf {
    notes::path(application, notes::IMAGES)
}

fn read_note(application: &Application) -> Result<ImageOverride> {
    let Some(bytes) = atomic_files::read(&note(application))? else { return Ok(ImageOverride::default()) };
    let found: ImageOverride =
        serde_json::from_slice(&bytes).with_context(|| format!("cannot read {}", note(application).display()))?;
    if found.instead_of == application.images || found.updates.is_some() {
        return Ok(found);
    }
    atomic_files::remove(&note(application))?;
    Ok(ImageOverride::default())
}

fn write_note(application: &Application, next: ImageOverride) -> Result<()> {
    if next == read_note(application)? {
        return Ok(());
    }
    notes::write(application, notes::IMAGES, &ImageOverride { instead_of: application.images.clone(), ..next })
}

/// Those that differ from cluster.conf.
fn by_hand(application: &Application) -> Result<Images> {
    Ok(read_note(application)?
        .images
        .into_iter()
        .filter(|(part, id)| application.images.get(part) != Some(id))
        .collect())
}

/// An adoption replaces what an earlier service has noted.
pub(crate) fn forget(application: &Application) -> Result<()> {
    Ok(atomic_files::remove(&note(application)).map(drop)?)
}

/// An update replaces what was deployed by hand.
pub(super) fn follow_update(application: &Application, updates: &str) -> Result<()> {
    let noted = read_note(application)?;
    let count = |text: &str| text.trim().parse::<u32>().unwrap_or_default();
    match noted.updates.as_deref().map(count) {
        Some(before) if before < count(updates) => forget(application),
        Some(_) => write_note(application, ImageOverride { updates: Some(updates.to_owned()), ..noted }),
        None => Ok(()),
    }
}

/// Gives deployed images the names that they had on the last owner. Otherwise `docker compose up` here would return to
/// what this node last had as `latest`.
pub(super) async fn take_names(application: &Application) -> Result<()> {
    let ImageOverride { images, names, .. } = read_note(application)?;
    for (part, id) in &images {
        if let Some(name) = names.get(part).filter(|name| is_tag(name)) {
            drop(docker::tag(&application.tag(part, id), name).await);
        }
    }
    Ok(())
}

/// The images of a running project, for cluster.conf. Each gets its tag of the cluster.
pub(super) async fn settle(application: &Application, project: &Project, updates: &str) -> Result<Images> {
    let mut noted = read_note(application)?;
    let mut all = Images::new();
    for (part, name) in project.images() {
        if !noted.images.contains_key(&part) && !application.images.contains_key(&part) {
            let id =
                docker::image(&name).await?.with_context(|| format!("this node does not have the image {name}"))?.id;
            docker::tag(&id, &application.tag(&part, &short_id(&id))).await?;
            noted.images.insert(part.clone(), short_id(&id));
        }
        all.extend(noted.images.get(&part).or(application.images.get(&part)).map(|id| (part.clone(), id.clone())));
    }
    write_note(application, ImageOverride { updates: Some(updates.to_owned()), ..noted }).map(|()| all)
}

/// Whether `images` in cluster.conf was changed to another one than a container of the cluster has.
pub(super) fn is_outdated(application: &Application, all: &[ContainerObservation]) -> bool {
    let mut differing = all
        .iter()
        .filter(|it| !compose::is_by_hand(&it.container) && it.details.image.starts_with(REPOSITORY))
        .filter_map(|it| {
            let part = it.container.label(SERVICE);
            (it.details.image != application.tag(part, application.images.get(part)?)).then_some(part)
        });
    differing.any(|part| by_hand(application).is_ok_and(|others| !others.contains_key(part)))
}

/// Keeps the images with which somebody has created these containers.
pub(super) async fn adopt(application: &Application, containers: &[&Container]) -> Result<()> {
    let mut noted = read_note(application)?;
    let pins = &application.images;
    for container in containers.iter().filter(|it| !pins.is_empty() && it.state != "created") {
        let part = container.label(SERVICE);
        let id = short_id(&container.image_id);
        // The two image stores of Docker give one image different IDs.
        let local = match pins.get(part) {
            Some(pin) => docker::image(&application.tag(part, pin)).await?,
            None => None,
        };
        if pins.get(part) == Some(&id) || local.is_some_and(|image| image.id == container.image_id) {
            match pins.get(part).filter(|_| noted.updates.is_some()) {
                Some(pin) => noted.images.insert(part.to_owned(), pin.clone()),
                None => noted.images.remove(part),
            };
        } else {
            docker::tag(&container.image_id, &application.tag(part, &id)).await?;
            noted.images.insert(part.to_owned(), id);
        }
        if noted.images.contains_key(part) {
            noted.names.extend(docker::details(&container.id).await?.map(|it| (part.to_owned(), it.image)));
        }
    }
    write_note(application, noted)
}

/// Fails, and removes the tag, if no container can be created from its image.
pub(crate) async fn verify(tag: &str) -> Result<()> {
    let tried = docker::try_image(tag).await;
    if matches!(tried, Err(DockerError::Refused(_))) {
        drop(docker::untag(tag).await);
    }
    tried.with_context(|| format!("this node cannot run the image {tag}; check the free space of Docker"))
}

/// `docker image prune --all` can remove the tag of an image that stays. Returns whether the node has the tag now.
pub(crate) async fn restore_tag(application: &Application, part: &str, id: &str) -> Result<bool> {
    let tag = application.tag(part, id);
    if docker::image(&tag).await?.is_some() {
        return Ok(true);
    }
    for container in super::docker_compose::containers(application).await? {
        let is_user = docker::details(&container.id).await?.is_some_and(|it| it.image == tag);
        if is_user && docker::tag(&container.image_id, &tag).await.is_ok() {
            return Ok(true);
        }
    }
    Ok(docker::tag(&format!("sha256:{id}"), &tag).await.is_ok() && verify(&tag).await.is_ok())
}

/// Whether an image can be given this name.
pub(crate) fn is_tag(name: &str) -> bool {
    !name.contains('@') && !name.starts_with("sha256:")
}

/// Gives the images the names in the files where those were pruned, so that `docker compose run` finds them.
/// A new name in the files is that of an image that Compose has yet to pull.
pub(super) async fn restore_names(application: &Application, project: &Project, chosen: &BTreeMap<String, String>) {
    for (part, name) in project.images().into_iter().filter(|(_, name)| is_tag(name)) {
        if let (Ok(None), Some(tag)) = (docker::image(&name).await, chosen.get(&part))
            && ProjectRecord::read(application).names.get(&part).is_none_or(|known| *known == name)
        {
            drop(docker::tag(tag, &name).await);
        }
    }
}

/// The name to run for each of `Project::images`. Adds the volumes of the images to the project.
pub(super) async fn choose(application: &Application, project: &mut Project) -> Result<BTreeMap<String, String>> {
    let others = by_hand(application)?;
    let mut names = project.images();
    for (part, name) in &mut names {
        let id = others.get(part).or(application.images.get(part));
        if let Some(id) = id {
            restore_tag(application, part, id).await?;
            *name = application.tag(part, id);
        }
        let image = docker::image(name).await?.with_context(|| match others.contains_key(part) {
            true => format!(
                "{part} last ran with an image that was pulled by hand and is only on that node. To use the older image anyway, delete {}",
                note(application).display()
            ),
            false => format!("this node does not have the image {name}; copy it with ccs --updateapp"),
        })?;
        if let Some(own) = project.parts.iter_mut().find(|it| it.name == *part) {
            own.image_volumes = image.volumes;
        }
    }
    Ok(names)
}

/// Keeps the service from nodes that cannot have the images of this project.
pub(super) fn note_others(application: &Application, project: &Project) -> Result<()> {
    let others = by_hand(application)?;
    let pins = &application.images;
    let has_others = project.parts.iter().any(|it| others.contains_key(&it.name) || !pins.contains_key(&it.name));
    let has_others = !pins.is_empty() && has_others;
    if !has_others || !compose::has_other_images(application) {
        compose::note_other_images(application, has_others)?;
    }
    Ok(())
}

/// Gives each image its tag of the cluster.
pub(crate) async fn pin(application: &Application) -> Result<()> {
    for (part, id) in &application.images {
        docker::tag(&format!("sha256:{id}"), &application.tag(part, id)).await?;
    }
    Ok(())
}

/// Gives up the tags of the application's services other than `kept`, so that Docker can free their space.
pub(crate) async fn unpin_others(application: &Application, kept: &[String]) -> Result<()> {
    let is_own = |tag: &&String| {
        tag.rsplit_once('-')
            .is_some_and(|(_, id)| application.images.keys().any(|part| application.tag(part, id) == **tag))
    };
    for tag in docker::tags(REPOSITORY).await?.iter().filter(is_own).filter(|tag| !kept.contains(tag)) {
        // Refused while a container uses it.
        drop(docker::untag(tag).await);
    }
    Ok(())
}
