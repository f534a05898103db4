//! Reads the output of `docker compose config --format json`, in which variables, paths, anchors, includes and
//! override files are resolved. A `Project` has no environment, so it can leave the node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::conf::duration::parse_duration_s;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The label of the containers that the cluster has created.
pub const MANAGED: &str = "cluster.managed";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ComposeProject")]
pub struct Project {
    pub name: String,
    /// What Compose calls services.
    pub parts: Vec<ComposeService>,
    pub volumes: Vec<Volume>,
    pub external_networks: Vec<String>,
    /// The files of secrets, configs and environments.
    pub files: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[schemars(rename = "Part")]
pub struct ComposeService {
    pub name: String,
    pub image: String,
    /// It does a job and ends. Exit code 0 is then no failure.
    pub may_end: bool,
    pub replicas: u64,
    pub profiles: Vec<String>,
    pub mounts: Vec<Mount>,
    /// The paths that the image declares as volumes. The node adds them.
    pub image_volumes: Vec<String>,
    pub volumes_from: Vec<String>,
    pub devices: Vec<String>,
    pub ports: Vec<Port>,
    pub uses_host_network: bool,
    /// Another service waits for its end.
    #[serde(default)]
    pub is_awaited: bool,
    #[serde(default)]
    pub restart: Restart,
    /// The services that Compose must start first.
    #[serde(default)]
    pub dependencies: Vec<String>,
    /// The services that its environment or command names, and those that answer on its ports.
    #[serde(default)]
    pub mentions: Vec<String>,
    /// The images of its hooks and mounts, other than its own.
    #[serde(default)]
    pub further_images: Vec<String>,
    /// Of its health check.
    #[serde(default)]
    pub start_period_s: u64,
    #[serde(default)]
    pub stop_grace_s: u64,
    #[serde(default)]
    pub has_stop_hook: bool,
    /// Empty: Compose chooses it.
    #[serde(default)]
    pub container_name: String,
    /// The service in its `network_mode`.
    #[serde(default)]
    pub network_owner: Option<String>,
}

/// When Docker would start a container again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Restart {
    #[default]
    Never,
    Always,
    /// At most this often; 0: without a limit.
    OnFailure(u64),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Mount {
    /// `bind`, `volume`, `tmpfs`.
    pub kind: String,
    /// A path, or the key of a volume. Empty for an anonymous volume.
    pub source: String,
    pub target: String,
    pub read_only: bool,
}

/// A published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Port {
    /// `None`: all addresses.
    pub address: Option<IpAddr>,
    /// `None`: Docker chooses another one at each start.
    pub number: Option<u16>,
    pub is_tcp: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Volume {
    /// In the Compose file.
    pub key: String,
    /// In Docker.
    pub name: String,
    pub place: VolumeLocation,
}

/// Where the data of a volume is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
#[schemars(rename = "Place")]
pub enum VolumeLocation {
    /// In Docker's own folder.
    Local,
    External,
    /// In this folder of the node.
    Bind(String),
    /// On this device of the node.
    Device(String),
    /// On a server, or in memory.
    Anywhere,
    /// With this plugin.
    Driver(String),
}

/// A volume that the cluster stores in the data folder of the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagedVolume {
    pub key: String,
    pub name: String,
    /// Service and path of a volume without a name.
    pub anonymous: Option<(String, String)>,
}

/// Compose doubles the dollar signs in its output.
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().replace("$$", "$")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn is_external(value: &Value) -> bool {
    value["external"] == true || value["external"].is_object()
}

fn read_port(port: &Value) -> Port {
    let published = &port["published"];
    Port {
        address: text(&port["host_ip"]).parse().ok().filter(|address: &IpAddr| !address.is_unspecified()),
        number: published
            .as_u64()
            .and_then(|it| it.try_into().ok())
            .or_else(|| text(published).parse().ok())
            .filter(|it| *it != 0),
        is_tcp: port["protocol"].as_str().is_none_or(|protocol| protocol.eq_ignore_ascii_case("tcp")),
    }
}

fn read_place(volume: &Value) -> VolumeLocation {
    let [driver, kind, device] =
        [&volume["driver"], &volume["driver_opts"]["type"], &volume["driver_opts"]["device"]].map(text);
    match driver.as_str() {
        _ if is_external(volume) => VolumeLocation::External,
        "" | "local" if device.is_empty() && kind.is_empty() => VolumeLocation::Local,
        "" | "local" if text(&volume["driver_opts"]["o"]).split(',').any(|it| it.trim().ends_with("bind")) => {
            VolumeLocation::Bind(device)
        }
        "" | "local" if device.starts_with("/dev/") => VolumeLocation::Device(device),
        "" | "local" => VolumeLocation::Anywhere,
        _ => VolumeLocation::Driver(driver),
    }
}

fn read_restart(service: &Value) -> Restart {
    let policy = &service["deploy"]["restart_policy"];
    let short = text(&service["restart"]);
    let (word, count) = short.split_once(':').unwrap_or((&short, ""));
    match policy["condition"].as_str().unwrap_or(word) {
        "always" | "unless-stopped" | "any" => Restart::Always,
        "on-failure" => Restart::OnFailure(policy["max_attempts"].as_u64().or(count.parse().ok()).unwrap_or_default()),
        _ => Restart::Never,
    }
}

/// The whole seconds of a duration as Go prints it: `1h2m3.5s`, `500ms`.
fn seconds(duration: &Value) -> u64 {
    let text = text(duration);
    let is_fraction = ["ms", "µs", "ns"].iter().any(|unit| text.ends_with(unit));
    if is_fraction { 0 } else { parse_duration_s(text.split('.').next().unwrap_or_default()) }
}

/// The services by each of their host names, and by their `network_mode`.
type Peers<'a> = BTreeMap<&'a str, Vec<&'a String>>;

fn read_peers(services: &Value) -> Peers<'_> {
    let mut all = Peers::new();
    for (name, service) in entries(services) {
        let aliases = entries(&service["networks"]).flat_map(|(_, it)| list(&it["aliases"]));
        let hosts = aliases.chain([&service["container_name"], &service["hostname"]]).filter_map(Value::as_str);
        let is_tool = list(&service["profiles"]).next().is_some() && read_restart(service) != Restart::Always;
        let mode = service["network_mode"].as_str().filter(|it| it.starts_with("service:"));
        for key in hosts.chain(mode).filter(|it| !is_tool && !it.is_empty()).chain([name.as_str()]) {
            all.entry(key).or_default().push(name);
        }
    }
    all
}

fn mentions(name: &str, service: &Value, peers: &Peers<'_>) -> Vec<String> {
    let values = entries(&service["environment"]).map(|(_, value)| value).chain(list(&service["command"]));
    let words =
        values.filter_map(Value::as_str).flat_map(|it| it.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)));
    let behind_ports = list(&service["ports"]).next().and_then(|_| peers.get(format!("service:{name}").as_str()));
    let found = words.filter_map(|word| peers.get(word)).chain(behind_ports).flatten().copied();
    BTreeSet::from_iter(found).into_iter().cloned().collect()
}

/// The name in `images` of cluster.conf for the image of a hook or a mount.
fn further_key(part: &str, image: &str) -> String {
    format!("{part}.{}", model::conf::digest(image).0.chars().take(6).collect::<String>())
}

fn image_of(project: &str, name: &str, service: &Value) -> String {
    Some(text(&service["image"])).filter(|it| !it.is_empty()).unwrap_or_else(|| format!("{project}-{name}"))
}

fn read_part(
    config: &Value,
    (name, service): (&String, &Value),
    is_awaited: bool,
    peers: &Peers<'_>,
) -> ComposeService {
    let mount = |it: &Value| Mount {
        kind: text(&it["type"]),
        source: text(&it["source"]),
        target: text(&it["target"]),
        read_only: it["read_only"] == true,
    };
    let device = |it: &Value| text(it.get("source").unwrap_or(it)).split(':').next().unwrap_or_default().to_owned();
    let restart = read_restart(service);
    let image = image_of(&text(&config["name"]), name, service);
    let mounted = list(&service["volumes"]).filter(|it| it["type"] == "image").map(|it| text(&it["source"]));
    let further = list(&service["pre_start"]).map(|hook| text(&hook["image"])).chain(mounted);
    let required = entries(&service["depends_on"]).filter(|(_, it)| it["required"] != false);
    let ports: Vec<Port> = list(&service["ports"]).map(read_port).collect();
    ComposeService {
        name: name.clone(),
        further_images: further.filter(|it| !it.is_empty() && *it != image).collect(),
        image,
        may_end: is_awaited || (restart != Restart::Always && ports.is_empty()),
        is_awaited,
        restart,
        dependencies: required.map(|(name, _)| name.clone()).collect(),
        mentions: mentions(name, service, peers),
        start_period_s: seconds(&service["healthcheck"]["start_period"]),
        stop_grace_s: seconds(&service["stop_grace_period"]),
        container_name: text(&service["container_name"]),
        network_owner: text(&service["network_mode"]).strip_prefix("service:").map(str::to_owned),
        has_stop_hook: list(&service["pre_stop"]).next().is_some(),
        replicas: service["deploy"]["replicas"].as_u64().or(service["scale"].as_u64()).unwrap_or(1),
        profiles: list(&service["profiles"]).map(text).collect(),
        mounts: list(&service["volumes"]).map(mount).collect(),
        image_volumes: Vec::new(),
        volumes_from: list(&service["volumes_from"]).map(text).collect(),
        devices: list(&service["devices"]).map(device).collect(),
        uses_host_network: service["network_mode"] == "host",
        ports,
    }
}

impl Project {
    /// Ignores what it does not know.
    pub fn read(config: &Value) -> Self {
        let name = text(&config["name"]);
        let services = || entries(&config["services"]);
        let dependencies = services().flat_map(|(_, service)| entries(&service["depends_on"]));
        let awaited = dependencies.filter(|(_, it)| it["condition"] == "service_completed_successfully");
        let awaited: BTreeSet<&String> = awaited.map(|(name, _)| name).collect();
        let peers = read_peers(&config["services"]);
        let named = |key: &String, it: &Value| it.get("name").map_or_else(|| key.clone(), text);
        let volume =
            |(key, it): (&String, &Value)| Volume { key: key.clone(), name: named(key, it), place: read_place(it) };
        let networks = entries(&config["networks"]).filter(|(_, it)| is_external(it));
        let files = entries(&config["secrets"]).chain(entries(&config["configs"])).map(|(_, it)| text(&it["file"]));
        let environments = services().flat_map(|(_, service)| list(&service["env_file"]));
        let environments =
            environments.filter(|it| it["required"] != false).map(|it| text(it.get("path").unwrap_or(it)));
        Self {
            parts: services().map(|service| read_part(config, service, awaited.contains(service.0), &peers)).collect(),
            volumes: entries(&config["volumes"]).map(volume).collect(),
            external_networks: networks.map(|(key, it)| named(key, it)).collect(),
            files: files.chain(environments).filter(|file| !file.is_empty()).collect(),
            name,
        }
    }

    pub fn part(&self, name: &str) -> Option<&ComposeService> {
        self.parts.iter().find(|part| part.name == name)
    }

    /// The names that the files give all images, by their names in cluster.conf.
    pub fn images(&self) -> BTreeMap<String, String> {
        let all = self.parts.iter().flat_map(|part| {
            let further = part.further_images.iter().map(|image| (further_key(&part.name, image), image.clone()));
            further.chain([(part.name.clone(), part.image.clone())])
        });
        all.collect()
    }

    /// The paths of the node that it mounts or reads.
    pub fn paths(&self) -> Vec<&String> {
        let binds = self.parts.iter().flat_map(|part| &part.mounts).filter(|it| it.kind == "bind").map(|it| &it.source);
        let bound = self
            .volumes
            .iter()
            .filter_map(|it| if let VolumeLocation::Bind(path) = &it.place { Some(path) } else { None });
        binds.chain(bound).chain(&self.files).collect()
    }

    /// The folder or volume behind each `SERVICE:PATH` that a container can write to.
    fn data_sources(&self) -> BTreeMap<String, &str> {
        let mut all = BTreeMap::new();
        for part in &self.parts {
            for mount in part.mounts.iter().filter(|it| !it.read_only && it.kind != "tmpfs") {
                let volume = self.volumes.iter().find(|it| it.key == mount.source);
                let source = volume.map_or(&mount.source, |it| &it.name).trim_end_matches('/');
                all.insert(format!("{}:{}", part.name, mount.target.trim_end_matches('/')), source);
            }
        }
        all
    }

    /// `SERVICE:PATH` of the writable mounts that have another source in `next`, or none.
    pub fn changed_mounts(&self, next: &Self) -> Vec<String> {
        let before = self.data_sources();
        let after = next.data_sources();
        before.into_iter().filter(|(mount, source)| after.get(mount) != Some(source)).map(|(mount, _)| mount).collect()
    }

    /// The paths at which Docker would give a part a volume without a name.
    pub fn anonymous_paths<'a>(&'a self, part: &'a ComposeService) -> BTreeSet<&'a str> {
        let is_lender =
            |other: &&ComposeService| part.volumes_from.iter().any(|it| it.split(':').next() == Some(&other.name));
        let lenders: Vec<&ComposeService> =
            if part.volumes_from.is_empty() { Vec::new() } else { self.parts.iter().filter(is_lender).collect() };
        let lent = lenders.into_iter().flat_map(|it| it.mounts.iter().map(|it| &it.target).chain(&it.image_volumes));
        let taken: BTreeSet<&str> =
            part.mounts.iter().map(|it| &it.target).chain(lent).map(|it| it.trim_end_matches('/')).collect();
        let of_image = part.image_volumes.iter().filter(|path| !taken.contains(path.trim_end_matches('/')));
        let own = part.mounts.iter().filter(|it| it.kind == "volume" && it.source.is_empty()).map(|it| &it.target);
        own.chain(of_image).map(|path| path.trim_end_matches('/')).collect()
    }

    /// The volumes that would otherwise stay on one node. Several containers of one service keep their anonymous ones.
    pub fn kept(&self) -> Vec<ManagedVolume> {
        let local = self.volumes.iter().filter(|volume| volume.place == VolumeLocation::Local);
        let mut all: Vec<ManagedVolume> =
            local.map(|it| ManagedVolume { key: it.key.clone(), name: it.name.clone(), anonymous: None }).collect();
        for part in self.parts.iter().filter(|part| part.replicas == 1) {
            for path in self.anonymous_paths(part) {
                // The digest keeps /a-b and /a/b apart.
                let plain: String =
                    path.chars().map(|it| if it.is_ascii_alphanumeric() { it } else { '-' }).take(60).collect();
                let key =
                    format!("{}{plain}-{}", part.name, model::conf::digest(path).0.chars().take(6).collect::<String>());
                all.push(ManagedVolume {
                    name: format!("{}_{key}", self.name),
                    key,
                    anonymous: Some((part.name.clone(), path.to_owned())),
                });
            }
        }
        all
    }
}

fn object<'a>(parent: &'a mut Value, key: &str) -> Option<&'a mut Map<String, Value>> {
    let own = parent.as_object_mut()?.entry(key).or_insert(Value::Null);
    if !own.is_object() {
        *own = json!({});
    }
    own.as_object_mut()
}

fn list_mut<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    parent.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

fn values_mut<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    parent.get_mut(key).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut)
}

/// Compose refuses some of its own output.
fn make_readable(service: &mut Value, services: &BTreeSet<String>) {
    if let Some(dependencies) = service.get_mut("depends_on").and_then(Value::as_object_mut) {
        dependencies.retain(|name, _| services.contains(name));
    }
    for limit in values_mut(service, "ulimits").filter_map(Value::as_object_mut) {
        for kind in ["soft", "hard"] {
            limit.entry(kind).or_insert(0.into());
        }
    }
    let devices = values_mut(service, "blkio_config").filter_map(Value::as_array_mut).flatten();
    for device in devices.filter_map(Value::as_object_mut) {
        *device = std::mem::take(device).into_iter().map(|(key, value)| (key.to_lowercase(), value)).collect();
    }
    if let Some(limit) = service.get_mut("memswap_limit").filter(|limit| **limit == "-1") {
        *limit = (-1).into();
    }
}

fn pin_further_images(project: &str, (name, service): (&str, &mut Value), images: &BTreeMap<String, String>) {
    let own = image_of(project, name, service);
    let pin = |image: &mut Value| {
        let key = if text(image) == own { name.to_owned() } else { further_key(name, &text(image)) };
        if let Some(pinned) = images.get(&key) {
            *image = pinned.as_str().into();
        }
    };
    list_mut(service, "pre_start").filter_map(|hook| hook.get_mut("image")).for_each(pin);
    list_mut(service, "volumes").filter(|it| it["type"] == "image").filter_map(|it| it.get_mut("source")).for_each(pin);
}

/// The project as the cluster runs it: Docker restarts nothing, and nothing is pulled or built. `images`: by service.
/// `volumes` exist already, under their `name`.
pub fn managed(mut config: Value, images: &BTreeMap<String, String>, volumes: &[ManagedVolume]) -> Value {
    let project = text(&config["name"]);
    let names = entries(&config["services"]).map(|it| it.0.clone()).collect();
    for (name, service) in object(&mut config, "services").into_iter().flatten() {
        make_readable(service, &names);
        pin_further_images(&project, (name, service), images);
        object(service, "labels").into_iter().for_each(|labels| drop(labels.insert(MANAGED.into(), "1".into())));
        let Some(service) = service.as_object_mut() else { continue };
        service.retain(|key, _| !["build", "develop", "profiles", "pull_policy"].contains(&key.as_str()));
        service.get_mut("deploy").and_then(Value::as_object_mut).and_then(|deploy| deploy.remove("restart_policy"));
        // `on-failure` is not enough: Docker restarts such a container after a power cut.
        service.insert("restart".into(), "no".into());
        service.extend(images.get(name).map(|image| ("image".into(), image.as_str().into())));
    }
    for ManagedVolume { key, name, anonymous } in volumes {
        object(&mut config, "volumes")
            .into_iter()
            .for_each(|all| drop(all.insert(key.clone(), json!({"name": name, "external": true}))));
        let Some((part, path)) = anonymous else { continue };
        let service = config.get_mut("services").and_then(|it| it.get_mut(part)).and_then(Value::as_object_mut);
        let Some(mounts) = service.and_then(|it| it.entry("volumes").or_insert(json!([])).as_array_mut()) else {
            continue;
        };
        match mounts
            .iter_mut()
            .find(|it| text(&it["target"]).trim_end_matches('/') == path)
            .and_then(Value::as_object_mut)
        {
            Some(mount) => drop(mount.insert("source".into(), key.as_str().into())),
            None => mounts.push(json!({"type": "volume", "source": key, "target": path.replace('$', "$$")})),
        }
    }
    config
}
