//! The HTTP interface of ricci, `/v1`: paths, bodies and errors. The crate `calls` combines them with methods and
//! time limits.
//!
//! TLS only. `ALIVE`, `PAIR` and the paths for peers are open to all clients; everything else requires a
//! paired client certificate.

pub mod schemas;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use model::agents::metadata::ParameterProblem;
use model::agents::packages::Distribution;
use model::conf::changes::delta::Delta;
use model::conf::finding::Finding;
use model::detection::pauses::Pauses;
use model::ids::{BootId, ConfDigest, ConfVersion, NodeName};
use model::sentence::Text;
use model::status::Refusal;
use model::status::failure_watch::Watch;

/// Time synchronization keeps clocks within milliseconds. An offset of a second reorders the events of a failover.
pub const CLOCK_APART_MS: i64 = 1000;

/// TCP port of ricci.
pub const PORT: u16 = 11111;

/// Paths, each documented with its methods.
pub mod path {
    /// The start of ricci's error for an unknown path, which means that ricci is older than the client. Every release
    /// uses it.
    pub const NONE: &str = "there is no path ";
    /// GET, open → `RicciInfo`.
    pub const ALIVE: &str = "/v1/alive";
    /// POST `PairRequest`, open → `PairResponse`. DELETE: unpair the client.
    pub const PAIR: &str = "/v1/pair";
    /// GET → `NodeReport`.
    pub const NODE: &str = "/v1/node";
    /// GET → `NodeHealth`: disk space, clock, certificates and links of this node.
    pub const HEALTH: &str = "/v1/node/health";
    /// GET → `Diagnosis`: why a node has not joined or a service does not run. Query: `service`.
    pub const DIAGNOSIS: &str = "/v1/diagnosis";
    /// POST `PeerQuestion`, open → `PeerAnswer`: the facts of this node, for a node with the same corosync key.
    pub const PEER_FACTS: &str = "/v1/diagnosis/facts";
    /// POST `RepairNode` → `RepairResult`: replaces cluster.conf and the key of this node, whatever they hold.
    pub const CLUSTER_REPAIR: &str = "/v1/cluster/repair";
    /// POST `InspectServer` → `ServerFacts`: how a server is installed and configured on this node.
    pub const SERVER_INSPECTION: &str = "/v1/servers/inspection";
    /// POST `ServerStep` → `StorageStepDone`: prepares a server for the cluster.
    pub const SERVER_STEP: &str = "/v1/servers/step";
    /// POST `FolderQuery` → `FolderFacts`: the place and the space of a replicated folder on this node.
    pub const FOLDER_INSPECTION: &str = "/v1/folders/inspection";
    /// POST `FolderQuery` → `FolderData`: which data a replicated folder has, and the progress of its copy.
    pub const FOLDER_DATA: &str = "/v1/folders/data";
    /// POST `FolderStep` → `StorageStepDone`: creates, fills, enlarges or removes a replicated folder.
    pub const FOLDER_STEP: &str = "/v1/folders/step";
    /// POST `ProjectQuery` → `ProjectFacts`: the project of Docker Compose in a directory.
    pub const PROJECT: &str = "/v1/applications/project";
    /// POST `HostNeeds` → `HostFacts`: whether this node can run a project.
    pub const APPLICATION_INSPECTION: &str = "/v1/applications/inspection";
    /// POST `ApplicationStep` → `ApplicationStepResult`: prepares a project for the cluster, or updates its images.
    pub const APPLICATION_STEP: &str = "/v1/applications/step";
    /// POST `ImagesQuestion`, open → the output of `docker save`, for a node with the same corosync key.
    pub const PEER_IMAGES: &str = "/v1/applications/images";
    /// GET → `[ContainerStatus]`: the containers of a service on this node. Query: `log`, the name of one.
    pub const CONTAINERS: &str = "/v1/services/{service}/containers";
    /// POST `CopyQuery` → `CopyFacts`: whether this node can hold a copy of a replicated database.
    pub const COPY_INSPECTION: &str = "/v1/databases/inspection";
    /// POST `CopyQuery` → `StorageStepDone`: stops the server of the distribution, and renames its data folder.
    pub const COPY_SET_ASIDE: &str = "/v1/databases/set-aside";
    /// POST `RepositoryQuery` → `RepositoryFacts`: what this node finds in a repository of backups.
    pub const BACKUP_INSPECTION: &str = "/v1/databases/backups/inspection";
    /// POST `BackupWork` → `BackupWorkState`: starts or follows a step of a backup or a restore.
    pub const BACKUP_WORK: &str = "/v1/databases/backups/work";
    /// GET → `NodeStorage`: disks, volume groups and iSCSI sessions of this node.
    pub const STORAGE: &str = "/v1/storage";
    /// POST `InspectionRequest` → `Inspection`: examines the disk and the mount point of a new file system.
    pub const STORAGE_INSPECTION: &str = "/v1/storage/inspection";
    /// POST `StorageStep` → `StorageStepDone`.
    pub const STORAGE_STEP: &str = "/v1/storage/step";
    /// GET → the iSCSI targets of `portal`.
    pub const STORAGE_TARGETS: &str = "/v1/storage/targets";
    /// GET → `KernelTable`: the virtual services of load balancers that run on this node.
    pub const BALANCER: &str = "/v1/load-balancer";
    /// POST `TestBalancer` → `Vec<TestedServer>`: ldirectord checks the real servers from this node. Nothing is
    /// changed.
    pub const BALANCER_TEST: &str = "/v1/load-balancer/test";
    /// GET → `NodeNetwork`: IP forwarding and attached networks of this node.
    pub const BALANCER_NETWORK: &str = "/v1/load-balancer/network";
    /// GET → `HeartbeatFiles`: the configuration of Heartbeat on this node, without `authkeys`.
    pub const HEARTBEAT: &str = "/v1/heartbeat";
    /// GET → `PacemakerFiles`: the saved CIB and the corosync.conf of this node.
    pub const PACEMAKER: &str = "/v1/pacemaker";
    /// GET → `ClusterStatus`; 503 `cluster-not-running` if rgmanager is not running.
    pub const PACEMAKER_FORECAST: &str = "/v1/pacemaker/forecast";
    pub const TAKE_OVER: &str = "/v1/take-over";
    pub const TAKE_OVER_INSPECTION: &str = "/v1/take-over/inspection";
    pub const TAKE_OVER_FORECAST: &str = "/v1/take-over/forecast";
    pub const TAKE_OVER_STEP: &str = "/v1/take-over/step";
    pub const STATUS: &str = "/v1/status";
    /// GET → an endless stream of `StreamItem` JSON lines. Query: `stream`, `sequence` to resume.
    pub const STATUS_STREAM: &str = "/v1/status/stream";
    /// POST `Request` → 202 `Accepted`, or 409 `Problem` with the refusal.
    pub const REQUESTS: &str = "/v1/requests";
    /// GET `/v1/requests/{id}`: waits for a limited time → `Outcome`, or 204 if the request is still in progress.
    pub const REQUEST: &str = "/v1/requests/{id}";
    /// GET → `ConfDocument`. PUT `PutConf` → 202 `ConfAccepted`, or 422 `Problem` with findings.
    pub const CONF: &str = "/v1/conf";
    /// POST `CheckConf` → `CheckConfResponse`.
    pub const CONF_CHECK: &str = "/v1/conf/check";
    pub const CONF_TRY: &str = "/v1/conf/try";
    /// POST `CheckConf` → `ConfPreview`: the effect on services. Nothing is saved.
    pub const CONF_PREVIEW: &str = "/v1/conf/preview";
    /// GET `/v1/services/{service}/why` → `model::placement::why::Explanation`; name as `service:web`.
    pub const WHY: &str = "/v1/services/{service}/why";
    /// GET `/v1/nodes/{node}/why` → the `Explanation` of every service; `nodes` contains only this node.
    pub const NODE_WHY: &str = "/v1/nodes/{node}/why";
    /// POST `model::placement::why::Assumption` → `model::placement::why::Prediction`: the predicted result. Nothing is
    /// changed.
    pub const PREDICT: &str = "/v1/predict";
    /// POST `model::survival::SurvivalQuery` → `model::survival::Survival`. Nothing is changed.
    pub const SURVIVAL: &str = "/v1/survival";
    /// POST `model::status::risks::AcceptedRisk`.
    pub const RISKS: &str = "/v1/risks";
    /// POST; answers whether the checks have finished.
    pub const TRIALS: &str = "/v1/trials";
    /// GET `managers::PairedManagers`.
    pub const MANAGERS: &str = "/v1/managers";
    /// POST `managers::Revocation`.
    pub const REVOCATIONS: &str = "/v1/revocations";
    /// POST `FailService` → `model::status::Answer`. Only the owner of the service accepts it.
    pub const DRILL_CONNECTIONS: &str = "/v1/drills/connections";
    pub const FAIL_SERVICE: &str = "/v1/drills/fail-service";
    /// DELETE: remove the node from its cluster; refused while the cluster is running on it.
    pub const CLUSTER: &str = "/v1/cluster";
    /// GET → `SecretNames`: the secrets of this node, without their values.
    pub const SECRETS: &str = "/v1/secrets";
    /// GET → `Secret`, to copy it to another node. PUT `Secret` → 204; the value of a name never changes. DELETE →
    /// 204; refused while the node's cluster.conf refers to it.
    pub const SECRET: &str = "/v1/secrets/{name}";
    /// The fence_xvm key. GET → `FenceKey`, to copy it to another node. PUT `FenceKey` → 204. POST `MakeFenceKey` →
    /// `FenceKey`.
    pub const FENCE_KEY: &str = "/v1/fence/key";
    /// GET → `WitnessCertificate`. PUT `WitnessCertificate`. DELETE.
    pub const WITNESS: &str = "/v1/witness";
    /// POST `ProbeWitness` → `WitnessProbe`.
    pub const WITNESS_PROBE: &str = "/v1/witness/probe";
    /// GET → `WitnessVote`, as soon as this node has the vote of the quorum device, or after 40 s.
    pub const WITNESS_VOTE: &str = "/v1/witness/vote";
    /// GET → `CorosyncKey`. PUT `CorosyncKey`. POST: create one if there is none → `CorosyncKey`.
    pub const COROSYNC_KEY: &str = "/v1/cluster/key";
    /// POST `StartCluster`: start corosync and rgmanager on this node → 202.
    pub const CLUSTER_START: &str = "/v1/cluster/start";
    /// POST `StopCluster`: stop rgmanager (services move away) and corosync on this node → 202.
    pub const CLUSTER_STOP: &str = "/v1/cluster/stop";
    /// POST → 202: stop the cluster on all members, then power this node off. Send it to every node.
    pub const CLUSTER_POWER_OFF: &str = "/v1/cluster/power-off";
    /// POST → 202: reboot this node.
    pub const REBOOT: &str = "/v1/reboot";
    /// GET → `NodePackages`. POST `UpdatePackages` → 202: update all packages, if this node allows it.
    pub const PACKAGE_UPDATE: &str = "/v1/packages/update";
    /// POST `FenceTest` → `FenceTestResponse`.
    pub const FENCE_TEST: &str = "/v1/fence/test";
    /// GET → `RunningTimes`.
    pub const COROSYNC_TIMES: &str = "/v1/corosync/times";
    /// GET → `FenceHardware`.
    pub const FENCE_HARDWARE: &str = "/v1/fence/hardware";
    /// POST `GuestQuery` → `GuestList`.
    pub const FENCE_GUESTS: &str = "/v1/fence/guests";
    /// POST `WatchdogTest` → `FenceTestResponse`, when the node has reset.
    pub const WATCHDOG_TEST: &str = "/v1/fence/watchdog-test";
    /// GET → `Vec<AgentSummary>`: resource agents installed on this node.
    pub const RESOURCE_AGENTS: &str = "/v1/agents/resource";
    /// GET → `Vec<AgentSummary>`: fence agents installed on this node.
    pub const FENCE_AGENTS: &str = "/v1/agents/fence";
    /// GET `/v1/agents/resource/{name}/metadata` → `AgentMetadata`; name as `ocf:heartbeat:IPaddr2`.
    pub const RESOURCE_AGENT_METADATA: &str = "/v1/agents/resource/{name}/metadata";
    /// GET `/v1/agents/fence/{name}/metadata` → `AgentMetadata`.
    pub const FENCE_AGENT_METADATA: &str = "/v1/agents/fence/{name}/metadata";
    /// GET → `AgentSchema` of a resource agent.
    pub const RESOURCE_AGENT_SCHEMA: &str = "/v1/agents/resource/{name}/schema";
    /// GET → `AgentSchema` of a fence agent.
    pub const FENCE_AGENT_SCHEMA: &str = "/v1/agents/fence/{name}/schema";
    /// POST `ValidateAgent` → `ValidateAgentResponse`: checks the parameters against the schema and with the agent.
    pub const RESOURCE_AGENT_VALIDATE: &str = "/v1/agents/resource/{name}/validate";
    /// GET → `Vec<LogLine>`. Query: `lines` (default 200).
    pub const LOG: &str = "/v1/log";
    /// POST `LogQuery` → `NodeLog`: the journal of the cluster software and of services, with secrets masked.
    pub const LOGS: &str = "/v1/logs";
    /// GET → `NodeUsage`: processor, memory, disk, network, and the latency of corosync's links.
    pub const USAGE: &str = "/v1/node/usage";
    /// POST `Period` → `BundlePart`: this node's part of a support bundle.
    pub const BUNDLE: &str = "/v1/bundle";
    /// POST `PeerBundleQuestion`, open → `PeerBundleAnswer`: the same, for a node with the same corosync key.
    pub const PEER_BUNDLE: &str = "/v1/bundle/peer";
    /// GET → metrics in the OpenMetrics text format; also available to the certificates of monitoring systems.
    pub const METRICS: &str = "/metrics";
    /// GET → the OpenAPI document.
    pub const OPENAPI: &str = "/v1/openapi.json";
}

/// Whether ricci is running, for all clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Alive")]
pub struct RicciInfo {
    /// Always `ricci`.
    pub program: String,
    pub version: String,
}

/// Real servers to check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TestBalancer {
    /// Text of `ldirectord.cf`.
    pub config: String,
}

/// Pairing: proves once that the client may control this node; the node then stores the client certificate of the
/// connection.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "with", rename_all = "kebab-case")]
pub enum PairRequest {
    /// Password of the system user `ricci`.
    Password { password: String, label: String },
    /// One-time token printed by `ricci token` on the node.
    Token { token: String, label: String },
}

impl std::fmt::Debug for PairRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PairRequest(secret not shown)")
    }
}

/// The node after a successful pairing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Paired")]
pub struct PairResponse {
    pub hostname: String,
    pub boot_id: BootId,
    /// Name of the cluster in the node's cluster.conf, if any.
    pub cluster: Option<String>,
}

/// The status of one node, also available while the cluster is stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeReport {
    pub hostname: String,
    pub boot_id: BootId,
    pub ricci_version: String,
    pub uptime_s: u64,
    pub corosync: DaemonState,
    pub rgmanager: DaemonState,
    /// The cluster.conf on disk.
    pub conf: Option<ConfOnDisk>,
    pub has_corosync_key: bool,
    /// Names of secrets that cluster.conf requires and this node does not have.
    #[serde(default)]
    pub secrets_missing: Vec<String>,
    /// SHA-256 of the fence_xvm key, as printed by `sha256sum /etc/cluster/fence_xvm.key`; the host must have the
    /// same key.
    #[serde(default)]
    pub fence_key: Option<String>,
    /// The last start, stop or reboot requested on this node, and its result.
    #[serde(default)]
    pub operation: Option<HostOperation>,
    /// Event sources of rgmanager, and which are missing; empty if rgmanager is not running.
    #[serde(default)]
    pub watches: Vec<Watch>,
    #[serde(default)]
    pub distribution: Distribution,
    /// The cluster of a running corosync that was not set up by ricci.
    #[serde(default)]
    pub other_cluster: Option<CorosyncCluster>,
    /// Pauses of the cluster token on this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pauses: Option<Pauses>,
}

/// Facts that show a fault before it causes a failure. `management::health::checks` evaluates them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeHealth {
    /// The node's clock at the time of the response, in milliseconds since 1970.
    pub at_ms: u64,
    /// Time from the request to `at_ms`.
    #[serde(default)]
    pub took_ms: u64,
    #[serde(default)]
    pub disks: Vec<FileSystem>,
    #[serde(default)]
    pub certificates: Vec<Certificate>,
    /// Links of corosync to the other nodes. `None`: corosync is not running or not responding.
    #[serde(default)]
    pub links: Option<Vec<NodeLink>>,
}

/// A file system that the cluster software writes to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct FileSystem {
    /// Directories of the cluster software on it.
    pub paths: Vec<String>,
    pub size_bytes: u64,
    /// Space available to unprivileged programs, as shown by `df`.
    pub free_bytes: u64,
    #[serde(default)]
    pub read_only: bool,
}

/// A certificate that the node presents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Certificate {
    pub file: String,
    /// In milliseconds since 1970.
    pub ends_at_ms: u64,
}

/// One link of corosync to another node, as seen by this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeLink {
    pub node: NodeName,
    pub number: u8,
    pub connected: bool,
}

/// A cluster, as reported by its corosync.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CorosyncCluster {
    pub name: String,
    /// Names, or addresses of nodes without a name.
    pub members: Vec<String>,
    /// The packaged configuration of the distribution: one node on the loopback address. It is replaced when the node
    /// joins a cluster.
    pub packaged: bool,
    /// The machine is a host of Proxmox VE, which needs corosync and the watchdog for itself.
    #[serde(default)]
    pub proxmox: bool,
}

impl CorosyncCluster {
    /// Why this machine can never be a node, whether or not it leaves its cluster.
    pub fn lasting_obstacle(&self, node: &str) -> Option<model::sentence::Sentence> {
        self.proxmox.then(|| {
            model::sentence!(
                "{node} is a Proxmox VE host, and Proxmox VE needs corosync and the watchdog for itself. Use \
                     virtual machines on this host as nodes instead",
                node
            )
        })
    }
}

/// A start, stop or reboot of this node: accepted with 202, with its result here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostOperation {
    pub kind: HostOperationKind,
    /// Who requested it.
    pub origin: String,
    pub since_ms: u64,
    /// `None`: in progress.
    pub ended_ms: Option<u64>,
    /// The error and what to do, if it failed.
    pub failure: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HostOperationKind {
    Start,
    Stop,
    Reboot,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfOnDisk {
    pub cluster: String,
    pub version: ConfVersion,
    pub digest: ConfDigest,
}

/// A daemon, as reported by the init system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DaemonState {
    pub installed: bool,
    pub running: bool,
    pub enabled_at_boot: bool,
    pub version: Option<String>,
}

/// A whole cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfDocument {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    pub text: String,
}

/// A new cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PutConf {
    pub text: String,
    /// Author and reason, for the log.
    pub origin: String,
    /// Save the file on this node even if the cluster is not running (to create a cluster). Otherwise, a node refuses
    /// it while the cluster is stopped.
    #[serde(default)]
    pub offline: bool,
    /// Treat errors reported by agents as warnings.
    #[serde(default)]
    pub despite_agents: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfAccepted {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    /// Findings without errors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckConf {
    pub text: String,
    /// Also validate all its resources with the agents on this node, which takes up to some seconds.
    #[serde(default)]
    pub agents: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Checked")]
pub struct CheckConfResponse {
    pub findings: Vec<Finding>,
}

/// The effect of a configuration on services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfPreview {
    /// The configuration it is compared with: the active one, or the file on disk if the cluster is not running.
    pub against: ConfVersion,
    pub delta: Delta,
    /// Never contains errors; with errors, there is no preview.
    pub findings: Vec<Finding>,
}

/// `/etc/corosync/authkey`, base64. Sent over paired connections only and never logged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CorosyncKey {
    pub key_base64: String,
}

impl std::fmt::Debug for CorosyncKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CorosyncKey(secret not shown)")
    }
}

/// A secret that cluster.conf refers to by name. Sent over paired connections only and never logged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Secret {
    /// One line.
    pub value: String,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(not shown)")
    }
}

/// `/etc/cluster/fence_xvm.key`, base64: authenticates fence_xvm to the host of the virtual machines.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceKey {
    pub key_base64: String,
}

impl std::fmt::Debug for FenceKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FenceKey(secret not shown)")
    }
}

/// Creates a fence_xvm key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct MakeFenceKey {
    /// Replace an existing key. The other nodes and the host must get the new one, too.
    #[serde(default)]
    pub replace: bool,
}

/// The secrets of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct SecretNames {
    pub present: Vec<String>,
    /// Required by cluster.conf, but missing on this node.
    pub missing: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct StartCluster {
    /// Also start at boot.
    #[serde(default)]
    pub enable: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct StopCluster {
    /// Also no longer start at boot.
    #[serde(default)]
    pub disable: bool,
    /// The other nodes stop too. All members then leave together, so that no service moves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_nodes: bool,
}

/// The timeouts that corosync on a node runs with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunningTimes {
    pub token_ms: u64,
}

/// A kind of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NodePlatform {
    Boards,
    Proxmox,
    Vmware,
    Libvirt,
    /// A power switch, smart plugs, or any other agent.
    Switch,
    /// No device can switch them.
    #[serde(other)]
    Plain,
}

/// What a node has that can fence it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceHardware {
    /// The address of its management board (BMC); `null` if the node cannot read it.
    pub board: Option<String>,
    /// Whether it has a watchdog that rgmanager accepts with the default settings.
    pub has_watchdog: bool,
    /// Why it has none, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watchdog_problem: Option<[model::sentence::Sentence; 2]>,
    /// What kind of machine it seems to be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<NodePlatform>,
    /// Whether it is a virtual machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guest: bool,
}

/// Fences another node with its watchdog only, as `fence_node -w` does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchdogTest {
    pub node: NodeName,
}

/// Runs a fence agent on this node without switching power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceTest {
    pub agent: String,
    #[schemars(with = "Vec<[String; 2]>")]
    pub arguments: Vec<(String, String)>,
    pub action: FenceTestAction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FenceTestAction {
    Status,
    Monitor,
    List,
    /// The agent checks its arguments only, without the device.
    ValidateAll,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FenceTested")]
pub struct FenceTestResponse {
    pub succeeded: bool,
    pub code: Option<i32>,
    pub output: String,
    pub duration_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentSummary {
    /// `ocf:heartbeat:IPaddr2`, `fence_ipmilan`.
    pub name: String,
    /// Empty if unknown.
    pub short: String,
    /// As reported by the agent.
    #[serde(default)]
    pub version: Option<String>,
    /// Of its metadata: if it differs between nodes, they have different versions of the agent. `None`: unknown.
    #[serde(default)]
    pub digest: Option<String>,
    /// Why the agent cannot be used: its metadata is missing or incomplete.
    #[serde(default)]
    pub problem: Option<String>,
}

/// Validates parameters of a resource agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValidateAgent {
    #[schemars(with = "Vec<[String; 2]>")]
    pub parameters: Vec<(String, String)>,
}

/// The result of a validation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Validated")]
pub struct ValidateAgentResponse {
    /// Errors according to the schema.
    pub complaints: Vec<ParameterProblem>,
    /// The result of the agent on this node; `None` if it does not support `validate-all`.
    pub said: Option<AgentOutput>,
}

/// The response of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AgentSaid")]
pub struct AgentOutput {
    /// 0: valid. `None`: timeout.
    pub code: Option<i32>,
    /// Secrets masked.
    pub output: String,
    pub duration_ms: u64,
}

/// The agent's XML; parsed by `model::agents::metadata`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentMetadata {
    pub name: String,
    pub xml: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    pub at_ms: u64,
    pub program: String,
    pub text: String,
}

/// Body of every error of ricci, as `application/problem+json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// Stable word, e.g. `not-paired`, `cluster-not-running`, `refused`, `findings`.
    pub code: ProblemCode,
    /// What failed, on what, and what to do.
    #[serde(flatten)]
    pub text: Text,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Refusal>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeName>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemCode {
    BadRequest,
    NotPaired,
    PairingRefused,
    TooManyAttempts,
    NotFound,
    Refused,
    Findings,
    ClusterNotRunning,
    ClusterRunning,
    Timeout,
    TooLarge,
    Internal,
}

/// Stops one resource of a service without the cluster, which then detects the failure and recovers the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailService {
    pub service: model::ids::ServiceName,
}

/// The services to which a node keeps a connection during a drill. It closes its earlier connections.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct KeepConnections {
    pub services: Vec<model::ids::ServiceName>,
}

/// The services to which the node has connected, each with the time at which that client worked again. `null`: it has
/// not noticed a failure, or has had no answer since.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct KeptConnections {
    pub services: std::collections::BTreeMap<model::ids::ServiceName, Option<model::ids::Time>>,
}

/// What a step did, for the administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StorageStepDone")]
pub struct StorageStepResult {
    #[serde(flatten)]
    pub text: Text,
}
