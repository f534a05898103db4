//! The copies of replicated databases on this node: carries out the engine's jobs, and reports what the copies do.
//!
//! Each database has one task, a `CopyWorker`, which works through the `server` trait of its kind. `store` writes the
//! rosters. Nothing here decides which copy is the primary, and no server is started or promoted without a job.

mod disk;
mod folder;
mod lags;
mod mariadb;
pub(crate) mod poolers;
mod postgresql;
mod redis;
mod replay_progress;
mod reporter;
mod restarts;
mod server;
mod settings_history;
mod store;
mod switchover;
mod tablespaces;
mod unit;
pub(crate) mod versions;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::Event;
use engine::database::{FirstData, Job, JobId, Role, SavedRoster};
use model::conf::services::databases::{Database, DatabaseKind};
use model::status::ClusterStatus;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

pub(crate) use self::mariadb::OptionFiles;
pub use self::postgresql::{BackupRequest, BackupWork, reindex};
use self::reporter::Reporter;
use self::server::{DriverEnvironment, Server};
use self::settings_history::SettingsHistory;
use self::store::{Store, StoredDatabase};
use self::worker::{CopyWorker, WorkerCommand};
use crate::options::Options;

/// Reads a text as what database servers and their tools print. Only for tests with damaged text.
pub(crate) fn read_output(text: &str) {
    mariadb::read_output(text);
    postgresql::read_output(text);
    redis::read_output(text);
}

/// The main loop's handle to all copies.
pub(crate) struct Databases {
    surroundings: DriverEnvironment,
    store: Store,
    copies: BTreeMap<String, WorkerHandle>,
    /// Workers that are releasing their database. A new worker of the same name waits for its predecessor.
    leaving: BTreeMap<String, JoinHandle<()>>,
    wake: Arc<Notify>,
}

struct WorkerHandle {
    kind: DatabaseKind,
    orders: watch::Sender<WorkerCommand>,
    reporter: Reporter,
    task: JoinHandle<()>,
}

impl Databases {
    pub(crate) fn new(options: &Options, poolers: poolers::Pauser) -> Self {
        let wake = Arc::new(Notify::new());
        Self {
            surroundings: DriverEnvironment {
                secrets: options.places.secrets.clone(),
                corosync_dir: options.paths.corosync_dir().to_owned(),
                statuses: watch::Sender::default(),
                poolers,
            },
            store: Store::start(options.paths.intents.with_file_name("databases"), Arc::clone(&wake)),
            copies: BTreeMap::new(),
            leaving: BTreeMap::new(),
            wake,
        }
    }

    /// The saved rosters and the servers that still run, as the engine's first events.
    pub(crate) fn load(&mut self) -> Vec<Event> {
        let rosters = self.store.load().into_iter().map(|(database, saved)| Event::RosterLoaded { database, saved });
        let running = self.store.databases().filter(|database| unit::exists(&unit::name(database)));
        rosters.chain(running.map(|database| Event::ServerFound { database: database.name.clone() })).collect()
    }

    /// Returns when `events` may have something.
    pub(crate) async fn changed(&self) {
        self.wake.notified().await;
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        let observed = self.copies.iter().filter_map(|(name, copy)| {
            let (job, observation) = copy.reporter.take()?;
            Some(Event::DatabaseObserved { database: name.clone(), job, observation })
        });
        self.store.answers().into_iter().chain(observed).collect()
    }

    /// Lets the copies on this node read what the others report.
    pub(crate) fn follow_status(&self, status: &ClusterStatus) {
        let databases = status.services.iter().filter_map(|service| service.database.as_deref());
        let own = databases.filter(|database| self.copies.contains_key(&database.name));
        self.surroundings.statuses.send_replace(own.cloned().collect());
    }

    pub(crate) fn save(&self, database: String, saved: SavedRoster) {
        self.store.save(database, saved);
    }

    pub(crate) fn run(&mut self, id: JobId, job: Box<Job>) {
        tracing::debug!("database {}: job {} in term {}: {:?}", job.database.name, id.0, job.term, job.role);
        self.store.remember(&job);
        self.order(&job.database.clone(), WorkerCommand::Work(id, job));
    }

    pub(crate) fn release(&mut self, name: &str, was_primary: bool) {
        if let Some(StoredDatabase { database, node }) = self.store.forget(name) {
            let job = Job {
                database,
                node,
                copies: BTreeMap::new(),
                lineage: 0,
                term: 0,
                role: Role::Stop,
                first_data: FirstData::Any,
                refused_settings: BTreeMap::new(),
                has_older_primary: false,
                switchover: None,
            };
            self.order(&job.database.clone(), WorkerCommand::Release { job: Box::new(job), was_primary });
        }
        self.dismiss(name);
    }

    fn dismiss(&mut self, name: &str) {
        self.leaving.retain(|_, task| !task.is_finished());
        self.leaving.extend(self.copies.remove(name).map(|copy| (name.to_owned(), copy.task)));
    }

    fn order(&mut self, database: &Database, order: WorkerCommand) {
        if let Some(copy) = self.copies.get(&database.name).filter(|copy| copy.kind == database.kind) {
            copy.orders.send_replace(order);
            return;
        }
        self.dismiss(&database.name);
        let (orders, received) = watch::channel(order);
        let reporter = Reporter::new(Arc::clone(&self.wake));
        let task = match database.kind {
            DatabaseKind::Postgresql => self.keep(database, postgresql::Postgresql::default(), &reporter, received),
            DatabaseKind::Mariadb => self.keep(database, mariadb::Mariadb::default(), &reporter, received),
            DatabaseKind::Redis | DatabaseKind::Valkey => {
                self.keep(database, redis::Redis::default(), &reporter, received)
            }
        };
        self.copies.insert(database.name.clone(), WorkerHandle { kind: database.kind, orders, reporter, task });
    }

    fn keep(
        &mut self,
        database: &Database,
        server: impl Server,
        reporter: &Reporter,
        orders: watch::Receiver<WorkerCommand>,
    ) -> JoinHandle<()> {
        let reporter = reporter.clone();
        let surroundings = self.surroundings.clone();
        let history = self.store.settings_file(&database.name);
        let predecessor = self.leaving.remove(&database.name);
        tokio::spawn(async move {
            if let Some(predecessor) = predecessor {
                // It logs its own errors.
                let _ = predecessor.await;
            }
            CopyWorker::new(server, reporter, surroundings, SettingsHistory::load(history)).run(orders).await;
        })
    }
}

/// The error is a text for the administrator.
type DriverResult<T> = Result<T, String>;
