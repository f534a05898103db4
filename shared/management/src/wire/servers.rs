//! What a service template asks a node about a server, and the fixed steps that prepare the server for the cluster.
//!
//! ricci reads the facts and runs single steps; luci compares the nodes and decides which node does what. No request
//! contains a command or a password.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use model::conf::services::client_checks::CheckKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A server whose packages ricci knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Server {
    Apache,
    Nginx,
    Postgresql,
    Mariadb,
    Redis,
    Valkey,
    Samba,
    Nfs,
}

/// What to inspect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InspectServer {
    pub server: Option<Server>,
    /// A systemd unit; with `server`, it replaces the unit of the distribution.
    pub unit: Option<String>,
    /// An init script.
    pub script: Option<String>,
    /// The TCP port of a unit or script.
    pub port: Option<u16>,
    /// The address of the service.
    pub address: Option<IpAddr>,
    /// A block device, or `LABEL=…` or `UUID=…`.
    pub device: Option<String>,
    /// Default: the mount point that suits the server.
    pub mountpoint: Option<String>,
    /// Further units of the service.
    pub units: Vec<String>,
    /// Also report what the unit or script consists of. That sends a request to its ports.
    pub profile: bool,
    /// Also list all servers that run on the node.
    pub running: bool,
    /// Also report what these ports of `address` answer.
    pub ports: Vec<Port>,
    /// They belong to a web server, so any of them may get a request of HTTP.
    pub is_web: bool,
    /// Also list the scripts, units and networks of the node.
    pub inventory: bool,
    /// Also ping `gateway`, or else the default gateway in the network of `address`.
    pub ping_gateway: bool,
    pub gateway: Option<IpAddr>,
}

/// What a node found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServerFacts {
    /// `None`: it is not installed.
    pub program: Option<Program>,
    /// The package of the server in the node's distribution.
    pub package: Option<String>,
    /// Only for an installed `server`.
    pub settings: Option<Settings>,
    /// Other programs that listen on the port.
    pub listeners: Vec<Listener>,
    /// `None`: the node has no such device.
    pub disk: Option<SharedDisk>,
    /// Another file system is mounted at the mount point.
    pub is_mountpoint_taken: bool,
    /// The attached network that contains the address: `192.0.2.0/24`.
    pub network: Option<String>,
    /// `None` from a release without `guard_starts`.
    pub profile: Option<Profile>,
    /// Each of the further units that is installed, by the name in the request.
    pub units: BTreeMap<String, (Program, Profile)>,
    /// `None` unless they were asked for, and from a release that cannot list them.
    pub running: Option<Vec<Profile>>,
    pub answers: Vec<PortAnswer>,
    /// `None` unless it was asked for, and from a release that cannot list it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inventory: Option<Box<Inventory>>,
    /// The gateway of `ping_gateway`, if it has answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<IpAddr>,
}

/// What a node has for resources, without the programs that the node itself needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Inventory {
    /// The paths of its init scripts.
    pub scripts: Vec<String>,
    pub units: Vec<String>,
    pub interfaces: Vec<String>,
    /// The attached networks: `192.0.2.0/24`.
    pub networks: Vec<String>,
}

/// The best client check that a port passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PortAnswer {
    pub port: u16,
    pub kind: CheckKind,
    /// The HTTP status of `/`, if that is no public page.
    pub status: Option<u16>,
}

/// What a server consists of. Only a running one shows its ports, and all its folders.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Profile {
    /// Under its real name.
    pub unit: String,
    pub description: String,
    /// Its parts, sockets, timers and paths.
    pub parts: Vec<String>,
    /// The services that it starts and does not stop, if it only groups others.
    pub outsiders: Vec<String>,
    /// The best one for a client check first.
    pub ports: Vec<Port>,
    /// It accepts connections on a TCP port or a Unix socket.
    pub is_listening: bool,
    /// Where it keeps data; the most likely folder first.
    pub folders: Vec<DataDirectory>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Port {
    pub number: u16,
    pub is_udp: bool,
    /// It would not listen on a new address.
    pub is_bound: bool,
    /// The best check that it passes at a new address.
    pub check: Option<CheckKind>,
}

impl Profile {
    /// The port for the client check.
    pub fn checked_port(&self) -> Option<u16> {
        self.ports.iter().find(|port| port.check.is_some()).map(|port| port.number)
    }

    /// `53/tcp, 53/udp`.
    pub fn ports_text(&self) -> String {
        let text = |port: &Port| format!("{}/{}", port.number, if port.is_udp { "udp" } else { "tcp" });
        self.ports.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    pub fn folders_text(&self) -> String {
        self.folders.iter().map(|folder| folder.directory.as_str()).collect::<Vec<_>>().join(", ")
    }
}

impl ServerFacts {
    /// The folders of the server, then those of the further units.
    pub fn folders(&self) -> impl Iterator<Item = &DataDirectory> {
        let known = self.settings.iter().filter_map(|settings| settings.data.as_ref());
        known.chain(self.profiles().flat_map(|profile| &profile.folders))
    }

    pub fn profiles(&self) -> impl Iterator<Item = &Profile> {
        self.profile.iter().chain(self.units.values().map(|(_, profile)| profile))
    }

    /// The data that a disk at this mount point is to hold.
    pub fn data_at(&self, mountpoint: &str) -> Option<&DataDirectory> {
        let known = self.settings.as_ref().and_then(|settings| settings.data.as_ref());
        known.or_else(|| self.folders().find(|data| Path::new(&data.directory).starts_with(mountpoint)))
    }
}

/// An installed unit or script.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Program {
    /// The name of the unit, or the path of the script.
    pub name: String,
    pub starts_at_boot: bool,
    pub is_running: bool,
}

/// The configuration of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Settings {
    /// The file that defines where it listens.
    pub config: String,
    pub port: u16,
    /// `0.0.0.0` and `::` stand for all addresses of their family.
    pub addresses: Vec<IpAddr>,
    /// `None` for file servers, which get a new directory.
    pub data: Option<DataDirectory>,
    pub login: Login,
    /// A power failure loses writes that the server has acknowledged.
    pub loses_writes: bool,
}

/// Where a server stores its data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[schemars(rename = "Data")]
pub struct DataDirectory {
    pub directory: String,
    /// The directory or one of its parents: where a disk for the data belongs.
    pub mountpoint: String,
    pub bytes: u64,
    /// The user ID of the server, if the files must belong to it.
    pub user_id: Option<u32>,
    /// The directory is on a network or cluster file system.
    pub is_shared: bool,
}

/// How clients on the network log in.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "login", rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Login {
    /// The protocol has no login.
    #[default]
    None,
    /// ricci can create an account with a password.
    NewAccount,
    /// The administrator has set a password.
    OwnPassword,
    /// This setting admits clients without a password.
    Passwordless { file: String, setting: String },
}

/// A socket of another program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Listener {
    pub address: IpAddr,
    pub program: String,
}

/// A block device, as one node reads it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SharedDisk {
    /// The type of its file system or partition table; `None` if it is blank.
    pub content: Option<String>,
    pub uuid: Option<String>,
    /// Its file system has files, or cannot be listed. Release 0.6.0 does not report this.
    #[serde(default)]
    pub has_files: bool,
    /// Its mount points, and the devices that are built on it.
    pub users: Vec<String>,
}

/// How a server is prepared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct Setup {
    pub server: Option<Server>,
    /// The unit; `None` for an init script.
    pub unit: Option<String>,
    /// Further units, which are stopped too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub units: Vec<String>,
    /// The service gets `guard_starts`, so its units can keep their aliases.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
    /// The server is to listen on this address.
    pub listen: Option<IpAddr>,
    pub account: Option<Account>,
    /// The server is to write to disk before it acknowledges a write.
    pub sync_writes: bool,
    /// The name of a Samba share.
    pub share: Option<String>,
    /// The mount point of the disk, or the directory of a share.
    pub directory: Option<String>,
    pub device: Option<String>,
    /// A blank device gets a file system.
    pub format: bool,
}

/// An account for clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Account {
    /// Also the name of its database. Lowercase letters, digits and `_`.
    pub user: String,
    /// The name of the secret with its password, which consists of letters and digits.
    pub secret: String,
}

/// The name of a service in the letters that accounts, shares and directories allow.
pub fn plain_name(service: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '_' };
    let name: String = service.chars().map(plain).take(24).collect();
    // Samba and PostgreSQL reserve these names.
    let is_reserved = ["global", "homes", "printers", "pg"].contains(&name.as_str()) || name.starts_with("pg_");
    if name.starts_with(char::is_alphabetic) && !is_reserved { name } else { format!("s_{name}") }
}

/// A step on one node. Each can be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Step {
    /// Stop the unit, and disable it at boot.
    Stop,
    /// Copy the data to the disk if that is empty, and create the account in a database.
    Data,
    /// Change the configuration of the server.
    Configure,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServerStep {
    pub step: Step,
    pub setup: Setup,
}
