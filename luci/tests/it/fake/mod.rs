//! A cluster of fake nodes. Each serves ricci's API on loopback, over real TLS with pinned client certificates. The
//! nodes share their state, so a request to one shows up in the status streams of all.

#![allow(dead_code, unreachable_pub, reason = "shared by tests and an example, each of which uses only a part")]

pub mod applications;
pub mod databases;
mod files;
pub mod support;
pub mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Json, Router};
use axum_server::accept::Accept;
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use base64::Engine as _;
use calls::claims::{LeaseRequest, Leases};
use calls::receipts::{ReceiptRequest, Receipts};
use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::PacemakerFiles;
use management::health::diagnosis::{Diagnosis, Facts, diagnose};
use management::setup::balancer::{KernelTable, NodeNetwork, TestedServer, read_table, trial_results};
use management::setup::storage::{
    Disk, Inspection, InspectionRequest, Lockspace, MountPoint, NodeStorage, Session, Step, StepRequest, Volume,
    VolumeGroup, drbd,
};
use management::wire::api::{
    AgentOutput, AgentSummary, Certificate, ConfAccepted, ConfDocument, ConfOnDisk, CorosyncCluster, CorosyncKey,
    DaemonState, FenceKey, FenceTest, FenceTestAction, FenceTestResponse, FileSystem, MakeFenceKey, NodeHealth,
    NodeLink, NodeReport, PairRequest, PairResponse, Problem, ProblemCode, PutConf, RicciInfo, Secret,
    StorageStepResult, TestBalancer, ValidateAgent, ValidateAgentResponse, path,
};
use management::wire::managers::{PairedManager, PairedManagers, Revocation};
use management::wire::packages::{NodePackages, PackageUpdate, PackageUpdateState, UpdatePackages};
use management::wire::servers::{self, InspectServer, ServerFacts, ServerStep};
use model::agents::metadata::{AgentClass, in_language, parse};
use model::agents::packages::Distribution;
use model::conf::changes::renames;
use model::conf::cluster::watchdog;
use model::conf::secrets::sealed;
use model::conf::services::client_checks;
use model::conf::types::Conf;
use model::conf::{digest, load};
use model::detection::forecast;
use model::detection::pauses::Pauses;
use model::ids::{BootId, NodeId, NodeName, ServiceName, Time};
use model::placement::why::{
    Assumption, Explanation, NodeEligibility, NodeExplanation, PredictedChange, Prediction, Test,
};
use model::placement::{NodeRating, RatingLevel, RatingReason};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Text;
use model::status::failure_watch::{Source, Watch};
use model::status::{
    ClientCheckState, ClientCheckStatus, ClusterStatus, Command, ConfInForce, Fact, FactKind, FactSeverity,
    FenceConfirmationKind, FenceOutcome, FenceProof, FenceVerdict, FencingStatus, Membership, NodeStatus, Outcome,
    Phase, Quorum, Reason, Refusal, Request as ClusterRequest, ResourceState, ResourceStatus, ServiceStatus,
    StreamItem, StreamPosition, Subject, risks,
};
use model::survival::{Fault, Survival, SurvivalQuery, WeakPoint, WeakPointCause};
use rustls::DistinguishedName;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use tokio::net::TcpStream;
use tokio::sync::watch;

/// Password of the user `ricci` on every fake node.
pub const PASSWORD: &str = "westos";

/// Each text is checked once: every status of every node needs the configurations of all nodes.
fn parsed(text: &str) -> Option<Arc<Conf>> {
    static KNOWN: Mutex<BTreeMap<String, Option<Arc<Conf>>>> = Mutex::new(BTreeMap::new());
    let known = KNOWN.lock().expect("lock").get(text).cloned();
    known.unwrap_or_else(|| {
        let conf = load(text).conf.map(Arc::new);
        KNOWN.lock().expect("lock").insert(text.to_owned(), conf.clone());
        conf
    })
}

/// Each text is hashed once: that is slow in an unoptimised build, and every report and status needs it.
fn known_digest(text: &str) -> model::ids::ConfDigest {
    static KNOWN: Mutex<BTreeMap<String, model::ids::ConfDigest>> = Mutex::new(BTreeMap::new());
    KNOWN.lock().expect("lock").entry(text.to_owned()).or_insert_with(|| digest(text)).clone()
}

pub fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    Time(u64::try_from(since.as_millis()).expect("fits"))
}

/// The state of one node.
#[derive(Debug, Clone, Default)]
pub struct NodeState {
    pub pinned: BTreeSet<String>,
    pub key: Option<String>,
    pub conf: Option<String>,
    pub running: bool,
    pub enabled: bool,
    /// Accepts connections and never answers.
    pub hung: bool,
    /// ricci answers every request with an error, while the cluster software keeps running.
    pub ricci_fails: bool,
    /// Refuses to start, with this text.
    pub start_fails: Option<String>,
    pub starts: u32,
    pub secrets: BTreeMap<String, String>,
    /// The fence_xvm key, in base64.
    pub fence_key: Option<String>,
    pub keys_made: u32,
    /// Agents that are not installed here.
    pub lacks: BTreeSet<String>,
    /// The cluster of a corosync instance that is already running here.
    pub other_cluster: Option<CorosyncCluster>,
    pub pauses: Option<Pauses>,
    /// The health problem to report, if any.
    pub fault: Option<fn(&mut NodeHealth)>,
    /// Runs the first release of ricci.
    pub is_old: bool,
    /// Lines of the journal besides the events.
    pub journal: Vec<management::wire::logs::JournalRecord>,
    /// Overrides the default version.
    pub corosync_version: Option<String>,
    pub allows_updates: bool,
    pub witness: witness::Witness,
    pub update: Option<PackageUpdate>,
}

/// A simulated service.
#[derive(Debug, Clone)]
pub struct FakeService {
    pub state: ServiceState,
    pub owner: Option<NodeName>,
    pub last: Option<NodeName>,
    pub frozen: bool,
    pub reason: Reason,
    pub at: Time,
}

/// Calls that get no response, as if the connection had just been cut.
#[derive(Debug, Clone)]
pub struct HeldCall {
    /// Method and path, `POST /v1/pair`.
    pub call: &'static str,
    /// The node executes the request; only the response is lost.
    pub after: bool,
    /// At least one call was held.
    pub reached: bool,
}

/// A validation request: node, agent, parameters.
pub type ValidationRequest = (String, String, Vec<(String, String)>);

/// Changes every status before a node reports it.
pub struct StatusEdit(pub Box<dyn Fn(&mut ClusterStatus) + Send>);

impl std::fmt::Debug for StatusEdit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StatusEdit")
    }
}

/// The state that all nodes share.
#[derive(Debug, Default)]
pub struct World {
    /// That of the members, if they report it.
    pub protocol: Option<u8>,
    pub applications: applications::Applications,
    pub databases: databases::Databases,
    /// How the server of a node differs from a fresh installation.
    pub servers: BTreeMap<String, fn(&mut ServerFacts)>,
    /// Steps that prepared a server, by node.
    pub server_steps: Vec<(String, ServerStep)>,
    /// Relocations are refused with this text.
    pub refused_moves: Option<String>,
    /// Every prediction for a service stops this other service; with `false`, that of a freeze does not.
    pub also_stopped: Option<(&'static str, bool)>,
    pub nodes: BTreeMap<String, NodeState>,
    pub services: BTreeMap<String, FakeService>,
    /// The state of all client checks of started services, if they do not pass.
    pub failed_checks: Option<ClientCheckState>,
    pub facts: Vec<Fact>,
    pub outcomes: BTreeMap<String, Outcome>,
    pub requests: Vec<ClusterRequest>,
    pub locked: bool,
    pub evidence: Option<model::status::ClusterEvidence>,
    /// Of every service.
    pub service_evidence: Option<model::status::ServiceEvidence>,
    pub alarms: BTreeMap<String, Vec<model::status::Alarm>>,
    /// Reboot count per node.
    pub boots: BTreeMap<String, u32>,
    pub standby: BTreeSet<String>,
    pub fenced: BTreeMap<String, FenceOutcome>,
    /// The error that fence devices return instead of their status.
    pub fence_error: Option<String>,
    /// The requested fence tests, each with the node that ran it.
    pub fence_tests: Vec<(String, FenceTest)>,
    /// Fence agents on every node: name, metadata.
    pub fence_agents: BTreeMap<String, String>,
    /// Resource agents on every node: name (`ocf:heartbeat:x`), metadata.
    pub resource_agents: BTreeMap<String, String>,
    /// Exit code and output of `validate-all` per agent. Unlisted agents succeed.
    pub agent_words: BTreeMap<String, (i32, String)>,
    /// The validation requests so far.
    pub validated: Vec<ValidationRequest>,
    /// Nodes with a proven fence method, and the time of the proof.
    pub proven: BTreeMap<String, Time>,
    pub hold: Option<HeldCall>,
    /// Steps that changed the storage, by node.
    pub storage_steps: Vec<(String, Step)>,
    /// The fencing progress of failed nodes.
    pub fencing: BTreeMap<String, FencingStatus>,
    /// The output with which package updates fail.
    pub update_error: Option<String>,
    /// Standbys, updates and reboots in their order, such as `reboot node1`.
    pub maintenance: Vec<String>,
    /// The number of searches for weak points.
    pub searches: usize,
    /// How many nodes were told that the whole cluster stops.
    pub stops_of_all_nodes: usize,
    /// After the fencing of a drill, nothing happens until `World::recover` is called.
    pub recovers_late: bool,
    /// A confirmation that a node is off needs `force`.
    pub lost_nodes_answer: bool,
    /// The fence device takes its plug from the argument `port`.
    pub reads_port: bool,
    /// By node.
    pub leases: BTreeMap<String, Leases>,
    /// By node.
    pub receipts: BTreeMap<String, Receipts>,
    /// Nodes that have no events, as after a boot.
    pub without_facts: BTreeSet<String>,
    /// Details of the status that the fake does not simulate.
    pub edits: Vec<StatusEdit>,
    /// Weak points that the fake does not find.
    pub weak_points: Vec<WeakPoint>,
}

/// The shared state and the nodes' servers.
#[derive(Clone)]
pub struct Fake {
    pub world: Arc<Mutex<World>>,
    pub changed: watch::Sender<u64>,
}

/// A running fake node.
#[derive(Debug, Clone)]
pub struct FakeNode {
    pub name: String,
    pub address: SocketAddr,
    pub fingerprint: String,
}

#[derive(Clone)]
struct Server {
    fake: Fake,
    name: String,
}

/// Fingerprint of the client's certificate, if it presented one.
#[derive(Debug, Clone)]
struct Peer(Option<String>);

impl Fake {
    pub fn new() -> Self {
        Self { world: Arc::default(), changed: watch::Sender::new(0) }
    }

    /// Changes the shared state and wakes the streams.
    pub fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        let result = change(&mut self.world.lock().expect("lock"));
        self.changed.send_modify(|count| *count += 1);
        result
    }

    /// Saves a version with the passwords in cluster.conf, as in a file that was written by hand.
    pub fn write_passwords_into_conf(&self) {
        self.change(|world| {
            for node in world.nodes.values_mut() {
                let Some(mut text) = node.conf.take() else { continue };
                for (name, value) in &node.secrets {
                    text = text.replace(&sealed::reference(name), value);
                }
                let version = load(&text).conf.expect("a configuration").version.0;
                let attribute = |version| format!("config_version=\"{version}\"");
                node.conf = Some(text.replace(&attribute(version), &attribute(version + 1)));
            }
        });
    }

    /// Starts a node.
    pub async fn node(&self, name: &str) -> FakeNode {
        self.node_at(name, "127.0.0.1:0".parse().expect("address")).await
    }

    pub async fn node_at(&self, name: &str, address: SocketAddr) -> FakeNode {
        self.change(|world| world.nodes.entry(name.to_owned()).or_default().running |= false);
        serve(name, address, self.router(name))
    }

    fn router(&self, name: &str) -> Router {
        let server = Server { fake: self.clone(), name: name.to_owned() };
        let closed = Router::new()
            .route(path::NODE, get(report))
            .route(path::HEALTH, get(health))
            .merge(support::routes())
            .merge(applications::routes())
            .merge(files::routes())
            .merge(databases::routes())
            .merge(witness::routes())
            .route(path::DIAGNOSIS, get(diagnosis))
            .route(path::HEARTBEAT, get(heartbeat_files))
            .route(path::PACEMAKER, get(pacemaker_files))
            .route(path::BALANCER_NETWORK, get(balancer_network))
            .route(path::BALANCER, get(load_balancer))
            .route(path::BALANCER_TEST, post(test_load_balancer))
            .route(path::SERVER_INSPECTION, post(inspect_server))
            .route(path::SERVER_STEP, post(server_step))
            .route(path::STORAGE, get(storage))
            .route(path::STORAGE_TARGETS, get(|| async { Json(vec!["iqn.2026-01.com.example:disk"]) }))
            .route(path::STORAGE_INSPECTION, post(inspect_storage))
            .route(path::STORAGE_STEP, post(storage_step))
            .route(path::STATUS, get(status))
            .route(path::STATUS_STREAM, get(stream))
            .route(path::REQUESTS, post(request))
            .route(path::REQUEST, get(outcome))
            .route(path::WHY, get(why))
            .route(path::NODE_WHY, get(node_why))
            .route(path::PREDICT, post(predict))
            .route(path::CONF_TRY, post(try_conf))
            .route(path::SURVIVAL, post(survival))
            .route(path::RISKS, post(accept_risk))
            .route(path::TRIALS, post(repeat_checks))
            .route(path::MANAGERS, get(managers))
            .route(path::REVOCATIONS, post(revoke))
            .route(path::FAIL_SERVICE, post(fail_service))
            .route(path::CONF, get(conf).put(put_conf))
            .route(path::COROSYNC_KEY, get(key).put(put_key).post(make_key))
            .route(path::SECRET, get(secret).put(put_secret))
            .route(path::FENCE_KEY, get(fence_key).put(put_fence_key).post(make_fence_key))
            .route(path::FENCE_TEST, post(test_fence))
            .route(path::FENCE_AGENTS, get(fence_agents))
            .route(path::RESOURCE_AGENTS, get(resource_agents))
            .route(path::RESOURCE_AGENT_SCHEMA, get(resource_agent_schema))
            .route(path::RESOURCE_AGENT_VALIDATE, post(validate_agent))
            .route(path::FENCE_AGENT_SCHEMA, get(fence_agent_schema))
            .route(path::CLUSTER_START, post(start))
            .route(path::CLUSTER_STOP, post(stop))
            .route(path::CLUSTER, delete(forget))
            .route(path::REBOOT, post(reboot))
            .route(path::CLUSTER_POWER_OFF, post(power_off))
            .route(calls::CLAIM.spec.path, post(claim))
            .route(calls::RECEIPTS.spec.path, post(receipts))
            .route(path::PACKAGE_UPDATE, get(packages).post(update_packages))
            .layer(middleware::from_fn_with_state(server.clone(), only_paired));
        Router::new()
            .route(path::ALIVE, get(alive))
            .route(path::PAIR, post(pair).delete(unpair))
            .merge(closed)
            .layer(middleware::from_fn_with_state(server.clone(), hang))
            .with_state(server)
    }

    /// The cluster status as a node reports it.
    pub fn status(&self, local: &str) -> ClusterStatus {
        let world = self.world.lock().expect("lock");
        let mut status = world.status(local);
        world.edits.iter().for_each(|edit| edit.0(&mut status));
        status
    }
}

/// Serves a router like a node: over TLS, with its own certificate, to clients that present one.
pub fn serve(name: &str, address: SocketAddr, router: Router) -> FakeNode {
    let key = rcgen::generate_simple_self_signed(vec![name.to_owned()]).expect("certificate");
    let certificate = key.cert.der().clone();
    let fingerprint = backend::tls::fingerprint(&certificate);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let private = PrivatePkcs8KeyDer::from(key.signing_key.serialize_der());
    let mut config = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_client_cert_verifier(Arc::new(AnyClient(provider)))
        .with_single_cert(vec![certificate], private.into())
        .expect("identity");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let listener = std::net::TcpListener::bind(address).expect("listen");
    listener.set_nonblocking(true).expect("nonblocking");
    let address = listener.local_addr().expect("address");
    let acceptor = WithPeer(RustlsAcceptor::new(RustlsConfig::from_config(Arc::new(config))));
    tokio::spawn(async move {
        let server = axum_server::from_tcp(listener).expect("server").acceptor(acceptor);
        server.serve(router.into_make_service()).await.expect("serving");
    });
    FakeNode { name: name.to_owned(), address, fingerprint }
}

impl World {
    fn newest_conf(&self) -> Option<String> {
        let running = self.nodes.values().filter(|node| node.running);
        running.filter_map(|node| node.conf.clone()).max_by_key(|text| parsed(text).map(|conf| conf.version))
    }

    pub fn fact(&mut self, subject: Subject, kind: FactKind, text: &str) {
        self.facts.push(fact_of(subject, kind, text));
    }

    /// Emits the events of a failover after node2, the owner, loses power. Their timestamps are recent and later than
    /// all earlier events.
    pub fn failover(&mut self, service: &str) {
        let node = || Subject::Node(NodeName::from("node2"));
        let name = ServiceName::parse(service);
        let service = || Subject::Service(name.clone());
        let told = self.facts.iter().map(|fact| fact.at.0).max().unwrap_or_default();
        let end = now().0.max(told + 511);
        let (victim, by, method) = ("node2", "node1", "power");
        let fencing = sentence!("Fencing {name} from {by}, attempt {attempt}", name = victim, by, attempt = 1_u32);
        let fenced = sentence!("{name} was fenced from {by} with method {method}", name = victim, by, method);
        // The texts about the service are finished, as members of the first release send them.
        for (ago, subject, kind, text) in [
            (510, node(), FactKind::NodeLost, lost(victim)),
            (506, node(), FactKind::FenceDecided, fencing.into()),
            (90, node(), FactKind::Fenced, fenced.into()),
            (89, service(), FactKind::ServiceRecovering, format!("Service {name} is recovering, was on node2").into()),
            (88, service(), FactKind::ServiceStarting, format!("Starting service {name} on node1").into()),
            (0, service(), FactKind::ServiceStarted, format!("Service {name} is now running on node1").into()),
        ] {
            self.facts.push(Fact { at: Time(end - ago), text, ..fact_of(subject, kind, "") });
        }
    }

    fn status(&self, local: &str) -> ClusterStatus {
        let text = self.newest_conf().unwrap_or_default();
        let conf = parsed(&text).as_deref().cloned();
        let configured: Vec<(NodeId, NodeName)> =
            conf.iter().flat_map(|conf| &conf.nodes).map(|node| (node.id, node.name.clone())).collect();
        let version = conf.as_ref().map(|conf| conf.version);
        let nodes: Vec<NodeStatus> = configured
            .iter()
            .map(|(id, name)| {
                let running = self.nodes.get(name.as_str()).is_some_and(|node| node.running && !node.hung);
                NodeStatus {
                    id: *id,
                    name: name.clone(),
                    configured: true,
                    local: name.as_str() == local,
                    online: running,
                    member: match (self.fencing.contains_key(name.as_str()), running) {
                        (true, _) => Membership::Victim,
                        (false, true) => Membership::Member,
                        (false, false) => Membership::Absent,
                    },
                    boot_id: running.then(|| self.boot_id(name.as_str())),
                    conf_version: version.filter(|_| running),
                    fencing: self.fencing.get(name.as_str()).cloned(),
                    last_fenced: self.fenced.get(name.as_str()).cloned(),
                    watchdog: conf.as_ref().and_then(|conf| armed_watchdog(conf, name)).filter(|_| running),
                    fence_proofs: self
                        .proven
                        .get(name.as_str())
                        .map(|at| FenceProof {
                            method: "power".into(),
                            verdict: FenceVerdict::Proven,
                            at: Some(*at),
                            by: None,
                        })
                        .into_iter()
                        .collect(),
                    standby: self.standby.contains(name.as_str()),
                    targets: Vec::new(),
                    watches: Vec::new(),
                    interruption: None,
                    alarms: self.alarms.get(name.as_str()).cloned().unwrap_or_default(),
                    attributes: BTreeMap::new(),
                }
            })
            .collect();
        let victims: Vec<NodeName> = self.fencing.keys().map(|name| NodeName(name.clone())).collect();
        let votes = u32::try_from(nodes.iter().filter(|node| node.online).count()).expect("few");
        let expected = u32::try_from(nodes.len()).expect("few");
        let services = conf.iter().flat_map(|conf| &conf.services).map(|service| {
            let known = self.services.get(service.name.as_str());
            let inner = service.tree.iter().flat_map(|it| &it.children).filter(|it| it.kind == "compose");
            let resources = service.tree.iter().chain(inner).filter(|_| known.is_some_and(|s| s.owner.is_some()));
            ServiceStatus {
                name: service.name.clone(),
                state: known.map_or(ServiceState::Stopped, |known| known.state),
                frozen: known.is_some_and(|known| known.frozen),
                partial: false,
                owner: known.and_then(|known| known.owner.clone()),
                last_owner: known.and_then(|known| known.last.clone()),
                unstopped_on: None,
                lingers_on: None,
                address_fault: None,
                restarts: 0,
                last_transition: known.map(|known| known.at),
                reason: known.map_or(Reason::New, |known| known.reason.clone()),
                waits_for: (!victims.is_empty() && known.is_some_and(|known| known.owner.is_none()))
                    .then(|| Reason::FencingPending { nodes: victims.clone() }),
                request: None,
                failure: None,
                ready: Vec::new(),
                next_attempt: None,
                keeps_failing: false,
                database: databases::status(self, conf.as_ref(), service),
                folders: applications::folders(self, service),
                applications: Vec::new(),
                evidence: self.service_evidence.clone().map(Box::new),
                checks: service.checks.iter().map(|check| client_check(check, known, self.failed_checks)).collect(),
                copies: false,
                resources: resources
                    .map(|resource| ResourceStatus {
                        name: resource.name.clone(),
                        depth: 0,
                        state: ResourceState::Started,
                        at: now(),
                    })
                    .collect(),
            }
        });
        ClusterStatus {
            cluster: conf.as_ref().map(|conf| conf.name.clone()).unwrap_or_default(),
            at: now(),
            local: configured.iter().find(|(_, name)| name.as_str() == local).map_or(NodeId(1), |(id, _)| *id),
            phase: Phase::Member,
            conf: version.map(|version| ConfInForce { version, digest: known_digest(&text) }),
            quorum: Quorum { quorate: votes * 2 > expected, votes: Some(votes), votes_expected: Some(expected) },
            coordinator: configured.first().map(|(id, _)| *id),
            locked: self.locked,
            services: services.collect(),
            nodes,
            protocol: self.protocol,
            voter: None,
            waits_for_fencing_of: victims,
            evidence: self.evidence.clone().map(Box::new),
        }
    }

    /// Explains a service's placement: running nodes are eligible, the others are offline.
    pub fn explain(&self, service: &ServiceStatus, status: &ClusterStatus) -> Explanation {
        let mut rank = 0;
        let nodes = status.nodes.iter().map(|node| {
            let member = Test::Member { member: node.online, leaving: false, online: node.online, standby: false };
            let judged = |level, why| Test::Domain { judgement: NodeRating { level, why } };
            let (verdict, domain) = if service.owner.as_ref() == Some(&node.name) {
                (NodeEligibility::Owner, judged(RatingLevel::Best, RatingReason::NoDomain))
            } else if node.online {
                rank += 1;
                (NodeEligibility::Candidate { rank }, judged(RatingLevel::Best, RatingReason::NoDomain))
            } else {
                (NodeEligibility::MayNot, judged(RatingLevel::Illegal, RatingReason::Offline))
            };
            NodeExplanation { node: node.name.clone(), verdict, tests: vec![member, domain], targets: None }
        });
        Explanation {
            target_moves: None,
            next_attempt_s: None,
            waits_for: None,
            service: service.name.clone(),
            state: service.state,
            owner: service.owner.clone(),
            reason: service.reason.clone(),
            nodes: nodes.collect(),
            tests: vec![
                Test::Quorate {
                    quorate: Some(status.quorum.quorate),
                    votes: status.quorum.votes,
                    votes_expected: status.quorum.votes_expected,
                },
                Test::AllFenced { waits_for: status.waits_for_fencing_of.clone(), awaits_daemon: false },
                Test::Enabled { disabled: service.state == ServiceState::Disabled, autostart: true },
                Test::Frozen { frozen: service.frozen },
                Test::Locked { locked: status.locked },
            ],
        }
    }

    /// Why each service may or may not run on a node.
    pub fn explain_node(&self, node: &str, status: &ClusterStatus) -> Vec<Explanation> {
        let explained = status.services.iter().map(|service| {
            let mut explanation = self.explain(service, status);
            explanation.nodes.retain(|one| one.node.as_str() == node);
            explanation
        });
        explained.collect()
    }

    /// Predicts a node loss (its services move to the first other node) or a new configuration (added services start).
    pub fn predict(&self, assumption: &Assumption, status: &ClusterStatus) -> Prediction {
        let refused = |text: &str| Prediction {
            refused: Some(Refusal { code: ResultCode::Failure, text: text.into() }),
            steps: Vec::new(),
            changes: Vec::new(),
        };
        let mut steps = Vec::new();
        let mut changes = Vec::new();
        match assumption {
            Assumption::NodeLost { node } => {
                let Some(to) = status.nodes.iter().find(|other| other.online && other.name != *node) else {
                    return refused("nobody is left");
                };
                let step = fact_of(Subject::Node(node.clone()), FactKind::NodeLost, "");
                steps.push(Fact { text: lost(node.as_str()), ..step });
                let left = status.nodes.iter().filter(|other| other.online && other.name != *node).count();
                if status.nodes.len() > 2 && 2 * left <= status.nodes.len() {
                    let text = model::sentence!("Quorum Dissolved: all services stop until enough nodes are back");
                    let step = fact_of(Subject::Node(node.clone()), FactKind::QuorumLost, "");
                    steps.push(Fact { text: text.into(), ..step });
                }
                for service in status.services.iter().filter(|service| service.owner.as_ref() == Some(node)) {
                    changes.push(PredictedChange {
                        service: service.name.clone(),
                        from: (service.state, service.owner.clone()),
                        to: (ServiceState::Started, Some(to.name.clone())),
                        reason: Reason::OwnerFenced { node: node.clone() },
                    });
                }
            }
            Assumption::Conf { text } => {
                let Some(conf) = load(text).conf else { return refused("the configuration cannot be read") };
                for service in conf.services.iter().filter(|new| status.service(&new.name).is_none()) {
                    changes.push(PredictedChange {
                        service: service.name.clone(),
                        from: (ServiceState::Uninitialized, None),
                        to: (ServiceState::Started, self.member()),
                        reason: Reason::Autostart,
                    });
                }
            }
            Assumption::Rebalance => {
                let mut running = status.services.iter().filter(|service| service.owner.is_some());
                let idle =
                    status.nodes.iter().find(|node| running.clone().all(|it| it.owner.as_ref() != Some(&node.name)));
                changes.extend(running.nth(1).zip(idle).map(|(service, node)| PredictedChange {
                    service: service.name.clone(),
                    from: (service.state, service.owner.clone()),
                    to: (service.state, Some(node.name.clone())),
                    reason: Reason::Requested { verb: "relocate".into(), origin: "you".into() },
                }));
            }
            Assumption::ServiceFails { service } => {
                steps.push(fact_of(Subject::Service(service.clone()), FactKind::ServiceStarted, ""));
            }
            Assumption::Request { command: Command::Standby { node } | Command::Fence { node } } => {
                return self.predict(&Assumption::NodeLost { node: node.clone() }, status);
            }
            Assumption::Request { command: Command::AcknowledgeFence { node, .. } } => {
                let waiting = status.services.iter().filter(|service| service.state == ServiceState::Recoverable);
                let members = status.nodes.iter().filter(|other| other.online).cycle();
                changes.extend(waiting.zip(members).map(|(service, to)| PredictedChange {
                    service: service.name.clone(),
                    from: (service.state, None),
                    to: (ServiceState::Started, Some(to.name.clone())),
                    reason: Reason::OwnerFenced { node: node.clone() },
                }));
            }
            Assumption::Request { command } => {
                if let Some(service) = command.service().filter(|name| status.service(name).is_none()) {
                    return refused(&format!("{service} does not exist"));
                }
                let other =
                    self.also_stopped.filter(|(_, anyway)| *anyway || !matches!(command, Command::Freeze { .. }));
                steps.extend(
                    other.map(|(name, _)| fact_of(Subject::Service(name.into()), FactKind::ServiceStopping, "")),
                );
            }
        }
        Prediction { refused: None, steps, changes }
    }

    fn boot_id(&self, name: &str) -> BootId {
        BootId(format!("boot-{}", self.boots.get(name).copied().unwrap_or(1)))
    }

    /// Reports the fencing of a node, and starts its services on another one.
    pub fn recover(&mut self, node: &str, to: &str) {
        let fenced =
            sentence!("{name} was fenced from {by} with method {method}", name = node, by = to, method = "power");
        self.facts.push(Fact { text: fenced.into(), ..fact_of(Subject::Node(node.into()), FactKind::Fenced, "") });
        let owned = self.services.iter().filter(|(_, one)| one.owner == Some(node.into()));
        for service in owned.map(|(name, _)| ServiceName::parse(name)).collect::<Vec<_>>() {
            self.restart(&service, to.into(), Reason::OwnerFenced { node: node.into() });
        }
    }

    fn restart(&mut self, service: &ServiceName, node: NodeName, reason: Reason) {
        let text = sentence!("Service {service} is now running on {node}", service, node).into();
        let fact = Fact { text, ..fact_of(Subject::Service(service.clone()), FactKind::ServiceStarted, "") };
        let known = self.services.get_mut(service.as_str()).expect("a running service");
        known.last = known.owner.replace(node);
        (known.reason, known.at) = (reason, fact.at);
        self.facts.push(fact);
    }

    /// Power-cycles the node instantly.
    fn fence(&mut self, node: &str) {
        *self.boots.entry(node.to_owned()).or_insert(1) += 1;
        let how = FenceConfirmationKind::Agent { by: "node2".into(), method: "power".into() };
        let outcome = FenceOutcome { at: now(), how, witnessed_gone: true, witnessed_reboot: Some(true) };
        self.fenced.insert(node.to_owned(), outcome);
    }

    fn member(&self) -> Option<NodeName> {
        self.nodes.iter().find(|(_, node)| node.running).map(|(name, _)| NodeName(name.clone()))
    }

    /// Executes a command immediately.
    fn carry_out(&mut self, command: &Command, origin: &str) -> Result<Outcome, Refusal> {
        let done = |owner| Ok(Outcome { code: ResultCode::Success, owner, text: String::new() });
        if let (Command::Relocate { .. }, Some(text)) = (command, &self.refused_moves) {
            return Err(Refusal { code: ResultCode::Failure, text: text.into() });
        }
        if self.lost_nodes_answer && matches!(command, Command::AcknowledgeFence { force: false, .. }) {
            return Err(Refusal { code: ResultCode::Failure, text: "it is still running".into() });
        }
        let Some(service) = command.service() else {
            match command {
                Command::Lock => self.locked = true,
                Command::Unlock => self.locked = false,
                Command::Fence { node } => self.fence(node.as_str()),
                Command::Standby { node } => {
                    self.standby.insert(node.to_string());
                    self.maintenance.push(format!("standby {node}"));
                    let mut others =
                        self.nodes.iter().filter(|(name, one)| one.running && !self.standby.contains(*name));
                    let to = others.next().map(|(name, _)| NodeName(name.clone()));
                    for service in self.services.values_mut().filter(|one| one.owner.as_ref() == Some(node)) {
                        service.last = std::mem::replace(&mut service.owner, to.clone());
                        service.reason = Reason::Standby { node: node.clone() };
                    }
                }
                Command::Unstandby { node } => {
                    self.standby.remove(node.as_str());
                    self.maintenance.push(format!("unstandby {node}"));
                    let away = Reason::Standby { node: node.clone() };
                    for service in self.services.values_mut().filter(|one| one.reason == away) {
                        service.last = service.owner.replace(node.clone());
                        service.reason = Reason::HomeAgain { node: node.clone() };
                    }
                }
                _ => {}
            }
            return done(None);
        };
        if self.locked && matches!(command, Command::Enable { .. } | Command::Relocate { .. }) {
            return Err(Refusal { code: ResultCode::TryAgain, text: "services are locked".into() });
        }
        let reason = Reason::Requested { verb: command.verb().into(), origin: origin.into() };
        let first = self.member();
        let known = self.services.entry(service.to_string()).or_insert(FakeService {
            state: ServiceState::Stopped,
            owner: None,
            last: None,
            frozen: false,
            reason: Reason::New,
            at: now(),
        });
        known.reason = reason;
        known.at = now();
        match command {
            Command::Enable { on, .. } => {
                known.owner = on.clone().or(first);
                known.state = ServiceState::Started;
            }
            Command::Relocate { to, .. } => {
                known.last = known.owner.take();
                known.owner = to.clone().or(first);
            }
            Command::Disable { .. } | Command::Stop { .. } => {
                known.last = known.owner.take().or(known.last.take());
                let disabled = matches!(command, Command::Disable { .. });
                known.state = if disabled { ServiceState::Disabled } else { ServiceState::Stopped };
            }
            Command::Freeze { .. } => known.frozen = true,
            Command::Unfreeze { .. } => known.frozen = false,
            _ => {}
        }
        let (owner, word) = (known.owner.clone(), known.state.name());
        self.fact(Subject::Service(service.clone()), FactKind::ServiceStarted, &format!("Service {service} is {word}"));
        done(owner)
    }
}

/// The client checks of a running service pass.
fn client_check(
    check: &client_checks::ClientCheck,
    service: Option<&FakeService>,
    failed: Option<ClientCheckState>,
) -> ClientCheckStatus {
    let is_started = service.is_some_and(|service| service.state == ServiceState::Started);
    ClientCheckStatus {
        name: check.name.clone(),
        kind: check.kind.name().to_owned(),
        target: check.address.zip(check.port).map(|at| SocketAddr::from(at).to_string()).unwrap_or_default(),
        state: if is_started { failed.unwrap_or(ClientCheckState::Passed) } else { ClientCheckState::Idle },
        cause: failed.filter(|_| is_started).map(|_| "connection refused".into()),
        unsent: None,
        since: None,
        reaction: None,
        probes: Vec::new(),
        gap: None,
    }
}

fn lost(name: &str) -> Text {
    sentence!("{name} stopped responding; its services will be recovered once it is fenced", name).into()
}

fn fact_of(subject: Subject, kind: FactKind, text: &str) -> Fact {
    Fact { at: now(), subject, severity: FactSeverity::Info, kind, text: text.into(), reason: None, detail: None }
}

pub fn problem(status: StatusCode, code: ProblemCode, text: &str) -> Response {
    let body = Problem { code, text: text.into(), refusal: None, findings: Vec::new(), node: None };
    (status, Json(body)).into_response()
}

fn not_running() -> Response {
    problem(StatusCode::SERVICE_UNAVAILABLE, ProblemCode::ClusterNotRunning, "the cluster does not run on this node")
}

async fn hang(State(server): State<Server>, request: Request, next: Next) -> Response {
    let call = format!("{} {}", request.method(), request.uri().path());
    loop {
        let mut changes = server.fake.changed.subscribe();
        if !server.fake.world.lock().expect("lock").nodes[&server.name].hung {
            break;
        }
        changes.changed().await.expect("world");
    }
    if server.fake.world.lock().expect("lock").nodes[&server.name].ricci_fails {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    server.held(&call, false).await;
    let answer = next.run(request).await;
    server.held(&call, true).await;
    answer
}

impl Server {
    /// Blocks while this call is held at this stage (before or after execution).
    async fn held(&self, call: &str, after: bool) {
        loop {
            let mut changes = self.fake.changed.subscribe();
            {
                let mut world = self.fake.world.lock().expect("lock");
                match &mut world.hold {
                    Some(hold) if hold.call == call && hold.after == after => {
                        if !std::mem::replace(&mut hold.reached, true) {
                            self.fake.changed.send_modify(|count| *count += 1);
                            changes.mark_unchanged();
                        }
                    }
                    _ => return,
                }
            }
            changes.changed().await.expect("world");
        }
    }
}

async fn only_paired(
    State(server): State<Server>,
    Extension(peer): Extension<Peer>,
    request: Request,
    next: Next,
) -> Response {
    let pinned =
        peer.0.is_some_and(|peer| server.fake.world.lock().expect("lock").nodes[&server.name].pinned.contains(&peer));
    if pinned {
        return next.run(request).await;
    }
    problem(StatusCode::FORBIDDEN, ProblemCode::NotPaired, "this certificate is not paired with the node")
}

async fn pacemaker_files() -> Json<PacemakerFiles> {
    let cib_xml = include_str!("../../../../shared/imports/tests/fixtures/pacemaker/shop.xml").into();
    Json(PacemakerFiles { cib_xml, corosync_conf: String::new() })
}

async fn heartbeat_files() -> Json<HeartbeatFiles> {
    let haresources = "web1 10.0.0.80/24 Filesystem::/dev/sdb1::/srv::ext4 httpd\n".into();
    Json(HeartbeatFiles { ha_cf: "auto_failback on\nnode web1 web2\n".into(), haresources, ..Default::default() })
}

/// IP forwarding is off on node2.
async fn balancer_network(State(server): State<Server>) -> Json<NodeNetwork> {
    Json(NodeNetwork {
        forwards_ipv4: server.name != "node2",
        forwards_ipv6: false,
        attached: vec!["192.0.2.0/24".into()],
    })
}

async fn alive() -> Json<RicciInfo> {
    Json(RicciInfo { program: "ricci".into(), version: "0.1.0".into() })
}

async fn pair(
    State(server): State<Server>,
    Extension(peer): Extension<Peer>,
    Json(request): Json<PairRequest>,
) -> Response {
    let right = match request {
        PairRequest::Password { password, .. } => password == PASSWORD,
        PairRequest::Token { token, .. } => token == "one-time",
    };
    let Some(peer) = peer.0.filter(|_| right) else {
        return problem(
            StatusCode::FORBIDDEN,
            ProblemCode::PairingRefused,
            "it is not the password of the user ricci on this node",
        );
    };
    server.fake.change(|world| {
        let node = world.nodes.get_mut(&server.name).expect("node");
        node.pinned.insert(peer);
    });
    let cluster = None;
    Json(PairResponse { hostname: server.name, boot_id: BootId("boot-1".into()), cluster }).into_response()
}

async fn managers(State(server): State<Server>, Extension(peer): Extension<Peer>) -> Json<PairedManagers> {
    let mut managers = Vec::new();
    server.fake.change(|world| {
        managers.extend(world.nodes[&server.name].pinned.iter().map(|it| PairedManager {
            fingerprint: it.clone(),
            label: "luci".into(),
            paired_at: Time(1_790_000_000_000),
            is_caller: peer.0.as_ref() == Some(it),
        }))
    });
    Json(PairedManagers { managers })
}

async fn revoke(server: State<Server>, Json(revocation): Json<Revocation>) -> StatusCode {
    unpair(server, Extension(Peer(Some(revocation.fingerprint)))).await
}

async fn unpair(State(server): State<Server>, Extension(peer): Extension<Peer>) -> StatusCode {
    server.fake.change(|world| {
        if let Some(peer) = &peer.0 {
            world.nodes.get_mut(&server.name).expect("node").pinned.remove(peer);
        }
    });
    StatusCode::NO_CONTENT
}

async fn report(State(server): State<Server>) -> Json<NodeReport> {
    let (node, boot_id) = {
        let world = server.fake.world.lock().expect("lock");
        (world.nodes[&server.name].clone(), world.boot_id(&server.name))
    };
    let daemon = DaemonState {
        installed: true,
        running: node.running,
        enabled_at_boot: node.enabled,
        version: Some("3.1.7".into()),
    };
    let release = env!("CARGO_PKG_VERSION");
    let corosync = DaemonState { version: node.corosync_version.clone().or(daemon.version.clone()), ..daemon.clone() };
    let conf = node.conf.as_ref().and_then(|text| parsed(text).map(|conf| (conf, known_digest(text))));
    Json(NodeReport {
        hostname: server.name,
        boot_id,
        ricci_version: release.into(),
        uptime_s: 7200,
        corosync,
        rgmanager: DaemonState { version: Some(release.into()), ..daemon },
        conf: conf.map(|(conf, digest)| ConfOnDisk { cluster: conf.name.clone(), version: conf.version, digest }),
        has_corosync_key: node.key.is_some(),
        secrets_missing: secrets_missing(&node),
        fence_key: node.fence_key.map(|key| format!("fingerprint-of-{key}")),
        operation: None,
        watches: vec![
            Watch { source: Source::Mounts, missing: None },
            Watch { source: Source::Units, missing: Some("not connected yet".into()) },
        ],
        distribution: Distribution::Debian,
        other_cluster: node.other_cluster,
        pauses: node.pauses,
    })
}

/// A stopped node reports that it has lost its cluster.conf. The members know nothing of that.
async fn diagnosis(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    let node = &world.nodes[&server.name];
    if node.is_old {
        return no_path(path::DIAGNOSIS);
    }
    let mut facts = Facts::default();
    facts.local.hostname.clone_from(&server.name);
    let stopped = diagnose(&facts, None);
    Json(if node.running { Diagnosis { member: true, causes: Vec::new(), ..stopped } } else { stopped }).into_response()
}

async fn health(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    let node = &world.nodes[&server.name];
    if node.is_old {
        return no_path(path::HEALTH);
    }
    let conf = node.conf.as_ref().and_then(|text| parsed(text).as_deref().cloned());
    let others = conf.into_iter().flat_map(|conf| conf.nodes).filter(|other| other.name.as_str() != server.name);
    let links = others.map(|other| NodeLink { node: other.name, number: 0, connected: true }).collect();
    let year_ms = 365 * 24 * 3600 * 1000;
    let mut health = NodeHealth {
        at_ms: now().0,
        took_ms: 0,
        disks: vec![FileSystem {
            paths: vec!["/var/lib/cluster".into(), "/var/log".into(), "/".into()],
            size_bytes: 40 << 30,
            free_bytes: 20 << 30,
            read_only: false,
        }],
        certificates: vec![Certificate {
            file: "/var/lib/ricci/certificate.pem".into(),
            ends_at_ms: now().0 + year_ms,
        }],
        links: node.running.then_some(links),
    };
    if let Some(fault) = node.fault {
        fault(&mut health);
    }
    Json(health).into_response()
}

/// Every node reports the same kernel state: one server in use, one that does not respond.
async fn load_balancer() -> Json<KernelTable> {
    let table = "TCP  C0000250:0050 wlc  \n  -> C000020B:0050 Masq 5 12 3\n  -> C000020C:0050 Masq 0 1 0\n";
    Json(read_table(table))
}

/// node1 reaches only the first server.
async fn test_load_balancer(
    State(server): State<Server>,
    Json(request): Json<TestBalancer>,
) -> Json<Vec<TestedServer>> {
    let report = |address: &str, said: &str| format!("[x] [1] negotiate http tcp {address} 80 1 masq / {said}\n");
    let second = if server.name == "node1" { "[down] 500 Timeout Alarm" } else { "[up] 200 OK" };
    let report = report("192.0.2.11", "[up] 200 OK") + report("192.0.2.12", second).as_str();
    Json(trial_results(&request.config, |_| report.clone()))
}

/// Two shared disks: one with a volume that node1 uses, one that is empty until a volume is created.
async fn storage(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(path::STORAGE);
    }
    let is_owner = server.name == "node1";
    let group = |name: &str, active: bool| VolumeGroup {
        name: name.into(),
        uuid: format!("group-{name}"),
        size_bytes: 40 << 30,
        free_bytes: 20 << 30,
        system_id: "node1".into(),
        shared: false,
        volumes: vec![Volume { name: "data".into(), uuid: format!("volume-{name}"), size_bytes: 20 << 30, active }],
    };
    let disk = |id: &str, name: &str, content: &[&str], users: &[&str]| Disk {
        link: Some(format!("/dev/disk/by-id/wwn-{id}")),
        id: id.into(),
        name: name.into(),
        size_bytes: 40 << 30,
        model: "VIRTUAL-DISK".into(),
        content: content.iter().map(|one| (*one).to_owned()).collect(),
        users: users.iter().map(|one| (*one).to_owned()).collect(),
        paths: 1,
    };
    let users: &[&str] = if is_owner { &["/srv/mail"] } else { &[] };
    let mut found = NodeStorage {
        initiator: Some(format!("iqn.1993-08.org.debian:01:{}", server.name)),
        disks: vec![
            disk("0x6001405a1", "sda", &["LVM2_member"], users),
            disk("0x6001405b2", if is_owner { "sdb" } else { "sdc" }, &[], &[]),
        ],
        groups: vec![group("mail", is_owner)],
        clustered_groups: vec!["rhel6".into()],
        sbd: Some(sbd_of(&world, &server.name)),
        ..NodeStorage::default()
    };
    found.locks.lockspaces.push(Lockspace { name: "data-files".into(), blocked: true });
    let is_resolved = world.storage_steps.iter().any(|(_, step)| matches!(step, Step::ConnectDrbd { .. }));
    found.drbd.extend((is_owner || server.name == "node2").then(|| drbd::Resource {
        name: "db".into(),
        minors: vec![0],
        port: Some(7788),
        primary: is_owner,
        condition: if is_resolved { drbd::Condition::InSync } else { drbd::Condition::Disconnected },
        is_ahead: false,
        out_of_sync_bytes: 12 << 20,
    }));
    applications::add_storage(&world, &server.name, &mut found);
    for (node, step) in &world.storage_steps {
        match step {
            Step::LogIn { portal, target, .. } if *node == server.name => {
                found.sessions.push(Session { portal: portal.clone(), target: target.clone() });
            }
            Step::CreateVolume { group: name, .. } => found.groups.push(group(name, false)),
            _ => {}
        }
    }
    Json(found).into_response()
}

/// node3 has no watchdog.
fn armed_watchdog(conf: &Conf, name: &NodeName) -> Option<model::status::WatchdogStatus> {
    let node = conf.node(name).filter(|_| name.as_str() != "node3")?;
    Some(model::status::WatchdogStatus {
        device: "/dev/watchdog0".into(),
        driver: "iTCO_wdt".into(),
        timeout_ms: node.watchdog()?.timeout_s * 1000,
        wait_ms: watchdog::longest_wait_ms(conf, node)?,
        reset_at: None,
    })
}

/// SBD on the blank disk, as far as the steps have set it up.
fn sbd_of(world: &World, name: &str) -> management::setup::storage::sbd::NodeSbd {
    use management::setup::storage::sbd::{NodeSbd, SbdDisk, Slot};
    let mut sbd = NodeSbd { watchdog: Some("iTCO_wdt".into()), ..NodeSbd::default() };
    for (number, (node, step)) in (0..).zip(&world.storage_steps) {
        match (step, sbd.disks.first_mut()) {
            (Step::FormatSbd { disks, timeout_s, .. }, None) => sbd.disks.push(SbdDisk {
                paths: vec![format!("/dev/disk/by-id/wwn-{}", disks[0])],
                timeout_s: *timeout_s,
                msgwait_s: timeout_s * 2,
                slots: Vec::new(),
                watched: None,
            }),
            (Step::StartSbd { slot, .. }, Some(disk)) => {
                disk.slots.push(Slot { number, name: slot.clone(), message: "clear".into() });
                disk.watched = disk.watched.or((node == name).then_some(number));
            }
            _ => {}
        }
    }
    let is_running = sbd.disks.iter().any(|disk| disk.watched.is_some());
    NodeSbd { is_running, is_armed: is_running, ..sbd }
}

/// Only `/var/www/html` of node2 contains files.
/// Servers as their packages install them, and a blank disk. Any unit or script exists, unless it is called `nosuch`.
async fn inspect_server(State(server): State<Server>, Json(asked): Json<InspectServer>) -> Response {
    use servers::Server::{Apache, Mariadb, Nfs, Nginx, Postgresql, Redis, Samba, Valkey};
    let world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(path::SERVER_INSPECTION);
    }
    let known = asked.server.map(|kind| match kind {
        Apache => ("apache2", 80, Some("/var/www")),
        Nginx => ("nginx", 80, Some("/var/www")),
        Postgresql => ("postgresql", 5432, Some("/var/lib/postgresql")),
        Mariadb => ("mariadb", 3306, Some("/var/lib/mysql")),
        Redis => ("redis", 6379, Some("/var/lib/redis")),
        Valkey => ("valkey", 6379, Some("/var/lib/valkey")),
        Samba => ("smbd", 445, None),
        Nfs => ("nfs-server", 2049, None),
    });
    let is_database = matches!(asked.server, Some(Postgresql | Mariadb | Redis));
    let name = asked.unit.or(asked.script).or(known.map(|(name, ..)| format!("{name}.service")));
    let mut facts = ServerFacts {
        program: name.filter(|name| !name.contains("nosuch")).map(|name| servers::Program {
            name,
            starts_at_boot: known.is_some(),
            is_running: known.is_some(),
        }),
        package: known.map(|(name, ..)| name.replace("redis", "redis-server")),
        settings: known.map(|(name, port, data)| servers::Settings {
            config: format!("/etc/{name}/{name}.conf"),
            port,
            addresses: vec![if is_database { [127, 0, 0, 1].into() } else { [0, 0, 0, 0].into() }],
            data: data.map(|path| servers::DataDirectory {
                directory: path.into(),
                mountpoint: path.into(),
                bytes: 40 << 20,
                user_id: is_database.then_some(104),
                is_shared: false,
            }),
            login: if is_database || name == "smbd" { servers::Login::NewAccount } else { servers::Login::None },
            loses_writes: name == "redis",
        }),
        disk: asked.device.map(|_| servers::SharedDisk::default()),
        network: Some("10.0.0.0/24".into()),
        running: asked.running.then(Vec::new),
        inventory: asked.inventory.then(|| {
            Box::new(servers::Inventory {
                scripts: vec!["/etc/init.d/apache2".into(), "/etc/init.d/nginx".into()],
                units: vec!["apache2.service".into(), "nginx.service".into()],
                interfaces: vec!["eth0".into()],
                networks: vec!["10.0.0.0/24".into()],
            })
        }),
        ..ServerFacts::default()
    };
    if let Some(change) = world.servers.get(&server.name) {
        change(&mut facts);
    }
    Json(facts).into_response()
}

async fn server_step(State(server): State<Server>, Json(request): Json<ServerStep>) -> Json<StorageStepResult> {
    server.fake.change(|world| world.server_steps.push((server.name.clone(), request)));
    Json(StorageStepResult { text: sentence!("the data is ready").into() })
}

async fn inspect_storage(State(server): State<Server>, Json(subjects): Json<InspectionRequest>) -> Json<Inspection> {
    let has_files = server.name == "node2" && subjects.mountpoint == "/var/www/html";
    let mountpoint = if has_files { MountPoint::HasFiles } else { MountPoint::Empty };
    Json(Inspection { mountpoint, clock_ms: backend::clock::now_ms().unsigned_abs(), ..Inspection::default() })
}

async fn storage_step(State(server): State<Server>, Json(request): Json<StepRequest>) -> Json<StorageStepResult> {
    server.fake.change(|world| world.storage_steps.push((server.name.clone(), request.step)));
    Json(StorageStepResult { text: "done".into() })
}

fn secrets_missing(node: &NodeState) -> Vec<String> {
    let Some(text) = &node.conf else { return Vec::new() };
    let references = sealed::references(&load(text).document);
    let names = references.iter().filter_map(|found| sealed::referred(&found.value));
    names.filter(|name| !node.secrets.contains_key(*name)).map(str::to_owned).collect()
}

async fn secret(State(server): State<Server>, Path(name): Path<String>) -> Response {
    let node = server.fake.world.lock().expect("lock").nodes[&server.name].clone();
    match node.secrets.get(&name).cloned() {
        Some(value) => Json(Secret { value }).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "there is no such secret"),
    }
}

async fn put_secret(State(server): State<Server>, Path(name): Path<String>, Json(secret): Json<Secret>) -> Response {
    server.fake.change(|world| world.nodes.get_mut(&server.name).expect("node").secrets.insert(name, secret.value));
    StatusCode::NO_CONTENT.into_response()
}

/// The response of an older ricci.
fn no_path(asked: &str) -> Response {
    problem(
        StatusCode::NOT_FOUND,
        ProblemCode::NotFound,
        &format!("there is no path {asked}; /v1/openapi.json lists all"),
    )
}

async fn fence_key(State(server): State<Server>) -> Response {
    let key = server.fake.world.lock().expect("lock").nodes[&server.name].fence_key.clone();
    match key {
        Some(key_base64) => Json(FenceKey { key_base64 }).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "this node has no fence_xvm key yet"),
    }
}

async fn put_fence_key(State(server): State<Server>, Json(key): Json<FenceKey>) -> StatusCode {
    server.fake.change(|world| {
        world.nodes.get_mut(&server.name).expect("node").fence_key = Some(key.key_base64);
    });
    StatusCode::NO_CONTENT
}

/// Each key is identified by the generating node and a counter.
async fn make_fence_key(State(server): State<Server>, Json(make): Json<MakeFenceKey>) -> Json<FenceKey> {
    let key_base64 = server.fake.change(|world| {
        let node = world.nodes.get_mut(&server.name).expect("node");
        if make.replace || node.fence_key.is_none() {
            node.keys_made += 1;
            let key = format!("{:<12}", format!("{}-{}", server.name, node.keys_made));
            node.fence_key = Some(base64::engine::general_purpose::STANDARD.encode(key));
        }
        node.fence_key.clone().expect("made")
    });
    Json(FenceKey { key_base64 })
}

/// A device with the plugs 1 and 2, both on.
async fn test_fence(State(server): State<Server>, Json(test): Json<FenceTest>) -> Json<FenceTestResponse> {
    let key = if server.fake.world.lock().expect("lock").reads_port { "port" } else { "plug" };
    let plug = test.arguments.iter().find(|(name, _)| name == key).map(|(_, plug)| plug.clone()).unwrap_or_default();
    server.fake.change(|world| world.fence_tests.push((server.name.clone(), test.clone())));
    if let Some(output) = server.fake.world.lock().expect("lock").fence_error.clone() {
        return Json(FenceTestResponse { succeeded: false, code: Some(1), output, duration_ms: 3 });
    }
    let (code, output) = match test.action {
        FenceTestAction::List => (0, "1,first\n2,second\n"),
        FenceTestAction::ValidateAll => (0, ""),
        _ if test.agent == "fence_ipmilan" && plug.is_empty() => (0, "Status: ON"),
        _ if ["fence_pve", "fence_plug"].contains(&test.agent.as_str()) && plug.parse::<u8>().is_ok() => {
            (0, "Status: ON")
        }
        _ if ["1", "2"].contains(&plug.as_str()) => (0, "Status: ON"),
        _ => (1, "Failed: no such plug"),
    };
    Json(FenceTestResponse { succeeded: code == 0, code: Some(code), output: output.into(), duration_ms: 3 })
}

async fn fence_agents(State(server): State<Server>) -> Json<Vec<AgentSummary>> {
    let world = server.fake.world.lock().expect("lock");
    listed(AgentClass::Fence, &world.fence_agents, &world.nodes[&server.name].lacks)
}

async fn resource_agents(State(server): State<Server>) -> Json<Vec<AgentSummary>> {
    let world = server.fake.world.lock().expect("lock");
    listed(AgentClass::Resource, &world.resource_agents, &world.nodes[&server.name].lacks)
}

fn listed(class: AgentClass, agents: &BTreeMap<String, String>, lacks: &BTreeSet<String>) -> Json<Vec<AgentSummary>> {
    let summary = |(name, xml): (&String, &String)| AgentSummary {
        name: name.clone(),
        short: parse(class, xml).map(|schema| in_language(&schema.short, "en").to_owned()).unwrap_or_default(),
        version: None,
        digest: Some(digest(xml).to_string()),
        problem: None,
    };
    Json(agents.iter().filter(|(name, _)| !lacks.contains(*name)).map(summary).collect())
}

async fn fence_agent_schema(State(server): State<Server>, Path(name): Path<String>) -> Response {
    told(AgentClass::Fence, server.fake.world.lock().expect("lock").fence_agents.get(&name))
}

async fn resource_agent_schema(State(server): State<Server>, Path(name): Path<String>) -> Response {
    told(AgentClass::Resource, server.fake.world.lock().expect("lock").resource_agents.get(&name))
}

fn told(class: AgentClass, xml: Option<&String>) -> Response {
    match xml {
        Some(xml) => Json(parse(class, xml).expect("metadata")).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "there is no such agent"),
    }
}

/// Returns the agent's preset validation result.
async fn validate_agent(
    State(server): State<Server>,
    Path(name): Path<String>,
    Json(asked): Json<ValidateAgent>,
) -> Json<ValidateAgentResponse> {
    server.fake.change(|world| {
        world.validated.push((server.name.clone(), name.clone(), asked.parameters));
        let here = world.agent_words.get(&format!("{name} on {}", server.name));
        let (code, output) = here.or(world.agent_words.get(&name)).cloned().unwrap_or_default();
        Json(ValidateAgentResponse {
            complaints: Vec::new(),
            said: Some(AgentOutput { code: Some(code), output, duration_ms: 4 }),
        })
    })
}

fn runs(server: &Server) -> bool {
    server.fake.world.lock().expect("lock").nodes[&server.name].running
}

async fn status(State(server): State<Server>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    Json(server.fake.status(&server.name)).into_response()
}

async fn stream(State(server): State<Server>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let mut changes = server.fake.changed.subscribe();
    let (sender, receiver) = tokio::sync::mpsc::channel::<Result<String, io::Error>>(4);
    tokio::spawn(async move {
        let mut sequence = 0;
        while runs(&server) {
            if server.fake.world.lock().expect("lock").nodes[&server.name].hung {
                changes.changed().await.expect("world");
                continue;
            }
            sequence += 1;
            let position = StreamPosition { stream: format!("stream-{}", server.name), sequence };
            let status = Box::new(server.fake.status(&server.name));
            let facts = {
                let world = server.fake.world.lock().expect("lock");
                if world.without_facts.contains(&server.name) { Vec::new() } else { world.facts.clone() }
            };
            let item = StreamItem::Whole { position, status, facts };
            let line = serde_json::to_string(&item).expect("json") + "\n";
            if sender.send(Ok(line)).await.is_err() {
                return;
            }
            tokio::select! {
                changed = changes.changed() => changed.expect("world"),
                () = tokio::time::sleep(std::time::Duration::from_secs(3)) => {}
            }
        }
    });
    Body::from_stream(tokio_stream::wrappers::ReceiverStream::new(receiver)).into_response()
}

async fn request(State(server): State<Server>, Json(request): Json<ClusterRequest>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let result = server.fake.change(|world| {
        if world.outcomes.contains_key(request.id.as_str()) {
            return Ok(());
        }
        world.requests.push(request.clone());
        let outcome = world.carry_out(&request.command, &request.origin)?;
        world.outcomes.insert(request.id.0.clone(), outcome);
        // A drill fences a node that is not in standby.
        if let Command::Fence { node } = &request.command
            && request.id.0.ends_with("-fence")
            && !world.standby.contains(node.as_str())
            && !world.recovers_late
        {
            let other = world.nodes.iter().find(|(name, one)| one.running && *name != node.as_str());
            let to = other.map(|(name, _)| name.clone()).unwrap_or_default();
            world.recover(node.as_str(), &to);
        }
        Ok(())
    });
    match result {
        Ok(()) => StatusCode::ACCEPTED.into_response(),
        Err(refusal) => {
            let body = Problem {
                code: ProblemCode::Refused,
                text: "refused".into(),
                refusal: Some(refusal),
                findings: Vec::new(),
                node: None,
            };
            (StatusCode::CONFLICT, Json(body)).into_response()
        }
    }
}

async fn outcome(State(server): State<Server>, Path(id): Path<String>) -> Response {
    match server.fake.world.lock().expect("lock").outcomes.get(&id) {
        Some(outcome) => Json(outcome.clone()).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "no such request"),
    }
}

async fn conf(State(server): State<Server>) -> Response {
    let text = server.fake.world.lock().expect("lock").nodes[&server.name].conf.clone();
    match text {
        Some(text) => {
            let version = parsed(&text).map(|conf| conf.version).unwrap_or_default();
            Json(ConfDocument { version, digest: known_digest(&text), text }).into_response()
        }
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "there is no cluster.conf"),
    }
}

async fn put_conf(State(server): State<Server>, Json(put): Json<PutConf>) -> Response {
    let present = server.fake.change(|world| world.nodes[&server.name].conf.clone()).unwrap_or_default();
    let accepted = match load(&put.text).accept_after(&present) {
        Ok((conf, findings)) => ConfAccepted { version: conf.version, digest: digest(&put.text), findings },
        Err(findings) => {
            let text = "the configuration is not valid".into();
            let body = Problem { code: ProblemCode::Findings, text, refusal: None, findings, node: None };
            return (StatusCode::UNPROCESSABLE_ENTITY, Json(body)).into_response();
        }
    };
    if put.offline {
        if runs(&server) {
            return problem(StatusCode::CONFLICT, ProblemCode::ClusterRunning, "the cluster runs on this node");
        }
        server.fake.change(|world| world.nodes.get_mut(&server.name).expect("node").conf = Some(put.text));
        return (StatusCode::ACCEPTED, Json(accepted)).into_response();
    }
    if !runs(&server) {
        return not_running();
    }
    server.fake.change(|world| {
        for node in world.nodes.values_mut().filter(|node| node.running) {
            node.conf = Some(put.text.clone());
        }
        let versions = model::conf::load_view(&present).zip(model::conf::load_view(&put.text));
        for (old, new) in versions.iter().flat_map(|(before, after)| renames::between(before, after)) {
            let known = world.services.remove(old.as_str());
            world.services.extend(known.map(|known| (new.to_string(), known)));
        }
        // Start new services that have autostart on.
        let services = load(&put.text).conf.map(|conf| conf.services).unwrap_or_default();
        for service in services {
            if service.autostart && !world.services.contains_key(service.name.as_str()) {
                let command = Command::Enable { service: service.name, on: None, by_domain: true };
                world.carry_out(&command, "autostart").expect("enabled");
            }
        }
    });
    (StatusCode::ACCEPTED, Json(accepted)).into_response()
}

async fn why(State(server): State<Server>, Path(service): Path<String>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let status = server.fake.status(&server.name);
    match status.service(&ServiceName::parse(&service)) {
        Some(service) => Json(server.fake.world.lock().expect("lock").explain(service, &status)).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, &format!("there is no {service} here")),
    }
}

async fn node_why(State(server): State<Server>, Path(node): Path<String>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let status = server.fake.status(&server.name);
    let world = server.fake.world.lock().expect("lock");
    Json(world.explain_node(&node, &status)).into_response()
}

async fn predict(State(server): State<Server>, Json(assumption): Json<Assumption>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let status = server.fake.status(&server.name);
    Json(server.fake.world.lock().expect("lock").predict(&assumption, &status)).into_response()
}

/// The name of node2 resolves to 10.0.0.222.
async fn try_conf(Json(check): Json<management::wire::api::CheckConf>) -> Response {
    let of_node2 = [10, 0, 0, 222].into();
    let used = model::conf::services::addresses::address_uses(&load(&check.text)).remove(&of_node2);
    let findings = Vec::from_iter(used.map(|used| used.of_node(of_node2, "node2")));
    Json(management::wire::api::CheckConfResponse { findings }).into_response()
}

/// Tries only nodes: a service stays down if its restricted domain has no other node in service.
async fn survival(State(server): State<Server>, Json(query): Json<SurvivalQuery>) -> Response {
    if !runs(&server) {
        return not_running();
    }
    let status = server.fake.status(&server.name);
    let mut world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(path::SURVIVAL);
    }
    world.searches += 1;
    let conf = query.conf.or_else(|| world.newest_conf()).and_then(|text| parsed(&text));
    let running = || status.services.iter().filter(|service| service.owner.is_some());
    let mut found = Survival { services: running().count(), ..Survival::default() };
    for node in &status.nodes {
        let failure = Fault::Node { node: node.name.clone() };
        let helps =
            |other: &NodeName| *other != node.name && status.node(other).is_some_and(|it| it.online && !it.standby);
        let points = running().filter(|service| service.owner.as_ref() == Some(&node.name)).filter_map(|service| {
            let domain = conf.as_ref()?.domain(conf.as_ref()?.service(&service.name)?.domain.as_ref()?)?;
            (domain.restricted && !domain.nodes.iter().any(|(other, _)| helps(other))).then(|| WeakPoint {
                failure: failure.clone(),
                services: vec![service.name.clone()],
                cause: WeakPointCause::NoOtherNode { domain: Some(domain.name.clone()) },
            })
        });
        let points: Vec<WeakPoint> = points.collect();
        found.forecasts.extend(forecast::NodeFailure::ALL.into_iter().filter_map(|failure| {
            let conf = conf.as_ref()?;
            let watchdog_wait_ms = node.watchdog.as_ref().map(|watchdog| watchdog.wait_ms);
            let given = forecast::ForecastContext { remaining: 2, delay_ms: 0, watchdog_wait_ms };
            Some(forecast::Forecast {
                node: node.name.clone(),
                failure,
                runs_services: running().any(|service| service.owner.as_ref() == Some(&node.name)),
                recovery: forecast::FencingTimes::estimate(conf, conf.node(&node.name)?, failure, given),
            })
        }));
        found.survived.extend(points.is_empty().then_some(failure));
        found.weak_points.extend(points);
    }
    found.weak_points.extend(world.weak_points.clone());
    Json(found).into_response()
}

async fn accept_risk(State(server): State<Server>, Json(risk): Json<risks::AcceptedRisk>) -> StatusCode {
    server.fake.change(|world| {
        let accepted = &mut world.evidence.get_or_insert_default().accepted;
        accepted.retain(|known| known.key != risk.key);
        accepted.extend((risk.until > now()).then_some(risk));
    });
    StatusCode::NO_CONTENT
}

/// The causes of all failed trials have been removed.
async fn repeat_checks(State(server): State<Server>) -> Json<bool> {
    server.fake.change(|world| world.service_evidence = None);
    Json(true)
}

/// The service fails and restarts in place at once.
async fn fail_service(State(server): State<Server>, Json(asked): Json<management::wire::api::FailService>) -> Response {
    server.fake.change(|world| {
        let (service, node) = (asked.service, NodeName(server.name.clone()));
        world.fact(Subject::Service(service.clone()), FactKind::ResourceFailed, &format!("{service} is not running"));
        world.restart(&service, node.clone(), Reason::CheckFailed { node, resource: "script:server".into() });
    });
    Json(model::status::Answer::Accepted).into_response()
}

async fn key(State(server): State<Server>) -> Response {
    match server.fake.world.lock().expect("lock").nodes[&server.name].key.clone() {
        Some(key_base64) => Json(CorosyncKey { key_base64 }).into_response(),
        None => problem(StatusCode::NOT_FOUND, ProblemCode::NotFound, "there is no key"),
    }
}

async fn put_key(State(server): State<Server>, Json(key): Json<CorosyncKey>) -> StatusCode {
    server.fake.change(|world| world.nodes.get_mut(&server.name).expect("node").key = Some(key.key_base64));
    StatusCode::NO_CONTENT
}

async fn make_key(State(server): State<Server>) -> Json<CorosyncKey> {
    let key_base64 = server.fake.change(|world| {
        let node = world.nodes.get_mut(&server.name).expect("node");
        node.key.get_or_insert_with(|| format!("key-of-{}", server.name)).clone()
    });
    Json(CorosyncKey { key_base64 })
}

async fn start(State(server): State<Server>) -> Response {
    let failure = server.fake.change(|world| {
        let node = world.nodes.get_mut(&server.name).expect("node");
        if node.start_fails.is_none() {
            node.running = true;
            node.enabled = true;
            node.starts += 1;
            world.fact(
                Subject::Node(NodeName(server.name.clone())),
                FactKind::NodeJoined,
                &format!("{} joined the cluster", server.name),
            );
        }
        world.nodes[&server.name].start_fails.clone()
    });
    match failure {
        Some(text) => problem(StatusCode::INTERNAL_SERVER_ERROR, ProblemCode::Internal, &text),
        None => StatusCode::ACCEPTED.into_response(),
    }
}

async fn claim(State(server): State<Server>, Json(request): Json<LeaseRequest>) -> Response {
    let mut world = server.fake.world.lock().expect("lock");
    Json(world.leases.entry(server.name.clone()).or_default().handle(&request, now().0)).into_response()
}

async fn receipts(State(server): State<Server>, Json(request): Json<ReceiptRequest>) -> Response {
    let mut world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(calls::RECEIPTS.spec.path);
    }
    Json(world.receipts.entry(server.name.clone()).or_default().handle(&request, now())).into_response()
}

/// The node is back at once.
async fn reboot(State(server): State<Server>) -> StatusCode {
    server.fake.change(|world| {
        *world.boots.entry(server.name.clone()).or_insert(1) += 1;
        world.maintenance.push(format!("reboot {}", server.name));
    });
    StatusCode::ACCEPTED
}

async fn packages(State(server): State<Server>) -> Response {
    let node = server.fake.world.lock().expect("lock").nodes[&server.name].clone();
    if node.is_old {
        return no_path(path::PACKAGE_UPDATE);
    }
    Json(NodePackages { allowed: node.allows_updates, manager: Some("apt".into()), update: node.update })
        .into_response()
}

async fn update_packages(State(server): State<Server>, Json(wish): Json<UpdatePackages>) -> StatusCode {
    server.fake.change(|world| {
        let state = if world.update_error.is_some() { PackageUpdateState::Failed } else { PackageUpdateState::Done };
        let output = world.update_error.clone().unwrap_or_default();
        world.nodes.get_mut(&server.name).expect("node").update = Some(PackageUpdate { id: wish.id, state, output });
        world.maintenance.push(format!("update {}", server.name));
    });
    StatusCode::ACCEPTED
}

async fn stop(State(server): State<Server>, Json(wish): Json<management::wire::api::StopCluster>) -> StatusCode {
    server.fake.change(|world| {
        world.stops_of_all_nodes += usize::from(wish.all_nodes);
        let node = world.nodes.get_mut(&server.name).expect("node");
        node.running = false;
        node.enabled = false;
        world.fact(
            Subject::Node(NodeName(server.name.clone())),
            FactKind::NodeLeft,
            &format!("{} left the cluster", server.name),
        );
    });
    StatusCode::ACCEPTED
}

async fn power_off(State(server): State<Server>) -> StatusCode {
    server.fake.change(|world| {
        world.nodes.get_mut(&server.name).expect("node").running = false;
        world.maintenance.push(format!("power off {}", server.name));
    });
    StatusCode::ACCEPTED
}

async fn forget(State(server): State<Server>) -> StatusCode {
    server.fake.change(|world| {
        let node = world.nodes.get_mut(&server.name).expect("node");
        node.key = None;
        node.conf = None;
    });
    StatusCode::NO_CONTENT
}

/// Hands the client's certificate to the handlers.
#[derive(Clone)]
struct WithPeer(RustlsAcceptor);

impl<S: Send + 'static> Accept<TcpStream, S> for WithPeer {
    type Stream = <RustlsAcceptor as Accept<TcpStream, ()>>::Stream;
    type Service = middleware::AddExtension<<RustlsAcceptor as Accept<TcpStream, S>>::Service, Peer>;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let acceptor = self.0.clone();
        Box::pin(async move {
            // Like ricci, send the rest of a response without waiting for an ACK.
            stream.set_nodelay(true)?;
            let (stream, service) = acceptor.accept(stream, service).await?;
            let peer =
                stream.get_ref().1.peer_certificates().and_then(|chain| chain.first()).map(backend::tls::fingerprint);
            Ok((stream, tower::Layer::layer(&Extension(Peer(peer)), service)))
        })
    }
}

/// Accepts any client certificate; pinning is checked later, as in ricci.
#[derive(Debug)]
struct AnyClient(Arc<rustls::crypto::CryptoProvider>);

impl ClientCertVerifier for AnyClient {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &rustls::DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &rustls::DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// A cable between luci and a node that can be cut: packets vanish, connections stay.
#[derive(Debug)]
pub struct Cable {
    pub address: SocketAddr,
    cut: watch::Sender<bool>,
}

impl Cable {
    pub async fn to(target: SocketAddr) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("listen");
        let address = listener.local_addr().expect("address");
        let cut = watch::Sender::new(false);
        let state = cut.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(target).await else { continue };
                let (near_read, near_write) = near.into_split();
                let (far_read, far_write) = far.into_split();
                tokio::spawn(carry(near_read, far_write, state.subscribe()));
                tokio::spawn(carry(far_read, near_write, state.subscribe()));
            }
        });
        Self { address, cut }
    }

    pub fn cut(&self) {
        self.cut.send_replace(true);
    }
}

/// Forwards data until the cable is cut, then keeps the connection open without forwarding.
async fn carry(
    mut from: impl tokio::io::AsyncRead + Unpin,
    mut to: impl tokio::io::AsyncWrite + Unpin,
    mut cut: watch::Receiver<bool>,
) {
    let until_cut = async move {
        while !*cut.borrow() {
            cut.changed().await.expect("cable");
        }
    };
    tokio::select! {
        _ = tokio::io::copy(&mut from, &mut to) => return,
        () = until_cut => {}
    }
    std::future::pending().await
}
