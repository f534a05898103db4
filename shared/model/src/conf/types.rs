//! The typed view of a cluster.conf: what the engine and the pages work with. Built by `view::read` from the
//! document; never written back (edits go to the document). Attribute meanings: rhel6.md#service-attributes,
//! #domain-attributes, #configuration, #configuration-defaults, #fence-methods.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::connectivity::Connectivity;
use super::cluster::logging::Logging;
use super::cluster::network_work;
use super::cluster::qdevice::Qdevice;
use super::index::Index;
use super::services::client_checks::ClientCheck;
use super::services::databases::Database;
use super::services::overlap::Overlap;
use super::services::placement::{ApartRule, ServiceRules, Size};
use super::services::{prerequisites, service_files};
use crate::agents::footprint::ServiceConflicts;
use crate::ids::{ConfVersion, DomainName, NodeId, NodeName, ResourceName, ServiceName};

/// A whole cluster.conf, references resolved, defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conf {
    /// `/cluster/@name`, at most 15 characters in RHEL 6; we accept 255.
    pub name: String,
    pub version: ConfVersion,
    pub cman: Cman,
    pub totem: Totem,
    pub fence_daemon: FenceDaemon,
    /// In document order, without the voter.
    pub nodes: Vec<Node>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voter: Option<Node>,
    pub fence_devices: Vec<FenceDevice>,
    pub domains: Vec<Domain>,
    /// `<rm><resources>`: shared resources in document order.
    pub resources: Vec<GlobalResource>,
    /// `<service>` and `<vm>`, in document order.
    pub services: Vec<Service>,
    pub rm: Rm,
    /// `<qdevice>`: an external arbiter that provides votes.
    #[serde(default)]
    pub qdevice: Option<Qdevice>,
    #[serde(default)]
    pub logging: Logging,
    #[serde(default)]
    pub connectivity: Connectivity,
    /// `<apart>`, in document order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apart: Vec<ApartRule>,
    /// The services of each `<together>`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub together: Vec<Vec<ServiceName>>,
    /// Services that need the same address, disk or server files. Computed from `services`.
    #[serde(default, skip_serializing_if = "ServiceConflicts::is_empty")]
    pub rivals: ServiceConflicts,
    #[serde(skip)]
    pub index: Index,
}

/// `<cman>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cman {
    pub two_node: bool,
    /// `None`: the sum of the nodes' votes.
    pub votes_expected: Option<u32>,
    /// UDP port of the first link. Default 5405.
    pub port: u16,
    /// As written (`udpu`, `udp`, …); knet is always used, so this only yields a finding.
    pub transport: Option<String>,
    /// Delays the first service start until every node has been seen. `None`: enabled only with two nodes.
    #[serde(default)]
    pub wait_for_all: Option<bool>,
}

/// `<totem>`. Times in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totem {
    /// Default 10000 as in RHEL 6 (rhel6.md#configuration-defaults). Includes the time for `work`.
    pub token_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<network_work::ActiveNetworkWork>,
    /// As written; `corosync::consensus_ms` returns the value that applies.
    pub consensus_ms: Option<u64>,
    pub join_ms: Option<u64>,
    pub token_retransmits_before_loss: Option<u32>,
    /// `rrp_mode`: how traffic is distributed over two links. Default: passive.
    #[serde(default)]
    pub link_mode: LinkMode,
    /// `<interface>`: per-link settings.
    #[serde(default)]
    pub links: Vec<LinkSettings>,
}

/// How knet uses several links (`rrp_mode` of RHEL 6; corosync.conf: `link_mode`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkMode {
    /// Uses the highest-priority working link.
    #[default]
    Passive,
    /// Uses all links simultaneously.
    Active,
    /// Round robin.
    Rr,
}

impl LinkMode {
    /// The keyword in corosync.conf.
    pub fn name(self) -> &'static str {
        match self {
            Self::Passive => "passive",
            Self::Active => "active",
            Self::Rr => "rr",
        }
    }
}

/// `<totem><interface ringnumber=>`. Times are in milliseconds; corosync derives unset values from the token timeout.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LinkSettings {
    /// Zero-based.
    pub number: u32,
    /// `mcastport`: UDP port of the link.
    pub port: Option<u16>,
    /// `knet_link_priority`: in passive mode, the highest-priority working link is used.
    pub priority: Option<u8>,
    pub ping_interval_ms: Option<u64>,
    /// The link is down after this time without a response.
    pub ping_timeout_ms: Option<u64>,
    /// Consecutive replies needed to mark a link as up.
    pub pong_count: Option<u8>,
}

/// `<fence_daemon>`. Delays in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceDaemon {
    /// Delay at startup before fencing a node that has not joined. Default 6; `None` (-1) waits forever.
    pub post_join_delay_s: Option<u64>,
    /// Delay before a failed member is fenced. Default 0.
    pub post_fail_delay_s: u64,
    /// Assume that absent nodes are down at startup (dangerous). Default off.
    pub clean_start: bool,
    /// Skip nodes without fence methods at start. Default off.
    pub skip_undefined: bool,
    /// Delay before retrying the first method after all methods have failed. Default 3.
    pub override_time_s: u64,
    /// A fence agent's success is not enough to start recovery: the node must return with a new boot ID, or an operator
    /// must confirm that it is off. Default off.
    #[serde(default)]
    pub require_witness: bool,
    /// With `require_witness`: how long the node may take to come back before it is fenced again. Default 600.
    #[serde(default)]
    pub witness_timeout_s: u64,
    /// `fast_detection="0"`: every failure waits for corosync's timeouts.
    #[serde(default)]
    pub no_fast_detection: bool,
    /// Accept fence methods that only cut off storage, although services have floating IP addresses. Default off.
    #[serde(default)]
    pub allow_storage_fencing: bool,
    /// The administrator has chosen the set-up without fencing. Only forms and advice depend on it.
    #[serde(default)]
    pub no_fencing: bool,
}

/// `<clusternode>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub name: NodeName,
    pub id: NodeId,
    /// Default 1.
    pub votes: u32,
    /// `<altname name=>`: address of the second link.
    pub altname: Option<String>,
    /// In the order in which they are tried.
    pub methods: Vec<FenceMethod>,
    /// `<unfence>` devices, in order.
    pub unfence: Vec<FenceInstance>,
    /// `memory` and `cpus`.
    #[serde(default, skip_serializing_if = "Size::is_empty")]
    pub capacity: Size,
    /// `<attribute>`, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
}

/// `<method>`: all its devices must succeed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceMethod {
    pub name: String,
    pub devices: Vec<FenceInstance>,
}

/// `<device>` joined with its `<fencedevice>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceInstance {
    /// Name of the `<fencedevice>`.
    pub device: String,
    /// e.g. `fence_ipmilan`.
    pub agent: String,
    /// The arguments written to the agent's stdin, in order: the instance's attributes, `nodename`, then the device's
    /// attributes (rhel6.md#fence-methods). Instance attributes override the device's, even under a deprecated name.
    pub arguments: Vec<(String, String)>,
}

impl FenceInstance {
    /// The arguments without the configured action.
    pub fn query_arguments(&self) -> Vec<(String, String)> {
        self.arguments.iter().filter(|(name, _)| !matches!(name.as_str(), "action" | "option")).cloned().collect()
    }
}

/// `<fencedevice>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceDevice {
    pub name: String,
    pub agent: String,
    /// All attributes but name and agent, in document order.
    pub attributes: Vec<(String, String)>,
}

/// `<failoverdomain>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    pub name: DomainName,
    pub ordered: bool,
    pub restricted: bool,
    pub nofailback: bool,
    /// Node and priority; priority is 0 unless the domain is ordered (rhel6.md#domain-attributes).
    pub nodes: Vec<(NodeName, u32)>,
}

/// An element of `<rm><resources>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalResource {
    /// Element name, e.g. `ip`.
    pub kind: String,
    /// Value of the type's primary attribute.
    pub name: String,
    pub attributes: Vec<(String, String)>,
}

/// `recovery` of a service (rhel6.md#recovery).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    Restart,
    Relocate,
    Disable,
    RestartDisable,
    /// A failed check fences the node.
    Fence,
}

impl Recovery {
    /// All policies, in the order in which forms offer them.
    pub const ALL: [Self; 5] = [Self::Relocate, Self::Restart, Self::RestartDisable, Self::Disable, Self::Fence];
    /// The hint for an invalid value.
    pub const HINT: &'static str = "use restart, relocate, disable, restart-disable or fence";

    /// The keyword in cluster.conf.
    pub fn name(self) -> &'static str {
        match self {
            Self::Restart => "restart",
            Self::Relocate => "relocate",
            Self::Disable => "disable",
            Self::RestartDisable => "restart-disable",
            Self::Fence => "fence",
        }
    }

    /// Label in the console.
    pub fn title(self) -> &'static str {
        match self {
            Self::Restart => "Restart",
            Self::Relocate => "Relocate",
            Self::Disable => "Disable",
            Self::RestartDisable => "Restart-Disable",
            Self::Fence => "Fence the node",
        }
    }

    /// Whether a failed service is disabled if it is not restarted. Otherwise it relocates.
    pub fn ends_disabled(self) -> bool {
        matches!(self, Self::Disable | Self::RestartDisable)
    }

    /// Whether a failed service restarts on its node until `max_restarts` is reached.
    pub fn restarts_in_place(self) -> bool {
        matches!(self, Self::Restart | Self::RestartDisable)
    }
}

/// `<service>` or `<vm>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub name: ServiceName,
    /// `instance`, if it differs from the name (`changes::renames`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<ServiceName>,
    /// `tags`; the cluster does not use them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    pub domain: Option<DomainName>,
    pub autostart: bool,
    /// 0 = not exclusive; ≥ 1 = exclusive, the number being a priority in central mode.
    pub exclusive: u32,
    pub recovery: Recovery,
    /// 0 = unlimited.
    pub max_restarts: u32,
    /// `max_restarts="0"` is written out: not even failures directly after the start relocate the service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarts_forever: bool,
    /// 0 = restarts are never forgotten.
    pub restart_expire_ms: u64,
    /// `depend`, and whether `depend_mode` is hard.
    #[serde(with = "one_or_several")]
    pub depend: Vec<ServiceName>,
    pub depend_hard: bool,
    /// Under `central_processing` the lower number is placed first.
    #[serde(default)]
    pub priority: u32,
    /// `hardrecovery`: the node reboots itself if a resource fails to stop, as if each had `self_fence`.
    #[serde(default)]
    pub hard_recovery: bool,
    /// `guard_starts`: only the cluster starts its units.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guards_starts: bool,
    /// `guard_starts="0"`. A service with neither value is older than the rule that adds the guard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declines_guard: bool,
    /// `local_data`: its server has no storage of the cluster on purpose.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_local_data: bool,
    /// `allow_leftovers`: processes of its servers may outlive a stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_leftovers: bool,
    /// `drain` (`services::overlap::lingering_ms`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_ms: Option<u64>,
    /// `require_fencing="0"`: it fails over as soon as its addresses no longer answer (`services::without_fencing`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_fencing: bool,
    /// `overlap`. The resources of `tree` have the resulting marks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<Overlap>,
    /// `files` and `files_except`.
    #[serde(default, skip_serializing_if = "service_files::FileSet::is_empty")]
    pub files: service_files::FileSet,
    /// `targets`: the connectivity targets that apply to the service. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<Vec<String>>,
    /// `copies="all"`: it runs on every node of its failover domain, and has no owner.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// `needs`: it runs only on nodes where the copies of these services run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<ServiceName>,
    /// `<clientcheck>`, in document order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ClientCheck>,
    /// `<database>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<Box<Database>>,
    /// `data_id` of the `<database>`. It is no part of `database`, so that recording it disturbs no copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_id: Option<u64>,
    /// The instances of its `<replicated>` resources, if they have one primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub promoted: Vec<String>,
    /// What its `<drbd>` and `<compose>` resources need on a node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prerequisites: Vec<prerequisites::Prerequisite>,
    #[serde(default, skip_serializing_if = "ServiceRules::is_empty")]
    pub rules: ServiceRules,
    /// The top-level resources in document order.
    pub tree: Vec<Resource>,
}

/// Earlier releases saved the services that they started with one dependency or `null`.
mod one_or_several {
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer};

    use crate::ids::ServiceName;

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum OneOrMoreServices {
        One(Option<ServiceName>),
        Several(Vec<ServiceName>),
    }

    pub(super) fn serialize<S: Serializer>(names: &[ServiceName], serializer: S) -> Result<S::Ok, S::Error> {
        if names.len() > 1 { names.serialize(serializer) } else { names.first().serialize(serializer) }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ServiceName>, D::Error> {
        Ok(match OneOrMoreServices::deserialize(deserializer)? {
            OneOrMoreServices::One(name) => name.into_iter().collect(),
            OneOrMoreServices::Several(names) => names,
        })
    }
}

/// One resource of a service's tree, references resolved, inherited attributes filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    pub name: ResourceName,
    /// Element name, e.g. `fs`, `ocf`.
    pub kind: String,
    /// cluster.conf attributes (own, of the referenced resource, inherited), without the `__` ones.
    pub attributes: BTreeMap<String, String>,
    pub isolation: Isolation,
    /// `<action>` overrides.
    pub actions: Vec<ActionOverride>,
    /// In document order; start and stop order are computed by `tree`.
    pub children: Vec<Resource>,
}

/// The `__` attributes (rhel6.md#fault-isolation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Isolation {
    /// `__independent_subtree`: 0, 1 (independent), 2 (non-critical).
    pub independent_subtree: u8,
    /// `__enforce_timeouts`; declared timeouts are enforced unless it is `0`.
    pub timeouts_unenforced: bool,
    pub max_failures: u32,
    pub failure_expire_ms: u64,
    pub max_restarts: u32,
    pub restart_expire_ms: u64,
    /// `__overlap="move"` or `"always"`: a planned move starts it on the new node before it stops on the old one
    /// (`services::overlap`).
    #[serde(default)]
    pub overlaps: bool,
    /// `__overlap="always"`: it also runs on the other nodes of the failover domain.
    #[serde(default)]
    pub always_ready: bool,
}

/// `<action name= depth= interval= timeout=>` under a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionOverride {
    pub name: String,
    /// `None` = `*`, every depth.
    pub depth: Option<u32>,
    pub interval_ms: Option<u64>,
    pub timeout_ms: Option<u64>,
}

/// Attributes of `<rm>`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rm {
    pub disabled: bool,
    pub central_processing: bool,
    /// `watchdog`: the watchdog device that rgmanager feeds, e.g. `/dev/watchdog`. Default: none.
    pub watchdog: Option<String>,
    /// `quorum_loss_reboot` (rhel6.md#durations time): a member that has not stopped everything this long after it lost
    /// quorum reboots itself. Default: never.
    pub quorum_loss_reboot_ms: Option<u64>,
    /// `log_level`: rgmanager's syslog level: 3 errors, 4 warnings, 6 informational, 7 debug.
    #[serde(default)]
    pub log_level: Option<usize>,
    /// `retry_starts="0"`: as in RHEL 6, a service that failed to start on every node is not tried again after a pause.
    #[serde(default)]
    pub stay_stopped: bool,
    /// `start_alone_after`; see `Conf::start_alone_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_alone_ms: Option<u64>,
    /// `arp_rate`: how many ARP and neighbor discovery packets rgmanager may send in a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arp_rate: Option<u16>,
}

impl Service {
    /// A service with a name, no resources, and the defaults of rhel6.md#service-attributes.
    pub fn empty(name: ServiceName) -> Self {
        Self {
            name,
            instance: None,
            tags: BTreeSet::new(),
            domain: None,
            autostart: true,
            exclusive: 0,
            recovery: Recovery::Restart,
            max_restarts: 0,
            restarts_forever: false,
            restart_expire_ms: 0,
            depend: Vec::new(),
            depend_hard: true,
            priority: 0,
            hard_recovery: false,
            guards_starts: false,
            declines_guard: false,
            allows_leftovers: false,
            drain_ms: None,
            keeps_local_data: false,
            skips_fencing: false,
            overlap: None,
            files: service_files::FileSet::default(),
            targets: None,
            copies: false,
            needs: Vec::new(),
            checks: Vec::new(),
            database: None,
            data_id: None,
            promoted: Vec::new(),
            prerequisites: Vec::new(),
            rules: ServiceRules::default(),
            tree: Vec::new(),
        }
    }
}

impl Conf {
    /// The default expected votes: those of the nodes, the voter and the quorum device.
    pub fn votes(&self) -> u32 {
        let nodes = self.machines().map(|node| node.votes).fold(0, u32::saturating_add);
        nodes.saturating_add(self.qdevice.as_ref().map_or(0, |device| device.votes_of(self.nodes.len())))
    }

    /// The votes that a partition needs for quorum, given `expected` votes.
    pub fn quorum_of(expected: u32) -> u32 {
        expected / 2 + 1
    }

    /// Whether two partitions could have that many votes at the same time.
    pub fn allows_two_quorums(&self, expected: u32) -> bool {
        Self::quorum_of(expected).saturating_mul(2) <= self.votes()
    }

    /// The node with this name.
    pub fn node(&self, name: &NodeName) -> Option<&Node> {
        self.index.of(self).nodes.get(name).and_then(|at| self.nodes.get(*at))
    }

    /// The node with this id.
    pub fn node_by_id(&self, id: NodeId) -> Option<&Node> {
        self.index.of(self).node_ids.get(&id).and_then(|at| self.nodes.get(*at))
    }

    /// The service with this full name.
    pub fn service(&self, name: &ServiceName) -> Option<&Service> {
        self.index.of(self).services.get(name).and_then(|at| self.services.get(*at))
    }

    /// The failover domain with this name, ignoring case (rhel6.md#service-attributes).
    pub fn domain(&self, name: &DomainName) -> Option<&Domain> {
        self.index.of(self).domain(name).and_then(|at| self.domains.get(at))
    }

    /// The services that depend on this one, or need its copies.
    pub fn dependents(&self, service: &ServiceName) -> &[ServiceName] {
        self.index.of(self).dependents.get(service).map(Vec::as_slice).unwrap_or_default()
    }

    /// The exclusive services. Each needs a node of its own, so there are few.
    pub fn exclusive_services(&self) -> &[ServiceName] {
        &self.index.of(self).exclusive
    }

    /// The services with `copies="all"`.
    pub fn services_with_copies(&self) -> &BTreeSet<ServiceName> {
        &self.index.of(self).with_copies
    }

    /// The services with a `<database>`.
    pub fn services_with_database(&self) -> &BTreeSet<ServiceName> {
        &self.index.of(self).with_database
    }

    /// The services with an owner and with resources that are always ready (`services::overlap`).
    pub fn always_ready_services(&self) -> &BTreeSet<ServiceName> {
        &self.index.of(self).always_ready
    }
}
