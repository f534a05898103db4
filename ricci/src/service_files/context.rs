//! One service as this node sees it: its declaration, its status, and what ricci remembers about its files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use machine::atomic_files::{FileIdentity, off_loop};
use model::conf::services::service_files::{FileSet, objection};
use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, ServiceStatus};
use node::corosync::addresses::Addresses;
use node::service_files::Result;
use node::service_files::store::Store;
use node::service_files::version::{Tree, Version};

use super::fallback::FailedFiles;
use super::local::edits::Edits;
use super::local::normalize::NodeNames;
use super::local::program_roots::ProgramRoots;
use super::local::programs::ProgramScanner;
use super::local::replica::Replica;
use super::local::scan::Scanner;
use super::reviews::Reviews;
use super::served::LoadedVersion;
use crate::app::App;
use crate::cluster::peers::places;
use crate::control_socket::SocketError;

const STATUS_WAIT: Duration = Duration::from_secs(10);
/// Routine looks at many services share one status.
pub(super) const STATUS_LIFE: Duration = Duration::from_secs(3);
const TEST_WAIT: Duration = Duration::from_secs(70);

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What earlier looks have found. Its lock allows one look or step at a time.
#[derive(Default)]
pub(super) struct ScanHistory {
    /// Only on the owner.
    pub(super) edited: Option<Edits>,
    /// The last version that another node has offered. The store has its contents.
    pub(super) offered: Option<Arc<Version>>,
    /// The files that have failed their test, with the reason and the time.
    pub(super) rejected: Option<(Arc<Tree>, Sentence, Instant)>,
    /// When the proposed paths beside the declared ones were last found equal.
    pub(super) compared: Option<Instant>,
    /// A task is about to declare these paths, with this node as their source.
    pub(super) expected: Option<(FileSet, Instant)>,
    /// A task has chosen this version, and is about to give it to the owner.
    pub(super) chosen: Option<(Arc<Version>, Instant)>,
    /// Only on the owner.
    pub(super) loaded: Option<LoadedVersion>,
    /// Until the service is stable again.
    pub(super) failed: Option<FailedFiles>,
}

/// The paths that are compared although they are not declared.
#[derive(Clone)]
pub(super) struct Proposal {
    pub(super) files: FileSet,
    /// Those of them to which only links lead.
    pub(super) linked: BTreeSet<String>,
    /// Only their programs are compared.
    pub(super) program_roots: ProgramRoots,
    /// The declaration at that time.
    pub(super) declared: FileSet,
    pub(super) at: Instant,
}

/// What lasts between the looks at a service.
#[derive(Default)]
pub(super) struct ServiceCache {
    pub(super) memory: tokio::sync::Mutex<ScanHistory>,
    replica: Mutex<Option<Replica>>,
    /// For paths that are not declared.
    scanner: Mutex<Scanner>,
    pub(super) programs: Mutex<ProgramScanner>,
    pub(super) proposed: Mutex<Option<Proposal>>,
    /// A manager has allowed the members to compare these paths.
    pub(super) reviewed: Mutex<Option<(FileSet, Instant)>>,
    pub(super) reviews: Mutex<Reviews>,
}

/// By the instance of the service.
static KEPT: Mutex<BTreeMap<ServiceName, Arc<ServiceCache>>> = Mutex::new(BTreeMap::new());

/// For a store that was changed while the cluster was stopped.
pub(super) fn drop_cache(instance: &ServiceName) {
    lock(&KEPT).remove(instance);
}

#[derive(Clone)]
pub(super) struct Context {
    pub(super) app: Arc<App>,
    pub(super) conf: Arc<Conf>,
    pub(super) status: Arc<ClusterStatus>,
    pub(super) me: NodeName,
    pub(super) name: ServiceName,
    /// Empty if the service declares none, or does not exist yet.
    pub(super) files: FileSet,
    pub(super) store: Store,
    pub(super) kept: Arc<ServiceCache>,
}

pub(super) fn not_running(app: &App) -> Sentence {
    sentence!("the cluster is not running on {node}", node = app.hostname)
}

pub(super) async fn conf(app: &App) -> Result<Arc<Conf>> {
    static LAST: Mutex<Option<(Option<FileIdentity>, Arc<Conf>)>> = Mutex::new(None);
    let identity = FileIdentity::of(&app.options.conf);
    if let Some((_, conf)) = lock(&LAST).clone().filter(|(read, _)| *read == identity) {
        return Ok(conf);
    }
    let (_, text) = crate::cluster::conf::read(app).await.ok().flatten().ok_or_else(|| not_running(app))?;
    let conf = Arc::new(off_loop(move || model::conf::load_view(&text)).await.ok_or_else(|| not_running(app))?);
    *lock(&LAST) = Some((identity, Arc::clone(&conf)));
    Ok(conf)
}

async fn status(app: &App, life: Duration) -> Result<Arc<ClusterStatus>> {
    static LAST: tokio::sync::Mutex<Option<(Instant, Arc<ClusterStatus>)>> = tokio::sync::Mutex::const_new(None);
    let mut last = LAST.lock().await;
    if let Some((_, status)) = last.clone().filter(|(read, _)| read.elapsed() < life) {
        return Ok(status);
    }
    let Ok(Reply::Status { status }) = app.rgmanager.ask(&SocketRequest::Status, STATUS_WAIT).await else {
        return Err(not_running(app));
    };
    Ok(Arc::clone(&last.insert((Instant::now(), status.into())).1))
}

impl Context {
    /// `life`: how old the status may be.
    pub(super) async fn new(app: &Arc<App>, name: &ServiceName, life: Duration) -> Result<Self> {
        let conf = conf(app).await?;
        let status = status(app, life).await?;
        let me = status.nodes.iter().find(|node| node.local).ok_or_else(|| not_running(app))?.name.clone();
        let name = ServiceName::parse(name.as_str());
        let instance = conf.service(&name).map_or(&name, |service| service.instance());
        let files = conf.service(&name).map(|service| service.files.clone()).unwrap_or_default();
        // A cluster.conf that was written by hand has passed no check.
        if let Some(objection) = files.objection(&conf, &name) {
            return Err(objection);
        }
        let store = Store::new(&app.options.cluster_state_dir, &app.options.socket, instance);
        let kept = Arc::clone(lock(&KEPT).entry(instance.clone()).or_default());
        Ok(Self { app: Arc::clone(app), conf, status, me, name, files, store, kept })
    }

    pub(super) async fn renewed(&self) -> Result<Self> {
        Self::new(&self.app, &self.name, Duration::ZERO).await
    }

    pub(super) fn shown(&self) -> Option<&ServiceStatus> {
        self.status.service(&self.name)
    }

    pub(super) fn owner(&self) -> Option<&NodeName> {
        self.shown()?.owner.as_ref().filter(|_| self.status.quorum.quorate)
    }

    /// Whether the service is starting or stopping on this node.
    pub(super) fn is_changing_here(&self) -> bool {
        self.owner() == Some(&self.me) && self.shown().is_some_and(|service| service.state != ServiceState::Started)
    }

    pub(super) fn is_member(&self, node: &NodeName) -> bool {
        self.status.node(node).is_some_and(|node| node.online && node.configured) && self.conf.node(node).is_some()
    }

    pub(super) fn may_run_on(&self, node: &NodeName) -> bool {
        let both = self.conf.service(&self.name).zip(self.conf.node(node));
        both.is_some_and(|(service, node)| model::placement::is_allowed(&self.conf, service, node.id))
    }

    /// The other members that can run the service.
    pub(super) fn others(&self) -> Vec<&NodeName> {
        let all = self.conf.nodes.iter().map(|node| &node.name);
        all.filter(|node| **node != self.me && self.is_member(node) && self.may_run_on(node)).collect()
    }

    /// Whether the service could declare a path.
    pub(super) fn allows(&self) -> impl Fn(&str) -> bool + Send + use<> {
        let conf = Arc::clone(&self.conf);
        let name = self.name.clone();
        move |path: &str| objection(&conf, &name, path).is_none()
    }

    pub(super) fn own_names(&self) -> BTreeSet<String> {
        super::local::own_names(&self.conf)
    }

    /// `theirs`: the `own_names` of another node. An address that both have, as that of Docker's bridge, names neither.
    pub(super) fn node_names(&self, theirs: &BTreeSet<String>) -> NodeNames {
        let names = self.conf.nodes.iter().map(|node| node.name.to_string());
        // With the addresses of third nodes, all standbys judge a file alike.
        let known = Addresses::read(&places(&self.app).corosync_dir);
        let addresses = names.clone().filter_map(|name| known.of(&name)).filter(|address| !address.is_loopback());
        NodeNames::new(names.chain(addresses.map(|address| address.to_string())).chain(&self.own_names() ^ theirs))
    }

    pub(super) async fn replica<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Replica, &Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let ctx = self.clone();
        off_loop(move || match &mut *lock(&ctx.kept.replica) {
            Some(replica) => work(replica, &ctx),
            closed => work(closed.insert(Replica::open(ctx.store.clone(), ctx.me.clone())?), &ctx),
        })
        .await
    }

    /// Scans paths that need not be declared.
    pub(super) async fn scanned<T: Send + 'static>(
        &self,
        files: &FileSet,
        work: impl FnOnce(&Scanner, Arc<Tree>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        if let Some(objection) = files.objection(&self.conf, &self.name) {
            return Err(objection);
        }
        let kept = Arc::clone(&self.kept);
        let files = files.clone();
        off_loop(move || {
            let mut scanner = lock(&kept.scanner);
            let tree = scanner.scan(&files)?;
            work(&scanner, tree)
        })
        .await
    }

    /// What would keep the service from starting here.
    pub(super) async fn test(&self) -> Result<Vec<Text>> {
        match self.app.rgmanager.ask(&SocketRequest::TestFiles { service: self.name.clone() }, TEST_WAIT).await {
            Ok(Reply::Failures { failures: Some(failures) }) => Ok(failures),
            Err(SocketError::Told(what)) => {
                Err(sentence!("the test of the synchronized files did not check {what}", what))
            }
            _ => Err(sentence!("the test of the synchronized files returned no result")),
        }
    }
}
