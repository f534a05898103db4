//! The driver's part in the files that follow a service. A planned stop waits until the standbys have them, while
//! clients are still served. A start first undoes an unfinished copy; after a failed one, ricci can go back to an
//! earlier version. ricci has the files tested here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use engine::{Event, Operation, Run, RunId};
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::sentence::Sentence;
use model::status::{ClusterStatus, Reason};
use node::service_files::messages::ScanTrigger;
use node::service_files::store::Store;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{BackgroundResult, Driver};
use crate::control::socket::FileTestResult;
use crate::readiness::trials::{Role, ServiceNeeds, Trial};
use crate::resources::run::{OCF_ERR_GENERIC, RunResult};
use crate::service_files::failed_starts::ServerStarts;
use crate::service_files::watch::FileWatch;

pub(super) struct ServiceFiles {
    pub(super) watch: FileWatch,
    declared: BTreeSet<ServiceName>,
    /// Those of them that last ran here, and passed their client checks.
    served: BTreeSet<ServiceName>,
    /// The services whose runs wait.
    held: BTreeMap<ServiceName, CancellationToken>,
    /// The runs that have waited.
    released: BTreeSet<RunId>,
    /// Ends the tests of a service, which could keep its file system busy.
    tests: BTreeMap<ServiceName, CancellationToken>,
    starts: ServerStarts,
    /// The services whose last start here has failed, each with the task that reports it to ricci.
    failed: BTreeMap<ServiceName, JoinHandle<()>>,
}

impl ServiceFiles {
    pub(super) fn new(watch: FileWatch) -> Self {
        let (declared, served, held, released, tests, starts, failed) = Default::default();
        Self { watch, declared, served, held, released, tests, starts, failed }
    }

    pub(super) fn follow(&mut self, conf: &Conf) {
        self.declared = conf.services.iter().filter(|it| !it.files.is_empty()).map(|it| it.name.clone()).collect();
        self.served.retain(|name| self.declared.contains(name));
        self.failed.retain(|name, _| self.declared.contains(name));
        self.watch.follow(conf);
    }

    pub(super) fn follow_status(&mut self, status: &ClusterStatus) {
        let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
        for service in self.declared.iter().filter_map(|name| status.service(name)) {
            if service.is_served() && service.owner.as_ref() == local {
                self.served.insert(service.name.clone());
            } else if service.state != ServiceState::Stopping {
                self.served.remove(&service.name);
            }
        }
        self.held.iter().filter(|(name, _)| !stops_as_planned(status, name)).for_each(|(_, wait)| wait.cancel());
    }
}

/// A restart is the first real test of an edit, so it must not hand the edit to the standbys first.
fn stops_as_planned(status: &ClusterStatus, name: &ServiceName) -> bool {
    let is_planned = |reason: &Reason| match reason {
        Reason::Requested { verb, .. } => verb != "restart",
        Reason::OwnerLeft { .. } | Reason::Standby { .. } | Reason::HomeAgain { .. } => true,
        Reason::BetterNode { targets, .. } => targets.is_none(),
        _ => false,
    };
    status.quorum.quorate
        && status.waits_for_fencing_of.is_empty()
        && status
            .service(name)
            .is_some_and(|service| service.state == ServiceState::Stopping && is_planned(&service.reason))
}

fn note_start(store: &Store, name: &ServiceName) {
    if let Err(error) = store.note_start() {
        tracing::warn!("cannot note the start of {name} in /run: {error}");
    }
}

impl Driver {
    /// Whether a run must wait for `release_for_files`.
    pub(super) fn waits_for_files(&mut self, id: RunId, run: &Run) -> bool {
        let name = &run.service;
        let is_released = self.files.released.remove(&id);
        if run.operation == Operation::Monitor || !self.files.declared.contains(name) {
            return false;
        }
        self.files.starts.note_run(name, &run.resource, run.operation);
        if is_released {
            return false;
        }
        if self.files.held.contains_key(name) {
            return true;
        }
        self.end_tests(name);
        let is_start = run.operation == Operation::Start;
        // ricci must not read the new mark of a start together with the former owner.
        if is_start || self.files.served.contains(name) {
            self.publish();
        }
        let is_move =
            !is_start && stops_as_planned(&self.clients.feed.status(), name) && self.files.served.remove(name);
        if !is_start && !is_move {
            return false;
        }
        let store = self.file_store(&run.instance);
        let failure = if is_start && self.is_owner_of(name) { self.files.failed.remove(name) } else { None };
        if is_start && failure.is_none() {
            note_start(&store, name);
        }
        let wait = self.files.held.entry(name.clone()).or_default().clone();
        let done = self.beside.clone();
        let watch = self.files.watch.clone();
        let name = name.clone();
        self.tasks.spawn(async move {
            let mut fault = None;
            if let Some(report) = failure {
                drop(report.await);
                note_start(&store, &name);
                watch.clone().choose_files(name.clone(), ScanTrigger::Retry { mark: store.last_start() }).await;
                // A ricci that is late must change nothing.
                note_start(&store, &name);
            }
            if is_start {
                fault = Box::pin(store.undo()).await.err();
            } else {
                wait.run_until_cancelled(watch.before_move(name.clone())).await;
            }
            let _ = done.send(BackgroundResult::FilesReady(name, fault)).await;
        });
        true
    }

    pub(super) fn report_failed_start(&mut self, result: &RunResult) {
        let name = &result.service;
        if !self.files.starts.is_failed_start(result, Instant::now()) || !self.is_owner_of(name) {
            return;
        }
        let Some(service) = self.conf.model.as_ref().and_then(|conf| conf.service(name)) else { return };
        let mark = self.file_store(service.instance()).last_start();
        let has_checks = self.clients.feed.status().service(name).is_some_and(|shown| !shown.checks.is_empty());
        let had_served = has_checks && result.operation == Operation::Monitor && self.files.served.contains(name);
        let report = self.files.watch.clone().choose_files(name.clone(), ScanTrigger::FailedStart { mark, had_served });
        self.files.failed.insert(name.clone(), tokio::spawn(report));
    }

    fn file_store(&self, instance: &ServiceName) -> Store {
        Store::new(&self.options.paths.versions.with_file_name(""), &self.options.socket, instance)
    }

    fn is_owner_of(&self, name: &ServiceName) -> bool {
        let me = self.name_of(self.replication.me);
        self.clients.feed.status().service(name).is_some_and(|shown| shown.owner == Some(me))
    }

    fn end_tests(&mut self, name: &ServiceName) {
        self.files.tests.remove(name).iter().for_each(CancellationToken::cancel);
    }

    /// `fault`: why the files are still a mix of two versions.
    pub(super) fn release_for_files(&mut self, name: &ServiceName, fault: Option<&Sentence>) {
        self.files.held.remove(name);
        self.end_tests(name);
        let waiting: Vec<_> = self.agents.untimed.extract_if(.., |(_, run)| run.service == *name).collect();
        for (id, run) in waiting {
            if let Some(fault) = fault.filter(|_| run.operation == Operation::Start) {
                let output =
                    model::status::with_cause("", &format!("cannot undo a partial copy of its files: {fault}"));
                self.happen(Event::RunFinished { id, code: Some(OCF_ERR_GENERIC), output });
            } else {
                self.files.released.insert(id);
                self.run_agent(id, run);
            }
        }
    }

    /// Answers what would keep the service from starting with the files that are here now.
    pub(super) fn test_files(&mut self, name: &ServiceName, reply: oneshot::Sender<FileTestResult>) {
        let Some((conf, service)) = self.conf.model.as_ref().and_then(|conf| Some((conf, conf.service(name)?))) else {
            return drop(reply.send(Err(None)));
        };
        let is_owner = self.is_owner_of(name);
        let trial = Trial {
            is_of_edit: true,
            service: service.clone(),
            conf: Arc::clone(conf),
            role: if is_owner { Role::Owner(Vec::new()) } else { Role::Standby(ServiceNeeds::default()) },
            started: self.clients.feed.status().service(name).and_then(|shown| shown.last_transition),
            earlier: None,
            runs: self.agents.runs.clone(),
            times: self.agents.times.clone(),
            places: self.options.places.clone(),
            cgroups: self.options.cgroups.clone().ok(),
        };
        let abort = self.files.tests.entry(name.clone()).or_default().clone();
        self.tasks.spawn(async move {
            let ended = abort.run_until_cancelled(Box::pin(trial.run())).await;
            let result = ended.ok_or(None).and_then(|outcome| match outcome.omission() {
                Some(omission) => Err(Some(omission.clone())),
                None => Ok(outcome.failures()),
            });
            drop(reply.send(result));
        });
    }
}
