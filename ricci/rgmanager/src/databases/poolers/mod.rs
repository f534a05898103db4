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

use self::console::{Console, ConsoleError};
use crate::alarms::{AlarmReport, AlarmSource};
use crate::membership::side_group::{self, GroupEvent, GroupSender};

const GROUP: &str = "rgmanager-poolers";
/// A PgBouncer that takes longer to log in is left out. Clients are served meanwhile.
const LOGIN_WAIT: Duration = Duration::from_secs(3);
/// For the answer to `PAUSE`, which comes when the open transactions have ended. The drain waits for longer ones.
const PAUSE_WAIT: Duration = Duration::from_millis(50);
/// For the other members to report a step, beyond its own limit.
const MEMBERS_WAIT: Duration = Duration::from_millis(500);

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

/// Nothing is paused until all logins have ended, so no client waits for a pooler that does not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Step {
    LogIn,
    Pause,
}

/// A step for the poolers of a database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Order {
    database: String,
    step: Step,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Message {
    Do(Order),
    Done(Order),
}

/// The driver's handle.
pub(crate) struct Poolers {
    databases: watch::Sender<PooledDatabases>,
    pauser: Pauser,
    /// Those of the task.
    consoles: watch::Receiver<Vec<Console>>,
}

/// The handle of a database's worker.
#[derive(Debug, Clone)]
pub(crate) struct Pauser(mpsc::Sender<(Order, oneshot::Sender<()>)>);

impl Pauser {
    /// Returns when the poolers that can be reached pass no new transactions on.
    pub(super) async fn pause(&self, database: &str) {
        for (step, limit) in [(Step::LogIn, LOGIN_WAIT), (Step::Pause, PAUSE_WAIT)] {
            let (done, ended) = oneshot::channel();
            if self.0.try_send((Order { database: database.to_owned(), step }, done)).is_ok() {
                // The task drops the sender when it is done.
                let _ = timeout(limit + MEMBERS_WAIT, ended).await;
            }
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
            all_consoles: watch::Sender::default(),
        };
        let consoles = worker.all_consoles.subscribe();
        let task = async move {
            Box::pin(worker.run(received, requests, alarms)).await;
        };
        (Self { databases, pauser: Pauser(pauser), consoles }, task)
    }

    pub(crate) fn pauser(&self) -> Pauser {
        self.pauser.clone()
    }

    /// Resumes what this node has paused, because no other node reaches its `localhost`.
    pub(crate) async fn before_exit(&self) {
        let paused = Vec::from_iter(self.consoles.borrow().iter().filter(|it| it.has_paused()).cloned());
        join_all(Vec::from_iter(paused.into_iter().map(resumption::before_exit))).await;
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
    /// A task returns the order of another member that it has carried out.
    tasks: JoinSet<Option<Order>>,
    group: GroupSender<Message>,
    members: BTreeSet<NodeId>,
    /// The steps that this node has asked for: the members that have not answered. Dropping the sender ends the wait.
    awaited: BTreeMap<Order, (BTreeSet<NodeId>, Arc<oneshot::Sender<()>>)>,
    /// The current alarms of each database.
    faults: watch::Sender<BTreeMap<String, Vec<Alarm>>>,
    all_consoles: watch::Sender<Vec<Console>>,
}

/// Leaves out the poolers that cannot be reached.
async fn carry_out(step: Step, consoles: Vec<Console>) {
    let one = async |console: &Console| {
        let result = match step {
            Step::LogIn => timeout(LOGIN_WAIT, console.prepare_pause()).await.unwrap_or(Err(ConsoleError::silent())),
            Step::Pause => timeout(PAUSE_WAIT, console.pause()).await.unwrap_or(Ok(())),
        };
        result.unwrap_or_else(|why| tracing::warn!("cannot pause the PgBouncer {}: {why}", console.pooler));
    };
    join_all(Vec::from_iter(consoles.iter().map(one))).await;
}

impl Worker {
    async fn run(
        mut self,
        mut databases: watch::Receiver<PooledDatabases>,
        mut requests: mpsc::Receiver<(Order, oneshot::Sender<()>)>,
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
                            None
                        });
                    }
                    self.follow(all);
                }
                Some((order, done)) = requests.recv() => self.begin(order, done),
                Some(event) = events.recv() => self.take_event(event),
                Some(ended) = self.tasks.join_next() => {
                    if let Ok(Some(order)) = ended {
                        self.group.send(&Message::Done(order));
                    }
                }
                Ok(()) = faults.changed() => {
                    let all = faults.borrow_and_update().values().flatten().cloned().collect();
                    alarms.send(AlarmReport::Found(AlarmSource::Poolers, all)).await.ok()?;
                }
            }
        }
    }

    fn follow(&mut self, all: PooledDatabases) {
        for (name, removed) in Vec::from_iter(self.databases.extract_if(.., |name, _| !all.contains_key(name))) {
            self.retire(&name, removed);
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
            let faults = self.faults.clone();
            let key = name.clone();
            let report = move |alarms| faults.send_modify(|all| drop(all.insert(key.clone(), alarms)));
            let task = Box::pin(resumption::run(pooled.clone(), consoles.clone(), self.clock, report));
            let resumption = self.tasks.spawn(async {
                task.await;
                None
            });
            if let Some(earlier) =
                self.databases.insert(name.clone(), FollowedDatabase { pooled, consoles, resumption })
            {
                self.retire(&name, earlier);
            }
        }
        self.all_consoles.send_replace(self.databases.values().flat_map(|it| it.consoles.clone()).collect());
    }

    fn consoles(&self, database: &str, is_on_each_node: bool) -> Vec<Console> {
        let all = self.databases.get(database).into_iter().flat_map(|it| &it.consoles);
        all.filter(|it| it.pooler.is_on_each_node() == is_on_each_node).cloned().collect()
    }

    fn begin(&mut self, order: Order, done: oneshot::Sender<()>) {
        let done = Arc::new(done);
        let work = Box::pin(carry_out(order.step, self.consoles(&order.database, false)));
        if !self.consoles(&order.database, true).is_empty() && !self.members.is_empty() {
            self.awaited.insert(order.clone(), (self.members.clone(), Arc::clone(&done)));
            self.group.send(&Message::Do(order));
        }
        self.tasks.spawn(async move {
            work.await;
            drop(done);
            None
        });
    }

    /// Ends the task of an earlier state. A pooler that has left the configuration may still be paused.
    fn retire(&mut self, name: &str, earlier: FollowedDatabase) {
        earlier.resumption.abort();
        let present = self.databases.get(name).map_or(&[][..], |it| &it.consoles);
        for console in earlier.consoles.into_iter().filter(|old| present.iter().all(|it| !it.has_entries_of(old))) {
            self.tasks.spawn(Box::pin(async move {
                resumption::release(&console).await;
                None
            }));
        }
    }

    fn take_event(&mut self, event: GroupEvent<Message>) {
        match event {
            GroupEvent::Joined(sender) => self.group = sender,
            GroupEvent::Members { members, .. } => self.members = members.iter().map(|it| it.node).collect(),
            GroupEvent::Message { message: Message::Do(order), .. } => {
                let work = Box::pin(carry_out(order.step, self.consoles(&order.database, true)));
                self.tasks.spawn(async move {
                    work.await;
                    Some(order)
                });
            }
            GroupEvent::Message { from, message: Message::Done(order), .. } => {
                self.awaited.entry(order).and_modify(|(missing, _)| _ = missing.remove(&from.node));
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
