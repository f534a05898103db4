//! The table of routes, with access rule, timeout, body limit and summary. The router,
//! the guard and the OpenAPI document are generated from it.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::handler::Handler;
use axum::http::Method;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::PacemakerFiles;
use imports::take_over::{PacemakerForecast, TakeOverFacts, TakeOverRecord, TakeOverStep};
use management::api::schemas::BodyType;
use management::api::{self, ProblemCode, path};
use management::balancer::{KernelTable, NodeNetwork, TestedServer};
use management::bundle::{BundlePart, PeerBundleAnswer, PeerBundleQuestion};
use management::databases::{CopyFacts, CopyQuery};
use management::diagnosis::Diagnosis;
use management::diagnosis::facts::{PeerAnswer, PeerQuestion};
use management::diagnosis::repair::{RepairNode, Repaired};
use management::logs::{LogQuery, NodeLog};
use management::packages::{NodePackages, UpdatePackages};
use management::period::Period;
use management::servers::{InspectServer, ServerFacts, ServerStep};
use management::storage::{Inspect, Inspection, NodeStorage, StepDone, StepRequest};
use management::usage::NodeUsage;
use management::witness::{ProbeWitness, WitnessCertificate, WitnessProbe, WitnessVote};
use schemars::JsonSchema;
use shared::adoption::{Adoption, AdoptionForecast};
use shared::agents::metadata::AgentSchema;
use shared::status::{self, Answer, ClusterStatus, Outcome, StreamItem};
use shared::survival::{Survival, SurvivalQuery};
use shared::why::{Assumption, Explanation, Prediction};
use tokio::time::timeout;

use super::app::App;
use super::metrics;
use super::pins::Pin;
use super::problem::ApiError;
use super::request_body::{BodyMax, check_length};
use super::survival::{fail_service, survival};
use super::{diagnosis, handlers, packages, repair, servers, support, take_over, usage, witness};
use node::fingerprint::Fingerprint;

/// The client; the server adds it to every request.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) address: SocketAddr,
    pub(super) certificate: Option<Fingerprint>,
}

/// A paired caller; put into requests for pinned paths by the guard.
#[derive(Debug, Clone)]
pub(super) struct Manager(pub(super) Pin);

impl fmt::Display for Manager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.0.label, self.0.fingerprint.short())
    }
}

/// Who may call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Anyone,
    /// Paired managers, and monitoring systems.
    Monitoring,
    Paired,
}

/// The properties of a route.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) method: Verb,
    pub(super) path: &'static str,
    pub(super) access: Access,
    /// Maximum body size.
    pub(super) body_max: usize,
    /// After this timeout, the response is 504.
    pub(super) deadline_s: u64,
    pub(super) summary: &'static str,
    /// The request body, if it takes one.
    pub(super) takes: Option<BodyType>,
    /// Success status and the response body.
    pub(super) gives: (u16, Option<BodyType>),
}

/// The methods in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Get,
    Put,
    Post,
    Delete,
}

impl Verb {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Post => "post",
            Self::Delete => "delete",
        }
    }

    fn filter(self) -> MethodFilter {
        match self {
            Self::Get => MethodFilter::GET,
            Self::Put => MethodFilter::PUT,
            Self::Post => MethodFilter::POST,
            Self::Delete => MethodFilter::DELETE,
        }
    }
}

/// A route: spec and handler.
pub(super) struct Route {
    pub(super) spec: Spec,
    handler: MethodRouter<Arc<App>>,
}

const SMALL: usize = 64 * 1024;
/// A cluster.conf of 1 MiB whose quotes and line breaks are escaped.
const CONF: usize = 4 * 1024 * 1024;
/// For requests that query systemd several times or stop corosync. luci and `ccs` wait 60 s.
const WITH_SYSTEMD_S: u64 = 55;

/// The defaults: paired clients only, a small body and a short timeout.
fn route<H, T>(method: Verb, path: &'static str, summary: &'static str, handler: H) -> Route
where
    H: Handler<T, Arc<App>>,
    T: 'static,
{
    let spec = Spec {
        method,
        path,
        access: Access::Paired,
        body_max: SMALL,
        deadline_s: 10,
        summary,
        takes: None,
        gives: (200, None),
    };
    Route { spec, handler: on(method.filter(), handler) }
}

impl Route {
    fn open(mut self) -> Self {
        self.spec.access = Access::Anyone;
        self
    }

    fn monitored(mut self) -> Self {
        self.spec.access = Access::Monitoring;
        self
    }

    fn within(mut self, seconds: u64) -> Self {
        self.spec.deadline_s = seconds;
        self
    }

    fn takes<T: JsonSchema>(mut self) -> Self {
        self.spec.takes = Some(BodyType::of::<T>());
        self
    }

    fn up_to(mut self, bytes: usize) -> Self {
        self.spec.body_max = bytes;
        self
    }

    fn gives<T: JsonSchema>(mut self, status: u16) -> Self {
        self.spec.gives = (status, Some(BodyType::of::<T>()));
        self
    }

    /// A list of `T`, published as `name`.
    fn gives_list<T: JsonSchema>(mut self, name: &'static str) -> Self {
        self.spec.gives = (200, Some(BodyType::named::<Vec<T>>(name)));
        self
    }

    fn gives_nothing(mut self, status: u16) -> Self {
        self.spec.gives = (status, None);
        self
    }
}

/// Every path of `management::api`.
pub(super) fn table() -> Vec<Route> {
    use Verb::{Delete, Get, Post, Put};
    vec![
        route(Get, path::ALIVE, "Whether ricci is running.", handlers::alive).open().gives::<api::Alive>(200),
        route(
            Post,
            path::PAIR,
            "Pair with this node: store the client certificate of this connection.",
            handlers::pair,
        )
        .open()
        .within(20)
        .takes::<api::PairRequest>()
        .gives::<api::Paired>(200),
        route(Delete, path::PAIR, "Unpair: remove the client's certificate.", handlers::unpair).gives_nothing(204),
        route(Get, path::NODE, "Status of this node.", handlers::node)
            .within(WITH_SYSTEMD_S)
            .gives::<api::NodeReport>(200),
        route(Get, path::HEALTH, "Disk space, clock, certificates and links of this node.", handlers::node_health)
            .gives::<api::NodeHealth>(200),
        route(Get, path::DIAGNOSIS, "Why a node has not joined or `service` does not run.", diagnosis::diagnosis)
            .within(30)
            .gives::<Diagnosis>(200),
        route(Post, path::PEER_FACTS, "Facts of this node, for a node with the same key.", diagnosis::peer_facts)
            .open()
            .takes::<PeerQuestion>()
            .gives::<PeerAnswer>(200),
        route(Post, path::CLUSTER_REPAIR, "Replace cluster.conf and the key, whatever they hold.", repair::repair)
            .up_to(CONF)
            .within(310)
            .takes::<RepairNode>()
            .gives::<Repaired>(200),
        route(Get, path::STORAGE, "Disks, volume groups and iSCSI sessions of this node.", handlers::storage)
            .within(WITH_SYSTEMD_S)
            .gives::<NodeStorage>(200),
        route(Get, path::STORAGE_TARGETS, "The iSCSI targets of `portal`.", handlers::storage_targets)
            .within(40)
            .gives_list::<String>("IscsiTargets"),
        route(Post, path::STORAGE_INSPECTION, "Inspect the place of a new file system.", handlers::inspect_storage)
            .within(120)
            .takes::<Inspect>()
            .gives::<Inspection>(200),
        route(Post, path::STORAGE_STEP, "Change the storage of this node.", handlers::storage_step)
            .within(120)
            .takes::<StepRequest>()
            .gives::<StepDone>(200),
        route(Post, path::SERVER_INSPECTION, "How a server is installed and configured.", servers::inspect)
            .within(40)
            .takes::<InspectServer>()
            .gives::<ServerFacts>(200),
        route(Post, path::SERVER_STEP, "Prepare a server for the cluster.", servers::step)
            .within(3600)
            .takes::<ServerStep>()
            .gives::<StepDone>(200),
        route(Post, path::COPY_INSPECTION, "Whether this node can hold a copy of a database.", servers::inspect_copy)
            .within(40)
            .takes::<CopyQuery>()
            .gives::<CopyFacts>(200),
        route(Post, path::COPY_SET_ASIDE, "Stop a database server and rename its data.", servers::set_copy_aside)
            .within(600)
            .takes::<CopyQuery>()
            .gives::<StepDone>(200),
        route(Get, path::BALANCER, "Load balancers in the kernel of this node.", handlers::load_balancer)
            .gives::<KernelTable>(200),
        route(
            Post,
            path::BALANCER_TEST,
            "Check the real servers of a load balancer from this node. Nothing is changed.",
            handlers::test_load_balancer,
        )
        .up_to(CONF)
        .within(70)
        .takes::<api::TestBalancer>()
        .gives_list::<TestedServer>("TestedServers"),
        route(Get, path::BALANCER_NETWORK, "IP forwarding and attached networks.", handlers::load_balancer_network)
            .gives::<NodeNetwork>(200),
        route(Get, path::HEARTBEAT, "The configuration of Heartbeat, without authkeys.", handlers::heartbeat_files)
            .gives::<HeartbeatFiles>(200),
        route(Get, path::PACEMAKER, "The CIB of Pacemaker, and corosync.conf.", handlers::pacemaker_files)
            .gives::<PacemakerFiles>(200),
        route(
            Get,
            path::PACEMAKER_FORECAST,
            "What Pacemaker runs, and would run after each loss.",
            take_over::ask_pacemaker,
        )
        .within(280)
        .gives::<PacemakerForecast>(200),
        route(Get, path::TAKE_OVER, "The cluster.conf of a take-over from Pacemaker.", take_over::record)
            .gives::<TakeOverRecord>(200),
        route(Post, path::TAKE_OVER_INSPECTION, "Which resources of a cluster.conf run here.", take_over::inspect)
            .up_to(CONF)
            .within(280)
            .takes::<api::CheckConf>()
            .gives::<TakeOverFacts>(200),
        route(
            Post,
            path::TAKE_OVER_FORECAST,
            "What a new cluster would do with running resources.",
            take_over::forecast,
        )
        .up_to(CONF)
        .within(280)
        .takes::<Adoption>()
        .gives::<AdoptionForecast>(200),
        route(Post, path::TAKE_OVER_STEP, "Run one step of a take-over or a hand-back.", take_over::step)
            .up_to(CONF)
            .within(280)
            .takes::<TakeOverStep>()
            .gives::<StepDone>(200),
        route(Get, path::STATUS, "Status of the cluster, as reported by this member.", handlers::status)
            .gives::<ClusterStatus>(200),
        route(
            Get,
            path::STATUS_STREAM,
            "Lines of JSON, one per change; `stream` and `sequence` resume.",
            handlers::stream_status,
        )
        .within(15)
        .gives::<StreamItem>(200),
        route(Post, path::REQUESTS, "Send a request to the cluster.", handlers::request)
            .takes::<status::Request>()
            .gives::<Answer>(202),
        route(Get, path::REQUEST, "Result of a request; 204 while it is in progress.", handlers::outcome)
            .within(25)
            .gives::<Outcome>(200),
        route(Get, path::CONF, "cluster.conf.", handlers::conf).gives::<api::ConfDocument>(200),
        route(Put, path::CONF, "A new cluster.conf.", handlers::put_conf)
            .up_to(CONF)
            .within(310)
            .takes::<api::PutConf>()
            .gives::<api::ConfAccepted>(202),
        route(Post, path::CONF_CHECK, "Check a cluster.conf.", handlers::check_conf)
            .up_to(CONF)
            .within(20)
            .takes::<api::CheckConf>()
            .gives::<api::Checked>(200),
        route(Post, path::CONF_PREVIEW, "Predict how a cluster.conf would affect services.", handlers::preview_conf)
            .up_to(CONF)
            .within(20)
            .takes::<api::CheckConf>()
            .gives::<api::ConfPreview>(200),
        route(Get, path::WHY, "Why a service is in its state, with every check.", handlers::explain)
            .gives::<Explanation>(200),
        route(Get, path::NODE_WHY, "Why each service can or cannot run on a node.", handlers::explain_node)
            .gives_list::<Explanation>("Explanations"),
        route(
            Post,
            path::PREDICT,
            "Predict the result of a failure or a request. Nothing is changed.",
            handlers::predict,
        )
        .up_to(CONF)
        .takes::<Assumption>()
        .gives::<Prediction>(200),
        route(Post, path::SURVIVAL, "Find the failures that stop a service. Nothing is changed.", survival)
            .up_to(CONF)
            .within(20)
            .takes::<SurvivalQuery>()
            .gives::<Survival>(200),
        route(Post, path::FAIL_SERVICE, "Make a service of this node fail, for a drill.", fail_service)
            .takes::<api::FailService>()
            .gives::<Answer>(200),
        route(Delete, path::CLUSTER, "Remove this node from its cluster.", handlers::leave_cluster)
            // It disables up to four units, and systemd reloads its files for each.
            .within(4 * WITH_SYSTEMD_S)
            .gives_nothing(204),
        route(Get, path::FENCE_KEY, "The fence_xvm key.", handlers::fence_key).gives::<api::FenceKey>(200),
        route(Put, path::FENCE_KEY, "Save the fence_xvm key.", handlers::put_fence_key)
            .takes::<api::FenceKey>()
            .gives_nothing(204),
        route(Post, path::FENCE_KEY, "Create a fence_xvm key.", handlers::make_fence_key)
            .takes::<api::MakeFenceKey>()
            .gives::<api::FenceKey>(200),
        route(Get, path::WITNESS, "The certificate of the witness, to copy it to another node.", witness::read)
            .gives::<WitnessCertificate>(200),
        route(Put, path::WITNESS, "Install the certificate of the witness.", witness::put)
            .within(120)
            .takes::<WitnessCertificate>()
            .gives_nothing(204),
        route(Delete, path::WITNESS, "Delete the certificate of the witness.", witness::delete).gives_nothing(204),
        route(Post, path::WITNESS_PROBE, "Try to reach a witness. Nothing is changed.", witness::probe)
            .within(20)
            .takes::<ProbeWitness>()
            .gives::<WitnessProbe>(200),
        route(Get, path::WITNESS_VOTE, "Wait for the vote of the quorum device.", witness::vote)
            .within(WITH_SYSTEMD_S)
            .gives::<WitnessVote>(200),
        route(Get, path::SECRETS, "Names of the secrets on this node.", handlers::secret_names)
            .gives::<api::SecretNames>(200),
        route(Get, path::SECRET, "A secret, to copy it to another node.", handlers::secret).gives::<api::Secret>(200),
        route(Put, path::SECRET, "Save a secret that cluster.conf refers to.", handlers::put_secret)
            .takes::<api::Secret>()
            .gives_nothing(204),
        route(Delete, path::SECRET, "Remove an unused secret.", handlers::remove_secret).gives_nothing(204),
        route(Get, path::COROSYNC_KEY, "The corosync key.", handlers::corosync_key).gives::<api::CorosyncKey>(200),
        route(Put, path::COROSYNC_KEY, "Save the corosync key.", handlers::put_corosync_key)
            .within(WITH_SYSTEMD_S)
            .takes::<api::CorosyncKey>()
            .gives_nothing(204),
        route(Post, path::COROSYNC_KEY, "Create a corosync key if there is none.", handlers::make_corosync_key)
            .within(WITH_SYSTEMD_S)
            .gives::<api::CorosyncKey>(200),
        route(Post, path::CLUSTER_START, "Start the cluster on this node.", handlers::start_cluster)
            .takes::<api::StartCluster>()
            .gives_nothing(202),
        route(Post, path::CLUSTER_STOP, "Stop the cluster on this node.", handlers::stop_cluster)
            .takes::<api::StopCluster>()
            .gives_nothing(202),
        route(Post, path::REBOOT, "Reboot this node.", handlers::reboot).gives_nothing(202),
        route(Get, path::PACKAGE_UPDATE, "Whether package updates are allowed, and the latest one.", packages::state)
            .gives::<NodePackages>(200),
        route(Post, path::PACKAGE_UPDATE, "Update all packages of this node.", packages::update)
            .takes::<UpdatePackages>()
            .gives_nothing(202),
        route(Post, path::FENCE_TEST, "Run a fence agent without switching power.", handlers::test_fence)
            .within(70)
            .takes::<api::FenceTest>()
            .gives::<api::FenceTested>(200),
        route(Get, path::RESOURCE_AGENTS, "Resource agents installed on this node.", handlers::resource_agents)
            .within(25)
            .gives_list::<api::AgentSummary>("AgentSummaries"),
        route(Get, path::FENCE_AGENTS, "Fence agents installed on this node.", handlers::fence_agents)
            .within(25)
            .gives_list::<api::AgentSummary>("AgentSummaries"),
        route(Get, path::RESOURCE_AGENT_METADATA, "The metadata of one agent.", handlers::resource_agent_metadata)
            .within(25)
            .gives::<api::AgentMetadata>(200),
        route(Get, path::FENCE_AGENT_METADATA, "The metadata of one agent.", handlers::fence_agent_metadata)
            .within(25)
            .gives::<api::AgentMetadata>(200),
        route(
            Get,
            path::RESOURCE_AGENT_SCHEMA,
            "Parameters and actions of one agent.",
            handlers::resource_agent_schema,
        )
        .within(25)
        .gives::<AgentSchema>(200),
        route(Get, path::FENCE_AGENT_SCHEMA, "Parameters and actions of one agent.", handlers::fence_agent_schema)
            .within(25)
            .gives::<AgentSchema>(200),
        route(
            Post,
            path::RESOURCE_AGENT_VALIDATE,
            "Check parameters against the schema and with the agent.",
            handlers::validate_resource_agent,
        )
        .up_to(CONF)
        .within(40)
        .takes::<api::ValidateAgent>()
        .gives::<api::Validated>(200),
        route(
            Get,
            path::LOG,
            "The last lines of the logs of ricci, rgmanager and corosync. `lines`: how many.",
            handlers::log,
        )
        .gives_list::<api::LogLine>("LogLines"),
        route(Post, path::LOGS, "The journal of the cluster software and of services, without secrets.", support::logs)
            .takes::<LogQuery>()
            .gives::<NodeLog>(200),
        route(Get, path::USAGE, "Processor, memory, disk, network and link latency of this node.", usage::usage)
            .gives::<NodeUsage>(200),
        route(Post, path::BUNDLE, "This node's part of a support bundle.", support::bundle)
            .within(40)
            .takes::<Period>()
            .gives::<BundlePart>(200),
        route(
            Post,
            path::PEER_BUNDLE,
            "This node's part of a bundle, for a node with the same key.",
            support::peer_bundle,
        )
        .open()
        .within(40)
        .takes::<PeerBundleQuestion>()
        .gives::<PeerBundleAnswer>(200),
        route(Get, path::METRICS, "Metrics in the OpenMetrics text format.", handlers::metrics)
            .monitored()
            .gives_nothing(200),
        route(Get, path::OPENAPI, "This document.", handlers::openapi).gives_nothing(200),
    ]
}

/// The router with a guard before every handler.
pub(super) fn router(app: &Arc<App>) -> Router {
    let routes = table().into_iter().fold(Router::new(), |router, Route { spec, handler }| {
        router.route(spec.path, handler.layer(from_fn_with_state((Arc::clone(app), spec), guard)))
    });
    routes.fallback(no_such_path).method_not_allowed_fallback(no_such_method).with_state(Arc::clone(app))
}

/// Checks access and body size, then runs the handler with its timeout.
async fn guard(
    State((app, spec)): State<(Arc<App>, Spec)>,
    Extension(caller): Extension<Caller>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_open = match (spec.access, &caller.certificate) {
        (Access::Anyone, _) => true,
        (Access::Monitoring, Some(certificate)) => metrics::is_monitoring(&app, certificate).await,
        (Access::Monitoring, None) | (Access::Paired, _) => false,
    };
    if !is_open {
        match check_paired(&app, &caller) {
            Ok(manager) => request.extensions_mut().insert(manager),
            Err(refused) => return refused.into_response(),
        };
    }
    request.extensions_mut().insert(BodyMax(spec.body_max));
    let deadline = Duration::from_secs(spec.deadline_s);
    let answer = async {
        match check_length(request, spec.body_max).await {
            Ok(request) => next.run(request).await,
            Err(refused) => refused.into_response(),
        }
    };
    timeout(deadline, answer).await.unwrap_or_else(|_| {
        tracing::warn!(path = spec.path, seconds = spec.deadline_s, "no response within the time limit");
        let text = format!("the request timed out after {} seconds; see the log of this node", spec.deadline_s);
        ApiError::new(ProblemCode::Timeout, text).into_response()
    })
}

fn check_paired(app: &App, caller: &Caller) -> Result<Manager, ApiError> {
    let refused = |text: String| Err(ApiError::new(ProblemCode::NotPaired, text));
    let Some(certificate) = &caller.certificate else {
        return refused(format!(
            "{} is available to paired managers only, and this connection has no client certificate",
            app.hostname
        ));
    };
    match app.pins.find(certificate) {
        Some(pin) => Ok(Manager(pin)),
        None => {
            tracing::warn!(address = %caller.address, certificate = certificate.short(), "refused: not paired");
            refused(format!(
                "the client certificate {} is not paired with {}; pair it with the password of the user ricci or with a token from `ricci token`",
                certificate.short(),
                app.hostname,
            ))
        }
    }
}

async fn no_such_path(State(app): State<Arc<App>>, Extension(caller): Extension<Caller>, request: Request) -> ApiError {
    match check_paired(&app, &caller) {
        Err(refused) => refused,
        Ok(_) => ApiError::new(
            ProblemCode::NotFound,
            format!("{}{}; {} lists all", path::NONE, request.uri().path(), path::OPENAPI),
        ),
    }
}

async fn no_such_method(
    State(app): State<Arc<App>>,
    Extension(caller): Extension<Caller>,
    method: Method,
    request: Request,
) -> ApiError {
    match check_paired(&app, &caller) {
        Err(refused) => refused,
        Ok(_) => ApiError::new(
            ProblemCode::BadRequest,
            format!("{} does not support {method}; see {}", request.uri().path(), path::OPENAPI),
        ),
    }
}
