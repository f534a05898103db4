//! Reads a project as its user has started it, and checks whether this node could run it. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use management::setup::applications::project::{ComposeService, Project, VolumeLocation};
use management::setup::applications::selection::{self, Activity};
use management::setup::applications::{HostFacts, HostNeeds, InspectedProject, ProjectFacts, ProjectQuery, StoreFacts};
use model::conf::services::compose::{Application, VOLUMES, is_apart, short_id};
use node::applications::compose::{self, DIRECTORY, PROJECT, SERVICE};
use node::applications::docker::{self, Container};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::refused;
use crate::applications::agent::docker_compose::{self, FILES, QUERY_WAIT, ResolvedProject};
use crate::applications::agent::{store, trial, volumes};
use crate::host::programs;
use crate::http::problem::ApiError;
use crate::servers;

const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];
/// Less than this is usually caches and PID files.
const OWN_WRITES_BYTES: u64 = 4 << 20;
const WEB_WAIT: Duration = Duration::from_secs(5);
const WEB_PORTS_MAX: usize = 16;

pub(super) async fn project(query: &ProjectQuery) -> ProjectFacts {
    let mut facts = ProjectFacts { platform: machine::packages::distribution::platform(), ..ProjectFacts::default() };
    if docker::is_installed() {
        facts.architecture = Some(std::env::consts::ARCH.to_owned());
        match read(query, &mut facts).await {
            Ok(found) => facts.found = found,
            Err(error) => facts.failure = Some(format!("{error:#}").into()),
        }
    }
    facts
}

/// How the containers were started: the options of `docker compose` are in their labels.
fn as_started(directory: &str, first: Option<&Container>) -> Application {
    let root = Path::new(directory);
    let label = |name: &str| first.map_or("", |container| container.label(name));
    let list = |name: &str| -> Vec<String> {
        let paths = label(name)
            .split(',')
            .filter(|path| !path.is_empty() && first.is_some_and(compose::is_by_hand))
            .map(Path::new);
        paths.map(|path| path.strip_prefix(root).unwrap_or(path).display().to_string()).collect()
    };
    let found = |names: [&'static str; 4]| names.into_iter().find(|name| root.join(name).exists());
    let mut files = list("com.docker.compose.project.config_files");
    // Otherwise an override file that is added later would be ignored.
    if files.iter().eq(found(FILES).into_iter().chain(found(OVERRIDES))) {
        files.clear();
    }
    let mut env_files = list("com.docker.compose.project.environment_file");
    if env_files == [".env"] {
        env_files.clear();
    }
    Application {
        directory: directory.to_owned(),
        project: label(PROJECT).to_owned(),
        files,
        env_files,
        ..Application::default()
    }
}

/// What became of each service, and those that are not in order.
async fn activities(containers: &[Container]) -> Result<(BTreeMap<String, Activity>, BTreeSet<String>)> {
    let mut all = BTreeMap::new();
    let mut ailing = BTreeSet::new();
    for container in containers {
        let (Some(details), name) = (docker::details(&container.id).await?, container.label(SERVICE)) else { continue };
        let activity = match details.state.as_str() {
            _ if details.runs() => Activity::Runs,
            // Higher codes stand for signals.
            "exited" if details.exit_code < 128 => Activity::Ended,
            _ => Activity::Stopped,
        };
        all.entry(name.to_owned()).and_modify(|it| *it = activity.max(*it)).or_insert(activity);
        ailing.extend((details.state != "running" || details.health == "unhealthy").then(|| name.to_owned()));
    }
    Ok((all, ailing))
}

/// Limits the application to what runs.
async fn resolve(application: &mut Application, seen: &BTreeMap<String, Activity>) -> Result<ResolvedProject> {
    let usual = docker_compose::resolve(application, &[]).await?;
    let all = match seen.keys().all(|name| usual.project.part(name).is_some()) {
        true => usual.project.clone(),
        false => {
            docker_compose::resolve(&Application { profiles: vec!["*".into()], ..application.clone() }, &[])
                .await?
                .project
        }
    };
    selection::follow(application, &all, &usual.project, seen);
    if application.profiles.is_empty() && application.skip.is_empty() {
        return Ok(usual);
    }
    docker_compose::resolve(application, &[]).await
}

/// Whether the container is of a project in this folder or below it.
fn is_from(container: &Container, folder: &str) -> bool {
    Path::new(container.label(DIRECTORY)).starts_with(folder)
}

async fn read(query: &ProjectQuery, facts: &mut ProjectFacts) -> Result<Option<InspectedProject>> {
    let directory = query.directory.as_str();
    docker_compose::start_docker(QUERY_WAIT).await?;
    let all = docker::containers().await?;
    let here = || all.iter().filter(|it| it.label(DIRECTORY) == directory && !compose::is_one_off(it));
    let first = here().max_by_key(|container| container.runs());
    facts.runs = first.is_some_and(Container::runs);
    let mut application = as_started(directory, first);
    if application.files.is_empty() && !docker_compose::has_default_file(Path::new(directory)) {
        let below = all.iter().filter(|it| it.runs() && compose::is_by_hand(it) && is_from(it, directory));
        facts.below = BTreeSet::from_iter(below.map(|it| it.label(DIRECTORY).to_owned())).into_iter().collect();
        return Ok(None);
    }
    let own: Vec<Container> =
        here().filter(|container| container.label(PROJECT) == application.project).cloned().collect();
    let (seen, ailing) = activities(&own).await?;
    let ResolvedProject { mut project, warnings, config } = resolve(&mut application, &seen).await?;
    application.project.clone_from(&project.name);
    trial::try_generated(&application, &config).await?;
    // Only this form names the files of environments.
    let raw = docker_compose::resolve(&application, &["--no-interpolate"])
        .await
        .map(|raw| raw.project.files)
        .unwrap_or_default();
    project.files.extend(raw.into_iter().filter(|file| !file.contains('$')));
    for (key, name) in project.images() {
        let running = own.iter().filter(|it| it.label(SERVICE) == key).max_by_key(|it| it.runs());
        if let Some(image) = docker::image(running.map_or(&name, |container| &container.image_id)).await? {
            project
                .parts
                .iter_mut()
                .filter(|it| it.name == key)
                .for_each(|it| it.image_volumes.clone_from(&image.volumes));
            application.images.insert(key, short_id(&image.id));
        }
    }
    let unset: BTreeSet<&str> =
        warnings.lines().filter(|line| line.contains("variable is not set")).filter_map(variable).collect();
    let mut found = InspectedProject {
        unset: unset.into_iter().map(str::to_owned).collect(),
        application,
        project,
        ..InspectedProject::default()
    };
    let may_have_ended = |it: &&ComposeService| if facts.runs { ailing.contains(&it.name) } else { it.may_end };
    found.ailing = found.project.parts.iter().filter(may_have_ended).map(|it| it.name.clone()).collect();
    let folder = query.shared_folder.as_deref();
    add_storage(&mut found, &own, &all, folder).await?;
    add_surroundings(&mut found, &own, &all, folder.unwrap_or(directory));
    found.left_volumes = Box::pin(left_volumes(&found)).await?;
    found.web_ports = web_ports(&found.project, query).await;
    Ok(Some(found))
}

/// `docker compose run --rm` leaves no container that would turn the profile of a tool on.
async fn left_volumes(found: &InspectedProject) -> Result<Vec<String>> {
    let whole = Application { profiles: vec!["*".into()], ..found.application.clone() };
    // A profile that nobody uses may be broken.
    let all = docker_compose::resolve(&whole, &[]).await.map(|it| it.project.volumes).unwrap_or_default();
    let mut left = Vec::new();
    for volume in all {
        if volume.place == VolumeLocation::Local
            && !found.project.volumes.contains(&volume)
            && docker::volume(&volume.name).await?.is_some_and(|it| it.own_folder.is_some())
        {
            left.push(volume.name);
        }
    }
    Ok(left)
}

/// `… msg="The \"NAME\" variable is not set. …`
fn variable(warning: &str) -> Option<&str> {
    warning.split(" variable is not set").next()?.rsplit(' ').next().map(|name| name.trim_matches(['"', '\\']))
}

fn real(path: &str) -> PathBuf {
    Path::new(path).canonicalize().unwrap_or_else(|_| path.into())
}

fn add_surroundings(found: &mut InspectedProject, own: &[Container], all: &[Container], folder: &str) {
    let networks = BTreeSet::from_iter(own.iter().flat_map(Container::networks));
    for other in all.iter().filter(|it| it.runs() && !is_from(it, folder)) {
        found.holders.extend(other.can_hold(folder).then(|| other.name().to_owned()));
        for name in other.networks().filter(|name| networks.contains(name)) {
            found.neighbours.entry(name.clone()).or_default().push(other.name().to_owned());
        }
    }
}

/// `shared`: the folder that the project shares with others.
async fn add_storage(
    found: &mut InspectedProject,
    own: &[Container],
    all: &[Container],
    shared: Option<&str>,
) -> Result<()> {
    let application = &found.application;
    let project = &found.project;
    let paths = project.paths();
    let links = paths.iter().map(|path| ((*path).clone(), real(path).display().to_string()));
    found.links = links.filter(|(path, real)| path != real).collect();
    let kept = project.kept();
    let is_part = |name: &str| project.parts.iter().any(|part| part.name == name);
    let uses_data = |other: &Container| {
        let is_sibling = shared.is_some_and(|it| is_from(other, it));
        let folder = shared.unwrap_or(&application.directory);
        other.mounts().iter().any(|mount| {
            (!is_sibling && real(&mount.source).starts_with(folder)) || kept.iter().any(|it| it.name == mount.name)
        })
    };
    let is_stranger = |it: &&Container| match own.iter().any(|own| own.id == it.id) {
        true => !is_part(it.label(SERVICE)) && !application.skip.iter().any(|name| name == it.label(SERVICE)),
        false if compose::is_one_off(it) && compose::belongs_to(it, application) => false,
        false => compose::belongs_to(it, application) || uses_data(it),
    };
    found.strangers = all.iter().filter(is_stranger).map(|container| container.name().to_owned()).collect();
    let is_other = |mount: &&docker::Mount| match mount.kind.as_str() {
        "bind" => paths.iter().all(|path| real(path) != real(&mount.source)),
        // A volume without a name has 64 digits.
        "volume" => {
            mount.name.len() != 64
                && project.volumes.iter().all(|it| it.name != mount.name)
                && kept.iter().all(|it| it.name != mount.name)
        }
        _ => false,
    };
    for container in own.iter().filter(|container| is_part(container.label(SERVICE))) {
        let other =
            container.mounts().iter().find(is_other).map(|it| if it.name.is_empty() { &it.source } else { &it.name });
        found.other_mounts.extend(other.map(|path| (container.name().to_owned(), path.clone())));
        let bytes = docker::own_bytes(&container.id).await?;
        found.own_writes.extend((bytes >= OWN_WRITES_BYTES).then(|| (container.name().to_owned(), bytes)));
    }
    for volume in &kept {
        if let Some((_, folder)) = volumes::in_docker(volume, own).await? {
            found.volume_bytes += programs::used_bytes(&folder).await;
        } else {
            let places = volumes::bound_to(&volume.name).await?.into_iter().chain([application.data_folder()]);
            let mut places = places.filter(|it| Path::new(it).join(VOLUMES).join(&volume.name).exists());
            found.earlier_data = found.earlier_data.take().or(places.next());
        }
    }
    found.free_bytes = programs::free_bytes(Path::new(&application.directory));
    Ok(())
}

async fn web_ports(project: &Project, query: &ProjectQuery) -> Vec<u16> {
    let published =
        project.parts.iter().flat_map(|part| &part.ports).filter(|port| port.is_tcp).filter_map(|port| port.number);
    let asked = query.port.into_iter().chain(published).take(WEB_PORTS_MAX);
    let answers = asked
        .map(|port| async move { tokio::time::timeout(WEB_WAIT, ask_web(query.address, port)).await.ok().flatten() });
    futures_util::future::join_all(answers).await.into_iter().flatten().collect()
}

/// The port, if it answers as a client check of the service's address needs it.
async fn ask_web(address: IpAddr, port: u16) -> Option<u16> {
    let mut stream = tokio::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.ok()?;
    let request = format!("GET / HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", SocketAddr::new(address, port));
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut start = [0; 10];
    stream.read_exact(&mut start).await.ok()?;
    (start.starts_with(b"HTTP/1.") && matches!(start[9], b'2' | b'3')).then_some(port)
}

pub(super) async fn host(needs: &HostNeeds) -> Result<HostFacts, ApiError> {
    let application = super::checked(&needs.application)?;
    let all = docker::containers().await.map_err(refused)?;
    let (mut containers, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|it| compose::belongs_to(it, &application));
    // A power cut leaves the cluster's own containers behind. They are stopped, and the next start removes them.
    containers.retain(|it| it.runs() || compose::is_by_hand(it));
    let mut facts = HostFacts {
        containers: containers.iter().map(|container| container.name().to_owned()).collect(),
        other_containers: others.iter().map(|container| container.name().to_owned()).collect(),
        is_attached: servers::attached_network(needs.address).await?.is_some(),
        ..HostFacts::default()
    };
    if let Some(path) = application.store_path() {
        let [own, directory] = [path, &application.directory].map(|it| machine::atomic_files::resolved(Path::new(it)));
        let is_beside = store::is_beside(&application, path).await.map_err(refused)?;
        facts.store = Some(StoreFacts { is_beside, overlaps: !is_apart(&own, &directory) });
    }
    for path in &needs.paths {
        if !Path::new(path).exists() {
            facts.missing_paths.push(path.clone());
        } else if programs::is_on_shared_file_system(path).await {
            facts.shared_paths.push(path.clone());
        }
    }
    let portable = facts.portable_networks.insert(Vec::new());
    for name in &needs.networks {
        match docker::network(name).await.map_err(refused)? {
            Some(network) => portable.extend((network["Driver"] == "bridge").then(|| name.clone())),
            None => facts.missing_networks.push(name.clone()),
        }
    }
    for name in &needs.volumes {
        let volume = docker::volume(name).await.map_err(refused)?;
        facts.own_volumes.extend(volume.and_then(|volume| volume.own_folder).map(|_| name.clone()));
    }
    facts.listeners = servers::listeners::at(needs.address)
        .await?
        .into_iter()
        .filter(|(port, _)| needs.tcp_ports.contains(port))
        .collect();
    Ok(facts)
}
