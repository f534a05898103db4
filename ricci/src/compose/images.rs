//! Which image each container gets. cluster.conf names them, unless somebody has run the application with others by
//! hand: these may have migrated the data, so a note in the directory keeps every node from returning to the old ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use management::setup::applications::project::Project;
use node::compose::{self, SERVICE};
use node::docker::{self, Container};
use node::files;
use serde::{Deserialize, Serialize};
use shared::conf::compose::{Application, Images, REPOSITORY, short_id};

#[derive(Debug, Default, Serialize, Deserialize)]
struct ByHand {
    /// The note ends with the next update.
    instead_of: Images,
    images: Images,
}

fn note(application: &Application) -> PathBuf {
    Path::new(&application.directory).join(".cluster/images.json")
}

fn by_hand(application: &Application) -> Result<Images> {
    let Some(bytes) = files::read(&note(application))? else { return Ok(Images::new()) };
    let found: ByHand =
        serde_json::from_slice(&bytes).with_context(|| format!("cannot read {}", note(application).display()))?;
    if found.instead_of == application.images {
        return Ok(found.images);
    }
    files::remove(&note(application))?;
    Ok(Images::new())
}

/// Keeps the images with which somebody has created these containers.
pub(super) async fn adopt(application: &Application, containers: &[&Container]) -> Result<()> {
    let (before, pins) = (by_hand(application)?, &application.images);
    let mut images = before.clone();
    for container in containers.iter().filter(|it| !pins.is_empty() && it.state != "created") {
        let (part, id) = (container.label(SERVICE), short_id(&container.image_id));
        if pins.get(part) == Some(&id) {
            images.remove(part);
        } else {
            docker::tag(&container.image_id, &application.tag(part, &id)).await?;
            images.insert(part.to_owned(), id);
        }
    }
    if images != before {
        super::volumes::create_parents(application)?;
        let text = serde_json::to_vec(&ByHand { instead_of: pins.clone(), images })?;
        files::write_atomic(&note(application), &text, 0o600)?;
    }
    Ok(())
}

/// The name of the image for each service. Adds the volumes of the images to the project.
pub(super) async fn choose(application: &Application, project: &mut Project) -> Result<BTreeMap<String, String>> {
    let (others, pins, mut names) = (by_hand(application)?, &application.images, BTreeMap::new());
    for part in &mut project.parts {
        let id = others.get(&part.name).or(pins.get(&part.name));
        let name = id.map_or_else(|| part.image.clone(), |id| application.tag(&part.name, id));
        let image = docker::image(&name).await?.with_context(|| match others.contains_key(&part.name) {
            true => format!(
                "{} last ran with an image that was pulled by hand and is only on that node. To use the older image anyway, delete {}",
                part.name,
                note(application).display()
            ),
            false => format!("this node does not have the image {name}; copy it with ccs --updateapp"),
        })?;
        part.image_volumes = image.volumes;
        names.insert(part.name.clone(), name);
    }
    let is_unknown = |name: &String| others.contains_key(name) || !pins.contains_key(name);
    compose::note_other_images(application, !pins.is_empty() && names.keys().any(is_unknown))?;
    Ok(names)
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
