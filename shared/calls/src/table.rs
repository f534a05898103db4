//! Every call of ricci. Without `server_timeout_s`, ricci responds in 10 s. ricci's table of routes says what each call does.

use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::PacemakerFiles;
use imports::take_over::{PacemakerForecast, TakeOverFacts, TakeOverRecord, TakeOverStep};
use management::formats::period::Period;
use management::health::diagnosis::Diagnosis;
use management::health::diagnosis::facts::{PeerAnswer, PeerQuestion};
use management::health::diagnosis::repair::{RepairNode, RepairResult};
use management::setup::applications::{
    ApplicationStep, ApplicationStepResult, ContainerStatus, HostFacts, HostNeeds, ImagesQuestion, ProjectFacts,
    ProjectQuery,
};
use management::setup::balancer::{KernelTable, NodeNetwork, TestedServer};
use management::setup::databases::backups::{BackupWorkRequest, RepositoryFacts, RepositoryQuery, WorkState};
use management::setup::databases::{CopyFacts, CopyQuery};
use management::setup::folders::{FolderData, FolderFacts, FolderQuery, FolderStep};
use management::setup::guests::{GuestList, GuestQuery};
use management::setup::storage::{Inspection, InspectionRequest, NodeStorage, StepRequest};
use management::setup::witness::{ProbeWitness, WitnessCertificate, WitnessProbe, WitnessVote};
use management::wire::api::{self, StorageStepResult, path};
use management::wire::bundle::{BundlePart, PART_MAX_BYTES, PeerBundleAnswer, PeerBundleQuestion};
use management::wire::clean_leave::CleanLeaveAnswer;
use management::wire::logs::{LogQuery, NodeLog};
use management::wire::managers::{KeyProof, PairedManagers, Revocation, RootLogin, RootQuestion};
use management::wire::node_list::NodeListAnswer;
use management::wire::packages::{NodePackages, UpdatePackages};
use management::wire::servers::{InspectServer, ServerFacts, ServerStep};
use management::wire::service_files::{CompareFiles, FileDifferences, FileHistory, FilesStep, Programs};
use management::wire::usage::NodeUsage;
use model::adoption::{Adoption, AdoptionForecast};
use model::agents::metadata::{AgentClass, AgentSchema};
use model::conf::services::service_files::FileSet;
use model::placement::why::{Assumption, Explanation, Prediction};
use model::status::{self, Answer, ClusterStatus, Outcome, StreamItem};
use model::survival::{Survival, SurvivalQuery};

use crate::Call;
use crate::Verb::{Delete, Get, Post, Put};
use crate::claims::{Lease, LeaseRequest};
use crate::rebuild::{PACKED_BYTES_MAX, PackedService, RebuildState, RebuildStep};
use crate::receipts::{ReceiptRequest, ReceiptResponse};
use crate::tasks::TaskCopy;

/// A node lets a paused keepalived continue after this time, whatever happens to the client.
pub const KEEPALIVED_PAUSE_S: u64 = 60;
/// For requests that query systemd several times or stop corosync.
const WITH_SYSTEMD_S: u64 = 55;
/// For steps that copy the files or the images of a user.
pub const COPY_S: u64 = 12 * 3600;

pub const ALIVE: Call<(), api::RicciInfo> = Call::new(Get, path::ALIVE);
pub const PAIR: Call<api::PairRequest, api::PairResponse> =
    Call::new(Post, path::PAIR).server_timeout_s(20).tolerate_stalls();
pub const UNPAIR: Call<(), ()> = Call::new(Delete, path::PAIR);
pub const MANAGERS: Call<(), PairedManagers> =
    Call::new(Get, path::MANAGERS).ability("list or revoke its pairings with luci and ccs");
pub const REVOKE: Call<Revocation, ()> =
    Call::new(Post, path::REVOCATIONS).ability("list or revoke its pairings with luci and ccs");
pub const ROOT_LOGIN: Call<RootLogin, KeyProof> = Call::new(Post, "/v1/root/login").server_timeout_s(30);
pub const PEER_ROOT: Call<RootQuestion, KeyProof> = Call::new(Post, "/v1/root/peer");
pub const PEER_CALL: Call<RootQuestion, KeyProof> = Call::new(Post, "/v1/calls/peer");
pub const PEER_CLEAN_LEAVE: Call<KeyProof, CleanLeaveAnswer> = Call::new(Post, "/v1/clean-leave/peer");
pub const PEER_NODES: Call<KeyProof, NodeListAnswer> = Call::new(Post, "/v1/nodes/peer");
pub const NODE: Call<(), api::NodeReport> =
    Call::new(Get, path::NODE).server_timeout_s(WITH_SYSTEMD_S).tolerate_stalls();
pub const HEALTH: Call<(), api::NodeHealth> =
    Call::new(Get, path::HEALTH).ability("report its disk space, clock and links");
pub const DIAGNOSIS: Call<(), Diagnosis> = Call::new(Get, path::DIAGNOSIS).server_timeout_s(30);
pub const PEER_FACTS: Call<PeerQuestion, PeerAnswer> = Call::new(Post, path::PEER_FACTS);
pub const REPAIR_NODE: Call<RepairNode, RepairResult> =
    Call::new(Post, path::CLUSTER_REPAIR).server_timeout_s(310).tolerate_stalls();
pub const STORAGE: Call<(), NodeStorage> =
    Call::new(Get, path::STORAGE).server_timeout_s(WITH_SYSTEMD_S).tolerate_stalls().ability("manage storage");
pub const STORAGE_TARGETS: Call<(), Vec<String>> =
    Call::new(Get, path::STORAGE_TARGETS).server_timeout_s(40).ability("manage storage");
pub const INSPECT_STORAGE: Call<InspectionRequest, Inspection> =
    Call::new(Post, path::STORAGE_INSPECTION).server_timeout_s(120).tolerate_stalls().ability("manage storage");
pub const STORAGE_STEP: Call<StepRequest, StorageStepResult> =
    Call::new(Post, path::STORAGE_STEP).server_timeout_s(120).tolerate_stalls().ability("manage storage");
pub const INSPECT_SERVER: Call<InspectServer, ServerFacts> =
    Call::new(Post, path::SERVER_INSPECTION).server_timeout_s(40).ability("check or prepare servers");
pub const SERVER_STEP: Call<ServerStep, StorageStepResult> =
    Call::new(Post, path::SERVER_STEP).server_timeout_s(3600).tolerate_stalls().ability("check or prepare servers");
pub const PROPOSE_FILES: Call<Programs, FileSet> =
    Call::new(Post, "/v1/files/proposal").server_timeout_s(40).ability("copy the files of services");
pub const COMPARE_FILES: Call<CompareFiles, FileDifferences> =
    Call::new(Post, "/v1/files/comparison").server_timeout_s(120).ability("copy the files of services");
pub const FILES_STEP: Call<FilesStep, StorageStepResult> =
    Call::new(Post, "/v1/files/step").server_timeout_s(600).tolerate_stalls().ability("copy the files of services");
pub const FILE_HISTORY: Call<(), FileHistory> =
    Call::new(Get, "/v1/services/{service}/files").ability("copy the files of services");
pub const PACK_FILES: Call<(), PackedService> = Call::new(Get, "/v1/services/{service}/files/contents")
    .server_timeout_s(180)
    .answers_up_to(PACKED_BYTES_MAX)
    .ability("back up or rebuild a cluster");
pub const REBUILD: Call<(), RebuildState> = Call::new(Get, "/v1/rebuild").ability("back up or rebuild a cluster");
pub const REBUILD_STEP: Call<RebuildStep, ()> =
    Call::new(Post, "/v1/rebuild").server_timeout_s(600).tolerate_stalls().ability("back up or rebuild a cluster");
/// Only nodes have the types of its bodies.
pub const PEER_FILES: Call<(), ()> = Call::new(Post, "/v1/files/peer").server_timeout_s(120);
pub const INSPECT_FOLDER: Call<FolderQuery, FolderFacts> =
    Call::new(Post, path::FOLDER_INSPECTION).server_timeout_s(280).tolerate_stalls().ability("replicate folders");
pub const FOLDER_DATA: Call<FolderQuery, FolderData> =
    Call::new(Post, path::FOLDER_DATA).server_timeout_s(120).tolerate_stalls().ability("replicate folders");
pub const FOLDER_STEP: Call<FolderStep, StorageStepResult> =
    Call::new(Post, path::FOLDER_STEP).server_timeout_s(COPY_S).tolerate_stalls().ability("replicate folders");
pub const READ_PROJECT: Call<ProjectQuery, ProjectFacts> =
    Call::new(Post, path::PROJECT).server_timeout_s(280).tolerate_stalls().ability("run Compose applications");
pub const INSPECT_APPLICATION: Call<HostNeeds, HostFacts> =
    Call::new(Post, path::APPLICATION_INSPECTION).server_timeout_s(120).ability("run Compose applications");
pub const APPLICATION_STEP: Call<ApplicationStep, ApplicationStepResult> = Call::new(Post, path::APPLICATION_STEP)
    .server_timeout_s(COPY_S)
    .tolerate_stalls()
    .ability("run Compose applications");
pub const PEER_IMAGES: Call<ImagesQuestion, ()> = Call::new(Post, path::PEER_IMAGES).server_timeout_s(60);
pub const CONTAINERS: Call<(), Vec<ContainerStatus>> =
    Call::new(Get, path::CONTAINERS).ability("run Compose applications");
pub const INSPECT_COPY: Call<CopyQuery, CopyFacts> =
    Call::new(Post, path::COPY_INSPECTION).server_timeout_s(40).ability("replicate databases");
pub const SET_COPY_ASIDE: Call<CopyQuery, StorageStepResult> =
    Call::new(Post, path::COPY_SET_ASIDE).server_timeout_s(600).tolerate_stalls().ability("replicate databases");
pub const INSPECT_REPOSITORY: Call<RepositoryQuery, RepositoryFacts> =
    Call::new(Post, path::BACKUP_INSPECTION).server_timeout_s(120).ability("back up databases");
pub const BACKUP_WORK: Call<BackupWorkRequest, WorkState> =
    Call::new(Post, path::BACKUP_WORK).server_timeout_s(120).tolerate_stalls().ability("back up databases");
pub const BALANCER: Call<(), KernelTable> = Call::new(Get, path::BALANCER).ability("report or test load balancers");
pub const TEST_BALANCER: Call<api::TestBalancer, Vec<TestedServer>> =
    Call::new(Post, path::BALANCER_TEST).server_timeout_s(70).ability("report or test load balancers");
pub const BALANCER_NETWORK: Call<(), NodeNetwork> =
    Call::new(Get, path::BALANCER_NETWORK).ability("report or test load balancers");
pub const HEARTBEAT_FILES: Call<(), HeartbeatFiles> =
    Call::new(Get, path::HEARTBEAT).ability("read the files of Heartbeat");
pub const PACEMAKER_FILES: Call<(), PacemakerFiles> =
    Call::new(Get, path::PACEMAKER).ability("read the files of Pacemaker");
pub const PACEMAKER_FORECAST: Call<(), PacemakerForecast> =
    Call::new(Get, path::PACEMAKER_FORECAST).server_timeout_s(280).tolerate_stalls();
pub const TAKE_OVER_RECORD: Call<(), TakeOverRecord> = Call::new(Get, path::TAKE_OVER);
pub const INSPECT_TAKE_OVER: Call<api::CheckConf, TakeOverFacts> =
    Call::new(Post, path::TAKE_OVER_INSPECTION).server_timeout_s(280).tolerate_stalls();
pub const ADOPTION_FORECAST: Call<Adoption, AdoptionForecast> =
    Call::new(Post, path::TAKE_OVER_FORECAST).server_timeout_s(280).tolerate_stalls();
pub const TAKE_OVER_STEP: Call<TakeOverStep, StorageStepResult> =
    Call::new(Post, path::TAKE_OVER_STEP).server_timeout_s(280).tolerate_stalls();
pub const STATUS: Call<(), ClusterStatus> = Call::new(Get, path::STATUS);
pub const STATUS_STREAM: Call<(), StreamItem> = Call::new(Get, path::STATUS_STREAM).server_timeout_s(15);
pub const REQUEST: Call<status::Request, Answer> = Call::new(Post, path::REQUESTS);
/// No body while the request is in progress: see `Call::optional`.
pub const OUTCOME: Call<(), Outcome> = Call::new(Get, path::REQUEST).server_timeout_s(25);
pub const CONF: Call<(), api::ConfDocument> = Call::new(Get, path::CONF);
pub const PUT_CONF: Call<api::PutConf, api::ConfAccepted> =
    Call::new(Put, path::CONF).server_timeout_s(310).tolerate_stalls();
pub const CHECK_CONF: Call<api::CheckConf, api::CheckConfResponse> =
    Call::new(Post, path::CONF_CHECK).server_timeout_s(20);
pub const TRY_CONF: Call<api::CheckConf, api::CheckConfResponse> = Call::new(Post, path::CONF_TRY).server_timeout_s(70);
pub const PREVIEW_CONF: Call<api::CheckConf, api::ConfPreview> =
    Call::new(Post, path::CONF_PREVIEW).server_timeout_s(20);
pub const WHY: Call<(), Explanation> = Call::new(Get, path::WHY);
pub const NODE_WHY: Call<(), Vec<Explanation>> = Call::new(Get, path::NODE_WHY);
pub const PREDICT: Call<Assumption, Prediction> = Call::new(Post, path::PREDICT);
pub const SURVIVAL: Call<SurvivalQuery, Survival> =
    Call::new(Post, path::SURVIVAL).server_timeout_s(20).ability("predict failures");
pub const ACCEPT_RISK: Call<status::risks::AcceptedRisk, ()> = Call::new(Post, path::RISKS);
pub const REPEAT_CHECKS: Call<(), bool> =
    Call::new(Post, path::TRIALS).server_timeout_s(10).ability("repeat its readiness checks");
pub const FAIL_SERVICE: Call<api::FailService, Answer> = Call::new(Post, path::FAIL_SERVICE);
pub const KEEP_CONNECTIONS: Call<api::KeepConnections, api::KeptConnections> = Call::new(Put, path::DRILL_CONNECTIONS);
pub const KEPT_CONNECTIONS: Call<(), api::KeptConnections> = Call::new(Get, path::DRILL_CONNECTIONS);
/// It disables up to four units, and systemd reloads its files for each.
pub const FORGET_CLUSTER: Call<(), ()> =
    Call::new(Delete, path::CLUSTER).server_timeout_s(4 * WITH_SYSTEMD_S).tolerate_stalls();
pub const FENCE_KEY: Call<(), api::FenceKey> = Call::new(Get, path::FENCE_KEY).ability("store the fence_xvm key");
pub const PUT_FENCE_KEY: Call<api::FenceKey, ()> = Call::new(Put, path::FENCE_KEY).ability("store the fence_xvm key");
pub const MAKE_FENCE_KEY: Call<api::MakeFenceKey, api::FenceKey> =
    Call::new(Post, path::FENCE_KEY).ability("store the fence_xvm key");
pub const WITNESS_CERTIFICATE: Call<(), WitnessCertificate> = Call::new(Get, path::WITNESS).ability("use a witness");
pub const PUT_WITNESS_CERTIFICATE: Call<WitnessCertificate, ()> =
    Call::new(Put, path::WITNESS).server_timeout_s(120).tolerate_stalls().ability("use a witness");
pub const DELETE_WITNESS_CERTIFICATE: Call<(), ()> =
    Call::new(Delete, path::WITNESS).tolerate_stalls().ability("use a witness");
pub const PROBE_WITNESS: Call<ProbeWitness, WitnessProbe> =
    Call::new(Post, path::WITNESS_PROBE).server_timeout_s(20).tolerate_stalls().ability("use a witness");
pub const WITNESS_VOTE: Call<(), WitnessVote> =
    Call::new(Get, path::WITNESS_VOTE).server_timeout_s(WITH_SYSTEMD_S).tolerate_stalls().ability("use a witness");
pub const SECRET_NAMES: Call<(), api::SecretNames> = Call::new(Get, path::SECRETS).ability("store passwords");
pub const SECRET: Call<(), api::Secret> = Call::new(Get, path::SECRET).ability("store passwords");
pub const PUT_SECRET: Call<api::Secret, ()> = Call::new(Put, path::SECRET).ability("store passwords");
pub const DELETE_SECRET: Call<(), ()> = Call::new(Delete, path::SECRET).ability("store passwords");
pub const COROSYNC_TIMES: Call<(), api::RunningTimes> =
    Call::new(Get, path::COROSYNC_TIMES).ability("prepare for network maintenance");
pub const COROSYNC_KEY: Call<(), api::CorosyncKey> = Call::new(Get, path::COROSYNC_KEY);
pub const PUT_COROSYNC_KEY: Call<api::CorosyncKey, ()> =
    Call::new(Put, path::COROSYNC_KEY).server_timeout_s(WITH_SYSTEMD_S).tolerate_stalls();
pub const MAKE_COROSYNC_KEY: Call<(), api::CorosyncKey> =
    Call::new(Post, path::COROSYNC_KEY).server_timeout_s(WITH_SYSTEMD_S).tolerate_stalls();
pub const START_CLUSTER: Call<api::StartCluster, ()> = Call::new(Post, path::CLUSTER_START).tolerate_stalls();
pub const STOP_CLUSTER: Call<api::StopCluster, ()> = Call::new(Post, path::CLUSTER_STOP).tolerate_stalls();
pub const POWER_OFF: Call<(), ()> =
    Call::new(Post, path::CLUSTER_POWER_OFF).tolerate_stalls().ability("power off the cluster");
pub const REBOOT: Call<(), ()> = Call::new(Post, path::REBOOT).tolerate_stalls();
pub const PACKAGES: Call<(), NodePackages> = Call::new(Get, path::PACKAGE_UPDATE).ability("update packages");
pub const UPDATE_PACKAGES: Call<UpdatePackages, ()> =
    Call::new(Post, path::PACKAGE_UPDATE).tolerate_stalls().ability("update packages");
pub const TEST_FENCE: Call<api::FenceTest, api::FenceTestResponse> =
    Call::new(Post, path::FENCE_TEST).server_timeout_s(70);
pub const FENCE_HARDWARE: Call<(), api::FenceHardware> =
    Call::new(Get, path::FENCE_HARDWARE).server_timeout_s(30).ability("report its BMC");
pub const FENCE_GUESTS: Call<GuestQuery, GuestList> =
    Call::new(Post, path::FENCE_GUESTS).server_timeout_s(70).ability("list guests");
pub const TEST_WATCHDOG: Call<api::WatchdogTest, api::FenceTestResponse> =
    Call::new(Post, path::WATCHDOG_TEST).server_timeout_s(1800).tolerate_stalls().ability("test a watchdog");
pub const RESOURCE_AGENTS: Call<(), Vec<api::AgentSummary>> =
    Call::new(Get, path::RESOURCE_AGENTS).server_timeout_s(25);
pub const FENCE_AGENTS: Call<(), Vec<api::AgentSummary>> = Call::new(Get, path::FENCE_AGENTS).server_timeout_s(25);
pub const RESOURCE_AGENT_METADATA: Call<(), api::AgentMetadata> =
    Call::new(Get, path::RESOURCE_AGENT_METADATA).server_timeout_s(25);
pub const FENCE_AGENT_METADATA: Call<(), api::AgentMetadata> =
    Call::new(Get, path::FENCE_AGENT_METADATA).server_timeout_s(25);
pub const RESOURCE_AGENT_SCHEMA: Call<(), AgentSchema> =
    Call::new(Get, path::RESOURCE_AGENT_SCHEMA).server_timeout_s(25);
pub const FENCE_AGENT_SCHEMA: Call<(), AgentSchema> = Call::new(Get, path::FENCE_AGENT_SCHEMA).server_timeout_s(25);
pub const VALIDATE_AGENT: Call<api::ValidateAgent, api::ValidateAgentResponse> =
    Call::new(Post, path::RESOURCE_AGENT_VALIDATE).server_timeout_s(40);
pub const LOG: Call<(), Vec<api::LogLine>> = Call::new(Get, path::LOG);
pub const LOGS: Call<LogQuery, NodeLog> =
    Call::new(Post, path::LOGS).server_timeout_s(10).answers_up_to(PART_MAX_BYTES).ability("read its journal");
pub const USAGE: Call<(), NodeUsage> = Call::new(Get, path::USAGE).ability("report its usage");
pub const BUNDLE: Call<Period, BundlePart> = Call::new(Post, path::BUNDLE)
    .server_timeout_s(40)
    .tolerate_stalls()
    .answers_up_to(PART_MAX_BYTES)
    .ability("create a support bundle");
pub const PEER_BUNDLE: Call<PeerBundleQuestion, PeerBundleAnswer> =
    Call::new(Post, path::PEER_BUNDLE).server_timeout_s(40);
pub const METRICS: Call<(), ()> = Call::new(Get, path::METRICS);
pub const OPENAPI: Call<(), ()> = Call::new(Get, path::OPENAPI);
/// Returns the leases that the sender must wait for.
pub const CLAIM: Call<LeaseRequest, Vec<Lease>> = Call::new(Post, "/v1/claims");
pub const TASKS: Call<(), Vec<TaskCopy>> = Call::new(Get, "/v1/tasks");
pub const TASK: Call<(), TaskCopy> = Call::new(Get, "/v1/tasks/{name}");
/// Returns the copy that the node keeps.
pub const KEEP_TASK: Call<TaskCopy, TaskCopy> = Call::new(Post, "/v1/tasks");
pub const CONTINUE_TASK: Call<(), ()> = Call::new(Post, "/v1/tasks/{name}/run").ability("continue tasks of ccs");
pub const RECEIPTS: Call<ReceiptRequest, ReceiptResponse> = Call::new(Post, "/v1/receipts").client_timeout_s(3);

/// The installed agents of a class.
pub fn agents(class: AgentClass) -> Call<(), Vec<api::AgentSummary>> {
    match class {
        AgentClass::Resource => RESOURCE_AGENTS,
        AgentClass::Fence => FENCE_AGENTS,
    }
}

/// The parameters and actions of an agent.
pub fn agent_schema(class: AgentClass, name: &str) -> Call<(), AgentSchema> {
    match class {
        AgentClass::Resource => RESOURCE_AGENT_SCHEMA.of(name),
        AgentClass::Fence => FENCE_AGENT_SCHEMA.of(name),
    }
}
