//! Gives an application back to plain Compose on this node: after a failed adoption, and on the way out. The caller makes
//! sure that the cluster does not have it.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use machine::atomic_files;
use management::setup::applications::project::{ManagedVolume, Project, VolumeLocation};
use management::setup::applications::selection;
use model::conf::services::compose::Application;
use node::applications::{compose, docker};

use super::docker_compose::{self, QUERY_WAIT};
use super::last_start::{self, ProjectRecord};
use super::trial::PreparedProject;
use super::{images, notes, volumes};
use crate::storage::tree_copy::{self, Pass};

/// The volumes as they were when Docker got them.
pub(crate) const HANDED_BACK: &str = "handed-back";

/// In the copy of a directory: names its source.
const ORIGIN: &str = "origin";
const STOP_POLL: Duration = Duration::from_millis(200);

/// On Docker's disk, so that a complete copy becomes a volume at once.
async fn stage(application: &Application, volume: &ManagedVolume, pass: Pass) -> Result<PathBuf> {
    let place = Path::new(&docker::root_folder().await?).join("cluster-copies");
    atomic_files::create_folder(&place, 0o700)?;
    let source = volumes::folder(application, &volume.name);
    let staged = place.join(&volume.name);
    let copied = Box::pin(tree_copy::copy(&application.project, Path::new(&source), &staged, pass)).await;
    copied.inspect_err(|_| drop(atomic_files::remove_all(&staged))).map(|()| staged)
}

/// The volumes whose newest data is in the data folder. Fails if Docker has other data under one of their names.
async fn stored(application: &Application, project: &Project) -> Result<Vec<ManagedVolume>> {
    let newer = volumes::newer(application)?;
    let mut all = project.kept();
    all.retain(|it| {
        Path::new(&volumes::folder(application, &it.name)).exists() && newer.get(&it.name) != Some(&it.name)
    });
    for ManagedVolume { name, .. } in &all {
        let folder = volumes::folder(application, name);
        ensure!(!newer.contains_key(name), "{folder} does not have the newest data; restart the service first");
        let other = docker::volume(name).await?.filter(|it| it.device != folder);
        ensure!(
            other.is_none_or(|it| it.own_folder.is_some_and(|own| volumes::is_empty(&own))),
            "the volume {name} has other data than {folder}; remove the one that you do not need"
        );
    }
    Ok(all)
}

/// Finds what would keep the project from starting, and copies its volumes while it runs.
pub(crate) async fn prepare(application: &Application, addresses: &[IpAddr]) -> Result<()> {
    let project = PreparedProject::of_files(application).await?.project;
    for part in &project.parts {
        if let Some(address) = part.ports.iter().filter_map(|it| it.address).find(|it| addresses.contains(it)) {
            bail!(
                "{} publishes a port on {address}, which ends with the service; remove it from the Compose file",
                part.name
            );
        }
    }
    volumes::require_data(application, &project.kept()).await?;
    for volume in stored(application, &project).await? {
        stage(application, &volume, Pass::First).await?;
    }
    Ok(())
}

/// A project that leaves a running service vanishes from the status before its containers have stopped.
pub(crate) async fn await_stop(application: &Application) -> Result<()> {
    let begun = Instant::now();
    let limit = docker_compose::stop_time(application).await?.unwrap_or(QUERY_WAIT) + docker_compose::HOOK_WAIT;
    while compose::ComposeRecord::read(application).is_some() {
        ensure!(begun.elapsed() < limit, "the cluster has not stopped {}", application.project);
        tokio::time::sleep(STOP_POLL).await;
    }
    Ok(())
}

/// Returns the copy, which is not in its place yet.
async fn copy_directory(application: &Application, to: &Application, pass: Pass) -> Result<Application> {
    ensure!(!Path::new(&to.directory).exists(), "{} exists already; move it away", to.directory);
    let staged = Application { directory: format!("{}.incomplete", to.directory), ..to.clone() };
    let source = Path::new(&application.directory);
    let target = Path::new(&staged.directory);
    atomic_files::create_folder(target, 0o755)?;
    Box::pin(tree_copy::copy(&application.project, source, target, pass)).await?;
    Ok(staged)
}

/// The paths of the node that a project uses outside of its directory.
async fn outside(application: &Application) -> Result<Vec<String>> {
    let Project { parts, volumes, mut files, .. } = docker_compose::resolve(application, &[]).await?.project;
    files.extend(parts.into_iter().flat_map(|it| it.mounts).filter(|it| it.kind == "bind").map(|it| it.source));
    files.extend(
        volumes.into_iter().filter_map(|it| if let VolumeLocation::Bind(path) = it.place { Some(path) } else { None }),
    );
    files.retain(|it| !Path::new(it).starts_with(&application.directory));
    Ok(files)
}

/// Copies the directory while the containers run. Fails if the copy would use other data, or keep the folder busy.
pub(crate) async fn prepare_move(application: &Application, to: &Application) -> Result<()> {
    let staged = copy_directory(application, to, Pass::First).await?;
    let before = outside(application).await?;
    let after = outside(&staged).await?;
    let folder = Path::new(&application.directory).parent().unwrap_or(Path::new("/"));
    let mut all = before.iter().chain(&after);
    if let Some(path) = all.find(|it| !after.contains(it) || Path::new(it).starts_with(folder)) {
        atomic_files::remove_all(Path::new(&staged.directory))?;
        bail!("the project uses {path}, which stays with the service; use a relative path inside of its directory");
    }
    Ok(())
}

/// The original gets another name, so that an earlier cluster.conf cannot start it with the older data.
pub(crate) async fn move_out(application: &Application, to: &Application) -> Result<()> {
    let directory = &application.directory;
    if atomic_files::read(&notes::path(&to.without_store(), ORIGIN))?.as_deref() != Some(directory.as_bytes()) {
        require_unstarted(application).await?;
        let staged = copy_directory(application, to, Pass::Last).await?.without_store();
        volumes::create_parents(&staged)?;
        atomic_files::write_atomic(&notes::path(&staged, ORIGIN), directory.as_bytes(), 0o600)?;
        volumes::rename(Path::new(&staged.directory), Path::new(&to.directory))?;
    }
    for ManagedVolume { name, .. } in PreparedProject::of_files(to).await?.project.kept() {
        if docker::volume(&name).await?.is_some_and(|it| it.device == volumes::folder(application, &name)) {
            docker::remove_volume(&name).await?;
        }
    }
    let free = (1..).map(|number| PathBuf::from(format!("{directory}.handed-back.{number}"))).find(|it| !it.exists());
    free.filter(|_| Path::new(directory).exists()).map_or(Ok(()), |free| volumes::rename(Path::new(directory), &free))
}

async fn up(application: &Application, project: &Project, option: &str) -> Result<()> {
    let services = selection::started(project, application);
    let mut words = vec!["up", option, "--no-build", "--no-recreate"];
    // A pull could replace the image that has written the data. A node that got an image from another lacks its digest.
    let is_local = project.images().values().all(|name| images::is_tag(name));
    words.extend(["--pull", if is_local { "never" } else { "missing" }]);
    words.extend(services.iter().map(String::as_str));
    docker_compose::on_files(application, &words, application.start_wait() + QUERY_WAIT).await.map(drop)
}

/// Gives the images that ran the names in the files.
async fn provide(application: &Application) -> Result<Project> {
    let PreparedProject { project, images, .. } = PreparedProject::of_files(application).await?;
    for (part, name) in project.images().iter().filter(|(_, name)| images::is_tag(name)) {
        docker::tag(images.get(part).unwrap_or(name), name).await?;
    }
    ProjectRecord::read(application).provide_networks(&project.external_networks).await?;
    Ok(project)
}

/// Gives the data to a volume of Docker that no container has used yet.
async fn fill(application: &Application, volume: &ManagedVolume) -> Result<()> {
    let containers = docker_compose::containers(application).await?;
    if volume.anonymous.is_some() && volumes::in_docker(volume, &containers).await?.is_none() {
        // That of a job, which gets no container.
        return Ok(());
    }
    let staged = stage(application, volume, Pass::Last).await?;
    docker::remove_volume(&volume.name).await?;
    if volume.anonymous.is_none() {
        volumes::create(application, volume, &volume.name, None).await?;
    }
    let (_, target) = volumes::in_docker(volume, &containers).await?.context("Docker has not created the volume")?;
    require_unstarted(application).await?;
    atomic_files::remove_all(Path::new(&target))?;
    // Docker's volumes may be on a file system of their own.
    docker_compose::run("mv", &["-T", &staged.display().to_string(), &target], docker_compose::COPY_WAIT).await?;
    docker_compose::run("sync", &["--file-system", &target], docker_compose::COPY_WAIT).await.map(drop)
}

async fn require_unstarted(application: &Application) -> Result<()> {
    let all = docker_compose::containers(application).await?;
    match all.iter().find(|it| it.runs() || (compose::is_by_hand(it) && it.state != "created")) {
        Some(it) => {
            bail!("the container {} was started before its volumes were back; run docker compose down", it.name())
        }
        None => Ok(()),
    }
}

/// After an adoption that has removed the containers. Named volumes stay in the data folder, where Compose finds them.
pub(crate) async fn recreate(application: &Application) -> Result<()> {
    let project = provide(application).await?;
    let present = docker_compose::containers(application).await?;
    let is_original = |part: &str| present.iter().any(|it| it.label(compose::SERVICE) == part && it.state != "created");
    up(application, &project, "--no-start").await?;
    let containers = docker_compose::containers(application).await?;
    for volume in project.kept().iter().filter(|it| it.anonymous.as_ref().is_some_and(|(part, _)| !is_original(part))) {
        let source = PathBuf::from(volumes::folder(application, &volume.name));
        if let Some((_, target)) = volumes::in_docker(volume, &containers).await?.filter(|_| source.exists()) {
            Box::pin(tree_copy::copy(&application.project, &source, Path::new(&target), Pass::Last)).await?;
            atomic_files::write_atomic(&volumes::copy_note(application, &volume.name), target.as_bytes(), 0o600)?;
        }
    }
    up(application, &project, "--detach").await
}

/// The way out. A volume leaves the data folder when Docker has it, so a repetition never overwrites newer data.
pub(crate) async fn hand_back(application: &Application) -> Result<()> {
    let project = provide(application).await?;
    let (named, anonymous): (Vec<_>, Vec<_>) =
        stored(application, &project).await?.into_iter().partition(|it| it.anonymous.is_none());
    if !named.is_empty() || !anonymous.is_empty() {
        require_unstarted(application).await?;
    }
    // Those of an earlier attempt have anonymous volumes already.
    if !named.is_empty() || !docker_compose::containers(application).await?.iter().all(compose::is_by_hand) {
        docker_compose::remove_containers(application).await?;
    }
    for (at, volume) in named.iter().chain(&anonymous).enumerate() {
        if at == named.len() {
            up(application, &project, "--no-start").await?;
        }
        fill(application, volume).await?;
        volumes::set_aside(application, &volume.name, HANDED_BACK)?;
    }
    // If an earlier cluster.conf brings the service back, it starts only here, and with Docker's data.
    volumes::note_newer(application, &project.kept(), true).await?;
    compose::note_other_images(application, false)?;
    up(application, &project, "--detach").await?;
    volumes::note_newer(application, &project.kept(), true).await?;
    Ok(atomic_files::remove(&last_start::path(application)).map(drop)?)
}
