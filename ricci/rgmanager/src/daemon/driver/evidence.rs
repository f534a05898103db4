//! How the driver collects evidence: it repeats the engine's prediction, runs the trials that are due, and exchanges the
//! results in a corosync group of their own. Nothing runs during a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{FailoverPrediction, SilentMethods};
use machine::{systemd, ticks};
use management::health::diagnosis::facts::NodeFacts;
use model::conf::types::Conf;
use model::ids::{BootId, NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence::Text;
use model::status::task_marks::TaskMark;
use model::status::{CheckCode, ClusterStatus, FenceEvidence, Hazard, NodeInterruption, Phase, Prober};
use node::hazards;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::planned_moves::WaitingClient;
use super::{BackgroundResult, Driver};
use crate::membership::last_alive::{self, AliveRecord};
use crate::membership::side_group::{self, GroupEvent, GroupSender};
use crate::readiness::evidence::{EvidenceLedger, TrialReport};
use crate::readiness::failed_runs;
use crate::readiness::last_served::{self, LastServedTimes};
use crate::readiness::trials::{Trial, TrialCheck};

const GROUP: &str = "rgmanager-evidence";
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often the status is made again for the age of its evidence, and while a limit is running out.
const REFRESH: Duration = Duration::from_secs(60);
const REFRESH_WAITING: Duration = Duration::from_secs(5);
/// The next prediction waits this many times as long as the last one took, up to `REFRESH`.
const PAUSE_PER_COST: u32 = 20;
/// First and unchanged results of trials reach the status after so many times the wait of other changes. That matters
/// only with hundreds of services, where a status is expensive and the first trials take a while.
const GATHERING_OF_TRIALS: u32 = 10;
/// How often the node looks for hazards, and how often while the cluster has one.
const GATHER_EVERY: Duration = Prober::Hazards.period();
const GATHER_AGAIN: Duration = Duration::from_secs(10);
/// Starts and stops have the processors to themselves.
const CALM: Duration = Duration::from_secs(1);
/// Short messages do not delay the engine's.
const TRIALS_PER_MESSAGE: usize = 20;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Message {
    /// `answers`: the IDs of the `Try` that asked for them.
    Trials {
        reports: Vec<(ServiceName, TrialReport)>,
        answers: Vec<String>,
    },
    /// A trial has had the same result again. This fits into one packet: on a network that begins to lose large ones,
    /// corosync delivers nothing behind a long message until it has measured the path again.
    Unchanged {
        service: ServiceName,
        at: Time,
        answers: Vec<String>,
    },
    /// `None`: it no longer counts.
    FailedRun(ServiceName, Option<Text>),
    Fencing(Vec<FenceEvidence>),
    Facts(Box<NodeFacts>),
    Unheard(Vec<NodeName>),
    /// Asks for new facts, and for new answers of the fence devices.
    Refresh,
    /// Another program has got a different result from the devices of this fence method.
    QueryDevice {
        node: NodeName,
        method: String,
        has_answered: bool,
    },
    Try {
        id: String,
        wanted: BTreeSet<(NodeName, ServiceName)>,
    },
}

/// From a background task.
pub(super) enum EvidenceEvent {
    Group(GroupEvent<Message>),
    Predicted(BTreeMap<ServiceName, FailoverPrediction>, SilentMethods, Duration),
    Tried(Message),
    /// With the IDs of the `Try` that still wait for it.
    Canceled(ServiceName, Vec<String>),
    Gathered(Box<NodeFacts>),
    /// The guests that the HA manager of Proxmox VE controls.
    HaManaged(Vec<model::ids::NodeId>),
}

#[derive(Default)]
pub(super) struct Evidence {
    pub(super) ledger: EvidenceLedger,
    pub(super) due: Option<Instant>,
    /// The state has changed since the last prediction.
    pub(super) is_stale: bool,
    pub(super) held: Vec<WaitingClient>,
    pub(super) interruption: Option<NodeInterruption>,
    served: LastServedTimes,
    /// The services whose files had a fault without an alarm at the last look.
    pending_files: BTreeSet<ServiceName>,
    /// The content of the file with the failed runs.
    saved_runs: watch::Sender<Vec<u8>>,
    conf: Option<Arc<Conf>>,
    group: GroupSender<Message>,
    /// `None` while a prediction runs.
    predict_after: Option<Instant>,
    calm_after: Option<Instant>,
    /// When the last search for hazards began.
    gathered: Option<Instant>,
    refreshed: Option<Instant>,
    has_news: bool,
    has_new_trials: bool,
    /// The services whose trials were due at the last look, the most urgent one last.
    queue: Vec<ServiceName>,
    running: Option<(ServiceName, CancellationToken)>,
    /// Trials that members wait for.
    asked: BTreeMap<ServiceName, Vec<String>>,
}

impl Evidence {
    pub(super) fn follow(&mut self, conf: &Arc<Conf>) {
        self.ledger.follow(self.conf.replace(Arc::clone(conf)).as_deref(), conf);
        self.served.follow(conf);
        self.asked.retain(|name, _| conf.service(name).is_some());
        self.gathered = None;
    }

    /// A resource starts or stops here. A trial of its service could keep a file system busy.
    pub(super) fn give_way(&mut self, service: &ServiceName) {
        self.calm_after = Some(Instant::now() + CALM);
        self.running.iter().filter(|(tried, _)| tried == service).for_each(|(_, abort)| abort.cancel());
    }
}

impl Driver {
    pub(super) fn start_evidence(&mut self) {
        self.evidence.due = Some(Instant::now());
        self.evidence.predict_after = Some(Instant::now());
        self.evidence.served = LastServedTimes::load(&self.options.paths.intents.with_file_name(last_served::FILE));
        self.keep_failed_runs();
        self.keep_alive_record();
        let wrap = |event| BackgroundResult::Evidence(EvidenceEvent::Group(event));
        self.tasks.spawn(side_group::stay_in(GROUP, self.beside.clone(), wrap));
    }

    fn keep_alive_record(&mut self) {
        let path = self.options.paths.intents.with_file_name(last_alive::FILE);
        let boot = std::fs::read_to_string(&self.options.paths.boot_id).unwrap_or_default();
        let times = (self.clock.now(), node::applications::compose::uptime());
        let record = AliveRecord::load(&path, BootId(boot.trim().to_owned()), times);
        self.evidence.interruption = record.interruption;
        self.tasks.spawn(record.keep(path, self.clients.feed.clone()));
    }

    /// Loads them, and saves each change.
    fn keep_failed_runs(&mut self) {
        let path = self.options.paths.intents.with_file_name(failed_runs::FILE);
        let Evidence { ledger: EvidenceLedger { failed_runs: runs, .. }, conf, saved_runs, .. } = &mut self.evidence;
        runs.all = serde_json::from_slice(&std::fs::read(&path).unwrap_or_default()).unwrap_or_default();
        saved_runs.send_replace(serde_json::to_vec(&runs.all).unwrap_or_default());
        runs.retain(|name| conf.as_ref().is_none_or(|conf| conf.service(name).is_some()));
        let mut unsaved = saved_runs.subscribe();
        self.tasks.spawn(async move {
            while unsaved.changed().await.is_ok() {
                let path = path.clone();
                let bytes = unsaved.borrow_and_update().clone();
                if let Err(error) =
                    machine::atomic_files::off_loop(move || machine::atomic_files::write_atomic(&path, &bytes, 0o600))
                        .await
                {
                    tracing::warn!("{}", model::chain(&error));
                }
            }
        });
    }

    /// The members learn of a failure before the service is back on another node.
    pub(super) fn share_failed_runs(&mut self) {
        let me = self.own_name();
        let EvidenceLedger { members, failed_runs: runs, .. } = &mut self.evidence.ledger;
        let shared = &members.entry(me).or_default().failed_runs;
        let ended = shared.keys().filter(|name| !runs.all.contains_key(*name)).map(|name| (name.clone(), None));
        let new = runs.all.iter().filter(|(name, run)| shared.get(*name) != Some(&run.text));
        let changes: Vec<_> = new.map(|(name, run)| (name.clone(), Some(run.text.clone()))).chain(ended).collect();
        for (service, text) in changes {
            self.evidence.ledger.try_again(&service);
            self.share(Message::FailedRun(service, text));
        }
    }

    pub(super) fn own_name(&self) -> NodeName {
        self.name_of(self.replication.me)
    }

    pub(super) fn add_evidence(&mut self, status: &mut ClusterStatus) {
        let me = self.own_name();
        if let Some(state) = self.engine.replicated() {
            self.evidence.ledger.note(status, &me, &state.attributes.kept.cluster);
            self.share_failed_runs();
            let bytes = serde_json::to_vec(&self.evidence.ledger.failed_runs.all).unwrap_or_default();
            self.evidence.saved_runs.send_if_modified(|saved| std::mem::replace(saved, bytes) != *saved);
        }
        if let Some((conf, state)) = self.evidence.conf.as_ref().zip(self.engine.replicated()) {
            self.evidence.ledger.complete(status, conf, &state.attributes.kept.cluster);
            self.evidence.served.note(status, conf);
        }
    }

    pub(super) fn collect_evidence(&mut self) {
        let now = Instant::now();
        let me = self.own_name();
        self.evidence.due = Some(ticks::after(LOOK_EVERY));
        self.release_held();
        self.update_task_marks();
        let unheard = Vec::from_iter(self.detection.unheard.iter().map(|node| self.name_of(*node)));
        if self.evidence.ledger.members.entry(me).or_default().unheard != unheard {
            // It counts when it is delivered, which shows that corosync still reaches those nodes.
            self.evidence.group.send(&Message::Unheard(unheard));
        }
        self.share_fence_answers();
        let pending = self.files.watch.pending_services();
        let before = std::mem::replace(&mut self.evidence.pending_files, pending.clone());
        before.symmetric_difference(&pending).for_each(|service| self.evidence.ledger.try_again(service));
        let period = if self.evidence.ledger.is_waiting() { REFRESH_WAITING } else { REFRESH };
        let of_trials = self.evidence.has_new_trials.then(|| self.clients.gathering * GATHERING_OF_TRIALS);
        let period = of_trials.unwrap_or(period).min(period);
        if std::mem::take(&mut self.evidence.has_news) || self.evidence.refreshed.is_none_or(|at| now >= at + period) {
            self.evidence.refreshed = Some(now);
            self.evidence.has_new_trials = false;
            self.status_changes();
        }
        self.predict_failovers(now);
        self.evidence.queue.clear();
        self.begin_trial();
        self.gather_facts(now);
        if self.is_undisturbed() && self.evidence.calm_after <= Some(now) {
            self.save_served();
        }
    }

    fn predict_failovers(&mut self, now: Instant) {
        let is_due = self.evidence.is_stale || !self.evidence.ledger.is_prediction_current();
        if !is_due || !self.is_undisturbed() || self.evidence.predict_after.take_if(|at| now >= *at).is_none() {
            return;
        }
        self.evidence.is_stale = false;
        let engine = self.engine.clone();
        let at = self.clock.now();
        let done = self.beside.clone();
        let silent = self.evidence.ledger.silent_methods();
        self.tasks.spawn(async move {
            let predict = move || (engine.outlooks(at, &silent), silent);
            let (outlooks, silent) = tokio::task::spawn_blocking(predict).await.unwrap_or_default();
            let news = EvidenceEvent::Predicted(outlooks, silent, now.elapsed());
            let _ = done.send(BackgroundResult::Evidence(news)).await;
        });
    }

    fn save_served(&mut self) {
        let Some(bytes) = self.evidence.served.take_unsaved(self.clock.now()) else { return };
        let path = self.options.paths.intents.with_file_name(last_served::FILE);
        self.tasks.spawn(async move {
            if let Err(error) =
                machine::atomic_files::off_loop(move || machine::atomic_files::write_atomic(&path, &bytes, 0o600)).await
            {
                tracing::debug!("{}", model::chain(&error));
            }
        });
    }

    fn gather_facts(&mut self, now: Instant) -> Option<()> {
        let status = self.clients.feed.status();
        let evidence = status.evidence.as_ref()?;
        let is_open = |hazard: &Hazard| evidence.accepted.iter().all(|risk| !risk.key.contains(&hazard.code));
        let period = if evidence.hazards.iter().any(is_open) { GATHER_AGAIN } else { GATHER_EVERY };
        let is_due =
            self.evidence.gathered.is_none_or(|at| now >= at + period) && self.evidence.calm_after <= Some(now);
        let is_own_system = || self.options.root == std::path::Path::new("/") && systemd::is_running();
        if !is_due || !self.is_undisturbed() || !is_own_system() {
            return None;
        }
        self.evidence.gathered = Some(now);
        let conf = self.evidence.conf.clone()?;
        let me = self.replication.me;
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            let Some(node) = conf.node_by_id(me) else { return };
            let facts = Box::new(Box::pin(hazards::gather(&conf, node, None)).await);
            let _ = done.send(BackgroundResult::Evidence(EvidenceEvent::Gathered(facts))).await;
        });
        Some(())
    }

    pub(super) fn share_fence_answers(&mut self) {
        let fencing = self.fence_evidence();
        let me = self.own_name();
        if self.evidence.ledger.members.entry(me).or_default().fencing != fencing {
            self.share(Message::Fencing(fencing));
        }
    }

    fn update_task_marks(&mut self) {
        let status = self.clients.feed.status();
        let decides =
            status.coordinator == Some(status.local) && status.quorum.quorate && status.phase == Phase::Member;
        let state = self.engine.replicated().filter(|_| decides);
        let changes = state.map(|state| TaskMark::upkeep(&state.attributes.kept.cluster, &status));
        for change in changes.into_iter().flatten() {
            self.set_attribute(change, tokio::sync::oneshot::channel().0);
        }
    }

    pub(super) fn is_undisturbed(&self) -> bool {
        let status = self.clients.feed.status();
        status.phase == Phase::Member && status.waits_for_fencing_of.is_empty() && !self.is_detecting()
    }

    fn begin_trial(&mut self) -> Option<()> {
        if self.evidence.running.is_some() || !self.is_undisturbed() || self.engine.is_voter() {
            return None;
        }
        let status = self.clients.feed.status();
        let me = self.own_name();
        let at = self.clock.now();
        let Evidence { ledger, asked, calm_after, conf, running, served, queue, .. } = &mut self.evidence;
        let is_started = |name: &&ServiceName| status.service(name).is_some_and(|it| it.state == ServiceState::Started);
        let first = asked.keys().find(is_started).cloned();
        let (name, answers) = first.and_then(|name| asked.remove_entry(&name)).or_else(|| {
            if calm_after.is_some_and(|after| Instant::now() < after) {
                return None;
            }
            Some((ledger.next_due(queue, &status, &me, at)?, Vec::new()))
        })?;
        let conf = conf.clone()?;
        let shown = status.service(&name)?;
        let last = ledger
            .members
            .get(&me)
            .and_then(|own| own.trials.get(&name))
            .map(|(it, _)| TrialReport { at, ..it.clone() });
        let role = ledger.role(shown, &me, at);
        let version = conf.version;
        let is_owner = shown.owner.as_ref() == Some(&me);
        ledger.note_attempt(&name, role.clone(), at);
        let failed_run = ledger.failed_runs.all.get(&name).filter(|_| !is_owner).map(|run| run.text.clone());
        let trial = Trial {
            is_of_edit: false,
            service: conf.service(&name)?.clone(),
            conf,
            role,
            earlier: None,
            started: shown.last_transition,
            runs: self.agents.runs.clone(),
            times: self.agents.times.clone(),
            places: self.options.places.clone(),
            cgroups: self.options.cgroups.clone().ok(),
        };
        let served = served.of(&trial.service).filter(|_| !is_owner);
        let abort = CancellationToken::new();
        let done = self.beside.clone();
        *running = Some((name.clone(), abort.clone()));
        let files = self.files.watch.before_trial(&name);
        let watch = self.files.watch.clone();
        self.tasks.spawn(async move {
            files.await;
            let report = abort.run_until_cancelled(Box::pin(trial.run_after_earlier())).await.map(|mut outcome| {
                outcome.add(failed_run.map(|text| TrialCheck::new(CheckCode::LastStart, text)));
                let skipped = watch.not_checked(&name).into_iter().filter(|_| !is_owner);
                outcome.add(skipped.map(|text| TrialCheck::skipped(CheckCode::Files, text)));
                let pending = watch.pending_fault(&name).filter(|_| !is_owner);
                outcome.add(pending.map(|text| TrialCheck::skipped(CheckCode::FilesPending, text)));
                TrialReport { at, version, is_owner, outcome, served }
            });
            let news = match report {
                None => EvidenceEvent::Canceled(name, answers),
                Some(_) if report == last => EvidenceEvent::Tried(Message::Unchanged { service: name, at, answers }),
                Some(report) => EvidenceEvent::Tried(Message::Trials { reports: vec![(name, report)], answers }),
            };
            let _ = done.send(BackgroundResult::Evidence(news)).await;
        });
        Some(())
    }

    pub(super) fn take_evidence(&mut self, news: EvidenceEvent) {
        let me = self.own_name();
        match news {
            EvidenceEvent::Group(event) => self.take_group_event(event),
            EvidenceEvent::Gathered(facts) => {
                if self.evidence.ledger.members.entry(me).or_default().facts != facts {
                    self.share(Message::Facts(facts));
                }
            }
            EvidenceEvent::Predicted(outlooks, silent, took) => {
                self.evidence.predict_after = Some(Instant::now() + (took * PAUSE_PER_COST).min(REFRESH));
                let ledger = &mut self.evidence.ledger;
                if ledger.outlooks != outlooks || ledger.predicted_with != silent {
                    ledger.outlooks = outlooks;
                    ledger.predicted_with = silent;
                    self.status_changes();
                    self.release_held();
                }
            }
            EvidenceEvent::HaManaged(nodes) => {
                self.evidence.ledger.ha_managed = nodes.into_iter().map(|node| self.name_of(node)).collect();
                self.evidence.has_news = true;
            }
            EvidenceEvent::Canceled(service, answers) => {
                self.evidence.running = None;
                self.evidence.ledger.try_again(&service);
                for id in answers {
                    self.evidence.asked.entry(service.clone()).or_default().push(id);
                }
            }
            EvidenceEvent::Tried(message) => {
                self.evidence.running = None;
                self.share(message);
                self.begin_trial();
            }
        }
    }

    fn take_group_event(&mut self, event: GroupEvent<Message>) {
        let me = self.own_name();
        match event {
            GroupEvent::Joined(sender) => self.evidence.group = sender,
            GroupEvent::Members { members, has_newcomers, .. } => {
                let names = Vec::from_iter(members.iter().map(|member| self.name_of(member.node)));
                self.evidence.ledger.members.retain(|node, _| *node == me || names.contains(node));
                self.evidence.has_news = true;
                if has_newcomers {
                    self.repeat_own(me);
                }
            }
            GroupEvent::Message { from, is_own, message } => {
                // `share` has taken this node's other messages already.
                if !is_own || matches!(message, Message::Unheard(_)) {
                    self.take_message(&self.name_of(from.node), message);
                }
            }
            GroupEvent::Unreadable { .. } => {}
            GroupEvent::Lost => {
                self.evidence.group = GroupSender::default();
                self.evidence.ledger.members.retain(|node, _| *node == me);
            }
        }
    }

    fn repeat_own(&mut self, me: NodeName) {
        let own = self.evidence.ledger.members.entry(me).or_default();
        let reports = Vec::from_iter(own.trials.iter().map(|(name, (report, _))| (name.clone(), report.clone())));
        let rest = [
            Message::Fencing(own.fencing.clone()),
            Message::Facts(own.facts.clone()),
            Message::Unheard(own.unheard.clone()),
        ];
        let runs = own.failed_runs.clone().into_iter().map(|(name, text)| Message::FailedRun(name, Some(text)));
        runs.for_each(|message| self.evidence.group.send(&message));
        rest.iter().for_each(|message| self.evidence.group.send(message));
        for some in reports.chunks(TRIALS_PER_MESSAGE) {
            self.evidence.group.send(&Message::Trials { reports: some.to_vec(), answers: Vec::new() });
        }
    }

    /// Sends a message to all members, including this one.
    pub(super) fn share(&mut self, message: Message) {
        self.evidence.group.send(&message);
        self.take_message(&self.own_name(), message);
    }

    fn take_message(&mut self, from: &NodeName, message: Message) {
        let me = self.own_name();
        let now = self.clock.now();
        match &message {
            Message::Trials { answers, .. } | Message::Unchanged { answers, .. } if answers.is_empty() => {
                self.evidence.has_new_trials = true;
            }
            _ => self.evidence.has_news = true,
        }
        let member = self.evidence.ledger.members.entry(from.clone()).or_default();
        match message {
            Message::Fencing(fencing) => {
                member.fencing = fencing;
                self.predict_failovers(Instant::now());
                self.release_held();
            }
            Message::FailedRun(service, text) => {
                member.failed_runs.remove(&service);
                member.failed_runs.extend(text.map(|text| (service, text)));
                self.status_changes();
            }
            Message::Facts(facts) => {
                let identity = Some(facts.network_identity.clone()).filter(|it| !it.is_empty());
                member.facts = facts;
                self.evidence.ledger.identities.extend(identity.map(|it| (from.clone(), it)));
            }
            Message::Unheard(nodes) => member.unheard = nodes,
            Message::Refresh => {
                self.files.watch.refresh();
                self.evidence.gathered = None;
                self.gather_facts(Instant::now());
                self.fence_checks.query_again();
            }
            Message::QueryDevice { node, method, has_answered } => {
                if let Some(node) = self.evidence.conf.as_ref().and_then(|conf| conf.node(&node)) {
                    self.fence_checks.query_now(node.id, &method, has_answered);
                    self.share_fence_answers();
                }
            }
            Message::Trials { reports, answers } => {
                for (service, report) in reports {
                    for held in self.evidence.held.iter_mut().filter(|held| answers.contains(&held.id)) {
                        held.wanted.remove(&(from.clone(), service.clone()));
                    }
                    // It may end a "yes", so it does not wait for further trials.
                    self.evidence.has_news |=
                        member.trials.get(&service).is_some_and(|(last, _)| last.outcome != report.outcome);
                    member.trials.insert(service, (report, now));
                }
                self.release_held();
            }
            Message::Unchanged { service, at, answers } => {
                let last = member.trials.remove(&service).map(|(last, _)| (service, TrialReport { at, ..last }));
                self.take_message(from, Message::Trials { reports: Vec::from_iter(last), answers });
            }
            Message::Try { id, wanted } => {
                for (_, service) in wanted.into_iter().filter(|(node, _)| *node == me) {
                    self.evidence.asked.entry(service).or_default().push(id.clone());
                }
                self.begin_trial();
            }
        }
    }
}
