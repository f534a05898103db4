//! A cluster as procedures see it in `ccs`: the ricci of each node, asked again for every status.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use calls::tasks::{Progress, TaskCopy, latest};
use calls::{Call, Exchange};
use management::health::{Observation, Records, health};
use management::wire::api::ProblemCode;
use model::conf::load_view;
use model::conf::types::Conf;
use model::ids::{NodeName, Time};
use model::status::{ClusterStatus, Phase, StreamItem, Subject, legacy_texts};
use procedures::{BoxFuture, Cluster, Event, Failure, Result, View};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::home::StateFolder;
use super::remote::{NodeConnection, describe};
use super::target::{Target, host_conf};
use crate::ccs::command_line::options::{Credentials, Options};
use crate::ccs::fault::CcsError;
use crate::ccs::hosts::Hosts;
use crate::terminal::clock;

const POLL: Duration = Duration::from_millis(250);
/// The minimum time between two attempts to connect to a node that was down.
const REOPEN_PAUSE: Duration = Duration::from_secs(5);
/// How long a task waits for the nodes to save its copy.
const COPY_WAIT: Duration = Duration::from_secs(3);

/// The nodes of the selected cluster.
pub(in crate::ccs) struct Nodes {
    pub(in crate::ccs) host: NodeConnection,
    /// Its name.
    pub(in crate::ccs) cluster: Option<String>,
    /// The voter comes last.
    all: Vec<Node>,
    voter: Option<NodeName>,
    credentials: Credentials,
    /// The configuration includes the changes that `--defer` has collected.
    pub(in crate::ccs) uses_draft: bool,
    /// `-i`: untested fencing is no problem.
    accepts_risks: bool,
    /// The place of the node that reported the last status.
    reporter: AtomicUsize,
    /// A member keeps only its recent events.
    events: Mutex<Vec<Event>>,
    /// Many fence devices accept only one session.
    fence_test: Mutex<()>,
}

struct Node {
    name: NodeName,
    address: String,
    /// With the time of the attempt.
    remote: Mutex<(std::result::Result<NodeConnection, CcsError>, Instant)>,
    /// It has saved the last copy of the task, so the next one is awaited.
    is_prompt: Arc<AtomicBool>,
}

impl From<CcsError> for Failure {
    fn from(fault: CcsError) -> Self {
        Self::Unreachable(fault.text.into())
    }
}

/// Runs code that blocks, while the leases are renewed.
pub(in crate::ccs) async fn unblocked<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

impl Nodes {
    /// Connects to the nodes of the host's cluster.conf.
    pub(in crate::ccs) fn of_host(options: &Options, host: NodeConnection) -> std::result::Result<Self, CcsError> {
        let conf = host_conf(&host)?.ok_or_else(|| CcsError::new(format!("{} has no cluster.conf", host.host)))?;
        Self::of_text(options, host, &conf.text)
    }

    pub(in crate::ccs) fn of_text(
        options: &Options,
        host: NodeConnection,
        text: &str,
    ) -> std::result::Result<Self, CcsError> {
        let conf = load_view(text).ok_or_else(|| CcsError::new("correct the errors in cluster.conf first"))?;
        let home = StateFolder::open()?;
        let credentials = options.credentials();
        let addresses = Hosts::new(options, &home, &credentials).nodes(text, Some(&host.address));
        let nodes = Self::open(options, host, conf.machines().map(|node| node.name.clone()).zip(addresses).collect())?;
        Ok(nodes.of_cluster(&conf))
    }

    /// Takes the name of the cluster, and that of its voter.
    pub(in crate::ccs) fn of_cluster(self, conf: &Conf) -> Self {
        Self { cluster: Some(conf.name.clone()), ..self }.with_voter(conf.voter_name().cloned())
    }

    pub(in crate::ccs) fn with_voter(mut self, voter: Option<NodeName>) -> Self {
        self.all.sort_by_key(|node| Some(&node.name) == voter.as_ref());
        Self { voter, ..self }
    }

    /// A node that cannot be reached is no error yet.
    pub(in crate::ccs) fn open(
        options: &Options,
        host: NodeConnection,
        addresses: Vec<(NodeName, String)>,
    ) -> std::result::Result<Self, CcsError> {
        let home = StateFolder::open()?;
        let credentials = options.credentials();
        let all = addresses.into_iter().map(|(name, address)| {
            let remote = if address == host.address {
                Ok(host.clone())
            } else {
                NodeConnection::open(&home, &address, &credentials)
            };
            Node { remote: Mutex::new((remote, Instant::now())), name, address, is_prompt: Arc::new(true.into()) }
        });
        Ok(Self {
            all: all.collect(),
            voter: None,
            cluster: None,
            host,
            credentials,
            uses_draft: false,
            accepts_risks: options.ignore,
            reporter: AtomicUsize::new(0),
            events: Mutex::default(),
            fence_test: Mutex::default(),
        })
    }

    pub(in crate::ccs) fn addresses(&self) -> Vec<(NodeName, String)> {
        self.all.iter().map(|node| (node.name.clone(), node.address.clone())).collect()
    }

    /// Without the voter.
    pub(in crate::ccs) fn names(&self) -> Vec<NodeName> {
        self.machine_names().into_iter().filter(|name| Some(name) != self.voter.as_ref()).collect()
    }

    pub(in crate::ccs) fn machine_names(&self) -> Vec<NodeName> {
        self.all.iter().map(|node| node.name.clone()).collect()
    }

    /// All names, beginning with the node that has reported the last status.
    pub(in crate::ccs) fn reporter_first(&self) -> Vec<NodeName> {
        let mut names = self.names();
        names.rotate_left(self.reporter.load(Ordering::Relaxed));
        names
    }

    /// For a procedure that saves a version, which would make a draft useless.
    pub(in crate::ccs) fn without_draft(self) -> std::result::Result<Self, CcsError> {
        Target::Host(self.host.clone()).read_without_draft().map(|_| self)
    }

    async fn remote(&self, name: &NodeName) -> Result<NodeConnection> {
        let node = self.all.iter().find(|node| node.name == *name);
        let node = node.ok_or_else(|| Failure::NoSuch { what: "node", name: name.to_string() })?;
        let mut known = node.remote.lock().await;
        if known.0.as_ref().is_err_and(|fault| fault.is_silent) && known.1.elapsed() >= REOPEN_PAUSE {
            let address = node.address.clone();
            let credentials = self.credentials.clone();
            *known = (
                unblocked(move || NodeConnection::open(&StateFolder::open()?, &address, &credentials)).await,
                Instant::now(),
            );
        }
        Ok(known.0.clone()?)
    }

    /// Sends the copy of a task to all nodes, and returns what they keep. A node that is down delays it only once.
    pub(in crate::ccs) async fn keep_task(&self, copy: &TaskCopy) -> Vec<TaskCopy> {
        let mut awaited = Vec::new();
        for node in &self.all {
            let Some(remote) = node.remote.try_lock().ok().and_then(|known| known.0.clone().ok()) else { continue };
            let copy = copy.clone();
            let is_prompt = Arc::clone(&node.is_prompt);
            let sent = tokio::spawn(async move {
                let kept = remote.ask(calls::KEEP_TASK, &copy).await.ok();
                is_prompt.store(kept.is_some(), Ordering::Relaxed);
                kept
            });
            awaited.push((node, sent));
        }
        let deadline = tokio::time::Instant::now() + COPY_WAIT;
        let mut kept = Vec::new();
        // The program ends after its last copy.
        awaited.retain(|(node, _)| node.is_prompt.load(Ordering::Relaxed) || copy.progress != Progress::Running);
        for (node, sent) in awaited {
            match tokio::time::timeout_at(deadline, sent).await {
                Ok(answer) => kept.extend(answer.ok().flatten()),
                Err(_) => node.is_prompt.store(false, Ordering::Relaxed),
            }
        }
        kept
    }

    /// The latest copies of tasks on the nodes that respond.
    pub(in crate::ccs) async fn tasks<A>(&self, call: Call<(), A>) -> Vec<TaskCopy>
    where
        A: serde::de::DeserializeOwned + IntoIterator<Item = TaskCopy> + Send + 'static,
    {
        let mut asked = JoinSet::new();
        for node in &self.all {
            let (Ok(remote), call) = (node.remote.lock().await.0.clone(), call.clone()) else { continue };
            asked.spawn(async move { remote.ask(call, &()).await.ok() });
        }
        latest(asked.join_all().await.into_iter().flatten().flatten())
    }

    /// The status of a member with quorum if there is one. Without a status: whether the cluster is stopped.
    async fn status(&self) -> std::result::Result<ClusterStatus, bool> {
        let mut found = Err(true);
        for name in self.reporter_first() {
            match (self as &dyn Cluster).call(&name, calls::STATUS, &()).await {
                Ok(status) if status.phase == Phase::Member && status.quorum.quorate => {
                    let place = self.all.iter().position(|node| node.name == name);
                    self.reporter.store(place.unwrap_or_default(), Ordering::Relaxed);
                    return Ok(status);
                }
                Ok(status) => found = found.or(Ok(status)),
                Err(error) if error.code() == Some(ProblemCode::ClusterNotRunning) => {}
                Err(_) => found = found.map_err(|_| false),
            }
        }
        found
    }

    /// Adds the recent events of a member to those that are known.
    async fn read_events(&self) -> Vec<Event> {
        let mut known = self.events.lock().await;
        for name in self.reporter_first() {
            let first = async { Ok::<_, Failure>(self.remote(&name).await?.first_of_stream().await?) };
            let Ok(StreamItem::Whole { facts, .. }) = first.await else { continue };
            for fact in facts {
                let subject = match &fact.subject {
                    Subject::Node(node) => node.to_string(),
                    Subject::Service(service) => service.to_string(),
                    _ => continue,
                };
                let kind = serde_json::json!(fact.kind).as_str().unwrap_or_default().to_owned();
                let detail = fact.detail.clone().or_else(|| legacy_texts::fact_detail(fact.kind, &fact.text));
                let event = Event::new(fact.at.0.cast_signed(), kind, subject, detail);
                if !known.contains(&event) {
                    known.push(event);
                }
            }
            break;
        }
        known.sort_by_key(|event| event.at);
        known.clone()
    }
}

impl Cluster for Nodes {
    fn nodes(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        Box::pin(std::future::ready(Ok(self.names())))
    }

    fn machines(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        Box::pin(std::future::ready(Ok(self.machine_names())))
    }

    fn exchange<'a>(&'a self, node: &'a NodeName, exchange: Exchange) -> BoxFuture<'a, Result<Vec<u8>>> {
        Box::pin(async move {
            let is_fence_test = exchange.spec == calls::TEST_FENCE.spec;
            let _one_at_a_time = if is_fence_test { Some(self.fence_test.lock().await) } else { None };
            Ok(self.remote(node).await?.exchange(exchange).await?)
        })
    }

    fn view(&self) -> BoxFuture<'_, View> {
        Box::pin(async {
            let status = self.status().await;
            let now = clock::now();
            let observation = match &status {
                Ok(status) => Observation::Live(status),
                Err(true) => Observation::Stopped { since: now },
                Err(false) => Observation::Unknown { since: now, why: "no cluster member responded; try again".into() },
            };
            let records = status.as_ref().map(Records::of_members).unwrap_or_default();
            let mut problems = health(&observation, &[], &records, now).problems;
            problems.retain(|problem| !(self.accepts_risks && problem.kind.can_be_accepted()));
            View { is_stopped: matches!(status, Err(true)), status: status.ok().map(Into::into), problems, revision: 0 }
        })
    }

    fn wait(&self, limit: Duration, seen: Option<u64>) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(if seen.is_some() { limit.min(POLL) } else { limit }))
    }

    fn conf(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async {
            if self.uses_draft {
                let mut target = Target::Host(self.host.clone());
                return Ok(unblocked(move || target.read()).await?.text);
            }
            // The host may be the node that a procedure has taken down.
            let mut last = match self.host.ask(calls::CONF, &()).await {
                Ok(conf) => return Ok(conf.text),
                Err(error) => describe(&self.host.host, &error).into(),
            };
            for name in self.reporter_first() {
                match (self as &dyn Cluster).call(&name, calls::CONF, &()).await {
                    Ok(conf) => return Ok(conf.text),
                    Err(error) => last = error,
                }
            }
            Err(last)
        })
    }

    fn last_event(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(async { Ok(self.read_events().await.last().map_or(0, |event| event.at)) })
    }

    fn events(&self, after: i64) -> BoxFuture<'_, Result<Vec<Event>>> {
        Box::pin(async move { Ok(self.read_events().await.into_iter().filter(|event| event.at > after).collect()) })
    }

    fn now(&self) -> Time {
        clock::now()
    }

    fn random(&self) -> u128 {
        uuid::Uuid::new_v4().as_u128()
    }
}
