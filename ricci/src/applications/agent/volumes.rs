//! Keeps the volumes of an application in its data folder. They keep their names, so that `docker compose up` by hand
//! finds the same data. No data is deleted before a complete copy of it exists.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use machine::atomic_files;
use management::setup::applications::project::ManagedVolume;
use model::conf::services::compose::{Application, VOLUMES};
use node::applications::compose::{self, Notice, PROJECT, SERVICE};
use node::applications::docker::{self, Container};
use node::corosync::conf::hostname;
use serde::{Deserialize, Serialize};

use super::docker_compose;
use super::last_start::ProjectRecord;
use super::notes::{self, NEWER_VOLUMES};
use super::states::ContainerObservation;
use crate::storage::tree_copy::{self, Pass};

/// The former data of volumes that were created anew.
const REPLACED: &str = "replaced";
/// The unnamed volumes of containers that somebody started beside the service.
const BY_HAND: &str = "by-hand";

/// Volumes of one node that have newer data than the data folder.
#[derive(Debug, Default, Serialize, Deserialize)]
struct NewerVolumes {
    node: String,
    /// For the name in the data folder, that in Docker.
    volumes: BTreeMap<String, String>,
}

pub(super) fn folder(application: &Application, name: &str) -> String {
    format!("{}/{name}", application.volumes_folder())
}

/// A folder that cannot be read is not empty.
pub(super) fn is_empty(folder: &str) -> bool {
    std::fs::read_dir(folder)
        .map_or_else(|it| it.kind() == std::io::ErrorKind::NotFound, |mut all| all.next().is_none())
}

/// Only root may enter, as with Docker's own folder.
pub(crate) fn create_parents(application: &Application) -> Result<()> {
    Ok(atomic_files::create_folder(Path::new(&application.volumes_folder()), 0o700)?)
}

/// The name and the folder of the volume in which Docker itself has the data, if it does.
pub(crate) async fn in_docker(volume: &ManagedVolume, containers: &[Container]) -> Result<Option<(String, String)>> {
    let name = match &volume.anonymous {
        None => Some(&volume.name),
        Some((part, path)) => {
            let own = containers.iter().filter(|it| it.label(SERVICE) == part && !compose::is_one_off(it));
            own.flat_map(Container::mounts)
                .find(|mount| mount.kind == "volume" && mount.destination.trim_end_matches('/') == path)
                .map(|it| &it.name)
        }
    };
    let Some(name) = name else { return Ok(None) };
    Ok(docker::volume(name).await?.and_then(|found| Some((name.clone(), found.own_folder?))))
}

pub(super) fn rename(from: &Path, to: &Path) -> Result<()> {
    let renamed = std::fs::rename(from, to).and_then(|()| std::fs::File::open(to.parent().unwrap_or(to))?.sync_all());
    renamed.with_context(|| format!("cannot rename {} to {}", from.display(), to.display()))
}

/// Moves the data of a volume to the first free `NAME.NUMBER` in another folder of the data folder.
pub(super) fn set_aside(application: &Application, name: &str, place: &str) -> Result<()> {
    let present = folder(application, name);
    let place = notes::path(application, place);
    if is_empty(&present) {
        drop(std::fs::remove_dir(&present));
        return Ok(());
    }
    rename(Path::new(&present), &free_path(&place, name)?)
}

fn free_path(place: &Path, name: &str) -> Result<PathBuf> {
    atomic_files::create_folder(place, 0o700)?;
    Ok((1..).map(|number| place.join(format!("{name}.{number}"))).find(|it| !it.exists()).unwrap_or_default())
}

/// Names the source of a folder that is a mere copy. No other folder is ever overwritten.
pub(super) fn copy_note(application: &Application, name: &str) -> PathBuf {
    notes::path(application, &format!("{name}.source"))
}

/// For the adoption: copies the data of a volume into the data folder.
pub(crate) async fn copy(application: &Application, volume: &ManagedVolume, source: &str, pass: Pass) -> Result<()> {
    create_parents(application)?;
    let note = copy_note(application, &volume.name);
    let target = folder(application, &volume.name);
    if atomic_files::read(&note)?.as_deref() != Some(source.as_bytes()) {
        set_aside(application, &volume.name, REPLACED)?;
        atomic_files::write_atomic(&note, source.as_bytes(), 0o600)?;
    }
    Box::pin(tree_copy::copy(&application.project, Path::new(source), Path::new(&target), pass)).await
}

/// With a folder, the data is there.
pub(super) async fn create(
    application: &Application,
    volume: &ManagedVolume,
    name: &str,
    folder: Option<&str>,
) -> Result<()> {
    let labels = [(PROJECT, application.project.as_str()), ("com.docker.compose.volume", &volume.key)];
    Ok(docker::create_volume(name, folder, &labels).await?)
}

/// Replaces a volume of Docker with its copy. No container may use it.
pub(crate) async fn replace(application: &Application, volume: &ManagedVolume) -> Result<()> {
    let target = folder(application, &volume.name);
    if Path::new(&target).is_dir() {
        docker::remove_volume(&volume.name).await?;
        create(application, volume, &volume.name, Some(&target)).await?;
    }
    Ok(())
}

/// The volumes whose newest data is in Docker's own folder. Fails if that is on another node.
pub(super) fn newer(application: &Application) -> Result<BTreeMap<String, String>> {
    let path = notes::path(application, NEWER_VOLUMES);
    let Some(bytes) = atomic_files::read(&path)? else { return Ok(BTreeMap::new()) };
    let NewerVolumes { node, volumes } =
        serde_json::from_slice(&bytes).with_context(|| format!("cannot read {}", path.display()))?;
    let names = Vec::from_iter(volumes.keys().map(String::as_str)).join(", ");
    ensure!(
        node == hostname(),
        "the newest data of {names} is only on {node}. To use the older data anyway, delete {}",
        path.display()
    );
    Ok(volumes)
}

pub(crate) fn write_newer(application: &Application, volumes: BTreeMap<String, String>) -> Result<()> {
    if volumes.is_empty() {
        return Ok(atomic_files::remove(&notes::path(application, NEWER_VOLUMES)).map(drop)?);
    }
    notes::write(application, NEWER_VOLUMES, &NewerVolumes { node: hostname(), volumes })
}

/// Finds the volumes that somebody has created in Docker's own folder, as `down -v` and `up` do. They count only if no
/// other node has run the application since. `is_owner`: this node runs it now.
pub(super) async fn note_newer(application: &Application, kept: &[ManagedVolume], is_owner: bool) -> Result<()> {
    note_newer_of(application, kept, is_owner, &started_containers(application).await?).await
}

/// The containers that may have written to their volumes.
pub(super) async fn started_containers(application: &Application) -> Result<Vec<Container>> {
    let mut containers = docker_compose::containers(application).await?;
    containers.retain(|it| it.state != "created" && !compose::is_one_off(it));
    Ok(containers)
}

/// As `note_newer`, for containers that may have been removed since.
pub(super) async fn note_newer_of(
    application: &Application,
    kept: &[ManagedVolume],
    is_owner: bool,
    containers: &[Container],
) -> Result<()> {
    let before = newer(application)?;
    let memory = ProjectRecord::read(application);
    let mut all = before.clone();
    let was_last = memory.node == hostname();
    for volume in kept {
        let Some((name, source)) = in_docker(volume, containers).await? else { continue };
        let is_mounted = containers.iter().flat_map(Container::mounts).any(|it| it.name == name);
        let has_served = (is_owner || was_last) && is_mounted;
        // A forgotten volume of this node is no substitute for deleted data.
        let is_only_one = !Path::new(&folder(application, &volume.name)).exists()
            && (is_owner || is_mounted || !has_had_data(application, &memory, &volume.name).await?);
        let was_refilled = was_last && memory.bound.contains(&name) && !is_empty(&source);
        if has_served || was_refilled || is_only_one {
            all.insert(volume.name.clone(), name);
        }
    }
    if all == before { Ok(()) } else { write_newer(application, all) }
}

/// Copies the unnamed volumes of these removed containers beside the data, unless they are `newer`. Nothing else leads
/// to such a volume once its container is gone.
pub(super) async fn keep_unnamed(
    application: &Application,
    kept: &[ManagedVolume],
    removed: &[Container],
) -> Result<()> {
    let newer = newer(application)?;
    for volume in kept.iter().filter(|it| it.anonymous.is_some() && !newer.contains_key(&it.name)) {
        let Some((_, source)) = in_docker(volume, removed).await?.filter(|(_, source)| !is_empty(source)) else {
            continue;
        };
        let target = free_path(&notes::path(application, BY_HAND), &volume.name)?;
        Box::pin(tree_copy::copy(&application.project, Path::new(&source), &target, Pass::Last)).await?;
    }
    Ok(())
}

/// Copies one of `newer` into the data folder, and keeps the former data beside it.
pub(super) async fn store(application: &Application, name: &str) -> Result<()> {
    let mut all = newer(application)?;
    let target = folder(application, name);
    let Some(own) = all.remove(name) else { return Ok(()) };
    if let Some(source) = docker::volume(&own).await?.and_then(|it| it.own_folder) {
        let incomplete = PathBuf::from(format!("{target}.incomplete"));
        let copied = tree_copy::copy(&application.project, Path::new(&source), &incomplete, Pass::Last).await;
        // The application needs the room.
        copied.inspect_err(|_| drop(atomic_files::remove_all(&incomplete)))?;
        set_aside(application, name, REPLACED)?;
        rename(&incomplete, Path::new(&target))?;
        let mut memory = ProjectRecord::read(application);
        memory.bound.remove(&own);
        memory.write(application);
        write_newer(application, all)?;
        return Ok(docker::remove_volume(&own).await?);
    }
    write_newer(application, all)
}

/// The name that the containers use while other data of this node has the true one.
fn alias(application: &Application, name: &str) -> String {
    format!("{name}-{}", model::conf::digest(&folder(application, name)).0.chars().take(8).collect::<String>())
}

/// The data folder to which Docker's volume of this name leads.
pub(crate) async fn bound_to(name: &str) -> Result<Option<String>> {
    let end = format!("/{VOLUMES}/{name}");
    Ok(docker::volume(name).await?.and_then(|it| it.device.strip_suffix(&end).map(str::to_owned)))
}

/// For a volume without a folder. The notes may have been deleted with it.
async fn has_had_data(application: &Application, memory: &ProjectRecord, name: &str) -> Result<bool> {
    if !memory.node.is_empty() {
        return Ok(memory.bound.contains(name) || memory.bound.contains(&alias(application, name)));
    }
    // An adoption records the images, and writes the notes.
    let has_lost_notes = !application.images.is_empty() && !memory.is_reviewed(application);
    Ok(has_lost_notes || bound_to(name).await?.is_some())
}

/// The volumes that have had data, and have none now.
async fn deleted(application: &Application, kept: &[ManagedVolume]) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for ManagedVolume { name, .. } in kept {
        if !Path::new(&folder(application, name)).exists()
            && !newer(application)?.contains_key(name)
            && has_had_data(application, &ProjectRecord::read(application), name).await?
        {
            all.push(name.clone());
        }
    }
    Ok(all)
}

/// Clients must not get an empty volume in place of their data, unless somebody has created it.
pub(super) async fn require_data(application: &Application, kept: &[ManagedVolume]) -> Result<()> {
    let paths = Vec::from_iter(deleted(application, kept).await?.iter().map(|name| folder(application, name)));
    ensure!(
        paths.is_empty(),
        "the data of a volume is missing. Mount or restore it, or start empty after: mkdir -p {}",
        paths.join(" ")
    );
    Ok(())
}

/// Makes sure that Docker has a volume with the newest data, and returns its name.
pub(super) async fn provide(application: &Application, volume: &ManagedVolume) -> Result<String> {
    let target = folder(application, &volume.name);
    let mut name = volume.name.clone();
    if let Some(own) = newer(application)?.remove(&name) {
        return Ok(own);
    }
    // It leads to a former place of the data. Docker refuses while another container uses it.
    let is_former = |path: String| {
        path != application.data_folder()
            && (path == application.without_store().data_folder() || !Path::new(&path).exists())
    };
    if bound_to(&name).await?.is_some_and(is_former) {
        drop(docker::remove_volume(&name).await);
    }
    if let Some(other) = docker::volume(&name).await?.filter(|found| found.device != target)
        && !(other.own_folder.is_some_and(|it| is_empty(&it)) && docker::remove_volume(&name).await.is_ok())
    {
        name = alias(application, &name);
    }
    create_parents(application)?;
    atomic_files::remove(&copy_note(application, &volume.name))?;
    if docker::volume(&name).await?.is_none() {
        create(application, volume, &name, Some(&target)).await?;
    }
    if !Path::new(&target).exists() {
        std::fs::create_dir(&target).with_context(|| format!("cannot create {target}"))?;
        // With userns-remap, Docker's own folders belong to the root of the containers.
        if let Some(model) = docker::volume(&name).await?.and_then(|it| std::fs::metadata(it.mountpoint).ok()) {
            drop(std::os::unix::fs::chown(&target, Some(model.uid()), Some(model.gid())));
            drop(std::fs::set_permissions(&target, model.permissions()));
        }
    }
    Ok(name)
}

/// Where no data or two sets of it exist. Takes the true name of a volume back as soon as it is free.
pub(super) async fn notices(
    application: &Application,
    kept: &[ManagedVolume],
    all: &[ContainerObservation],
) -> Result<Vec<Notice>> {
    let mut notices = Vec::from_iter(newer(application)?.into_keys().map(|volume| Notice::NotStored { volume }));
    let set_aside = |place| {
        let paths =
            std::fs::read_dir(notes::path(application, place)).into_iter().flatten().flatten().map(|it| it.path());
        paths.map(|path| {
            (path.file_stem().unwrap_or_default().to_string_lossy().into_owned(), path.display().to_string())
        })
    };
    notices.extend(set_aside(REPLACED).map(|(volume, former)| Notice::TwoSets { volume, former }));
    notices.extend(set_aside(BY_HAND).map(|(volume, copy)| Notice::WrittenByHand { volume, copy }));
    if application.store_path().is_some() && !is_empty(&application.without_store().volumes_folder()) {
        notices.push(Notice::UnusedVolumes);
    }
    let deleted = deleted(application, kept).await?;
    notices.extend(deleted.iter().cloned().map(|volume| Notice::Deleted { volume }));
    let is_used = |name: String| all.iter().flat_map(|it| it.container.mounts()).any(|it| it.name == name);
    for volume in kept.iter().filter(|it| !deleted.contains(&it.name) && is_used(alias(application, &it.name))) {
        if provide(application, volume).await? != volume.name {
            notices.push(Notice::NameTaken { volume: volume.name.clone() });
        }
    }
    Ok(notices)
}
