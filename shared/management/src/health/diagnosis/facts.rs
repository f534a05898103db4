//! What a node finds out about itself and about the other nodes. Nodes send [`NodeFacts`] to each other, so new fields
//! need a default.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::ids::{ConfVersion, NodeId, NodeName, ServiceName};
use model::placement::why::Explanation;
use model::status::{Alarm, ClusterStatus, FenceState, Phase};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The input of a diagnosis.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Facts {
    pub local: NodeFacts,
    /// The other nodes of the cluster.
    pub peers: Vec<(NodeName, Peer)>,
    /// Of services that are not running.
    pub explanations: Vec<Explanation>,
    /// The nodes of each service that has a restricted failover domain.
    pub restricted: BTreeMap<ServiceName, Vec<NodeName>>,
}

impl Facts {
    /// Whether the cluster is known to have no such service.
    pub fn lacks(&self, service: &ServiceName) -> bool {
        self.local.joined().is_some_and(|status| status.service(service).is_none())
    }
}

/// The response of another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// The node is off, or cannot be reached.
    Silent,
    /// The machine is up, but neither its corosync nor its ricci can be reached.
    Filtered,
    /// The machine refused the connection to ricci.
    NoRicci,
    /// Its ricci responds without facts, for example because it is older.
    NoFacts,
    NoKey,
    OtherKey,
    Facts(Box<NodeFacts>),
}

/// A node asks another node for its facts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerQuestion {
    /// Derived from the corosync key and the certificate of the node that is asked.
    pub proof: String,
}

/// Only a node with the same corosync key gets the facts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "key", rename_all = "kebab-case")]
pub enum PeerAnswer {
    Missing,
    Other,
    /// `proof` shows that the responding node has the key, too.
    Same {
        proof: String,
        facts: Box<NodeFacts>,
    },
}

/// How other machines recognize a node on its networks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkIdentity {
    /// Without the floating ones.
    pub addresses: Vec<IpAddr>,
    /// MAC addresses, as `ip` prints them.
    pub hardware: Vec<String>,
}

impl NetworkIdentity {
    pub fn is_empty(&self) -> bool {
        self.hardware.is_empty()
    }
}

/// The state of one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeFacts {
    pub hostname: String,
    /// Version of the programs.
    pub release: String,
    pub units: Units,
    pub other_manager: Option<OtherManager>,
    pub conf: ConfFile,
    pub key: KeyFile,
    pub secrets_missing: Vec<String>,
    /// A digest of the certificate of its ricci.
    pub certificate: Option<String>,
    /// Of every node in cluster.conf, or in corosync.conf if cluster.conf is unusable.
    pub addresses: Vec<NodeAddress>,
    pub unwritable: Option<UnwritableFolder>,
    pub firewall: Option<Firewall>,
    /// A rule of the firewall accepts the port of the first link.
    pub port_accepted: bool,
    /// The one with the address of the first link.
    pub interface: Option<Interface>,
    pub own_links: OwnLinks,
    #[serde(skip_serializing_if = "NetworkIdentity::is_empty")]
    pub network_identity: NetworkIdentity,
    /// The node is a virtual machine.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_guest: bool,
    pub address_removers: Vec<AddressRemover>,
    /// What the node would need for its next boot, to take over a service, or to fence.
    pub lacks: Vec<ProgramProblem>,
    /// The part of `status` that this node has found itself.
    pub silent_devices: Vec<SilentDevice>,
    /// The members that answer small echo requests, but none that fill the MTU.
    pub lose_large_packets: Vec<NodeName>,
    /// What corosync-qdevice has last logged, if the quorum device does not vote.
    pub qdevice_log: Vec<String>,
    /// Whether rgmanager is enabled.
    pub starts_at_boot: Option<bool>,
    /// `None`: corosync does not respond.
    pub ring: Option<Ring>,
    /// `None`: rgmanager does not respond. Other nodes get it without services.
    pub status: Option<ClusterStatus>,
    /// rgmanager accepts connections and does not respond.
    pub rgmanager_hangs: bool,
    /// Why rgmanager refused its last start.
    pub refusal: Option<Alarm>,
    /// The node has left facts out, because no node of its cluster.conf has confirmed the question.
    pub is_partial: bool,
}

impl NodeFacts {
    /// What a machine that is unknown to this node needs to find out why it cannot join. It has no log lines, and
    /// nothing about services, secrets or fence devices.
    pub fn for_outsider(self) -> Self {
        let without_log = |unit| match unit {
            Unit::Failed { .. } => Unit::Failed { log: String::new() },
            other => other,
        };
        let mut status = self.status;
        if let Some(status) = &mut status {
            status.services.clear();
            status.evidence = None;
            for node in &mut status.nodes {
                node.fencing = None;
                node.last_fenced = None;
                node.fence_proofs.clear();
                node.watches.clear();
                node.targets.clear();
                node.alarms.clear();
                node.attributes.clear();
            }
        }
        Self {
            hostname: self.hostname,
            release: self.release,
            units: Units {
                corosync: without_log(self.units.corosync),
                rgmanager: without_log(self.units.rgmanager),
                qdevice: without_log(self.units.qdevice),
            },
            other_manager: self.other_manager,
            conf: self.conf,
            key: self.key,
            addresses: self.addresses,
            unwritable: self.unwritable,
            firewall: self.firewall,
            port_accepted: self.port_accepted,
            interface: self.interface,
            ring: self.ring,
            status,
            rgmanager_hangs: self.rgmanager_hangs,
            refusal: self.refusal,
            is_partial: true,
            ..Self::default()
        }
    }

    /// The status, if rgmanager has the state of the cluster.
    pub fn joined(&self) -> Option<&ClusterStatus> {
        self.status.as_ref().filter(|status| !matches!(status.phase, Phase::Probing | Phase::Joining))
    }

    /// The status, if the node is a member of a quorate cluster.
    pub fn working(&self) -> Option<&ClusterStatus> {
        self.joined().filter(|status| status.quorum.quorate)
    }

    /// The node that corosync takes this machine for: by its host name, else by its addresses.
    pub fn own(&self) -> Option<&NodeAddress> {
        let short = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
        let find = |is: &dyn Fn(&NodeAddress) -> bool| self.addresses.iter().find(|node| is(node));
        let by_name = |node: &NodeAddress| {
            node.node.as_str().parse::<IpAddr>().is_err() && short(node.node.as_str()) == short(&self.hostname)
        };
        find(&|node| node.node.as_str() == self.hostname)
            .or_else(|| find(&by_name))
            .or_else(|| find(&|node| node.local))
    }

    /// The name of this machine in the cluster. An address outweighs a wrong host name.
    pub fn name(&self) -> NodeName {
        let own = self.own();
        let node = own.filter(|own| own.local).or_else(|| self.addresses.iter().find(|node| node.local)).or(own);
        node.map_or_else(|| NodeName(self.hostname.clone()), |node| node.node.clone())
    }

    /// The value for `silent_devices`.
    pub fn own_silent_devices(&self) -> Vec<SilentDevice> {
        let methods = self.status.iter().flat_map(|status| &status.evidence).flat_map(|evidence| &evidence.fencing);
        let own = methods.filter(|method| method.state == FenceState::Silent && method.by == Some(self.name()));
        own.map(|method| SilentDevice { node: method.node.clone(), device: method.devices.clone() }).collect()
    }

    /// Whether corosync and rgmanager both respond.
    pub(super) fn is_running(&self) -> bool {
        self.ring.is_some() && self.status.is_some()
    }

    pub(super) fn outline(&self) -> Option<&Outline> {
        match &self.conf {
            ConfFile::Usable(outline) => Some(outline),
            ConfFile::Missing | ConfFile::Broken { .. } => None,
        }
    }
}

/// The units of systemd.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Units {
    pub corosync: Unit,
    pub rgmanager: Unit,
    pub qdevice: Unit,
}

/// A running cluster manager such as Pacemaker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OtherManager {
    pub name: String,
    pub unit: String,
}

/// The state of a unit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum Unit {
    /// Also if it is not installed, or the node has no systemd.
    #[default]
    Stopped,
    Masked,
    /// With the errors that its last run logged.
    Failed {
        log: String,
    },
    Running,
}

/// cluster.conf on the disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum ConfFile {
    #[default]
    Missing,
    Broken {
        problem: String,
    },
    Usable(Outline),
}

/// The parts of cluster.conf that decide whether nodes can join each other.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Outline {
    pub cluster: String,
    pub version: ConfVersion,
    pub nodes: Vec<OutlineNode>,
    /// UDP port of the first link.
    pub port: u16,
    pub token_ms: u64,
    /// Host of the quorum device.
    pub qdevice: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct OutlineNode {
    pub id: NodeId,
    pub name: NodeName,
}

/// The key of corosync on the disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KeyFile {
    /// Also if corosync would refuse its length.
    #[default]
    Missing,
    Usable,
    /// Replaced after corosync started, which may still use the old one.
    Replaced,
}

/// The address of a node's first link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeAddress {
    pub node: NodeName,
    /// What the name resolves to now.
    pub resolved: Vec<String>,
    /// What corosync uses, or will use at its next start if the name does not resolve.
    pub known: Option<String>,
    /// This machine has the address.
    pub local: bool,
}

impl NodeAddress {
    /// Whether a name leads nowhere but to this machine.
    pub fn is_only_loopback(&self) -> bool {
        let is_loopback = |address: &String| address.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        self.node.as_str().parse::<IpAddr>().is_err()
            && !self.resolved.is_empty()
            && self.resolved.iter().all(is_loopback)
    }
}

/// A folder that corosync or rgmanager must write to and cannot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Unwritable")]
pub struct UnwritableFolder {
    pub folder: String,
    pub mount_point: String,
    /// Otherwise it is read-only.
    pub full: bool,
}

/// A packet filter that drops some packets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "program", rename_all = "kebab-case")]
pub enum Firewall {
    Firewalld,
    Ufw,
    Iptables,
    /// Each chain as family, table and name.
    Nftables {
        chains: Vec<Vec<String>>,
    },
}

/// A network interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Interface {
    pub name: String,
    pub mtu: u32,
    /// The same text on all nodes of a subnet.
    pub subnet: String,
}

/// The interfaces of a node's cluster links.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OwnLinks {
    pub dead: Vec<DeadInterface>,
    /// None of them works.
    pub is_cut_off: bool,
}

/// A network interface without a carrier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeadInterface {
    pub name: String,
    pub is_switched_off: bool,
}

/// A network manager that will remove the floating IP addresses from an interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddressRemover {
    pub interface: String,
    pub manager: NetworkManager,
}

/// The program that configures an interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "program", rename_all = "kebab-case")]
pub enum NetworkManager {
    Networkd {
        /// The name of the interface's `.network` file.
        file: String,
        keeps_addresses: bool,
    },
    NetworkManager,
    /// From a later release.
    #[serde(other)]
    Unknown,
}

/// An agent or a unit that cannot run, or something that would start at boot without the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Lack")]
pub struct ProgramProblem {
    pub name: String,
    /// The first service that needs it; `None` for a fence agent or a unit of the cluster.
    pub service: Option<ServiceName>,
    pub fault: ProgramFault,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "is", rename_all = "kebab-case")]
#[schemars(rename = "LackFault")]
pub enum ProgramFault {
    /// With the command that installs it, if that is known.
    Missing {
        command: Option<String>,
    },
    NotExecutable {
        path: String,
    },
    Masked,
    /// systemd starts the unit of a service at boot.
    Enabled {
        /// The file of Podman from which the unit is generated.
        quadlet: Option<String>,
    },
    /// Nothing keeps systemd from starting the unit of a service on a second node.
    Unguarded,
    /// The unit of a service starts these, and they do not stop with it.
    LeavesUnits {
        others: Vec<String>,
    },
    /// The node mounts the file system of a service at boot.
    InFstab {
        /// The mount point, as the file has it.
        field: String,
    },
    /// From a later release.
    #[serde(other)]
    Unknown,
}

/// A fence device of another node whose last status query failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SilentDevice {
    pub node: NodeName,
    pub device: String,
}

/// The running corosync.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ring {
    pub cluster: String,
    /// Its configuration was generated from a cluster.conf.
    pub generated: bool,
    /// It has the configuration of its package: one node on the loopback address.
    pub packaged: bool,
    pub quorate: bool,
    pub votes: u32,
    pub votes_needed: u32,
    /// The quorum device votes.
    pub device_votes: bool,
    pub nodes: Vec<OutlineNode>,
    pub members: Vec<NodeName>,
    /// The nodes to which a link works.
    pub reached: Vec<NodeName>,
    /// Time since its start.
    pub age_ms: u64,
}
