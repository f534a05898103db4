//! Names everything of a project that cannot follow its service to another node. Asks no node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use model::agents::programs::Platform;
use model::conf::services::compose::{Application, NONE_NEEDED};
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};

use super::project::{ComposeService, Port, VolumeLocation};
use super::{ApplicationSpec, DataSharing, HostFacts, HostNeeds, InspectedProject, ProjectFacts};
use crate::setup::review::{Finding, Loss, Review, error, loss, sorted, unchecked, warning};
use crate::setup::storage::size_text;

/// What containers mount to learn about their node, or to control it. None of it is data of the application.
const OF_THE_NODE: [&str; 14] = [
    "/dev",
    "/etc/group",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/ssl/certs",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/var/run",
];

/// systemd gives rgmanager 15 minutes to stop all services.
const SHUTDOWN_S: u64 = 14 * 60;

/// What the nodes have reported about the directory.
pub struct Hosts(pub Vec<(NodeName, Result<ProjectFacts, Text>)>);

impl Hosts {
    fn answers(&self) -> impl Iterator<Item = (&NodeName, &ProjectFacts)> {
        self.0.iter().filter_map(|(node, facts)| Some((node, facts.as_ref().ok()?)))
    }

    /// The node that runs projects below the directory, with their directories.
    pub fn below(&self, wanted: &ApplicationSpec) -> Option<(&NodeName, &[String])> {
        let named = self.answers().filter(|(node, _)| wanted.source.as_ref().is_none_or(|source| source == *node));
        named.map(|(node, facts)| (node, facts.below.as_slice())).find(|(_, below)| !below.is_empty())
    }

    /// The node to adopt the project from. `Err`: a review with errors.
    pub fn source(&self, wanted: &ApplicationSpec) -> Result<(&NodeName, &InspectedProject), Review> {
        let mut findings: Vec<Finding> = self.0.iter().filter_map(|(node, facts)| of_docker(node, facts)).collect();
        let mut kinds: Vec<&str> = self.answers().filter_map(|(_, facts)| facts.architecture.as_deref()).collect();
        kinds.dedup();
        if kinds.len() > 1 {
            let text = sentence!("The nodes have different processor types: {values}", values = kinds.join(", "));
            findings.push(error(
                text,
                sentence!("A container image runs on only one processor type. Choose nodes of the same type."),
            ));
        }
        let is_named = |node: &NodeName| wanted.source.as_ref().is_none_or(|source| source == node);
        let mut all = Vec::from_iter(
            self.answers().filter(|(node, it)| is_named(node) && (it.found.is_some() || it.failure.is_some())),
        );
        if all.iter().any(|(_, facts)| facts.runs) {
            all.retain(|(_, facts)| facts.runs);
        }
        let directory = &wanted.query.directory;
        findings.extend(match all.as_slice() {
            [] if !findings.is_empty() => None,
            [] => Some(error(
                sentence!("There is no Compose file in {directory}", directory),
                sentence!(
                    "Enter the folder with compose.yaml or docker-compose.yml, and run docker compose up -d there."
                ),
            )),
            [(node, ProjectFacts { failure: Some(why), .. })] => Some(error(
                sentence!("Compose cannot read the project on {node}: {why}", node, why),
                sentence!(
                    "Correct the Compose project until this command works in {directory}: docker compose up -d",
                    directory
                ),
            )),
            [_] => None,
            _ => Some(error(
                sentence!("Several nodes have a Compose project in {directory}", directory),
                sentence!("Choose the node whose data you want to keep as the source node."),
            )),
        });
        let found = all.first().and_then(|(node, facts)| Some((*node, facts.found.as_ref()?)));
        found.filter(|_| findings.is_empty()).ok_or_else(|| sorted(findings, Vec::new()))
    }
}

fn of_docker(node: &NodeName, facts: &Result<ProjectFacts, Text>) -> Option<Finding> {
    let facts = match facts {
        Ok(facts) => facts,
        Err(why) => return Some(unchecked(node, why)),
    };
    let remedy = match facts.platform {
        Platform::Debian => sentence!(
            "On Debian 13, install docker.io and docker-compose (on Ubuntu, docker-compose-v2). Debian 12 has only Compose 1; there, use the packages from docker.com."
        ),
        _ => sentence!("Install Docker Engine and its Compose plugin."),
    };
    facts
        .architecture
        .is_none()
        .then(|| error(sentence!("Docker with Compose version 2 is not available on {node}", node), remedy))
}

/// A path of the node that the project uses.
struct PathUse<'a> {
    path: &'a str,
    by: &'a str,
    is_written: bool,
    is_device: bool,
}

/// Those outside of the directory, each once.
fn outside<'a>(directory: &str, found: &'a InspectedProject) -> Vec<PathUse<'a>> {
    let project = &found.project;
    let mut all = Vec::new();
    for ComposeService { name: by, mounts, devices, .. } in &project.parts {
        all.extend(devices.iter().filter(|it| it.starts_with('/')).map(|path| PathUse {
            path,
            by,
            is_written: false,
            is_device: true,
        }));
        for mount in mounts {
            let place =
                project.volumes.iter().find(|it| mount.kind == "volume" && it.key == mount.source).map(|it| &it.place);
            let path = match place {
                Some(VolumeLocation::Bind(path) | VolumeLocation::Device(path)) => path,
                _ if mount.kind == "bind" => &mount.source,
                _ => continue,
            };
            all.push(PathUse { path, by, is_written: !mount.read_only, is_device: false });
        }
    }
    let files = project.files.iter().chain(&found.application.files).chain(&found.application.env_files);
    all.extend(files.filter(|it| it.starts_with('/')).map(|path| PathUse {
        path,
        by: &project.name,
        is_written: false,
        is_device: false,
    }));
    for one in all.iter_mut().filter(|it| Path::new(it.path).starts_with(directory)) {
        one.path = found.links.get(one.path).map_or(one.path, String::as_str);
    }
    all.retain(|it| !Path::new(it.path).starts_with(directory));
    all.sort_by_key(|it| (it.path, !it.is_written));
    all.dedup_by_key(|it| it.path);
    all
}

fn ports(found: &InspectedProject) -> impl Iterator<Item = (&ComposeService, &Port)> {
    found.project.parts.iter().flat_map(|part| part.ports.iter().map(move |port| (part, port)))
}

/// The paths, devices, external volumes, containers and addresses of a project that may exist on its node only.
pub fn bound_to_node(found: &InspectedProject) -> BTreeSet<String> {
    let is_data =
        |it: &PathUse<'_>| it.is_device || !OF_THE_NODE.iter().any(|tree| Path::new(it.path).starts_with(tree));
    let paths = outside(&found.application.directory, found).into_iter().filter(is_data).map(|it| it.path);
    let volumes =
        found.project.volumes.iter().filter(|it| it.place == VolumeLocation::External).map(|it| it.name.as_str());
    let lenders =
        found.project.parts.iter().flat_map(|it| &it.volumes_from).filter_map(|it| it.strip_prefix("container:"));
    let addresses = ports(found).filter_map(|(_, port)| port.address).filter(|it| !it.is_loopback());
    paths.chain(volumes).chain(lenders).map(str::to_owned).chain(addresses.map(|it| it.to_string())).collect()
}

/// What to ask every node.
pub fn needs(wanted: &ApplicationSpec, found: &InspectedProject) -> HostNeeds {
    let published = ports(found).filter(|(_, port)| port.is_tcp).filter_map(|(_, port)| port.number);
    let paths = outside(wanted.folder(), found).into_iter().map(|it| it.path).chain([wanted.query.directory.as_str()]);
    HostNeeds {
        application: found.application.clone(),
        address: wanted.query.address,
        paths: paths.map(str::to_owned).collect(),
        networks: found.project.external_networks.clone(),
        volumes: found.project.kept().into_iter().map(|volume| volume.name).collect(),
        tcp_ports: published.chain(wanted.query.port).collect(),
    }
}

/// The findings, and the port of the client check.
pub fn review_project(
    wanted: &ApplicationSpec,
    conf: &Conf,
    (source, found): (&NodeName, &InspectedProject),
    hosts: &BTreeMap<NodeName, HostFacts>,
) -> (Vec<Finding>, Option<u16>) {
    let mut findings = of_project(wanted, found, source);
    findings.extend(outside(wanted.folder(), found).iter().filter_map(|one| of_path(wanted, one, hosts)));
    findings.extend(of_volumes(wanted, found));
    findings.extend(ports(found).filter_map(|(part, port)| of_port(wanted, part, port)));
    findings.extend(of_surroundings(wanted, found));
    findings.extend(of_networks(hosts, source));
    findings.extend(hosts.iter().flat_map(|(node, facts)| of_host(wanted, found, node, facts, node == source)));
    let is_same = |it: Application| it.project == found.application.project || it.directory == wanted.query.directory;
    findings.extend(conf.services.iter().find(|it| Application::all_of(it).any(is_same)).map(|service| {
        let text = sentence!(
            "The service {service} already uses {thing}",
            service = service.name.bare(),
            thing = found.application.project
        );
        error(text, sentence!("Each application needs its own folder and project name."))
    }));
    let taken = crate::setup::probe_port::conflict(wanted.probe_port, ports(found).filter_map(|(_, port)| port.number));
    findings.extend(taken.map(|(text, remedy)| error(text, remedy)));
    let reached = ports(found)
        .map(|(_, port)| port)
        .filter(|it| it.is_tcp && it.address.is_none_or(|it| it == wanted.query.address));
    let reached: Vec<u16> = reached.filter_map(|port| port.number).collect();
    let port =
        wanted.query.port.or(reached.iter().find(|it| found.web_ports.contains(it)).or(reached.first()).copied());
    (findings, port)
}

/// What concerns all projects together. `port`: that of the client check.
pub fn review_service(wanted: &ApplicationSpec, projects: &[&InspectedProject], port: Option<u16>) -> Vec<Finding> {
    let parts = || projects.iter().flat_map(|found| &found.project.parts).map(|part| part.name.as_str());
    let unknown =
        wanted.needed.iter().filter(|it| !it.eq_ignore_ascii_case(NONE_NEEDED) && parts().all(|own| own != *it));
    let mut findings = Vec::from_iter(unknown.map(|name| {
        let text = sentence!("The Compose project has no running service named {name}", name);
        error(
            text,
            sentence!(
                "Set the option needed= to one or more of these Compose services: {names}",
                names = Vec::from_iter(parts()).join(", ")
            ),
        )
    }));
    if port.is_none() && !wanted.joins {
        findings.push(warning(
            sentence!(
                "The Compose project publishes no TCP port on the floating IP address, so the cluster cannot set \
                 up a client check for the service"
            ),
            sentence!(
                "If clients connect to a port that is open on the node itself, as with network_mode: host, enter \
                 that port."
            ),
        ));
    }
    findings
}

/// The cause and the remedy for containers that mount a parent of a service's file system.
pub fn holder_texts(names: &str, directory: &str) -> (Sentence, Sentence) {
    (
        sentence!(
            "{names} mounts a parent folder of {directory}. That mount can prevent the service from moving to \
             another node",
            names,
            directory
        ),
        sentence!("Add the option rslave to that mount, as in /srv:/backup:ro,rslave"),
    )
}

/// The cause of the alarm for a new container. Procedures wait while it lasts.
pub fn not_ready_text(container: &str, name: &str, node: &str) -> Sentence {
    sentence!("The container {container} of {name} is not ready yet on {node}", container, name, node)
}

fn of_surroundings(wanted: &ApplicationSpec, found: &InspectedProject) -> Vec<Finding> {
    let mut findings = Vec::from_iter(found.neighbours.iter().filter(|_| !wanted.joins).map(|(name, others)| {
        let names = others.join(", ");
        warning(
            sentence!(
                "The Docker network {name} is also used by {names}, which will not move with this service",
                name,
                names
            ),
            sentence!(
                "To make several Compose projects move together, enter their common parent folder, or add each \
                 project under the same service name."
            ),
        )
    }));
    if !found.holders.is_empty() && wanted.data != DataSharing::Shared {
        let (text, remedy) = holder_texts(&found.holders.join(", "), wanted.folder());
        findings.push(warning(text, remedy));
    }
    findings.extend(found.project.parts.iter().filter(|part| part.stop_grace_s > SHUTDOWN_S).map(|part| {
        warning(
            sentence!(
                "The stop_grace_period of {by} is longer than the time that a node waits for its services when it \
                 shuts down",
                by = part.name
            ),
            sentence!("Put the node in standby before you shut it down."),
        )
    }));
    findings
}

/// A node creates the plain networks that it lacks.
fn of_networks(hosts: &BTreeMap<NodeName, HostFacts>, source: &NodeName) -> Vec<Finding> {
    let portable = hosts.get(source).and_then(|facts| facts.portable_networks.as_deref()).unwrap_or_default();
    let missing = hosts.iter().flat_map(|(node, facts)| {
        let stays_missing = move |name: &&String| !portable.contains(name);
        facts.missing_networks.iter().filter(stays_missing).map(move |name| {
            error(
                sentence!("{node} does not have the Docker network {name}", node, name),
                sentence!("Create it there with: docker network create {name}", name),
            )
        })
    });
    missing.collect()
}

fn of_project(wanted: &ApplicationSpec, found: &InspectedProject, node: &NodeName) -> Vec<Finding> {
    let directory = &wanted.query.directory;
    let imageless = found.project.images().into_iter().filter(|(key, _)| !found.application.images.contains_key(key));
    // With the containerd store, a second build drops the image of a container that keeps running.
    let mut findings = Vec::from_iter(imageless.map(|(_, image)| {
        error(
            sentence!("{node} does not have the image {image}", node, image),
            sentence!("Run in {directory}: docker compose up -d --force-recreate", directory),
        )
    }));
    if !found.strangers.is_empty() {
        findings.push(error(
            sentence!(
                "Containers that are not in the Compose file belong to the project or use its data: {names}",
                names = found.strangers.join(", ")
            ),
            sentence!("Add those containers to the Compose file, or remove them."),
        ));
    }
    findings.extend(found.other_mounts.iter().map(|(name, path)| {
        error(
            sentence!("The container {name} mounts {path}, but the Compose file does not list that mount", name, path),
            sentence!(
                "If a shell variable set this path, define the variable in {directory}/.env. Otherwise run: docker \
                 compose up -d",
                directory
            ),
        )
    }));
    if !found.unset.is_empty() {
        findings.push(warning(
            sentence!("The Compose file uses variables that will be empty: {names}", names = found.unset.join(", ")),
            sentence!("If these variables were set in your shell, define them in {directory}/.env.", directory),
        ));
    }
    findings.extend(found.own_writes.iter().map(|(name, bytes)| {
        loss(
            Loss::ContainerFiles,
            sentence!(
                "The container {name} has written {size} outside of its volumes; this data is lost whenever \
                     the service stops",
                name,
                size = size_text(*bytes)
            ),
            sentence!(
                "If you need these files, put them in a volume first. To list the files: docker diff {name}",
                name
            ),
        )
    }));
    if found.volume_bytes > found.free_bytes {
        let free = size_text(found.free_bytes);
        let size = size_text(found.volume_bytes);
        findings.push(error(
            sentence!("{node} has {free} free, but a replica needs {size}", node, free, size),
            sentence!("Free or add space for {directory}.", directory),
        ));
    }
    findings
}

fn of_path(
    wanted: &ApplicationSpec,
    &PathUse { path, by, is_written, is_device }: &PathUse<'_>,
    hosts: &BTreeMap<NodeName, HostFacts>,
) -> Option<Finding> {
    let directory = wanted.folder();
    let has = |list: &[String]| list.iter().any(|it| it == path);
    let is_local = wanted.local.iter().any(|local| Path::new(path).starts_with(local));
    let is_system = OF_THE_NODE.iter().any(|tree| Path::new(path).starts_with(tree));
    let is_shared = hosts.values().all(|facts| has(&facts.shared_paths));
    let missing =
        Vec::from_iter(hosts.iter().filter(|(_, facts)| has(&facts.missing_paths)).map(|(node, _)| node.as_str()));
    Some(if is_written && !is_local && !is_system && !is_shared {
        error(
            sentence!(
                "{by} can write to {path}. That path is outside of {directory}, so its data does not move \
                     with the service",
                by,
                path,
                directory
            ),
            sentence!(
                "Move the data into the project directory, or mount it read-only. If each node may keep its \
                     own separate data there, enter local={path}",
                path
            ),
        )
    } else if !missing.is_empty() && (is_device || missing.len() < hosts.len()) {
        let text = sentence!("{by} needs {path}, which {nodes} does not have", by, path, nodes = missing.join(", "));
        error(text, sentence!("Make that path available on every node, or remove it from the Compose file."))
    } else if is_device {
        let text = sentence!("{by} uses the device {path}, which does not move with the service", by, path);
        warning(text, sentence!("Make sure that the device or driver works the same way on every node."))
    } else if path.ends_with("/docker.sock") {
        let text = sentence!("{by} can control Docker, which gives it root access to its node", by);
        warning(text, sentence!("Containers that this container starts do not move with the service."))
    } else if !is_local && !is_system && !is_shared {
        let text = sentence!(
            "{by} reads {path}. That path is outside of {directory}, so it is not copied to the other nodes",
            by,
            path,
            directory
        );
        let remedy = sentence!(
            "Move these files into the project directory. If you keep them identical on every node yourself, enter \
             local={path}",
            path
        );
        loss(Loss::LocalData, text, remedy)
    } else {
        return None;
    })
}

fn of_volumes(wanted: &ApplicationSpec, found: &InspectedProject) -> Vec<Finding> {
    let unlisted = found.project.volumes.iter().filter(|volume| !wanted.local.contains(&volume.name));
    let mut findings = Vec::from_iter(unlisted.filter_map(|volume| match &volume.place {
        VolumeLocation::External => Some(error(
            sentence!("The external volume {name} does not move with the service", name = volume.name),
            sentence!(
                "To make the volume move with the service, replace “external: true” with “name: {name}”. If \
                     each node may keep its own separate data in the volume, enter local={name}",
                name = volume.name
            ),
        )),
        VolumeLocation::Driver(driver) => Some(loss(
            Loss::LocalData,
            sentence!(
                "The volume {name} is managed by the driver {driver}, not by the cluster",
                name = volume.name,
                driver
            ),
            sentence!("Make sure that the device or driver works the same way on every node."),
        )),
        _ => None,
    }));
    findings.extend(found.left_volumes.iter().filter(|name| !wanted.local.contains(name)).map(|name| {
        loss(
            Loss::LocalData,
            sentence!(
                "The volume {name} does not move with the service, because the Compose service that uses it has \
                 no container",
                name
            ),
            sentence!("To make the volume move with the service, first run: docker compose create SERVICE"),
        )
    }));
    for part in &found.project.parts {
        let directory = &wanted.query.directory;
        if found.application.store_path().is_none()
            && part.mounts.iter().any(|it| it.kind == "bind" && Path::new(&it.source) == Path::new(directory))
        {
            findings.push(loss(
                Loss::ExposedVolumes,
                sentence!(
                    "{by} mounts all of {directory}. The cluster will store the volumes and secrets of all \
                         containers there, so this container could read them",
                    by = part.name,
                    directory
                ),
                sentence!(
                    "Mount a subfolder instead, or make sure that the container does not publish or change the \
                     .cluster folder there."
                ),
            ));
        }
        let borrows = part.volumes_from.iter().filter_map(|from| from.strip_prefix("container:"));
        findings.extend(borrows.map(|name| {
            let text = sentence!(
                "{by} uses the volumes of the container {name}, but that container does not move with the service",
                by = part.name,
                name
            );
            error(text, sentence!("Add those containers to the Compose file, or remove them."))
        }));
        findings.extend(found.project.anonymous_paths(part).first().filter(|_| part.replicas > 1).map(|path| {
            let text = sentence!(
                "Each container of {by} has its own unnamed volume for {path}; its data is lost whenever the \
                     service stops",
                by = part.name,
                path
            );
            loss(Loss::ContainerFiles, text, sentence!("If you need these files, give the volume a name."))
        }));
    }
    findings
}

fn of_port(wanted: &ApplicationSpec, part: &ComposeService, port: &Port) -> Option<Finding> {
    let by = &part.name;
    let service = wanted.query.address;
    let address = port.address.filter(|address| *address != service)?;
    if address.is_loopback() {
        return Some(warning(
            sentence!(
                "{by} publishes a port only on {address}, so clients cannot reach that port at the floating \
                     IP address {service}",
                by,
                address,
                service
            ),
            sentence!(
                "If clients need this port, remove that address from the Compose file. A proxy that runs on \
                     the node does not move with the service."
            ),
        ));
    }
    Some(error(
        sentence!(
            "{by} publishes a port only on {address}, and that address does not move with the service",
            by,
            address
        ),
        sentence!(
            "Remove that address from the Compose file, or replace it with {service}. No restart is needed.",
            service
        ),
    ))
}

fn of_host(
    wanted: &ApplicationSpec,
    found: &InspectedProject,
    node: &NodeName,
    facts: &HostFacts,
    is_source: bool,
) -> Vec<Finding> {
    let address = wanted.query.address;
    let directory = &wanted.query.directory;
    let mut findings = Vec::new();
    if !facts.is_attached && !wanted.address.is_empty() {
        let text = sentence!("{address} is not in any network that is connected to {nodes}", address, nodes = node);
        findings.push(warning(text, sentence!("Enter a free address in the network of the nodes.")));
    }
    if is_source {
        return findings;
    }
    if !facts.containers.is_empty() {
        let text = sentence!(
            "{node} already has containers of this Compose project: {names}",
            node,
            names = facts.containers.join(", ")
        );
        findings.push(error(text, sentence!("Remove the containers on that node with: docker compose down")));
    }
    let fixed_names = found.project.parts.iter().map(|part| &part.container_name);
    findings.extend(fixed_names.filter(|name| !name.is_empty() && facts.other_containers.contains(name)).map(|name| {
        let text = sentence!("{node} has another container with the name {name}", node, name);
        error(
            text,
            sentence!(
                "Rename or remove the other container on that node, or change container_name in the Compose file."
            ),
        )
    }));
    if !facts.own_volumes.is_empty() {
        let names = facts.own_volumes.join(" ");
        let text = sentence!(
            "{node} already has Docker volumes with the same names as those of this project: {names}",
            node,
            names
        );
        findings.push(error(
            text,
            sentence!(
                "If you do not need the data in these volumes, run on that node: docker volume rm {names}",
                names
            ),
        ));
    }
    findings.extend(facts.listeners.iter().filter(|_| facts.containers.is_empty()).map(|(port, program)| {
        let text = sentence!("Port {port} is in use by {program} on {nodes}", port, program, nodes = node);
        error(text, sentence!("Stop and disable that program."))
    }));
    if wanted.data == DataSharing::Shared && facts.missing_paths.contains(directory) {
        let text = sentence!("{node} does not have {directory}", node, directory);
        findings.push(error(text, sentence!("Mount the directory on every node, or let the cluster replicate it.")));
    }
    findings
}
