//! The client for ricci, over TLS pinned to the certificate that an operator confirmed. Called by `app`,
//! `tasks` and `watcher`. Every call has a deadline; errors say what to do next.

mod databases;
mod packages;
mod servers;
mod stream;
mod support;
mod survival;
mod take_over;
mod witness;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::PacemakerFiles;
use management::api::{
    AgentSummary, Alive, ConfAccepted, ConfDocument, CorosyncKey, FenceKey, FenceTest, FenceTested, MakeFenceKey,
    NodeHealth, NodeReport, PairRequest, Paired, Problem, ProblemCode, PutConf, Secret, SecretNames, StartCluster,
    StopCluster, TestBalancer, ValidateAgent, Validated, path,
};
use management::balancer::{KernelTable, NodeNetwork, TestedServer};
use management::diagnosis::Diagnosis;
use management::storage::{Inspect, Inspection, NodeStorage, StepDone, StepRequest};
use reqwest::{Client, Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared::agents::metadata::{AgentClass, AgentSchema};
use shared::ids::{NodeName, RequestId, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::socket::STORE_LIMIT;
use shared::status::{ClusterStatus, Outcome, Request, StreamPosition};
use shared::why::{Assumption, Explanation, Prediction};

pub use stream::StatusStream;

use crate::repo::nodes::Node;
use crate::tls::{self, Identity};

/// Timeout for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A node without power does not close its connections. Pings distinguish it from a slow node. They are sent only
/// while a request or a stream is open: pings to every node would cost more than everything else at a large site.
const PING_EVERY: Duration = Duration::from_secs(1);
/// After this timeout, luci closes the connection and tries the next member.
const PING_TIMEOUT: Duration = Duration::from_millis(1500);
/// For operations that no other node can take over.
const PATIENT_PING_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for simple queries.
const QUICK: Duration = Duration::from_secs(5);
/// Timeout for slow operations, such as PAM checks and starting daemons.
const SLOW: Duration = Duration::from_secs(60);
/// ricci gives up after 30 s.
const DIAGNOSIS: Duration = Duration::from_secs(35);
/// Timeout for a fence device test; ricci's own timeout is 70 s.
const FENCE_TEST: Duration = Duration::from_secs(80);
/// How long a page waits until all members have saved a new version. A version that becomes active later is still
/// detected.
pub(crate) const STORE: Duration = Duration::from_secs(25);
/// How long a background task waits for the save; ricci's own timeout is `STORE_LIMIT`.
pub(crate) const STORE_OF_TASK: Duration = STORE_LIMIT.saturating_add(Duration::from_secs(20));
/// Timeout for listing disks and volume groups; a slow disk delays the tools that do this.
const STORAGE: Duration = Duration::from_secs(20);
/// Allows time to create a file system; ricci's own timeout is 120 s.
const STORAGE_STEP: Duration = Duration::from_secs(130);
/// ldirectord checks real servers sequentially; ricci's own timeout is 70 s.
const BALANCER_TEST: Duration = Duration::from_secs(75);
/// Timeout for the long poll on the result of a request.
const OUTCOME_WAIT: Duration = Duration::from_secs(90);
/// Maximum size of a response body from a node.
const BODY_MAX_BYTES: usize = 8 * 1024 * 1024;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum RicciError {
    /// The connection failed, timed out or was lost.
    #[error("{}", self.text())]
    Silent { node: NodeName, why: String },
    /// The node responds, but not all members have saved the new configuration yet.
    #[error("the nodes are still saving the configuration; it becomes active when all of them have saved it")]
    Saving { node: NodeName },
    /// The certificate differs from the pinned one.
    #[error("{}", self.text())]
    OtherCertificate { node: NodeName },
    /// The node was never paired.
    #[error("{}", self.text())]
    NotPaired { node: NodeName },
    /// ricci refused the request.
    #[error("{}", problem.text)]
    Problem { node: NodeName, problem: Box<Problem> },
    /// The path is unknown because ricci is older than luci.
    #[error("{}", self.text())]
    Older { node: NodeName, what: &'static str },
    /// The server is not ricci, or its version is incompatible.
    #[error("{}", self.text())]
    Strange { node: NodeName, status: u16 },
    #[error("TLS settings")]
    Tls(#[from] tls::TlsError),
}

impl RicciError {
    /// The message, for translation.
    pub fn text(&self) -> Text {
        match self {
            Self::Silent { node, why } => sentence!("cannot reach ricci on {node}: {why}", node, why).into(),
            Self::OtherCertificate { node } => sentence!(
                "the certificate of {node} has changed. If ricci was reinstalled, pair the node again; otherwise the \
            connection may be intercepted",
                node
            )
            .into(),
            Self::NotPaired { node } => {
                sentence!("{node} is not paired with luci; pair it on the Nodes page", node).into()
            }
            Self::Older { node, what } => {
                sentence!("ricci on {node} is too old and cannot {what}; update ricci on that node", node, what).into()
            }
            Self::Strange { node, status } => {
                sentence!("unexpected response from ricci on {node} ({status})", node, status).into()
            }
            Self::Problem { problem, .. } => problem.text.clone(),
            Self::Saving { .. } | Self::Tls(_) => self.to_string().into(),
        }
    }

    /// The problem, if ricci refused the request.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem { problem, .. } => Some(problem),
            _ => None,
        }
    }

    /// Whether the call can be retried on another member.
    pub fn is_about_the_node(&self) -> bool {
        match self {
            Self::Silent { .. }
            | Self::OtherCertificate { .. }
            | Self::NotPaired { .. }
            | Self::Older { .. }
            | Self::Strange { .. }
            | Self::Tls(_) => true,
            Self::Saving { .. } => false,
            Self::Problem { problem, .. } => matches!(
                problem.code,
                ProblemCode::ClusterNotRunning | ProblemCode::NotPaired | ProblemCode::Timeout | ProblemCode::Internal
            ),
        }
    }
}

type Result<T> = std::result::Result<T, RicciError>;

/// The connection pool and the TLS settings for one certificate.
type Pinned = (Client, Arc<rustls::ClientConfig>);

/// Opens and caches the connections to all nodes.
#[derive(Debug, Clone)]
pub struct RicciClients {
    identity: Identity,
    known: Arc<Mutex<HashMap<String, Pinned>>>,
}

/// One node's ricci.
#[derive(Debug, Clone)]
pub struct Ricci {
    node: NodeName,
    base: String,
    client: Client,
    tls: Arc<rustls::ClientConfig>,
}

impl RicciClients {
    pub fn new(identity: Identity) -> Self {
        Self { identity, known: Arc::default() }
    }

    /// luci's client certificate and key.
    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The ricci of a node whose certificate is known.
    pub fn of(&self, node: &Node) -> Result<Ricci> {
        let Some(fingerprint) = &node.fingerprint else {
            return Err(RicciError::NotPaired { node: node.name.clone() });
        };
        self.pinned(&node.name, &node.host, node.port, fingerprint)
    }

    /// The ricci at an address, if it presents the certificate with this fingerprint.
    pub fn pinned(&self, name: &NodeName, host: &str, port: u16, fingerprint: &str) -> Result<Ricci> {
        let mut known = self.known.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let (client, tls) = match known.get(fingerprint) {
            Some(known) => known.clone(),
            None => {
                let tls = Arc::new(tls::pinned_config(&self.identity, fingerprint)?);
                let client = build(name, &tls, PING_TIMEOUT)?;
                known.insert(fingerprint.to_owned(), (client.clone(), Arc::clone(&tls)));
                (client, tls)
            }
        };
        Ok(Ricci { node: name.clone(), base: base(host, port), client, tls })
    }

    /// The ricci of a paired node.
    pub fn paired(&self, node: &Node) -> Result<Ricci> {
        if node.paired_at.is_none() {
            return Err(RicciError::NotPaired { node: node.name.clone() });
        }
        self.of(node)
    }

    /// Gets the version and fingerprint of an unverified node. Sends no secrets.
    pub async fn look(&self, name: &NodeName, host: &str, port: u16) -> Result<(Alive, String)> {
        let (config, seen) = tls::looking_config(&self.identity)?;
        let ricci = Ricci {
            node: name.clone(),
            base: base(host, port),
            client: build(name, &config, PING_TIMEOUT)?,
            tls: Arc::new(config),
        };
        let alive: Alive = ricci.call(Method::GET, path::ALIVE, None::<&()>, QUICK).await?;
        match seen.fingerprint() {
            Some(fingerprint) if alive.program == "ricci" => Ok((alive, fingerprint)),
            _ => Err(RicciError::Strange { node: name.clone(), status: 200 }),
        }
    }
}

fn base(host: &str, port: u16) -> String {
    // A bare IPv6 address needs brackets in a URL.
    if host.contains(':') && !host.starts_with('[') {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    }
}

/// Encodes a name as a path segment.
fn part(name: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~:".contains(&byte);
    name.bytes().map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

/// Names the feature behind a path, for the error about an old ricci.
fn ability(asked: &str) -> &'static str {
    if asked.starts_with(path::SECRETS) {
        "store passwords"
    } else if asked == path::FENCE_KEY {
        "store the fence_xvm key"
    } else if asked.starts_with(path::WITNESS) {
        "use a witness"
    } else if asked == path::PACKAGE_UPDATE {
        "update packages"
    } else if asked == path::HEARTBEAT {
        "read the files of Heartbeat"
    } else if asked == path::PACEMAKER {
        "read the files of Pacemaker"
    } else if asked == path::SURVIVAL {
        "search for weak points"
    } else if asked == path::USAGE {
        "report its usage"
    } else if asked == path::LOGS {
        "read its journal"
    } else if asked == path::BUNDLE {
        "create a support bundle"
    } else if asked == path::HEALTH {
        "report its disk space, clock and links"
    } else if asked.starts_with(path::STORAGE) {
        "manage storage"
    } else if asked == path::SERVER_INSPECTION || asked == path::SERVER_STEP {
        "check or prepare servers"
    } else if asked == path::COPY_INSPECTION || asked == path::COPY_SET_ASIDE {
        "replicate databases"
    } else if asked.starts_with(path::BALANCER) {
        "report or test load balancers"
    } else {
        "process this request"
    }
}

fn build(node: &NodeName, config: &rustls::ClientConfig, ping_timeout: Duration) -> Result<Client> {
    Client::builder()
        .tls_backend_preconfigured(config.clone())
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT.max(ping_timeout))
        .tcp_keepalive(Duration::from_secs(20))
        .http2_keep_alive_interval(PING_EVERY)
        .http2_keep_alive_timeout(ping_timeout)
        .pool_idle_timeout(Duration::from_secs(60))
        .build()
        .map_err(|error| silent(node, &error))
}

fn silent(node: &NodeName, error: &reqwest::Error) -> RicciError {
    let chain = shared::chain(error);
    if chain.contains(pinning::OTHER_CERTIFICATE) || chain.contains("invalid peer certificate") {
        return RicciError::OtherCertificate { node: node.clone() };
    }
    let why = if error.is_timeout() {
        "timeout".to_owned()
    } else if error.is_connect() {
        connect_reason(&chain)
    } else {
        "connection lost".to_owned()
    };
    tracing::debug!(%node, chain, "ricci does not answer");
    RicciError::Silent { node: node.clone(), why }
}

/// The few reasons an administrator can act on; the rest stays in the log.
fn connect_reason(chain: &str) -> String {
    let lower = chain.to_lowercase();
    if lower.contains("refused") {
        "connection refused; start ricci with: systemctl start ricci"
    } else if lower.contains("dns") || lower.contains("lookup") || lower.contains("resolve") {
        "cannot resolve the hostname"
    } else if lower.contains("unreachable") || lower.contains("no route") {
        "no route to host"
    } else if lower.contains("timed out") || lower.contains("timeout") || lower.contains("deadline") {
        "timeout"
    } else if lower.contains("certificate") || lower.contains("handshake") || lower.contains("tls") {
        "TLS connection failed; check that the port is ricci's"
    } else {
        "connection failed"
    }
    .to_owned()
}

impl Ricci {
    /// The name of the node in luci.
    pub fn node(&self) -> &NodeName {
        &self.node
    }

    pub async fn pair(&self, request: &PairRequest) -> Result<Paired> {
        self.patient()?.call(Method::POST, path::PAIR, Some(request), SLOW).await
    }

    /// Removes luci's certificate from the node.
    pub async fn unpair(&self) -> Result<()> {
        self.send(Method::DELETE, path::PAIR, None::<&()>, QUICK).await.map(|_| ())
    }

    pub async fn node_report(&self) -> Result<NodeReport> {
        self.call(Method::GET, path::NODE, None::<&()>, QUICK).await
    }

    /// For tasks, which must not fail because a node is busy: ricci runs several programs for its report.
    pub async fn wait_node_report(&self) -> Result<NodeReport> {
        self.patient()?.call(Method::GET, path::NODE, None::<&()>, SLOW).await
    }

    pub async fn health(&self) -> Result<NodeHealth> {
        self.call(Method::GET, path::HEALTH, None::<&()>, QUICK).await
    }

    /// Why a node has not joined or a service does not run. The node waits for the other nodes first.
    pub async fn diagnosis(&self, service: Option<&ServiceName>) -> Result<Diagnosis> {
        let query = service.map(|service| format!("?service={}", part(service.as_str()))).unwrap_or_default();
        self.call(Method::GET, &format!("{}{query}", path::DIAGNOSIS), None::<&()>, DIAGNOSIS).await
    }

    pub async fn storage(&self) -> Result<NodeStorage> {
        self.patient()?.call(Method::GET, path::STORAGE, None::<&()>, STORAGE).await
    }

    pub async fn pacemaker_files(&self) -> Result<PacemakerFiles> {
        self.call(Method::GET, path::PACEMAKER, None::<&()>, QUICK).await
    }

    pub async fn heartbeat_files(&self) -> Result<HeartbeatFiles> {
        self.call(Method::GET, path::HEARTBEAT, None::<&()>, QUICK).await
    }

    /// The load balancers in the kernel of the node.
    pub async fn load_balancer(&self) -> Result<KernelTable> {
        self.call(Method::GET, path::BALANCER, None::<&()>, QUICK).await
    }

    pub async fn balancer_network(&self) -> Result<NodeNetwork> {
        self.call(Method::GET, path::BALANCER_NETWORK, None::<&()>, QUICK).await
    }

    /// Checks the real servers of a load balancer from the node.
    pub async fn test_balancer(&self, config: &str) -> Result<Vec<TestedServer>> {
        let test = TestBalancer { config: config.to_owned() };
        self.call(Method::POST, path::BALANCER_TEST, Some(&test), BALANCER_TEST).await
    }

    /// The iSCSI targets of a portal, as the node sees them.
    pub async fn storage_targets(&self, portal: &str) -> Result<Vec<String>> {
        let path = format!("{}?portal={}", path::STORAGE_TARGETS, part(portal));
        self.call(Method::GET, &path, None::<&()>, SLOW).await
    }

    pub async fn inspect_storage(&self, subjects: &Inspect) -> Result<Inspection> {
        self.patient()?.call(Method::POST, path::STORAGE_INSPECTION, Some(subjects), STORAGE_STEP).await
    }

    pub async fn storage_step(&self, request: &StepRequest) -> Result<StepDone> {
        self.patient()?.call(Method::POST, path::STORAGE_STEP, Some(request), STORAGE_STEP).await
    }

    pub async fn status(&self) -> Result<ClusterStatus> {
        self.call(Method::GET, path::STATUS, None::<&()>, QUICK).await
    }

    /// Opens the stream of changes.
    pub async fn status_stream(&self, since: Option<&StreamPosition>) -> Result<StatusStream> {
        let address = format!("{}{}", self.base, path::STATUS_STREAM);
        let resume: Vec<(&str, String)> = since
            .map(|at| vec![("stream", at.stream.clone()), ("sequence", at.sequence.to_string())])
            .unwrap_or_default();
        let address = reqwest::Url::parse_with_params(&address, resume)
            .map_err(|_| RicciError::Silent { node: self.node.clone(), why: "invalid hostname".into() })?;
        let answer = tokio::time::timeout(QUICK, self.client.get(address).send())
            .await
            .map_err(|_| RicciError::Silent { node: self.node.clone(), why: "timeout".into() })?
            .map_err(|error| silent(&self.node, &error))?;
        if answer.status().is_success() {
            Ok(StatusStream::new(self.node.clone(), answer))
        } else {
            Err(self.problem(answer).await)
        }
    }

    /// Submits a request; a refusal is an error.
    pub async fn request(&self, request: &Request) -> Result<()> {
        self.send(Method::POST, path::REQUESTS, Some(request), QUICK).await.map(|_| ())
    }

    /// Waits a limited time for a request to finish; `None` if it is still in progress.
    pub async fn outcome(&self, id: &RequestId) -> Result<Option<Outcome>> {
        let path = path::REQUEST.replace("{id}", id.as_str());
        let answer = self.send(Method::GET, &path, None::<&()>, OUTCOME_WAIT).await?;
        if answer.status() == StatusCode::NO_CONTENT {
            return Ok(None);
        }
        self.read(answer).await.map(Some)
    }

    /// Explains the state and placement of a service.
    pub async fn explain(&self, service: &ServiceName) -> Result<Explanation> {
        let path = path::WHY.replace("{service}", &part(service.as_str()));
        self.call(Method::GET, &path, None::<&()>, QUICK).await
    }

    /// Why each service may or may not run on a node.
    pub async fn explain_node(&self, node: &NodeName) -> Result<Vec<Explanation>> {
        let path = path::NODE_WHY.replace("{node}", &part(node.as_str()));
        self.call(Method::GET, &path, None::<&()>, QUICK).await
    }

    /// Predicts the result of an assumption. Nothing is changed.
    pub async fn predict(&self, assumption: &Assumption) -> Result<Prediction> {
        self.call(Method::POST, path::PREDICT, Some(assumption), QUICK).await
    }

    pub async fn conf(&self) -> Result<ConfDocument> {
        self.call(Method::GET, path::CONF, None::<&()>, QUICK).await
    }

    pub async fn put_conf(&self, put: &PutConf, wait: Duration) -> Result<ConfAccepted> {
        let ricci = if wait > STORE { &self.patient()? } else { self };
        let call = ricci.call(Method::PUT, path::CONF, Some(put), STORE_OF_TASK);
        // The call fails sooner if the node is down.
        let saving = |_| Err(RicciError::Saving { node: self.node.clone() });
        tokio::time::timeout(wait, call).await.unwrap_or_else(saving)
    }

    /// The agents installed on the node.
    pub async fn agents(&self, class: AgentClass) -> Result<Vec<AgentSummary>> {
        let path = match class {
            AgentClass::Resource => path::RESOURCE_AGENTS,
            AgentClass::Fence => path::FENCE_AGENTS,
        };
        self.call(Method::GET, path, None::<&()>, SLOW).await
    }

    /// The parameters and actions of an agent.
    pub async fn agent_schema(&self, class: AgentClass, name: &str) -> Result<AgentSchema> {
        let path = match class {
            AgentClass::Resource => path::RESOURCE_AGENT_SCHEMA,
            AgentClass::Fence => path::FENCE_AGENT_SCHEMA,
        };
        // Valid agent names need no escaping.
        self.call(Method::GET, &path.replace("{name}", name), None::<&()>, SLOW).await
    }

    /// Validates parameters with the resource agent; secrets can be references.
    pub async fn validate_agent(&self, name: &str, parameters: &[(String, String)]) -> Result<Validated> {
        let path = path::RESOURCE_AGENT_VALIDATE.replace("{name}", name);
        self.call(Method::POST, &path, Some(&ValidateAgent { parameters: parameters.to_vec() }), SLOW).await
    }

    /// Runs a fence agent without switching power.
    pub async fn test_fence(&self, test: &FenceTest) -> Result<FenceTested> {
        self.call(Method::POST, path::FENCE_TEST, Some(test), FENCE_TEST).await
    }

    /// The fence_xvm key, to copy it to another node.
    pub async fn fence_key(&self) -> Result<FenceKey> {
        self.call(Method::GET, path::FENCE_KEY, None::<&()>, QUICK).await
    }

    pub async fn make_fence_key(&self, make: &MakeFenceKey) -> Result<FenceKey> {
        self.call(Method::POST, path::FENCE_KEY, Some(make), QUICK).await
    }

    pub async fn put_fence_key(&self, key: &FenceKey) -> Result<()> {
        self.send(Method::PUT, path::FENCE_KEY, Some(key), QUICK).await.map(|_| ())
    }

    /// A secret, to copy it to another node. luci does not store it.
    pub async fn secret(&self, name: &str) -> Result<Secret> {
        self.call(Method::GET, &path::SECRET.replace("{name}", name), None::<&()>, QUICK).await
    }

    /// The names of the node's secrets.
    pub async fn secret_names(&self) -> Result<SecretNames> {
        self.call(Method::GET, path::SECRETS, None::<&()>, QUICK).await
    }

    /// Removes a secret; refused while the node's cluster.conf refers to it.
    pub async fn remove_secret(&self, name: &str) -> Result<()> {
        self.send(Method::DELETE, &path::SECRET.replace("{name}", name), None::<&()>, QUICK).await.map(|_| ())
    }

    pub async fn put_secret(&self, name: &str, secret: &Secret) -> Result<()> {
        self.send(Method::PUT, &path::SECRET.replace("{name}", name), Some(secret), QUICK).await.map(|_| ())
    }

    pub async fn make_key(&self) -> Result<CorosyncKey> {
        self.patient()?.call(Method::POST, path::COROSYNC_KEY, None::<&()>, SLOW).await
    }

    pub async fn key(&self) -> Result<CorosyncKey> {
        self.call(Method::GET, path::COROSYNC_KEY, None::<&()>, QUICK).await
    }

    pub async fn put_key(&self, key: &CorosyncKey) -> Result<()> {
        self.patient()?.send(Method::PUT, path::COROSYNC_KEY, Some(key), SLOW).await.map(|_| ())
    }

    pub async fn start_cluster(&self, start: &StartCluster) -> Result<()> {
        self.patient()?.send(Method::POST, path::CLUSTER_START, Some(start), SLOW).await.map(|_| ())
    }

    pub async fn stop_cluster(&self, stop: &StopCluster) -> Result<()> {
        self.patient()?.send(Method::POST, path::CLUSTER_STOP, Some(stop), SLOW).await.map(|_| ())
    }

    /// Deletes the cluster key and configuration on the node.
    pub async fn forget_cluster(&self) -> Result<()> {
        self.patient()?.send(Method::DELETE, path::CLUSTER, None::<&()>, SLOW).await.map(|_| ())
    }

    pub async fn reboot(&self) -> Result<()> {
        self.patient()?.send(Method::POST, path::REBOOT, None::<&()>, SLOW).await.map(|_| ())
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&(impl Serialize + ?Sized)>,
        deadline: Duration,
    ) -> Result<T> {
        let answer = self.send(method, path, body, deadline).await?;
        self.read(answer).await
    }

    /// The same ricci over a new connection that survives short stalls of the node. Closing a connection cancels its
    /// requests, which would interrupt a mkfs or the stop of corosync.
    fn patient(&self) -> Result<Self> {
        Ok(Self { client: build(&self.node, &self.tls, PATIENT_PING_TIMEOUT)?, ..self.clone() })
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&(impl Serialize + ?Sized)>,
        deadline: Duration,
    ) -> Result<reqwest::Response> {
        let mut request = self.client.request(method, format!("{}{path}", self.base)).timeout(deadline);
        if let Some(body) = body {
            request = request.json(body);
        }
        let answer = request.send().await.map_err(|error| silent(&self.node, &error))?;
        if answer.status().is_success() { Ok(answer) } else { Err(self.problem(answer).await) }
    }

    async fn read<T: DeserializeOwned>(&self, answer: reqwest::Response) -> Result<T> {
        self.read_up_to(answer, BODY_MAX_BYTES).await
    }

    async fn read_up_to<T: DeserializeOwned>(&self, answer: reqwest::Response, max_bytes: usize) -> Result<T> {
        let status = answer.status().as_u16();
        let body = self.body(answer, max_bytes).await?;
        serde_json::from_slice(&body).map_err(|error| {
            tracing::warn!(node = %self.node, status, %error, "an answer of ricci cannot be read");
            RicciError::Strange { node: self.node.clone(), status }
        })
    }

    async fn body(&self, mut answer: reqwest::Response, max_bytes: usize) -> Result<Vec<u8>> {
        let status = answer.status().as_u16();
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(|error| silent(&self.node, &error))? {
            if body.len() + chunk.len() > max_bytes {
                return Err(RicciError::Strange { node: self.node.clone(), status });
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    async fn problem(&self, answer: reqwest::Response) -> RicciError {
        let status = answer.status().as_u16();
        let what = ability(answer.url().path());
        match tokio::time::timeout(QUICK, self.read::<Problem>(answer)).await {
            Ok(Ok(problem)) if problem.code == ProblemCode::NotFound && problem.text.starts_with(path::NONE) => {
                RicciError::Older { node: self.node.clone(), what }
            }
            Ok(Ok(problem)) => RicciError::Problem { node: self.node.clone(), problem: Box::new(problem) },
            Ok(Err(error)) => error,
            Err(_) => RicciError::Strange { node: self.node.clone(), status },
        }
    }
}
