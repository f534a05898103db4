//! Pauses the PgBouncers of a database before a planned demotion, and resumes them (`model::conf::services::poolers`).
//!
//! The primary's node pauses those that have an address. For `localhost`, it asks every member in a corosync group of
//! its own. Nothing records a pause: every member resumes when the database serves again, and also when it has been
//! down for too long, so a pause does not depend on the node that began it.

mod console;
mod resumption;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use machine::clock::Clock;
use model::conf::services::addresses::addresses_of;
use model::conf::services::poolers::Pooler;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{Alarm, ClusterStatus};
use node::secrets::Secrets;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use self::console::{Console, PendingPause};
use crate::alarms::{AlarmReport, AlarmSource};
use crate::membership::side_group::{self, GroupEvent, GroupSender};

const GROUP: &str = "rgmanager-poolers";
/// A PgBouncer that takes longer to log in is left out. Clients are served meanwhile.
const LOGIN_WAIT: Duration = Duration::from_secs(3);
/// For the answer to `PAUSE`, which comes when the open transactions have ended. The drain waits for longer ones.
const PAUSE_WAIT: Duration = Duration::from_millis(50);
/// For this node's logins, and then those of the other members with their pauses.
const MEMBERS_WAIT: Duration = Duration::from_secs(7);

/// A database with poolers, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PooledDatabase {
    service: ServiceName,
    node: NodeName,
    poolers: Vec<Pooler>,
    /// The names of all nodes. A PgBouncer on a node may run only with its service.
    nodes: Vec<NodeName>,
    addresses: Vec<std::net::IpAddr>,
    port: u16,
    drain_ms: u64,
    phase: Phase,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Down,
    Serving { term: u64, is_here: bool },
}

/// By the name of the database.
type PooledDatabases = BTreeMap<String, PooledDatabase>;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Message {
    Pause { database: String },
    Paused { database: String },
}

/// The driver's handle.
pub(crate) struct Poolers {
    databases: watch::Sender<PooledDatabases>,
    pauser: Pauser,
}

/// The handle of a database's worker.
#[derive(Debug, Clone)]
pub(crate) struct Pauser(mpsc::Sender<(String, oneshot::Sender<()>)>);

impl Pauser {
    /// Returns when the poolers that can be reached pass no new transactions on.
    pub(super) async fn pause(&self, database: &str) {
        let (done, paused) = oneshot::channel();
        if self.0.try_send((database.to_owned(), done)).is_ok() {
            // The task drops the sender when it is done.
            let _ = timeout(MEMBERS_WAIT, paused).await;
        }
    }
}

impl Poolers {
    /// Also returns the task, which runs until the driver ends.
    pub(crate) fn new(
        secrets: Secrets,
        alarms: mpsc::Sender<AlarmReport>,
        clock: Clock,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let (databases, received) = watch::channel(PooledDatabases::new());
        let (pauser, requests) = mpsc::channel(64);
        let worker = Worker {
            secrets,
            clock,
            databases: BTreeMap::new(),
            tasks: JoinSet::new(),
            group: GroupSender::default(),
            members: BTreeSet::new(),
            awaited: BTreeMap::new(),
            faults: watch::Sender::default(),
        };
        let task = async move {
            Box::pin(worker.run(received, requests, alarms)).await;
        };
        (Self { databases, pauser: Pauser(pauser) }, task)
    }

    pub(crate) fn pauser(&self) -> Pauser {
        self.pauser.clone()
    }

    pub(crate) fn follow(&self, conf: &Conf, status: &ClusterStatus) {
        let Some(local) = status.nodes.iter().find(|node| node.local) else { return };
        let read = |service: &Service| {
            let database = service.database.as_ref().filter(|it| !it.poolers.is_empty())?;
            let started = status.service(&service.name).filter(|it| it.state == ServiceState::Started);
            let phase = started.map_or(Phase::Down, |it| Phase::Serving {
                term: it.database.as_ref().map_or(0, |database| database.term),
                is_here: it.owner.as_ref() == Some(&local.name),
            });
            let pooled = PooledDatabase {
                service: service.name.clone(),
                node: local.name.clone(),
                poolers: database.poolers.clone(),
                nodes: conf.nodes.iter().map(|node| node.name.clone()).collect(),
                addresses: addresses_of(service),
                port: database.port,
                drain_ms: database.drain_ms(),
                phase,
            };
            Some((database.name.clone(), pooled))
        };
        let services = conf.services_with_database().iter().filter_map(|name| conf.service(name));
        let all: PooledDatabases = services.filter_map(read).collect();
        self.databases.send_if_modified(|known| std::mem::replace(known, all) != *known);
    }
}

/// A database, with its consoles and the task that resumes them.
struct FollowedDatabase {
    pooled: PooledDatabase,
    consoles: Vec<Console>,
    resumption: AbortHandle,
}

struct Worker {
    secrets: Secrets,
    clock: Clock,
    databases: BTreeMap<String, FollowedDatabase>,
    tasks: JoinSet<TaskResult>,
    group: GroupSender<Message>,
    members: BTreeSet<NodeId>,
    /// The pauses that this node has asked for: the members that have not answered. Dropping the sender ends the wait.
    awaited: BTreeMap<String, (BTreeSet<NodeId>, Arc<oneshot::Sender<()>>)>,
    /// The current alarms of each database.
    faults: watch::Sender<BTreeMap<String, Vec<Alarm>>>,
}

/// What a task of the worker has done.
enum TaskResult {
    /// This node has logged in to the poolers that have an address, and can begin the pause.
    LoggedIn {
        database: String,
        pauses: Vec<PendingPause>,
        done: oneshot::Sender<()>,
    },
    /// This node has paused its own poolers of the database.
    PausedOwn(String),
    Nothing,
}

/// Leaves out the poolers that cannot be reached.
async fn log_in(consoles: Vec<Console>) -> Vec<PendingPause> {
    let results = join_all(consoles.iter().map(|console| timeout(LOGIN_WAIT, console.prepare_pause()))).await;
    let mut pauses = Vec::new();
    for (Console { pooler, .. }, result) in consoles.iter().zip(results) {
        match result {
            Ok(Ok(prepared)) => pauses.extend(prepared),
            Ok(Err(why)) => tracing::warn!("cannot pause the PgBouncer {pooler}: {why}"),
            Err(_) => tracing::warn!("cannot pause the PgBouncer {pooler}: it does not respond"),
        }
    }
    pauses
}

async fn pause(pauses: Vec<PendingPause>) {
    let results = timeout(PAUSE_WAIT, join_all(pauses.into_iter().map(PendingPause::run))).await;
    for why in results.into_iter().flatten().filter_map(Result::err) {
        tracing::warn!("cannot pause a PgBouncer: {why}");
    }
}

impl Worker {
    async fn run(
        mut self,
        mut databases: watch::Receiver<PooledDatabases>,
        mut requests: mpsc::Receiver<(String, oneshot::Sender<()>)>,
        alarms: mpsc::Sender<AlarmReport>,
    ) -> Option<()> {
        let (sender, mut events) = mpsc::channel(16);
        let mut unjoined = Some(sender);
        let mut faults = self.faults.subscribe();
        loop {
            tokio::select! {
                changed = databases.changed() => {
                    changed.ok()?;
                    let all = databases.borrow_and_update().clone();
                    let needs_group = all.values().flat_map(|it| &it.poolers).any(Pooler::is_on_each_node);
                    if let Some(sender) = unjoined.take_if(|_| needs_group) {
                        self.tasks.spawn(async {
                            side_group::stay_in(GROUP, sender, std::convert::identity).await;
                            TaskResult::Nothing
                        });
                    }
                    self.follow(all);
                }
                Some((database, done)) = requests.recv() => self.prepare_pause(database, done),
                Some(event) = events.recv() => self.take_event(event),
                Some(ended) = self.tasks.join_next() => self.take_result(ended.unwrap_or(TaskResult::Nothing)),
                Ok(()) = faults.changed() => {
                    let all = faults.borrow_and_update().values().flatten().cloned().collect();
                    alarms.send(AlarmReport::Found(AlarmSource::Poolers, all)).await.ok()?;
                }
            }
        }
    }

    fn follow(&mut self, all: PooledDatabases) {
        for (name, removed) in self.databases.extract_if(.., |name, _| !all.contains_key(name)) {
            removed.resumption.abort();
            self.faults.send_modify(|faults| drop(faults.remove(&name)));
        }
        for (name, pooled) in all {
            let known = self.databases.get(&name);
            if known.is_some_and(|known| known.pooled == pooled) {
                continue;
            }
            let console = |pooler: &Pooler| {
                let earlier = known.and_then(|known| known.consoles.iter().find(|it| it.pooler == *pooler));
                Console {
                    pooler: pooler.clone(),
                    secrets: self.secrets.clone(),
                    logins: earlier.map(|it| Arc::clone(&it.logins)).unwrap_or_default(),
                    addresses: pooled.addresses.clone(),
                    port: pooled.port,
                }
            };
            let consoles = Vec::from_iter(pooled.poolers.iter().map(console));
            let (faults, key) = (self.faults.clone(), name.clone());
            let report = move |alarms| faults.send_modify(|all| drop(all.insert(key.clone(), alarms)));
            let task = Box::pin(resumption::run(pooled.clone(), consoles.clone(), self.clock, report));
            let resumption = self.tasks.spawn(async {
                task.await;
                TaskResult::Nothing
            });
            if let Some(earlier) = self.databases.insert(name, FollowedDatabase { pooled, consoles, resumption }) {
                earlier.resumption.abort();
            }
        }
    }

    fn consoles(&self, database: &str, is_on_each_node: bool) -> Vec<Console> {
        let all = self.databases.get(database).into_iter().flat_map(|it| &it.consoles);
        all.filter(|it| it.pooler.is_on_each_node() == is_on_each_node).cloned().collect()
    }

    /// Nothing is paused while this node waits for a pooler that does not respond.
    fn prepare_pause(&mut self, database: String, done: oneshot::Sender<()>) {
        let pauses = Box::pin(log_in(self.consoles(&database, false)));
        self.tasks.spawn(async move { TaskResult::LoggedIn { pauses: pauses.await, database, done } });
    }

    fn take_result(&mut self, result: TaskResult) {
        match result {
            TaskResult::LoggedIn { database, pauses, done } => {
                let done = Arc::new(done);
                if !self.consoles(&database, true).is_empty() && !self.members.is_empty() {
                    self.awaited.insert(database.clone(), (self.members.clone(), Arc::clone(&done)));
                    self.group.send(&Message::Pause { database });
                }
                self.tasks.spawn(async move {
                    pause(pauses).await;
                    drop(done);
                    TaskResult::Nothing
                });
            }
            TaskResult::PausedOwn(database) => self.group.send(&Message::Paused { database }),
            TaskResult::Nothing => {}
        }
    }

    fn take_event(&mut self, event: GroupEvent<Message>) {
        match event {
            GroupEvent::Joined(sender) => self.group = sender,
            GroupEvent::Members { members, .. } => self.members = members.iter().map(|it| it.node).collect(),
            GroupEvent::Message { message: Message::Pause { database }, .. } => {
                let pauses = Box::pin(log_in(self.consoles(&database, true)));
                self.tasks.spawn(async move {
                    pause(pauses.await).await;
                    TaskResult::PausedOwn(database)
                });
            }
            GroupEvent::Message { from, message: Message::Paused { database }, .. } => {
                self.awaited.entry(database).and_modify(|(missing, _)| _ = missing.remove(&from.node));
            }
            GroupEvent::Unreadable { .. } => {}
            GroupEvent::Lost => {
                self.group = GroupSender::default();
                self.members.clear();
            }
        }
        self.awaited.retain(|_, (missing, _)| !missing.is_disjoint(&self.members));
    }
}
