//! Keeps the volumes of an application in its directory. They keep their names, so that `docker compose up` by hand
//! finds the same data. No data is deleted before a complete copy of it exists.

use std::path::Path;

use anyhow::{Context as _, Result};
use management::setup::applications::project::{Kept, VOLUMES};
use node::compose::{PROJECT, SERVICE};
use node::docker::{self, Container};
use node::files;
use shared::conf::compose::Application;

use super::tool::{COPY_WAIT, run};

pub(crate) fn folder(application: &Application, volume: &Kept) -> String {
    format!("{}/{VOLUMES}/{}", application.directory, volume.name)
}

/// Only root may enter, as with Docker's own folder.
pub(crate) fn create_parents(application: &Application) -> Result<()> {
    Ok(files::create_folder(&Path::new(&application.directory).join(VOLUMES), 0o700)?)
}

/// Where Docker itself has the data of a volume, if it does.
pub(crate) async fn own_folder(volume: &Kept, containers: &[Container]) -> Result<Option<String>> {
    let name = match &volume.anonymous {
        None => Some(&volume.name),
        Some((part, path)) => {
            let mut mounts = containers.iter().filter(|it| it.label(SERVICE) == part).flat_map(Container::mounts);
            mounts
                .find(|mount| mount.kind == "volume" && mount.destination.trim_end_matches('/') == path)
                .map(|it| &it.name)
        }
    };
    let Some(name) = name else { return Ok(None) };
    Ok(docker::volume(name).await?.and_then(|found| found.own_folder))
}

/// Copies the data of a volume into the directory. An earlier copy is renamed and kept.
pub(crate) async fn copy(application: &Application, volume: &Kept, source: &str) -> Result<()> {
    create_parents(application)?;
    let target = folder(application, volume);
    let incomplete = format!("{target}.incomplete");
    run("rm", &["-rf", "--one-file-system", &incomplete], COPY_WAIT).await?;
    run("cp", &["-aT", "--reflink=auto", source, &incomplete], COPY_WAIT).await?;
    run("sync", &["--file-system", &incomplete], COPY_WAIT).await?;
    run("mv", &["-T", "--backup=numbered", &incomplete, &target], COPY_WAIT).await?;
    run("sync", &["--file-system", &target], COPY_WAIT).await.map(drop)
}

async fn bind(application: &Application, volume: &Kept, name: &str) -> Result<()> {
    let labels = [(PROJECT, application.project.as_str()), ("com.docker.compose.volume", &volume.key)];
    Ok(docker::bind_volume(name, &folder(application, volume), &labels).await?)
}

/// Replaces a volume of Docker with its copy. No container may use it.
pub(crate) async fn replace(application: &Application, volume: &Kept) -> Result<()> {
    if Path::new(&folder(application, volume)).is_dir() {
        docker::remove_volume(&volume.name).await?;
        bind(application, volume, &volume.name).await?;
    }
    Ok(())
}

/// Makes sure that Docker has a volume for the folder, and returns its name.
pub(super) async fn provide(application: &Application, volume: &Kept) -> Result<String> {
    let (target, mut name) = (folder(application, volume), volume.name.clone());
    let has_data = Path::new(&target).exists();
    match docker::volume(&name).await?.filter(|found| found.device != target).map(|found| found.own_folder) {
        // `docker compose up` by hand has created it.
        Some(Some(source)) if !has_data => {
            copy(application, volume, &source).await?;
            replace(application, volume).await?;
        }
        // Other data of this node has the name. It is left alone.
        Some(_) => name = format!("{name}-{}", shared::conf::digest(&target).0.chars().take(8).collect::<String>()),
        None => {}
    }
    create_parents(application)?;
    std::fs::create_dir_all(&target).with_context(|| format!("cannot create {target}"))?;
    if docker::volume(&name).await?.is_none() {
        bind(application, volume, &name).await?;
    }
    Ok(name)
}
