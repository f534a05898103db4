//! luci's cached copy of each cluster's state. One watcher per cluster reads the status stream of any responding
//! member, and separately polls each node's ricci at a slow rate. Pages and live updates read the cache and never wait
//! for a node. The last known state is stored with its age for the next start of luci.

mod agents;
mod commands;
mod follow;
mod reports;
mod secrets;
mod unused;
mod usage;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use management::health::{Health, Observation, Records, Ricci, TaskActivity, UnreachableCause, health};
use management::wire::api::NodeReport;
use model::ids::NodeName;
use model::status::ClusterStatus;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::ids::ClusterId;
use crate::repo::Repo;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::ricci_client::RicciClients;
use crate::spawn::Background;

pub use usage::Sample;

/// The cached state of a cluster and its age.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub status: Option<Arc<ClusterStatus>>,
    /// When a member last confirmed the status.
    pub status_at: Option<i64>,
    pub link: StreamState,
    /// Shared, because every page takes a copy of all this.
    pub nodes: Arc<BTreeMap<NodeName, NodeObservation>>,
    /// The stored inputs of the cluster's health.
    pub records: Arc<Records>,
    /// Incremented on every change that affects a page of this cluster.
    pub revision: u64,
}

/// The state of the status stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamState {
    /// A member is sending updates.
    Live { from: NodeName },
    /// Every node reported that the cluster is not running; the status is outdated.
    NotRunning { since: i64 },
    /// No member is sending updates; the status is the last known one.
    Lost { since: i64, why: String },
}

/// The last report of a node's ricci.
#[derive(Debug, Clone, Default)]
pub struct NodeObservation {
    pub paired: bool,
    pub report: Option<NodeReport>,
    pub report_at: Option<i64>,
    pub silent_since: Option<i64>,
    pub silent_why: Option<String>,
    /// The last poll failed for a certificate.
    pub needs_pairing: bool,
    /// `None` before the first poll, and while ricci does not respond.
    pub usage: Option<Sample>,
    /// When a user asked for a reboot, until the node reports a new boot.
    pub reboot_ordered_at: Option<i64>,
    /// That reboot has happened, and the cluster software is about to start.
    pub is_booting_on_order: bool,
}

impl NodeObservation {
    fn of(node: &Node) -> Self {
        Self {
            paired: node.paired_at.is_some(),
            report: node.report.clone(),
            report_at: node.report_at,
            silent_since: node.silent_since,
            silent_why: node.silent_why.clone(),
            needs_pairing: false,
            usage: None,
            reboot_ordered_at: None,
            is_booting_on_order: false,
        }
    }
}

/// The cluster software of a node has joined within this time after its boot, unless something is wrong.
const BOOT_S: u64 = 60;
/// A server with much memory needs several minutes to reboot.
const REBOOT_MS: i64 = 10 * 60_000;

impl NodeObservation {
    fn is_booting(&self, now: i64) -> bool {
        let Some((report, at)) = self.report.as_ref().zip(self.report_at) else { return false };
        let uptime_s = report.uptime_s + (now - at).unsigned_abs() / 1000;
        self.silent_since.is_none() && report.rgmanager.enabled_at_boot && uptime_s < BOOT_S
    }
}

impl Snapshot {
    /// The problems of the cluster.
    pub fn health(&self) -> Health {
        let health = self.health_without_work();
        match &self.records.work.clone().or_else(|| TaskActivity::of_marks(self.live()?)) {
            Some(work) => health.during(work),
            None => health,
        }
    }

    /// The problems as a task must see them: its own work excuses none.
    pub fn health_without_work(&self) -> Health {
        let observation = match (&self.link, self.status.as_deref()) {
            (StreamState::Live { .. }, Some(status)) => Observation::Live(status),
            (StreamState::Live { .. }, None) => Observation::Unknown {
                since: clock::time(self.status_at.unwrap_or_default()),
                why: "Waiting for the first status report.".into(),
            },
            (StreamState::NotRunning { since }, _) => Observation::Stopped { since: clock::time(*since) },
            (StreamState::Lost { since, why }, _) => {
                Observation::Unknown { since: clock::time(*since), why: why.clone().into() }
            }
        };
        let paired = self.nodes.iter().filter(|(node, seen)| seen.paired && !self.is_outdated(node, seen));
        let riccis = paired.map(|(node, seen)| {
            let why = || seen.silent_why.clone().unwrap_or_default().into();
            Ricci {
                node,
                failure: seen.silent_since.map(|since| (clock::time(since), why())),
                silence: self.silence(node),
                is_booting: seen.is_booting(clock::now_ms()),
                is_rebooting: seen.reboot_ordered_at.is_some_and(|at| clock::now_ms() - at < REBOOT_MS),
            }
        });
        health(&observation, &riccis.collect::<Vec<_>>(), &self.records, clock::time(clock::now_ms()))
    }

    /// How the ricci of a node fails, if it does.
    pub fn silence(&self, node: &NodeName) -> UnreachableCause {
        match self.nodes.get(node) {
            Some(seen) if seen.needs_pairing => UnreachableCause::Unpaired,
            _ if self.is_unreachable(node) => UnreachableCause::Unreachable,
            _ => UnreachableCause::Refused,
        }
    }

    /// Whether a node may have failed although the cluster has not noticed yet. A refusal comes from a running machine.
    pub fn is_unreachable(&self, node: &NodeName) -> bool {
        let why = self.nodes.get(node).and_then(|seen| seen.silent_why.as_ref());
        why.is_some_and(|why| why.contains("timeout") || why.contains("route"))
    }

    /// Whether the last answer of a node's ricci is from before the node was fenced.
    fn is_outdated(&self, name: &NodeName, seen: &NodeObservation) -> bool {
        let node = self.live().and_then(|status| status.node(name)).filter(|node| !node.online);
        let fenced = node.and_then(|node| node.last_fenced.as_ref());
        fenced.is_some_and(|fenced| seen.report_at < Some(clock::ms(fenced.at)))
    }

    /// The status, if a member is currently reporting it.
    pub fn live(&self) -> Option<&ClusterStatus> {
        match self.link {
            StreamState::Live { .. } => self.status.as_deref(),
            StreamState::NotRunning { .. } | StreamState::Lost { .. } => None,
        }
    }
}

/// One cluster's watcher.
#[derive(Debug)]
pub(crate) struct Watcher {
    pub(crate) cluster: ClusterId,
    pub(crate) repo: Repo,
    pub(crate) clients: RicciClients,
    pub(crate) snapshot: watch::Sender<Snapshot>,
    /// Triggers an immediate poll after nodes were added or a cluster was started.
    pub(crate) nudge: Notify,
    pub(crate) stop: CancellationToken,
    any: watch::Sender<u64>,
}

impl Watcher {
    /// Updates the snapshot and notifies subscribers.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Snapshot)) {
        self.snapshot.send_modify(|snapshot| {
            change(snapshot);
            snapshot.revision += 1;
        });
        self.any.send_modify(|count| *count += 1);
    }
}

/// All watchers.
#[derive(Debug, Clone)]
pub struct Watchers {
    repo: Repo,
    clients: RicciClients,
    background: Background,
    running: Arc<Mutex<HashMap<ClusterId, Arc<Watcher>>>>,
    any: watch::Sender<u64>,
    rights: watch::Sender<u64>,
}

impl Watchers {
    pub fn new(repo: Repo, clients: RicciClients, background: Background) -> Self {
        Self {
            repo,
            clients,
            background,
            running: Arc::default(),
            any: watch::Sender::new(0),
            rights: watch::Sender::new(0),
        }
    }

    /// Starts watching a cluster; does nothing if it is already watched.
    pub async fn start(&self, cluster: ClusterId) -> Result<(), crate::repo::RepoError> {
        let stored = self.repo.stored_status(cluster).await?;
        let nodes = self.repo.nodes_of(cluster).await?;
        let snapshot = Snapshot {
            status_at: stored.as_ref().map(|stored| stored.at),
            link: StreamState::Lost {
                since: stored.as_ref().map_or_else(clock::now_ms, |stored| stored.at),
                why: "luci has just started and no node has responded yet".into(),
            },
            nodes: Arc::new(nodes.iter().map(|node| (node.name.clone(), NodeObservation::of(node))).collect()),
            status: stored.as_ref().map(|stored| Arc::new(stored.status.clone())),
            records: Arc::default(),
            revision: 0,
        };
        let watcher = Arc::new(Watcher {
            cluster,
            repo: self.repo.clone(),
            clients: self.clients.clone(),
            snapshot: watch::Sender::new(snapshot),
            nudge: Notify::new(),
            stop: CancellationToken::new(),
            any: self.any.clone(),
        });
        if !self.insert(cluster, &watcher) {
            return Ok(());
        }
        self.background.spawn_until("follow", &watcher.stop, follow::run(Arc::clone(&watcher)));
        self.background.spawn_until("reports", &watcher.stop, reports::run(Arc::clone(&watcher)));
        self.background.spawn_until("secrets", &watcher.stop, secrets::run(Arc::clone(&watcher)));
        self.background.spawn_until("unused-secrets", &watcher.stop, unused::run(Arc::clone(&watcher)));
        self.background.spawn_until("commands", &watcher.stop, commands::run(Arc::clone(&watcher)));
        self.background.spawn_until("agents", &watcher.stop, agents::run(Arc::clone(&watcher)));
        Ok(())
    }

    fn insert(&self, cluster: ClusterId, watcher: &Arc<Watcher>) -> bool {
        let mut running = self.lock();
        if running.contains_key(&cluster) {
            return false;
        }
        running.insert(cluster, Arc::clone(watcher));
        true
    }

    /// Stops watching.
    pub fn stop(&self, cluster: ClusterId) {
        if let Some(watcher) = self.lock().remove(&cluster) {
            watcher.stop.cancel();
        }
        self.any.send_modify(|count| *count += 1);
    }

    /// How many clusters are watched.
    pub(crate) fn count(&self) -> usize {
        self.lock().len()
    }

    /// The cached state of a cluster; `None` if it is not watched.
    pub fn snapshot(&self, cluster: ClusterId) -> Option<Snapshot> {
        self.lock().get(&cluster).map(|watcher| watcher.snapshot.borrow().clone())
    }

    /// The cached state of a cluster; empty if it is not watched yet.
    pub fn snapshot_or_unknown(&self, cluster: &Cluster) -> Snapshot {
        self.snapshot(cluster.id).unwrap_or_else(|| Snapshot {
            status: None,
            status_at: None,
            link: StreamState::Lost { since: cluster.created_at, why: "monitoring has just started".into() },
            nodes: Arc::default(),
            records: Arc::default(),
            revision: 0,
        })
    }

    /// Replaces the stored inputs of a cluster's health, if they have changed.
    pub(crate) fn set_records(&self, cluster: ClusterId, records: Arc<Records>) {
        let watcher = self.lock().get(&cluster).cloned();
        if let Some(watcher) = watcher.filter(|watcher| watcher.snapshot.borrow().records != records) {
            watcher.update(|snapshot| snapshot.records = records);
        }
    }

    /// Notes that a node has accepted the order to reboot.
    pub(crate) fn note_reboot(&self, cluster: ClusterId, node: &Node) {
        let watcher = self.lock().get(&cluster).cloned();
        if let Some(watcher) = watcher {
            reports::set(&watcher, node, true, |seen| seen.reboot_ordered_at = Some(clock::now_ms()));
        }
    }

    /// Subscribes to changes of one cluster.
    pub fn subscribe(&self, cluster: ClusterId) -> Option<watch::Receiver<Snapshot>> {
        self.lock().get(&cluster).map(|watcher| watcher.snapshot.subscribe())
    }

    /// Subscribes to all changes.
    pub fn subscribe_any(&self) -> watch::Receiver<u64> {
        self.any.subscribe()
    }

    /// Subscribes to changes of sessions, tokens and roles.
    pub fn subscribe_rights(&self) -> watch::Receiver<u64> {
        self.rights.subscribe()
    }

    /// Signals a change of sessions, tokens or roles, so that open pages recheck access.
    pub fn touch_rights(&self) {
        self.rights.send_modify(|count| *count += 1);
        self.any.send_modify(|count| *count += 1);
    }

    /// Signals another change that affects this cluster's pages: a request, task or version.
    pub fn touch(&self, cluster: Option<ClusterId>) {
        let watcher = cluster.and_then(|cluster| self.lock().get(&cluster).cloned());
        match watcher {
            Some(watcher) => watcher.update(|_| {}),
            None => self.touch_rights(),
        }
    }

    /// Polls immediately, after nodes of the cluster were added, paired, started or removed.
    pub fn nudge(&self, cluster: ClusterId) {
        if let Some(watcher) = self.lock().get(&cluster) {
            watcher.nudge.notify_waiters();
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<ClusterId, Arc<Watcher>>> {
        self.running.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}
