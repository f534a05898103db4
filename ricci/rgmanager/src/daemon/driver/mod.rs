//! The main loop of the daemon: sends reports of the adapters to the engine as events, and carries out its actions
//! with the adapters.
//!
//! Started by `startup`; ends when the engine returns `Exit`. It makes no decisions and never blocks: anything slow
//! runs in a task that reports back.

mod agents;
mod clean_leaves;
mod clients;
mod conf;
mod connection;
mod drill;
mod evidence;
mod fast_detection;
mod fence_checks;
mod fence_confirmations;
mod fencing;
mod lingering;
mod lost_addresses;
mod planned_moves;
mod replication;
mod servers;
mod service_files;
mod shutdown;
mod stalls;
mod stray_units;
mod watchdog;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use engine::{Action, ConfText, Engine, Event, ExitReason, Incarnation, Intents, MethodAttempt, MethodFinding};
use model::conf::cluster;
use model::conf::types::{FenceMethod, Service};
use model::ids::{BootId, NodeId, ServiceName};
use node::corosync::{self, Handle, SpawnError};
use node::take_over::TakeOverMarker;
use tokio::net::UnixListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinSet;

use self::agents::Agents;
use self::clients::{Clients, Forecast};
use self::conf::{ActiveConf, ValidatedConf};
use self::connection::Connection;
use self::fast_detection::FastDetection;
use self::fence_checks::FenceChecks;
pub(crate) use self::fencing::log_devices;
use self::fencing::{FenceRunResult, Fencing};
use self::lost_addresses::LostAddresses;
use self::replication::Replication;
use self::shutdown::{Shutdown, leaves_nothing_running};
use self::stalls::Stalls;
use self::watchdog::WatchdogReportState;
use super::reboot;
use crate::alarms::{self, Alarms, Evacuation};
use crate::client_checks::{self, ClientChecks};
use crate::conf::writer::{Disk, DiskResult};
use crate::connections::Connections;
use crate::connectivity::{TargetReport, Targets};
use crate::control::socket::Question;
use crate::control::status_stream::Feed;
use crate::databases::Databases;
use crate::databases::poolers::Poolers;
use crate::fast_detection::{Heartbeats, Power};
use crate::fencing::attempt_note::FenceNote;
use crate::fencing::watchdog::Watchdog;
use crate::hangs::keepalive::Keepalive;
use crate::membership::leaving::LeaveReporter;
use crate::membership::{pauses, qdevice};
use crate::options::{Options, StartError};
use crate::prerequisites::Observer;
use crate::resources::address::temporary;
use crate::resources::agents::Runs;
use crate::resources::kernel_events::{self, KernelWatch, NodeChange, ResourceNotice};
use crate::resources::replicas::{ReplicaRequest, Replicas};
use crate::resources::run::RunResult;
use crate::resources::timeouts;
use crate::take_over;
use crate::without_fencing::AddressWorker;
use machine::clock::Clock;
use node::conf::store::Files;
use node::started_services::StartRecords;

/// Reports of agents, fencing and disk that wait for the loop. A full channel delays only the sender.
const REPORTS_MAX: usize = 1024;
/// Capacity of the queue of control requests.
const QUESTIONS_MAX: usize = 64;
/// Pause before a message that corosync did not accept is sent again.
const OUTBOX_RETRY: Duration = Duration::from_millis(3);
/// Timeout of background queries to corosync.
const COROSYNC_DEADLINE: Duration = Duration::from_secs(2);

/// How the daemon ends.
#[derive(Debug)]
pub enum DaemonExit {
    Done(ExitReason),
    /// The machine shuts down although these services did not stop. The node stays in the group, so that the others
    /// fence it.
    Stuck(Vec<ServiceName>),
}

/// The data for the engine's first event.
pub(crate) struct BootData {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) boot: BootId,
    pub(crate) conf: ConfText,
    /// The cluster.conf that this node last ran with; empty if it never was a member.
    pub(crate) conf_before: String,
    pub(crate) intents: Option<Intents>,
    pub(crate) started: BTreeMap<ServiceName, Vec<Service>>,
    /// The members wait for this daemon, and fence the node unless it joins.
    pub(crate) is_successor: bool,
}

/// Everything that can wake the loop.
pub(crate) struct Reports {
    runs: mpsc::Receiver<RunResult>,
    fences: mpsc::Receiver<FenceRunResult>,
    disk: mpsc::Receiver<DiskResult>,
    errands: mpsc::Receiver<ReplicaRequest>,
    questions: mpsc::Receiver<Question>,
    notices: mpsc::Receiver<ResourceNotice>,
    targets: mpsc::Receiver<TargetReport>,
    addresses: mpsc::Receiver<Event>,
    alarms: mpsc::Receiver<alarms::AlarmReport>,
    client_checks: mpsc::Receiver<client_checks::Update>,
    appeared: broadcast::Receiver<NodeChange>,
    bus: watch::Receiver<Option<String>>,
    beside: mpsc::Receiver<BackgroundResult>,
    corosync: Option<mpsc::Receiver<corosync::Event>>,
    pub(crate) terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
    replace: Signal,
}

/// Results of background tasks.
enum BackgroundResult {
    Joined(Result<(Handle, mpsc::Receiver<corosync::Event>), SpawnError>),
    Votes {
        ring_seq: u64,
        votes: u32,
        votes_expected: u32,
    },
    /// The timeouts of one agent; `None` after the last agent.
    Times(Option<timeouts::TimesResponse>),
    /// The machine is shutting down and has waited long enough for these.
    Stuck(Vec<ServiceName>),
    Validated(ValidatedConf),
    /// A client check asks for a recovery. `None`: it has waited for planned work.
    ClientsUnserved(Option<Box<servers::UnplannedFailure>>),
    Strays(stray_units::StrayEvent),
    /// The token is overdue: a member may have failed.
    TokenLate {
        late_ms: u64,
    },
    /// corosync has given up its ring, whose token was last here before this time.
    TokenLost(Instant),
    /// The fence devices of a silent member report that it is off.
    FoundOff(NodeId),
    /// The devices of a method have reported the power of a node.
    Power {
        node: NodeId,
        method: FenceMethod,
        power: Power,
        took: Duration,
    },
    Found(MethodFinding),
    Evidence(evidence::EvidenceEvent),
    /// The runs of a service need no longer wait for its files. With the reason if it must not start.
    FilesReady(ServiceName, Option<model::sentence::Sentence>),
    /// Whether a missing node has confirmed a clean leave.
    LeaveQueried {
        node: NodeId,
        query: u64,
        has_left: bool,
    },
    /// An answer that goes straight to the engine.
    Event(Box<Event>),
    /// corosync runs with other timeouts.
    CorosyncTimes(cluster::watchdog::CorosyncTimes),
    /// corosync was too busy to activate its configuration.
    RetryReload {
        asks: bool,
        qdevice_outdated: bool,
    },
    Links(Vec<corosync::query::NodeLinks>),
    Detector(crate::fast_detection::Output),
    /// A watchdog that could not be armed is tried again.
    WatchdogDue,
    /// A request of `fence_node`.
    Asked(Question),
    /// The search for a node that an operator has confirmed as off has ended.
    LostNodeSearched(Box<fence_confirmations::SearchedConfirmation>),
    /// `fence_node` has ended.
    FencedByHand {
        victim: NodeId,
        tried: Vec<MethodAttempt>,
    },
    /// The current vote count of corosync, for a pending prediction.
    Counted {
        ring_seq: u64,
        counted: Option<(u32, u32)>,
        forecast: Forecast,
    },
}

/// One thing that woke the loop.
enum LoopEvent {
    Corosync(Option<corosync::Event>),
    Run(RunResult),
    Fence(FenceRunResult),
    Disk(DiskResult),
    Question(Question),
    Notice(ResourceNotice),
    Databases,
    Errand(ReplicaRequest),
    Targets(TargetReport),
    Addresses(Event),
    Alarms(alarms::AlarmReport),
    ClientChecks(client_checks::Update),
    /// `None`: changes were missed.
    Appeared(Option<NodeChange>),
    Beside(BackgroundResult),
    Timer,
    StatusDue,
    LeaveReportDue,
    BusChanged,
    OutboxDue,
    VotesDue,
    FenceChecksDue,
    EvidenceDue,
    LinksDue,
    AddressesDue,
    LeaveWanted(&'static str),
    RestartWanted,
    Ignored,
}

/// The state of the main loop.
pub(crate) struct Driver {
    engine: Engine,
    clock: Clock,
    options: Options,
    agents: Agents,
    servers: servers::ServerState,
    strays: stray_units::StrayUnits,
    files: service_files::ServiceFiles,
    connection: Connection,
    conf: ActiveConf,
    fencing: Fencing,
    fence_checks: FenceChecks,
    detection: FastDetection,
    clients: Clients,
    shutdown: Shutdown,
    stalls: Stalls,
    disk: Disk,
    databases: Databases,
    replication: Replication,
    watchdog: Watchdog,
    reported: WatchdogReportState,
    watched: KernelWatch,
    targets: Targets,
    addresses: AddressWorker,
    lost_addresses: LostAddresses,
    connections: Connections,
    lingering: lingering::LingeringTasks,
    poolers: Poolers,
    alarms: Alarms,
    client_checks: ClientChecks,
    evacuation: Evacuation,
    evidence: evidence::Evidence,
    /// Events queued for the engine.
    events: VecDeque<Event>,
    beside: mpsc::Sender<BackgroundResult>,
    tasks: JoinSet<()>,
}

impl Driver {
    /// Starts the adapters and the control socket.
    pub(crate) fn start(options: Options, files: Files, listener: UnixListener) -> Result<(Self, Reports), StartError> {
        let clock = Clock::start();
        let engine = Engine::new(engine::law::check)
            .speaking(options.protocol)
            .awaiting_all_nodes(take_over::is_set(TakeOverMarker::AwaitAllNodes, &options));
        let feed = Feed::new(uuid::Uuid::new_v4().to_string(), engine.status(clock.now()));
        let (run_ended, runs) = mpsc::channel(REPORTS_MAX);
        let (fence_ended, fences) = mpsc::channel(REPORTS_MAX);
        let (written, disk) = mpsc::channel(REPORTS_MAX);
        let (errand, errands) = mpsc::channel(REPORTS_MAX);
        let (ask, questions) = mpsc::channel(QUESTIONS_MAX);
        let (done_beside, beside) = mpsc::channel(REPORTS_MAX);
        let (watched, notices) = kernel_events::start(options.cgroups.clone())?;
        let (targets, seen) = Targets::new(clock);
        let (alarms, alarm_reports) = Alarms::new(clock, &options);
        let (addresses, address_events) = AddressWorker::new(&options, clock, alarms.connect().1);
        let (client_checks, check_updates) = ClientChecks::new(clock, options.places.secrets.clone());
        let detected = done_beside.clone();
        let heartbeats =
            Heartbeats::start(clock, move |output| drop(detected.blocking_send(BackgroundResult::Detector(output))))?;
        let reports = Reports {
            runs,
            fences,
            disk,
            errands,
            questions,
            notices,
            targets: seen,
            addresses: address_events,
            alarms: alarm_reports,
            client_checks: check_updates,
            appeared: watched.appeared(),
            bus: watched.bus(),
            beside,
            corosync: None,
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
            replace: signal(SignalKind::user_defined2())?,
        };
        let runs = Runs::new(options.places.clone(), options.cgroups.clone().ok(), run_ended);
        let (conf, found) = alarms.connect();
        let mut tasks = JoinSet::new();
        tasks.spawn(Observer { conf, feed: feed.clone(), errands: errand.clone(), alarms: found, clock }.run());
        tasks.spawn(runs.clone().keep_drop_ins());
        tasks.spawn(alarms::upkeep::run(alarms.connect(), feed.clone()));
        let watch = crate::service_files::watch::FileWatch::new(&options.socket, clock, alarms.connect().1);
        tasks.spawn(watch.clone().run());
        tasks.spawn(watch.clone().follow_reloads(watched.failed_jobs()));
        let (poolers, pooler_task) = Poolers::new(options.places.secrets.clone(), alarms.connect().1, clock);
        tasks.spawn(pooler_task);
        let driver = Self {
            engine,
            clock,
            replication: Replication::new(Replicas::new(runs.clone(), Some(errand))),
            agents: Agents::new(runs, StartRecords::new(options.places.started.clone())),
            servers: servers::ServerState::default(),
            strays: stray_units::StrayUnits::default(),
            files: service_files::ServiceFiles::new(watch),
            databases: Databases::new(&options, poolers.pauser()),
            options,
            connection: Connection::new(NodeId(0)),
            conf: ActiveConf::default(),
            fencing: Fencing::new(fence_ended),
            fence_checks: FenceChecks::default(),
            detection: FastDetection::new(heartbeats),
            clients: Clients::serve(listener, feed, ask),
            shutdown: Shutdown::default(),
            stalls: Stalls::default(),
            disk: Disk::start(files, written)?,
            watchdog: Watchdog::default(),
            reported: WatchdogReportState::default(),
            watched,
            targets,
            addresses,
            lost_addresses: LostAddresses::default(),
            connections: Connections::default(),
            lingering: BTreeMap::new(),
            poolers,
            alarms,
            client_checks,
            evacuation: Evacuation::default(),
            evidence: evidence::Evidence::default(),
            events: VecDeque::new(),
            beside: done_beside,
            tasks,
        };
        Ok((driver, reports))
    }

    /// Runs until the engine exits.
    pub(super) async fn drive(
        mut self,
        mut reports: Reports,
        watchdog: Watchdog,
        booted: BootData,
    ) -> Result<DaemonExit, StartError> {
        let BootData { node, incarnation, boot, conf, conf_before, intents, started, is_successor } = booted;
        self.shutdown = Shutdown::new(is_successor);
        self.connection = Connection::new(node);
        self.replication.me = node;
        self.watchdog = watchdog;
        self.reported.node = Some(node);
        self.fence_checks = FenceChecks::new(FenceNote::take(&self.options.paths.fence_note(), &boot));
        self.fencing.boot = boot.clone();
        if is_successor {
            self.agents.runs.servers().drop_ins.pause();
        }
        self.conf.before_guards = Some(conf_before);
        self.use_conf(&conf);
        let late = self.beside.clone();
        self.restore_consensus();
        self.ask_links();
        let steady = self.detection.steady.clone();
        let has_network_work = self.conf.has_network_work.clone();
        pauses::record(self.options.paths.pauses.clone(), steady, has_network_work, move |seen| match seen {
            pauses::TokenReport::Late(late_ms) => drop(late.try_send(BackgroundResult::TokenLate { late_ms })),
            pauses::TokenReport::Lost(at) => drop(late.try_send(BackgroundResult::TokenLost(at))),
            pauses::TokenReport::Times(times) => drop(late.blocking_send(BackgroundResult::CorosyncTimes(times))),
        });
        self.watch_guest_hosts();
        self.start_fencing_guards();
        let floating_ips = model::floating_ips::path(&self.options.socket);
        self.tasks.spawn(crate::conf::floating_ips::publish(floating_ips, self.alarms.connect().0));
        // If a watchdog is configured, no service may run without it.
        self.arm_watchdog()?;
        if let Err(error) = node::start_refusal::clear(&self.options.socket) {
            tracing::warn!("{}", model::chain(&error));
        }
        self.alarms.start(node, &self.options, self.watched.appeared(), self.agents.runs.servers());
        self.start_evidence();
        self.join_stray_group();
        if self.options.places.sets_addresses {
            self.watchdog.feed_during(Box::pin(temporary::undo_all())).await;
            self.tasks.spawn(Box::pin(self.connections.track()));
        }
        // Its start at boot fails if that of corosync does.
        if self.conf.model.as_ref().is_some_and(|conf| conf.qdevice.is_some()) {
            self.tasks.spawn(qdevice::follow(true));
        }
        // A file written manually or by ricci is not archived yet, and the next version would overwrite it.
        if self.conf.model.is_some()
            && let Err(why) = self.disk.store(conf.clone())
        {
            tracing::warn!("cannot save configuration {} in the list of versions: {why}", conf.version);
        }
        self.events.extend(self.databases.load());
        self.happen(Event::Booted { node, incarnation, boot, conf, intents: intents.map(Box::new), started });
        self.inherit_lease();
        for change in take_over::take_attributes(&self.options) {
            self.set_attribute(change, tokio::sync::oneshot::channel().0);
        }
        if self.options.leaves {
            tracing::info!("leaving the cluster: the unit was stopped during a reload");
            self.leave();
        }
        let mut keepalive = Keepalive::start(&self.options)?;
        let reason = loop {
            self.settle();
            self.pass_on_leave();
            self.report_watchdog();
            self.report_times();
            self.complete_conf();
            self.settle();
            self.follow_view();
            self.cancel_overtaken_fencing();
            // Only here: the watchdog must be updated only while the loop runs.
            if !self.shutdown.starving {
                self.feed_watchdog();
            }
            keepalive.report(|| self.hang_limit());
            if let Some(reason) = self.shutdown.exit.take() {
                break reason;
            }
            let woken = self.wait(&mut reports, keepalive.due()).await;
            self.take(woken, &mut reports);
        };
        drop(keepalive);
        self.record_clean_leave(node, &reason);
        if matches!(reason, DaemonExit::Done(ExitReason::Left)) {
            let path = self.options.paths.intents.with_file_name(crate::membership::last_alive::FILE);
            drop(tokio::task::spawn_blocking(move || std::fs::remove_file(path)));
        }
        let is_of_rm = self.conf.model.as_ref().is_some_and(|conf| conf.rm.watchdog.is_some());
        if !self.shutdown.starving && (leaves_nothing_running(&reason) || !is_of_rm) {
            self.watchdog.disarm();
        }
        if matches!(reason, DaemonExit::Stuck(_)) {
            // This node did not leave the group, so no confirmation will arrive.
            reports.corosync = None;
        }
        let mut watchdog =
            if self.shutdown.starving { Watchdog::default() } else { std::mem::take(&mut self.watchdog) };
        let waits = self.shutdown.leaving.is_none() && leaves_nothing_running(&reason);
        let withdrawal = self.stalls.withdrawal.take().filter(|_| waits).map(|it| (it, self.options.clone()));
        watchdog.feed_during(Box::pin(self.end(reports))).await;
        if let Some((withdrawal, options)) = withdrawal
            && !Box::pin(withdrawal.wait(&options)).await
        {
            return Ok(DaemonExit::Done(ExitReason::Left));
        }
        Ok(reason)
    }

    async fn wait(&mut self, reports: &mut Reports, keepalive_due: Option<Instant>) -> LoopEvent {
        let timer = self.engine.next_timeout(self.clock.now()).map(|time| self.clock.instant_of(time));
        let retry = (!self.connection.outbox.is_empty()).then(|| Instant::now() + OUTBOX_RETRY);
        // The tasks that have ended are collected here; they have reported by their channels.
        while self.tasks.try_join_next().is_some() {}
        tokio::select! {
            event = next(&mut reports.corosync) => LoopEvent::Corosync(event),
            Some(finished) = reports.runs.recv() => LoopEvent::Run(finished),
            Some(ended) = reports.fences.recv() => LoopEvent::Fence(ended),
            Some(done) = reports.disk.recv() => LoopEvent::Disk(done),
            () = self.databases.changed() => LoopEvent::Databases,
            Some(errand) = reports.errands.recv() => LoopEvent::Errand(errand),
            Some(question) = reports.questions.recv() => LoopEvent::Question(question),
            Some(notice) = reports.notices.recv() => LoopEvent::Notice(notice),
            Some(seen) = reports.targets.recv() => LoopEvent::Targets(seen),
            Some(event) = reports.addresses.recv() => LoopEvent::Addresses(event),
            Some(report) = reports.alarms.recv() => LoopEvent::Alarms(report),
            Some(update) = reports.client_checks.recv() => LoopEvent::ClientChecks(update),
            // The channel stays open as long as `watched` exists.
            appeared = reports.appeared.recv() => LoopEvent::Appeared(appeared.ok()),
            Some(result) = reports.beside.recv() => LoopEvent::Beside(result),
            Ok(()) = reports.bus.changed() => LoopEvent::BusChanged,
            () = at(timer) => LoopEvent::Timer,
            () = at(self.clients.status_due) => LoopEvent::StatusDue,
            () = at(self.shutdown.leaving.as_ref().map(LeaveReporter::due)) => LoopEvent::LeaveReportDue,
            () = at(retry) => LoopEvent::OutboxDue,
            () = at(self.votes_due()) => LoopEvent::VotesDue,
            () = at(self.stalls.due) => LoopEvent::LinksDue,
            () = at(self.lost_addresses.due()) => LoopEvent::AddressesDue,
            () = at(self.fence_checks.due) => LoopEvent::FenceChecksDue,
            () = at(self.evidence.due) => LoopEvent::EvidenceDue,
            () = at(keepalive_due) => LoopEvent::Ignored,
            () = at(self.conf.record_due) => LoopEvent::Ignored,
            () = at(self.watchdog.due().filter(|_| !self.shutdown.starving)) => LoopEvent::Ignored,
            _ = reports.terminate.recv() => LoopEvent::LeaveWanted("SIGTERM"),
            _ = reports.interrupt.recv() => LoopEvent::LeaveWanted("SIGINT"),
            _ = reports.hang_up.recv() => LoopEvent::Ignored,
            _ = reports.replace.recv() => LoopEvent::RestartWanted,
        }
    }

    fn take(&mut self, woken: LoopEvent, reports: &mut Reports) {
        match woken {
            LoopEvent::Corosync(event) => self.take_corosync(event, reports),
            LoopEvent::Run(finished) => self.take_run(finished),
            LoopEvent::Fence(ended) => self.take_fence(ended),
            LoopEvent::Databases => self.events.extend(self.databases.events()),
            LoopEvent::Errand(errand) => self.take_errand(errand),
            LoopEvent::Disk(done) => self.take_disk(done),
            LoopEvent::Question(question) | LoopEvent::Beside(BackgroundResult::Asked(question)) => {
                self.take_question(question)
            }
            LoopEvent::Notice((name, evidence)) => self.take_notice(name, evidence),
            LoopEvent::AddressesDue => self.restore_addresses(),
            LoopEvent::Targets(report) => {
                self.addresses.note_targets(&report);
                self.happen(Event::TargetsSeen { targets: report.targets, silent: report.silent });
            }
            LoopEvent::Addresses(mut event) => {
                if let Event::AddressesProbed { service, result, .. } = &mut event {
                    result.clients = self.client_checks.response(service);
                }
                self.happen(event);
            }
            LoopEvent::Alarms(report) => {
                if self.alarms.take(report, &self.clients.feed.status()) {
                    self.report_sbd();
                    self.status_changes();
                }
            }
            LoopEvent::ClientChecks(update) => {
                if self.client_checks.take(update) {
                    self.status_changes();
                }
            }
            LoopEvent::Appeared(Some(NodeChange::Unit(_))) => {}
            // The next status looks for duplicate addresses.
            LoopEvent::Appeared(Some(NodeChange::Address | NodeChange::Link) | None) => {
                self.retry_addresses();
                self.demote_addresses();
                self.addresses.note_links();
                self.ask_service_link();
                self.status_changes();
            }
            LoopEvent::Beside(BackgroundResult::Joined(joined)) => self.take_joined(joined, reports),
            LoopEvent::Beside(BackgroundResult::Votes { ring_seq, votes, votes_expected }) => {
                self.follow_links();
                self.take_votes(ring_seq, votes, votes_expected);
            }
            LoopEvent::Beside(BackgroundResult::Times(answer)) => {
                self.agents.times.learn(answer);
                for (id, run) in std::mem::take(&mut self.agents.untimed) {
                    self.run_agent(id, run);
                }
            }
            LoopEvent::Beside(BackgroundResult::FencedByHand { victim, tried }) => {
                self.happen(Event::FencedByHand { victim, tried })
            }
            LoopEvent::Beside(BackgroundResult::TokenLate { late_ms }) => {
                self.client_checks.token_is_late(late_ms, self.clock.now());
                self.prepare_fencing(late_ms);
            }
            LoopEvent::Beside(BackgroundResult::TokenLost(at)) => {
                self.happen(Event::TokenLost { last_token: self.clock.time_of(at) });
            }
            LoopEvent::Beside(BackgroundResult::ClientsUnserved(failure)) => self.take_unserved(failure),
            LoopEvent::Beside(BackgroundResult::Strays(event)) => self.take_stray_event(event),
            LoopEvent::Beside(BackgroundResult::LostNodeSearched(searched)) => self.take_searched(*searched),
            LoopEvent::Beside(BackgroundResult::WatchdogDue) => self.retry_watchdog(),
            LoopEvent::Beside(BackgroundResult::FoundOff(node)) => self.happen(Event::FoundOff { node }),
            LoopEvent::Beside(BackgroundResult::Power { node, method, power, took }) => {
                self.take_power(node, &method, power, took)
            }
            LoopEvent::Beside(BackgroundResult::Evidence(news)) => self.take_evidence(news),
            LoopEvent::Beside(BackgroundResult::FilesReady(service, fault)) => {
                self.release_for_files(&service, fault.as_ref())
            }
            LoopEvent::EvidenceDue => self.collect_evidence(),
            LoopEvent::Beside(BackgroundResult::Found(finding)) => self.happen(Event::MethodFinding { finding }),
            LoopEvent::Beside(BackgroundResult::LeaveQueried { node, query, has_left }) => {
                self.happen(Event::LeaveQueried { node, query, has_left })
            }
            LoopEvent::Beside(BackgroundResult::Event(event)) => self.happen(*event),
            LoopEvent::Beside(BackgroundResult::CorosyncTimes(times)) => self.reported.times_seen = times,
            LoopEvent::Beside(BackgroundResult::RetryReload { asks, qdevice_outdated }) => {
                self.conf.qdevice_outdated |= qdevice_outdated;
                self.reload_corosync(asks, Vec::new());
            }
            LoopEvent::LinksDue => self.ask_links(),
            LoopEvent::Beside(BackgroundResult::Links(nodes)) => self.take_links(&nodes),
            LoopEvent::FenceChecksDue => self.check_fence_methods(),
            LoopEvent::Beside(BackgroundResult::Detector(output)) => self.take_detector_output(output),
            LoopEvent::Beside(BackgroundResult::Stuck(services)) => {
                self.shutdown.exit = Some(DaemonExit::Stuck(services))
            }
            LoopEvent::Beside(BackgroundResult::Validated(validated)) => self.take_validated(validated),
            LoopEvent::Beside(BackgroundResult::Counted { ring_seq, counted, forecast }) => {
                if let Some((votes, votes_expected)) = counted {
                    self.take_votes(ring_seq, votes, votes_expected);
                    self.settle();
                }
                self.answer_forecast(forecast);
            }
            LoopEvent::Timer => self.happen(Event::TimePassed),
            LoopEvent::StatusDue => self.publish(),
            LoopEvent::BusChanged => self.status_changes(),
            LoopEvent::OutboxDue => self.send_outbox(),
            LoopEvent::VotesDue => self.ask_votes(),
            LoopEvent::LeaveReportDue => self.report_leaving(),
            LoopEvent::LeaveWanted(why) => {
                tracing::info!("leaving the cluster: {why}");
                self.leave();
            }
            LoopEvent::RestartWanted if self.shutdown.leaving.is_some() => {}
            LoopEvent::RestartWanted => match super::startup::require_usable_conf(&self.options.paths.cluster_conf) {
                Ok(()) => {
                    tracing::info!("SIGUSR2 received: restarting rgmanager; services keep running");
                    self.happen(Event::RestartRequested);
                }
                Err(error) => tracing::error!("refusing the reload: {}", model::chain(&error)),
            },
            LoopEvent::Ignored => {}
        }
    }

    /// Queues an event for the engine. It is not processed immediately: earlier actions come first, in order.
    fn happen(&mut self, event: Event) {
        self.events.push_back(event);
    }

    /// Sends all queued events to the engine and carries out its actions.
    fn settle(&mut self) {
        while let Some(event) = self.events.pop_front() {
            let actions = self.engine.handle(self.clock.now(), event);
            for action in actions {
                self.perform(action);
            }
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::JoinGroup => {
                self.agents.probed = true;
                self.join_group(Duration::ZERO);
            }
            Action::LeaveGroup => self.leave_group(),
            Action::Multicast(message) => {
                self.connection.outbox.push_back(message.encode());
                self.send_outbox();
            }
            Action::RunAgent { id, run } => self.run_agent(id, run),
            Action::AbortRun { id } => self.abort_run(id),
            Action::FinishConnections { servers, addresses, limit_ms } => {
                self.finish_connections(&servers, addresses, limit_ms);
            }
            Action::EndLingering { instance, addresses } => self.end_lingering(&instance, addresses),
            Action::RunFence { id, victim, method } => self.run_fence(id, &victim, method),
            Action::QueryGuest { victim, devices } => self.query_guest(victim, devices),
            Action::QueryLeave { node, query } => self.query_leave(node, query),
            Action::Addresses(job) => self.addresses.run(*job),
            Action::FeedWatchdog { until } => self.lease_watchdog(until),
            Action::Reboot { services, reason } => {
                // If the reboot fails, the watchdog resets the node.
                self.shutdown.starving = true;
                reboot::reset(&self.options.sysrq, &services, &reason);
            }
            Action::StoreConf { conf } => {
                let version = conf.version;
                let digest = conf.digest.clone();
                if let Err(why) = self.disk.store(conf) {
                    self.happen(Event::ConfStored { version, digest, stored: Err(why) });
                }
            }
            Action::SwitchConf { conf, reload_corosync } => self.switch_conf(conf, reload_corosync),
            // The previous coordinator may have failed between writing corosync.conf and the reload.
            Action::ReloadCorosync => self.reload_corosync(true, Vec::new()),
            Action::KeepStarted { service, trees } => {
                if let Err(error) = self.agents.started.keep(&service, trees) {
                    tracing::error!(
                        "cannot record the resources of {service} in {}: {error}; free space in /run",
                        self.options.places.started.display()
                    );
                }
            }
            Action::SaveRoster { database, saved } => self.databases.save(database, saved),
            Action::RunDatabase { id, job } => self.databases.run(id, job),
            Action::ReleaseDatabase { database, was_primary } => self.databases.release(&database, was_primary),
            Action::SaveIntents(intents) => match serde_json::to_vec(&intents) {
                Ok(content) => self.disk.save_intents(content),
                Err(error) => tracing::error!("cannot save disabled and frozen services: {error}"),
            },
            // A client that reads the status after its request has finished must see the result.
            Action::Answer { id, answer } => {
                self.publish();
                self.clients.waiting.answer(&id, &answer);
            }
            Action::Finish { id, outcome } => {
                if self.clients.waiting.is_awaited(&id) {
                    self.publish();
                }
                self.clients.waiting.finish(id, outcome);
            }
            Action::AnswerConf { offer, result } => {
                self.publish();
                self.clients.waiting.answer_offer(offer, result);
            }
            Action::Publish(mut fact) => {
                self.explain_loss(&mut fact);
                self.client_checks.note(&fact);
                self.clients.feed.tell(fact);
                self.status_changes();
            }
            Action::AttributeSet { id, result } => self.answer_attribute(id, result),
            Action::StatusChanged => {
                self.evidence.is_stale = true;
                self.show_replicas();
                self.status_changes();
            }
            Action::Exit { reason } => self.shutdown.exit = Some(DaemonExit::Done(reason)),
        }
    }
}

async fn next(events: &mut Option<mpsc::Receiver<corosync::Event>>) -> Option<corosync::Event> {
    match events {
        Some(events) => events.recv().await,
        None => std::future::pending().await,
    }
}

async fn at(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant.into()).await,
        None => std::future::pending().await,
    }
}
