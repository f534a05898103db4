//! The table of routes, each a call with its access rule, body limit and summary. The router,
//! the guard and the OpenAPI document are generated from it.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::handler::Handler;
use axum::http::Method;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use calls::{Call, Verb};
use management::wire::api::schemas::BodyType;
use management::wire::api::{ProblemCode, path};
use schemars::JsonSchema;
use tokio::time::timeout;

use super::handlers;
use crate::app::App;
use crate::cluster::drill_connections::{keep_connections, kept_connections};
use crate::cluster::survival::{accept_risk, fail_service, repeat_checks, survival};
use crate::cluster::{clean_leaves, corosync_times, package_updates, peers, repair, tasks, witness};
use crate::deleted_node;
use crate::fencing::fence_tests;
use crate::health::{diagnosis, metrics, support, usage};
use crate::http::caller::{Caller, Manager};
use crate::http::problem::ApiError;
use crate::http::request_body::{BodyMax, check_length};
use crate::managers::{revocations, root_login};
use crate::storage::folders::routes;
use crate::{applications, rebuild, servers, service_files, take_over};

/// Who may call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Anyone,
    /// Paired managers, and monitoring systems.
    Monitoring,
    Paired,
}

/// The properties of a route.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spec {
    pub(crate) method: Verb,
    pub(crate) path: &'static str,
    pub(crate) access: Access,
    /// Maximum body size.
    pub(crate) body_max: usize,
    /// After this timeout, the response is 504.
    pub(crate) deadline_s: u64,
    pub(crate) summary: &'static str,
    /// The request body, if it takes one.
    pub(crate) takes: Option<BodyType>,
    /// Success status and the response body.
    pub(crate) gives: (u16, Option<BodyType>),
}

/// A route: spec and handler.
pub(crate) struct Route {
    pub(crate) spec: Spec,
    handler: MethodRouter<Arc<App>>,
}

const SMALL: usize = 64 * 1024;
/// A cluster.conf of 1 MiB whose quotes and line breaks are escaped.
const CONF: usize = 4 * 1024 * 1024;

/// The defaults: paired clients only, a small body, and status 200.
fn route<Q: JsonSchema, A: JsonSchema, H, T>(call: Call<Q, A>, summary: &'static str, handler: H) -> Route
where
    H: Handler<T, Arc<App>>,
    T: 'static,
{
    let spec = Spec {
        method: call.spec.verb,
        path: call.spec.path,
        access: Access::Paired,
        body_max: SMALL,
        deadline_s: call.spec.limit_s,
        summary,
        takes: (size_of::<Q>() > 0).then(BodyType::of::<Q>),
        gives: (200, (size_of::<A>() > 0).then(BodyType::of::<A>)),
    };
    Route { spec, handler: on(filter(spec.method), handler) }
}

fn filter(verb: Verb) -> MethodFilter {
    match verb {
        Verb::Get => MethodFilter::GET,
        Verb::Put => MethodFilter::PUT,
        Verb::Post => MethodFilter::POST,
        Verb::Delete => MethodFilter::DELETE,
    }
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

    fn up_to(mut self, bytes: usize) -> Self {
        self.spec.body_max = bytes;
        self
    }

    fn status(mut self, status: u16) -> Self {
        self.spec.gives.0 = status;
        self
    }

    /// The name under which a list is published.
    fn named(mut self, name: &'static str) -> Self {
        self.spec.gives.1 = self.spec.gives.1.map(|body| body.published_as(name));
        self
    }
}

/// Every call of `calls`.
pub(crate) fn table() -> Vec<Route> {
    vec![
        route(calls::ALIVE, "Whether ricci is running.", handlers::alive).open(),
        route(calls::PAIR, "Pair with this node: store the client certificate of this connection.", handlers::pair)
            .open(),
        route(calls::UNPAIR, "Unpair: remove the client's certificate.", handlers::unpair).status(204),
        route(calls::MANAGERS, "The managers that are paired with this node.", revocations::list),
        route(calls::REVOKE, "End the pairings of another manager in the whole cluster.", revocations::revoke)
            .status(204),
        route(calls::ROOT_LOGIN, "Begin a session for root on a node of this cluster.", root_login::log_in).open(),
        route(calls::PEER_ROOT, "Confirm a login of root, for a node with the same key.", root_login::confirm).open(),
        route(calls::PEER_CALL, "Confirm a call of this node, for a node with the same key.", peers::confirm_call)
            .open(),
        route(
            calls::PEER_CLEAN_LEAVE,
            "Confirm a clean leave, for a node with the same key.",
            clean_leaves::answer_peer,
        )
        .open(),
        route(calls::PEER_NODES, "The nodes of the cluster, for a node with the same key.", deleted_node::answer_peer)
            .open(),
        route(calls::NODE, "Status of this node.", handlers::node),
        route(calls::HEALTH, "Disk space, clock, certificates and links of this node.", handlers::node_health),
        route(calls::DIAGNOSIS, "Why a node has not joined or `service` does not run.", diagnosis::diagnosis),
        route(calls::PEER_FACTS, "Facts of this node, for another node.", diagnosis::peer_facts).open(),
        route(calls::REPAIR_NODE, "Replace cluster.conf and the key, whatever they hold.", repair::repair).up_to(CONF),
        route(calls::STORAGE, "Disks, volume groups and iSCSI sessions of this node.", handlers::storage),
        route(calls::STORAGE_TARGETS, "The iSCSI targets of `portal`.", handlers::storage_targets)
            .named("IscsiTargets"),
        route(calls::INSPECT_STORAGE, "Inspect the place of a new file system.", handlers::inspect_storage),
        route(calls::STORAGE_STEP, "Change the storage of this node.", handlers::storage_step),
        route(calls::INSPECT_SERVER, "How a server is installed and configured.", servers::inspect),
        route(calls::SERVER_STEP, "Prepare a server for the cluster.", servers::step),
        route(calls::PROPOSE_FILES, "The paths with the settings of some programs.", service_files::propose),
        route(calls::COMPARE_FILES, "The names of the files that differ from another node's.", service_files::compare),
        route(calls::FILES_STEP, "Record the files of a service, or take another node's.", service_files::step),
        route(calls::FILE_HISTORY, "The versions of the files of a service.", service_files::history),
        route(calls::PACK_FILES, "The files of a service with their contents, for an archive.", service_files::pack),
        route(calls::REBUILD, "Whether this node is being rebuilt from an archive.", rebuild::show),
        route(calls::REBUILD_STEP, "Run one step of a rebuild on a fresh node.", rebuild::step)
            .up_to(calls::rebuild::PACKED_BYTES_MAX)
            .status(204),
        route(calls::PEER_FILES, "The files of a service, for another member.", service_files::answer_peer)
            .open()
            .up_to(8 * SMALL),
        route(calls::INSPECT_FOLDER, "The place and the space of a replicated folder.", routes::inspect),
        route(calls::FOLDER_DATA, "Which data a replicated folder has, and the progress of its copy.", routes::data),
        route(calls::FOLDER_STEP, "Create, fill, enlarge or remove a replicated folder.", routes::step),
        route(calls::READ_PROJECT, "The project of Docker Compose in a directory.", applications::project),
        route(calls::INSPECT_APPLICATION, "Whether this node can run a project.", applications::inspect).up_to(CONF),
        route(calls::APPLICATION_STEP, "Adopt a project, or update its images.", applications::step).up_to(CONF),
        route(calls::PEER_IMAGES, "An archive of images, for another node.", applications::send_images).open(),
        route(calls::CONTAINERS, "The containers of a service. `log`: the name of one.", applications::containers)
            .named("Containers"),
        route(calls::INSPECT_COPY, "Whether this node can hold an instance of a database.", servers::inspect_copy),
        route(calls::SET_COPY_ASIDE, "Stop a database server and rename its data.", servers::set_copy_aside),
        route(calls::INSPECT_REPOSITORY, "What a repository of backups can restore.", servers::inspect_repository),
        route(calls::BACKUP_WORK, "Start or follow a step of a backup or a restore.", servers::follow_backup_work),
        route(calls::BALANCER, "Load balancers in the kernel of this node.", handlers::load_balancer),
        route(
            calls::TEST_BALANCER,
            "Check the real servers of a load balancer from this node. Nothing is changed.",
            handlers::test_load_balancer,
        )
        .up_to(CONF)
        .named("TestedServers"),
        route(calls::BALANCER_NETWORK, "IP forwarding and attached networks.", handlers::load_balancer_network),
        route(calls::HEARTBEAT_FILES, "The configuration of Heartbeat, without authkeys.", handlers::heartbeat_files),
        route(calls::PACEMAKER_FILES, "The CIB of Pacemaker, and corosync.conf.", handlers::pacemaker_files),
        route(
            calls::PACEMAKER_FORECAST,
            "What Pacemaker runs, and would run after each loss.",
            take_over::ask_pacemaker,
        ),
        route(calls::TAKE_OVER_RECORD, "The cluster.conf of a take-over from Pacemaker.", take_over::record),
        route(calls::INSPECT_TAKE_OVER, "Which resources of a cluster.conf run here.", take_over::inspect).up_to(CONF),
        route(calls::ADOPTION_FORECAST, "What a new cluster would do with running resources.", take_over::forecast)
            .up_to(CONF),
        route(calls::TAKE_OVER_STEP, "Run one step of a take-over or a hand-back.", take_over::step).up_to(CONF),
        route(calls::STATUS, "Status of the cluster, as reported by this member.", handlers::status),
        route(
            calls::STATUS_STREAM,
            "Lines of JSON, one per change; `stream` and `sequence` resume.",
            handlers::stream_status,
        ),
        route(calls::REQUEST, "Send a request to the cluster.", handlers::request).status(202),
        route(calls::OUTCOME, "Result of a request; 204 while it is in progress.", handlers::outcome),
        route(calls::CONF, "cluster.conf.", handlers::conf),
        route(calls::PUT_CONF, "A new cluster.conf.", handlers::put_conf).up_to(CONF).status(202),
        route(calls::CHECK_CONF, "Check a cluster.conf.", handlers::check_conf).up_to(CONF),
        route(calls::TRY_CONF, "Ask agents and the network about a change.", handlers::try_conf).up_to(CONF),
        route(calls::PREVIEW_CONF, "Predict how a cluster.conf would affect services.", handlers::preview_conf)
            .up_to(CONF),
        route(calls::WHY, "Why a service is in its state, with every check.", handlers::explain),
        route(calls::NODE_WHY, "Why each service can or cannot run on a node.", handlers::explain_node)
            .named("Explanations"),
        route(calls::PREDICT, "Predict the result of a failure or a request. Nothing is changed.", handlers::predict)
            .up_to(CONF),
        route(calls::SURVIVAL, "Find the failures that stop a service. Nothing is changed.", survival).up_to(CONF),
        route(calls::ACCEPT_RISK, "Accept a risk until a time, or withdraw that.", accept_risk).status(204),
        route(calls::REPEAT_CHECKS, "Repeat the checks of all members. False: they continue.", repeat_checks),
        route(calls::FAIL_SERVICE, "Make a service of this node fail, for a drill.", fail_service),
        route(calls::KEEP_CONNECTIONS, "Keep a connection to these services open, for a drill.", keep_connections),
        route(calls::KEPT_CONNECTIONS, "When the clients of those connections worked again.", kept_connections),
        route(calls::FORGET_CLUSTER, "Remove this node from its cluster.", handlers::leave_cluster).status(204),
        route(calls::FENCE_KEY, "The fence_xvm key.", handlers::fence_key),
        route(calls::PUT_FENCE_KEY, "Save the fence_xvm key.", handlers::put_fence_key).status(204),
        route(calls::MAKE_FENCE_KEY, "Create a fence_xvm key.", handlers::make_fence_key),
        route(calls::WITNESS_CERTIFICATE, "The certificate of the witness, to copy it to another node.", witness::read),
        route(calls::PUT_WITNESS_CERTIFICATE, "Install the certificate of the witness.", witness::put).status(204),
        route(calls::DELETE_WITNESS_CERTIFICATE, "Delete the certificate of the witness.", witness::delete).status(204),
        route(calls::PROBE_WITNESS, "Try to reach a witness. Nothing is changed.", witness::probe),
        route(calls::WITNESS_VOTE, "Wait for the vote of the quorum device.", witness::vote),
        route(calls::SECRET_NAMES, "Names of the secrets on this node.", handlers::secret_names),
        route(calls::SECRET, "A secret, to copy it to another node.", handlers::secret),
        route(calls::PUT_SECRET, "Save a secret that cluster.conf refers to.", handlers::put_secret).status(204),
        route(calls::DELETE_SECRET, "Remove an unused secret.", handlers::remove_secret).status(204),
        route(calls::COROSYNC_KEY, "The corosync key.", handlers::corosync_key),
        route(calls::PUT_COROSYNC_KEY, "Save the corosync key.", handlers::put_corosync_key).status(204),
        route(calls::MAKE_COROSYNC_KEY, "Create a corosync key if there is none.", handlers::make_corosync_key),
        route(calls::START_CLUSTER, "Start the cluster on this node.", handlers::start_cluster).status(202),
        route(calls::STOP_CLUSTER, "Stop the cluster on this node.", handlers::stop_cluster).status(202),
        route(calls::POWER_OFF, "Stop the whole cluster, and power this node off.", handlers::power_off).status(202),
        route(calls::REBOOT, "Reboot this node.", handlers::reboot).status(202),
        route(calls::PACKAGES, "Whether package updates are allowed, and the latest one.", package_updates::state),
        route(calls::UPDATE_PACKAGES, "Update all packages of this node.", package_updates::update).status(202),
        route(calls::TEST_FENCE, "Run a fence agent without switching power.", handlers::test_fence),
        route(calls::COROSYNC_TIMES, "The timeouts that corosync runs with.", corosync_times::show),
        route(calls::FENCE_HARDWARE, "The BMC and the watchdog of this node.", fence_tests::hardware),
        route(calls::FENCE_GUESTS, "The guests that a fence device can switch.", fence_tests::guests),
        route(calls::TEST_WATCHDOG, "Reset another node with its watchdog.", fence_tests::test_watchdog),
        route(calls::RESOURCE_AGENTS, "Resource agents installed on this node.", handlers::resource_agents)
            .named("AgentSummaries"),
        route(calls::FENCE_AGENTS, "Fence agents installed on this node.", handlers::fence_agents)
            .named("AgentSummaries"),
        route(calls::RESOURCE_AGENT_METADATA, "The metadata of one agent.", handlers::resource_agent_metadata),
        route(calls::FENCE_AGENT_METADATA, "The metadata of one agent.", handlers::fence_agent_metadata),
        route(calls::RESOURCE_AGENT_SCHEMA, "Parameters and actions of one agent.", handlers::resource_agent_schema),
        route(calls::FENCE_AGENT_SCHEMA, "Parameters and actions of one agent.", handlers::fence_agent_schema),
        route(
            calls::VALIDATE_AGENT,
            "Check parameters against the schema and with the agent.",
            handlers::validate_resource_agent,
        )
        .up_to(CONF),
        route(
            calls::LOG,
            "The last lines of the logs of ricci, rgmanager and corosync. `lines`: how many.",
            handlers::log,
        )
        .named("LogLines"),
        route(calls::LOGS, "The journal of the cluster software and of services, without secrets.", support::logs),
        route(calls::USAGE, "Processor, memory, disk, network and link latency of this node.", usage::usage),
        route(calls::BUNDLE, "This node's part of a support bundle.", support::bundle),
        route(calls::PEER_BUNDLE, "This node's part of a bundle, for another node.", support::peer_bundle).open(),
        route(calls::CLAIM, "Wait for, take, renew or end the claim of a procedure.", handlers::claim).named("Leases"),
        route(calls::TASKS, "The tasks of ccs of which this node has a copy.", tasks::list).named("TaskCopies"),
        route(calls::TASK, "The copy of a task of ccs.", tasks::read),
        route(calls::KEEP_TASK, "Keep a copy of a task of ccs.", tasks::keep).up_to(CONF),
        route(calls::CONTINUE_TASK, "Continue a task of ccs on this node.", tasks::continue_here).status(202),
        route(calls::RECEIPTS, "Reserve or record a notification of luci.", handlers::receipts).up_to(CONF),
        route(calls::METRICS, "Metrics in the OpenMetrics text format.", handlers::metrics).monitored(),
        route(calls::OPENAPI, "This document.", handlers::openapi),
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
