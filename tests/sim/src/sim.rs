//! The simulation: nodes, corosync, agents and operators in one process, one clock, one seed. Every future event is a
//! `Task` with a due time; a step runs the earliest. The random runs, the scenarios and the exhaustive search all step
//! the same `Sim`; they differ in how delays and order are chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::law::LawCheck;
use engine::{ConfText, Engine, Event, FenceId, Incarnation, Intents, Message, MethodAttempt, Operation, RunId};
use model::conf::types::{Conf, Service};
use model::ids::{BootId, ConfDigest, ConfVersion, NodeId, RequestId, ResourceName, ServiceName, Time};
use model::status::Command;

use crate::checks::excuses::UsedExcuses;
use crate::checks::placement::Placements;
use crate::checks::versions::Activations;
use crate::databases::Databases;
use crate::defects::DaemonDefect;
use crate::meter::Meter;
use crate::rng::Rng;
use crate::rogue::Rogue;
use crate::swarm::FeatureDetector;
use crate::without_fencing::ServiceNetwork;
use crate::world::cpg::{Cpg, CpgEvent, Position, RingId};
use crate::world::node_changes::NodeChanges;
use crate::world::params::Params;
use crate::world::quorum::is_quorate;
use crate::world::targets::{TargetMoves, View};
use crate::world::tokens::Tokens;
use crate::world::watchdogs::Watchdog;
use crate::world::witness::Witness;

/// The start time of every simulation.
pub const EPOCH_MS: u64 = 1_000_000_000;

/// A scheduled event. `pid` ties it to one daemon process.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Task {
    /// The token is at the node.
    Token(NodeId),
    /// The node receives from its ring.
    Receive(NodeId),
    /// The daemon takes the next event of its group.
    Take(NodeId, u32),
    /// The node's corosync notices that its ring must change.
    FormRing(NodeId),
    /// The quorum service notifies the daemon.
    TellQuorum {
        node: NodeId,
        pid: u32,
        ring_seq: u64,
        quorate: bool,
        votes: u32,
    },
    /// `next_timeout` of the engine.
    Timer(NodeId, u32, u64),
    /// An agent's operation takes effect.
    RunEffect(NodeId, u64),
    /// An agent exits.
    RunEnd(NodeId, u64),
    ConnectionsFinished(NodeId, ServiceName),
    /// A fence agent reaches the power switch.
    FenceEffect {
        victim: NodeId,
        boots: bool,
        /// The node and boot on which a delayed agent waits; the agent dies with that node.
        waited_on: Option<(NodeId, u32)>,
    },
    FenceEnd {
        by: NodeId,
        pid: u32,
        id: FenceId,
        succeeded: bool,
        /// The devices that were tried, and whether each succeeded.
        devices: Vec<(String, bool)>,
    },
    /// The only other node queries the fence devices of a node that is not responding.
    QueryPower(NodeId),
    /// The answer of a missing node arrives at a daemon.
    LeaveAnswer {
        by: NodeId,
        pid: u32,
        node: NodeId,
        query: u64,
        has_left: bool,
    },
    /// The hypervisor of a lost guest answers a daemon.
    GuestAnswer {
        by: NodeId,
        pid: u32,
        victim: NodeId,
    },
    /// `fence_node` on a node exits.
    ByHandEnd {
        by: NodeId,
        pid: u32,
        victim: NodeId,
        tried: Vec<MethodAttempt>,
    },
    Boot(NodeId),
    StartCorosync(NodeId),
    /// corosync finishes its shutdown.
    StopCorosync(NodeId),
    StartDaemon(NodeId),
    ConfStored {
        node: NodeId,
        pid: u32,
        version: ConfVersion,
        digest: ConfDigest,
        stored: bool,
    },
    /// The daemon notices that its corosync is gone.
    TellCorosyncLost(NodeId, u32),
    /// The kernel reports a dead resource.
    Notice {
        node: NodeId,
        pid: u32,
        service: ServiceName,
        resource: ResourceName,
    },
    /// A resource exits soon after its start.
    EarlyExit {
        node: NodeId,
        service: ServiceName,
        resource: ResourceName,
    },
    Thaw(NodeId),
    /// The node passes its held messages to corosync.
    Resume(NodeId),
    /// The watchdog is fed or expires, if this is still the time for it.
    Watchdog(NodeId, u64),
    /// The token of a broken ring arrives.
    LateToken(NodeId, RingId),
    /// A node whose messages are lost stops receiving, too.
    CutBothWays(NodeId),
    /// The node counts a vote that the witness has moved, for this many more milliseconds.
    OutdatedVote(NodeId, u64),
    /// The driver of a daemon reports which connectivity targets it reaches.
    LookAtTargets(NodeId, u32),
    /// The database servers of a node and their drivers take a step.
    DatabaseStep(NodeId),
    RosterSaved(NodeId, u32),
    /// A probe ends, or a claim arrives.
    AddressResult(NodeId, u32, u64),
    WatchHolders,
    /// Clients write to the databases.
    Write,
}

/// The actual state of one machine.
#[derive(Debug, Clone)]
pub struct Node {
    pub power: bool,
    pub boots: u32,
    /// Its clock is ahead by this much.
    pub skew_ms: u64,
    /// Its clock is faster by this much.
    pub drift_permille: u64,
    pub watchdog: Watchdog,
    pub frozen: bool,
    /// The cable of its service network is plugged in.
    pub plugged: bool,
    /// The connectivity targets that it reaches.
    pub view: View,
    /// Tasks that came due while it was frozen.
    pub frozen_tasks: Vec<Task>,
    /// Resources that really run.
    pub running: BTreeSet<(ServiceName, ResourceName)>,
    pub runs: BTreeMap<u64, AgentRun>,
    /// The daemons' record of started services; lost on power-off.
    pub started: BTreeMap<ServiceName, Vec<Service>>,
    pub disk: Disk,
    pub daemon: Option<Daemon>,
    /// Whether corosync and the daemon are started again when they are not running.
    pub starts: bool,
    /// Its last daemon has left cleanly in this boot.
    pub has_left: bool,
    /// The protocol version of its installed release.
    pub speaks: u8,
    /// corosync still waits to see all nodes once (`wait_for_all`).
    pub waits_for_all: bool,
    /// Current votequorum state: the ring and whether it is quorate.
    pub quorum: (u64, bool),
    pub quorum_told_at: u64,
}

/// What survives a reboot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disk {
    pub conf: ConfText,
    pub stored: Option<ConfText>,
    pub intents: Option<Intents>,
    /// Where these intents come from.
    pub history: Option<History>,
}

/// Identifies a cluster history by its number and founding time. Two partitions may use the same number.
pub type History = (u64, Time);

/// A service that an operator has disabled.
#[derive(Debug, Clone)]
pub struct DisabledService {
    pub request: RequestId,
    /// Members that have received the disable, by history. A disable accepted by only one half is lost if that half is
    /// fenced (decisions.md#intents-of-a-fenced-half).
    pub known: BTreeMap<History, BTreeSet<NodeId>>,
}

/// A running rgmanager.
#[derive(Debug, Clone)]
pub struct Daemon {
    pub engine: Engine,
    pub pid: u32,
    pub timer: Option<u64>,
    pub runs: BTreeMap<RunId, u64>,
    pub joined: bool,
    /// The last quorum state reported to it.
    pub quorate_told: bool,
    /// Position of the last group event that it read.
    pub position: Option<Position>,
    pub in_force: ConfVersion,
    /// The services whose connections continue here after a move, by instance. The next daemon ends that.
    pub lingering: BTreeSet<ServiceName>,
}

/// The actual state of one agent run.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AgentRun {
    pub service: ServiceName,
    pub resource: ResourceName,
    pub operation: Operation,
    /// The other node of a migration.
    pub peer: Option<model::ids::NodeName>,
    /// `None`: its daemon is gone.
    pub asked_by: Option<(u32, RunId)>,
    pub takes_effect: bool,
    /// A stop of a resource that another service on the node still uses: no agent runs.
    pub only_released: bool,
    pub code: Option<i32>,
}

/// A request and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TrackedRequest {
    pub node: NodeId,
    pub pid: u32,
    pub command: Command,
    /// `None`: not answered.
    pub accepted: Option<bool>,
    pub finished: bool,
    /// The name that its service keeps through renames.
    pub instance: Option<ServiceName>,
    /// A start was decided while it was in progress.
    pub was_attempted: bool,
    /// Its node could not run the service at such a decision.
    pub may_fall_back: bool,
}

/// Why the messages of a node are late.
#[derive(Debug, Clone)]
pub(crate) enum MessageDelay {
    /// They will be held from its next `Message::Ready` on.
    FromReady,
    Messages(Vec<Message>),
}

/// What an agent will do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Behaviour {
    Works,
    /// Fails and changes nothing.
    Fails,
    /// Like `Fails`, with this exit code.
    Says(i32),
    /// Reports failure, but the operation takes effect.
    FailsAfterEffect,
    /// Succeeds after a few seconds.
    Slow,
    /// As slow, and has its effect only at its end.
    Late,
    /// Runs until it times out.
    Hangs,
}

/// The simulation.
#[derive(Clone)]
pub struct Sim {
    pub params: Params,
    pub rng: Rng,
    pub law: LawCheck,
    pub now: u64,
    pub tasks: BTreeMap<(u64, u64), Task>,
    task_count: u64,
    pub cpg: Cpg,
    pub nodes: BTreeMap<NodeId, Node>,
    /// Side of the network per node, without regard to frozen nodes.
    pub sides: BTreeMap<NodeId, u32>,
    pub steps: u64,
    next_key: u64,
    next_pid: u32,
    pub asked: BTreeMap<RequestId, TrackedRequest>,
    /// The new configurations without a response, with the daemon that has received each.
    pub(crate) open_offers: BTreeMap<u64, (NodeId, u32)>,
    /// Overrides of agent behaviour, by node (or all), resource and operation.
    pub behaviours: BTreeMap<(Option<NodeId>, ResourceName, Operation), Behaviour>,
    /// The operations that agents have run; `None`: not recorded.
    pub(crate) operations: Option<BTreeSet<(ResourceName, Operation)>>,
    /// Fence methods that do not work, by victim (or all).
    pub broken_fences: BTreeSet<Option<NodeId>>,
    /// Fence agents that report success without fencing, by victim (or all).
    pub lying_fences: BTreeSet<Option<NodeId>>,
    /// Fence devices that do nothing, for one node or for all.
    pub broken_devices: BTreeSet<(Option<NodeId>, String)>,
    /// What hypervisors answer to a member, whatever their guests do.
    pub(crate) guest_answers: BTreeMap<NodeId, engine::GuestPower>,
    /// Nodes that are fenced do not boot again.
    pub fences_leave_off: bool,
    /// Nodes that cannot store a configuration.
    pub full_disks: BTreeSet<NodeId>,
    /// Nodes that store a configuration slowly.
    pub slow_disks: BTreeSet<NodeId>,
    /// Hash of the replicated state by branch and position.
    pub states: BTreeMap<(u64, Position), u64>,
    pub(crate) activations: Activations,
    /// Services that operators have disabled, by instance.
    pub disabled: BTreeMap<ServiceName, DisabledService>,
    /// Histories that have begun.
    pub(crate) founded: BTreeSet<History>,
    /// Those that half of the nodes or fewer have begun. They may lack the newest configuration of the others.
    pub(crate) founded_by_few: BTreeSet<History>,
    pub(crate) placements: Placements,
    pub(crate) excuses: UsedExcuses,
    pub(crate) node_changes: NodeChanges,
    pub(crate) target_moves: TargetMoves,
    pub(crate) confs: BTreeMap<ConfDigest, Arc<Conf>>,
    pub(crate) early_exits: Option<crate::early_exits::EarlyExits>,
    /// Services whose stop has gone wrong on a node, by instance.
    pub(crate) failed_stops: BTreeSet<(NodeId, ServiceName)>,
    /// Every service needs the copies of this one, whatever cluster.conf says.
    pub(crate) hidden_need: Option<ServiceName>,
    /// In the end, every service must pass the checks of `rules`.
    pub(crate) checks_rules: bool,
    pub messages_second: (u64, u64),
    /// Without beats and the progress of resources.
    pub(crate) messages_sent: u64,
    pub(crate) last_message_at: u64,
    /// The messages that a node has not passed to corosync yet.
    pub(crate) held: BTreeMap<NodeId, MessageDelay>,
    /// More messages than this within one second are a violation.
    pub messages_max: u64,
    /// After every event, compare the engine with one that does a full evaluation.
    pub compares: bool,
    /// CPU time of the engines; `None`: not measured.
    pub meter: Option<Meter>,
    /// The sent messages, encoded; `None`: not recorded.
    pub heard: Option<Vec<Vec<u8>>>,
    /// Number of opportunities so far to check the nodes' status output.
    pub(crate) looks: u64,
    pub violation: Option<String>,
    pub trace: Option<Trace>,
    /// A fault that waits for a certain moment.
    pub ambush: Option<crate::faults::TriggeredFault>,
    pub databases: Databases,
    pub witness: Witness,
    pub(crate) tokens: Tokens,
    pub network: ServiceNetwork,
    pub(crate) rogue: Rogue,
    pub(crate) daemon_defect: Option<(NodeId, DaemonDefect)>,
    /// The faults that occur at random, in so many of 1,000 cases.
    pub(crate) rates: BTreeMap<&'static str, u64>,
    /// The features and faults that have taken effect.
    pub(crate) effects: BTreeSet<&'static str>,
    /// The features that have not.
    pub(crate) awaited: Vec<(&'static str, FeatureDetector)>,
    /// The number of calls of `tell`.
    pub(crate) lines: u64,
}

/// The human-readable trace.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    pub lines: Vec<(u64, String)>,
    /// Include every message and agent run, not only facts and faults.
    pub detailed: bool,
    /// Include agent starts and stops.
    pub agents: bool,
    seen: BTreeSet<String>,
}

impl Trace {
    /// A trace that includes every message and agent run.
    pub fn detailed() -> Self {
        Self { detailed: true, ..Self::default() }
    }
}

impl Sim {
    /// A cluster whose nodes are all off.
    pub fn new(params: Params, rng: Rng, law: LawCheck, nodes: u32, conf: &ConfText) -> Self {
        let mut sim = Self {
            params,
            rng,
            law,
            now: EPOCH_MS,
            tasks: BTreeMap::new(),
            task_count: 0,
            cpg: Cpg::default(),
            nodes: BTreeMap::new(),
            sides: BTreeMap::new(),
            steps: 0,
            next_key: 0,
            next_pid: 100,
            asked: BTreeMap::new(),
            open_offers: BTreeMap::new(),
            behaviours: BTreeMap::new(),
            operations: None,
            broken_fences: BTreeSet::new(),
            lying_fences: BTreeSet::new(),
            broken_devices: BTreeSet::new(),
            guest_answers: BTreeMap::new(),
            fences_leave_off: false,
            full_disks: BTreeSet::new(),
            slow_disks: BTreeSet::new(),
            states: BTreeMap::new(),
            activations: BTreeMap::new(),
            disabled: BTreeMap::new(),
            founded: BTreeSet::new(),
            founded_by_few: BTreeSet::new(),
            placements: Placements::new(),
            excuses: UsedExcuses::default(),
            node_changes: NodeChanges::default(),
            target_moves: TargetMoves::new(),
            confs: BTreeMap::new(),
            early_exits: None,
            failed_stops: BTreeSet::new(),
            hidden_need: None,
            checks_rules: false,
            messages_second: (0, 0),
            messages_max: 2000,
            messages_sent: 0,
            last_message_at: 0,
            held: BTreeMap::new(),
            compares: true,
            meter: None,
            heard: None,
            looks: 0,
            violation: None,
            trace: None,
            ambush: None,
            databases: Databases::default(),
            witness: Witness::default(),
            tokens: Tokens::default(),
            network: ServiceNetwork::default(),
            rogue: Rogue(None),
            daemon_defect: None,
            rates: BTreeMap::new(),
            effects: BTreeSet::new(),
            awaited: Vec::new(),
            lines: 0,
        };
        for id in 1..=nodes {
            sim.add_node(NodeId(id), conf);
        }
        sim
    }

    pub(crate) fn add_node(&mut self, id: NodeId, conf: &ConfText) {
        let skew_ms = if self.rng.chance(200) { self.rng.below(3000) } else { 0 };
        let node = Node {
            power: false,
            boots: 0,
            skew_ms,
            drift_permille: 0,
            watchdog: Watchdog::default(),
            frozen: false,
            plugged: true,
            view: View::default(),
            frozen_tasks: Vec::new(),
            running: BTreeSet::new(),
            runs: BTreeMap::new(),
            started: BTreeMap::new(),
            disk: Disk { conf: conf.clone(), stored: None, intents: None, history: None },
            daemon: None,
            starts: true,
            has_left: false,
            speaks: engine::PROTOCOL,
            waits_for_all: false,
            quorum: (0, false),
            quorum_told_at: 0,
        };
        self.nodes.insert(id, node);
        self.sides.insert(id, 0);
    }

    // Time and tasks.

    /// Schedules a task `delay` milliseconds ahead.
    pub fn later(&mut self, delay: u64, task: Task) {
        self.task_count += 1;
        self.tasks.insert((self.now + delay, self.task_count), task);
    }

    /// Takes the earliest task; if there is none, a second passes.
    pub fn step(&mut self) {
        match self.tasks.pop_first() {
            Some(((time, _), task)) => {
                self.now = self.now.max(time);
                self.perform_task(task);
            }
            None => {
                self.steps += 1;
                self.now += 1000;
            }
        }
    }

    /// Runs one task now.
    pub fn perform_task(&mut self, task: Task) {
        self.steps += 1;
        if let Some(node) = task.node().and_then(|id| self.nodes.get_mut(&id)).filter(|node| node.frozen)
            && !matches!(task, Task::Thaw(_))
        {
            node.frozen_tasks.push(task);
            return;
        }
        match task {
            Task::Token(node) => self.token(node),
            Task::Receive(node) => self.receive(node),
            Task::Take(node, pid) => self.take(node, pid),
            Task::FormRing(node) => self.form_ring(node),
            Task::TellQuorum { node, pid, ring_seq, quorate, votes } => {
                self.tell_quorum(node, pid, ring_seq, quorate, votes);
            }
            Task::Timer(node, pid, at) => {
                let due =
                    |daemon: &mut Daemon| daemon.pid == pid && daemon.timer.take_if(|timer| *timer == at).is_some();
                if self.daemon_mut(node).is_some_and(due) {
                    self.happen(node, Event::TimePassed);
                }
            }
            Task::RunEffect(node, key) => self.run_effect(node, key),
            Task::RunEnd(node, key) => self.run_end(node, key),
            Task::ConnectionsFinished(node, instance) => self.happen(node, Event::ConnectionsFinished { instance }),
            Task::FenceEffect { victim, boots, waited_on } => self.fence_effect(victim, boots, waited_on),
            Task::GuestAnswer { by, pid, victim } => self.answer_for_guest(by, pid, victim),
            Task::LeaveAnswer { by, pid, node, query, has_left } => {
                if self.lives(by, pid) {
                    self.happen(by, Event::LeaveQueried { node, query, has_left });
                }
            }
            Task::QueryPower(node) => self.query_power(node),
            Task::ByHandEnd { by, pid, victim, tried } => self.by_hand_end(by, pid, victim, tried),
            Task::FenceEnd { by, pid, id, succeeded, devices } => self.fence_end(by, pid, id, succeeded, devices),
            Task::Boot(node) => self.boot(node),
            Task::StartCorosync(node) => self.start_corosync(node),
            Task::StopCorosync(node) => self.stop_corosync(node),
            Task::StartDaemon(node) => self.start_daemon(node),
            Task::ConfStored { node, pid, version, digest, stored } => {
                if self.lives(node, pid) {
                    let stored = if stored { Ok(()) } else { Err("no space left on device".to_owned()) };
                    self.happen(node, Event::ConfStored { version, digest, stored });
                }
            }
            Task::TellCorosyncLost(node, pid) => {
                if self.lives(node, pid) {
                    self.happen(node, Event::CorosyncLost);
                }
            }
            Task::Notice { node, pid, service, resource } => {
                if self.lives(node, pid) {
                    let evidence = self.evidence(node, &service, &resource);
                    let named = |conf: Arc<Conf>| Some(conf.service_by_instance(&service)?.name.clone());
                    let service = self.conf_in_force(node).and_then(named).unwrap_or(service);
                    self.happen(node, Event::Noticed { service, resource, evidence });
                }
            }
            Task::EarlyExit { node, service, resource } => self.exit_early(node, &service, &resource),
            Task::Thaw(node) => self.thaw(node),
            Task::Resume(node) => self.resume(node),
            Task::DatabaseStep(node) => self.database_step(node),
            Task::RosterSaved(node, pid) => self.roster_saved(node, pid),
            Task::AddressResult(node, pid, key) => self.take_address_result(node, pid, key),
            Task::WatchHolders => self.watch_holders(),
            Task::Write => self.write_to_databases(),
            Task::Watchdog(node, due) => self.look_at_watchdog(node, due),
            Task::LateToken(node, ring) => self.take_late_token(node, ring),
            Task::CutBothWays(node) => self.cut_both_ways(node),
            Task::OutdatedVote(node, left_ms) => self.age_vote(node, left_ms),
            Task::LookAtTargets(node, pid) => self.look_at_targets(node, pid),
        }
    }

    /// Whether the daemon with this pid still runs.
    pub fn lives(&self, node: NodeId, pid: u32) -> bool {
        self.nodes.get(&node).and_then(|node| node.daemon.as_ref()).is_some_and(|daemon| daemon.pid == pid)
    }

    pub fn daemon_mut(&mut self, node: NodeId) -> Option<&mut Daemon> {
        self.nodes.get_mut(&node)?.daemon.as_mut()
    }

    pub fn daemon(&self, node: NodeId) -> Option<&Daemon> {
        self.nodes.get(&node)?.daemon.as_ref()
    }

    /// The time on a node's clock.
    pub fn time_on(&self, node: NodeId) -> Time {
        let ahead_ms = |node: &Node| node.skew_ms + self.now.saturating_sub(EPOCH_MS) * node.drift_permille / 1000;
        Time(self.now + self.nodes.get(&node).map_or(0, ahead_ms))
    }

    pub fn new_key(&mut self) -> u64 {
        self.next_key += 1;
        self.next_key
    }

    fn new_pid(&mut self) -> u32 {
        self.next_pid += 1;
        self.next_pid
    }

    /// A configuration, compiled once.
    pub fn conf(&mut self, text: &ConfText) -> Option<Arc<Conf>> {
        if let Some(conf) = self.confs.get(&text.digest) {
            return Some(Arc::clone(conf));
        }
        let conf = Arc::new(model::conf::load_view(&text.text)?);
        self.confs.insert(text.digest.clone(), Arc::clone(&conf));
        Some(conf)
    }

    /// The active configuration of a node's engine.
    pub(crate) fn conf_in_force(&mut self, id: NodeId) -> Option<Arc<Conf>> {
        let text = &self.daemon(id)?.engine.replicated()?.conf;
        match self.confs.get(&text.digest) {
            Some(conf) => Some(Arc::clone(conf)),
            None => self.conf(&text.clone()),
        }
    }

    /// The name that a service keeps through renames, as a node knows it.
    pub(crate) fn instance_of(&self, id: NodeId, name: &ServiceName) -> ServiceName {
        let service = self.daemon(id).and_then(|daemon| daemon.engine.conf()?.service(name));
        service.map_or(name, Service::instance).clone()
    }

    // Trace output.

    /// Adds a transcript line: a fact or an external event.
    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        self.lines += 1;
        if let Some(trace) = &mut self.trace {
            trace.lines.push((self.now, line()));
        }
    }

    /// A line that only a detailed trace has.
    pub fn note(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = self.trace.as_mut().filter(|trace| trace.detailed) {
            trace.lines.push((self.now, line()));
        }
    }

    /// Adds a line only once, even if several members report it.
    pub fn tell_once(&mut self, key: String, line: impl FnOnce() -> String) {
        let now = self.now;
        if let Some(trace) = &mut self.trace
            && trace.seen.insert(key)
        {
            trace.lines.push((now, line()));
        }
    }

    /// Records an invariant violation.
    pub fn violate(&mut self, what: impl FnOnce() -> String) {
        if self.violation.is_none() {
            let what = what();
            self.tell(|| format!("VIOLATION: {what}"));
            self.violation = Some(what);
        }
    }

    // corosync.

    fn token(&mut self, node: NodeId) {
        if !self.cpg.is_whole(node) {
            // The next ring brings a token.
            return;
        }
        let limit = if self.rng.chance(300) { 1 } else { 50 };
        let ordered = self.cpg.order(node, limit);
        if !ordered.is_empty() {
            self.spring_ambush(node, &ordered);
        }
        let members = self.cpg.ring(node).map(|(_, members)| members.to_vec()).unwrap_or_default();
        for member in members {
            let delay = self.rng.between(self.params.receive_ms);
            self.later(delay, Task::Receive(member));
        }
        if self.cpg.has_outgoing(node) {
            let delay = self.rng.between(self.params.token_ms);
            self.later(delay, Task::Token(node));
        }
    }

    fn receive(&mut self, node: NodeId) {
        let behind = match self.tokens.muted.filter(|muted| *muted != node) {
            Some(muted) => self.cpg.behind_without(node, muted),
            None => self.cpg.behind(node),
        };
        if behind == 0 || !self.cpg.is_whole(node) {
            return;
        }
        let had = self.cpg.has_told(node);
        let count = if self.rng.chance(200) { 1 + self.rng.index(behind) } else { behind };
        self.cpg.receive(node, count);
        if count < behind {
            let delay = self.rng.between(self.params.receive_ms);
            self.later(delay, Task::Receive(node));
        }
        if !had {
            self.plan_take(node);
        }
    }

    pub(crate) fn plan_take(&mut self, node: NodeId) {
        let Some(pid) = self.daemon(node).map(|daemon| daemon.pid) else { return };
        if self.cpg.has_told(node) {
            let delay = if self.suffers("stalled-daemon") {
                self.rng.between(self.params.stall_ms)
            } else {
                self.rng.between(self.params.take_ms)
            };
            self.later(delay, Task::Take(node, pid));
        }
    }

    fn take(&mut self, node: NodeId, pid: u32) {
        if !self.lives(node, pid) {
            return;
        }
        let Some((position, told)) = self.cpg.take_told(node) else { return };
        if let Some(daemon) = self.daemon_mut(node) {
            daemon.position = Some(position);
        }
        self.note(|| format!("  n{node} takes {}", describe(&told)));
        if let CpgEvent::Message { message, .. } = &told
            && let Message::Decide(decide) = &**message
        {
            self.note_placement(node, &decide.decision);
        }
        let doubts = match &told {
            CpgEvent::Message { from, message } => self.doubts(node, *from, message),
            _ => None,
        };
        // Differences between states persist, so most beats need no check.
        let is_beat = matches!(&told, CpgEvent::Message { message, .. } if matches!(**message, Message::Beat { .. }));
        let event = match told {
            CpgEvent::Membership { members, left, joined } => Event::MembershipChanged { members, left, joined },
            CpgEvent::Ring { seq, members } => Event::RingChanged { ring_seq: seq, members },
            CpgEvent::Message { from, message } => {
                self.note_roster_report(node, from, &message);
                let message = self.distort_message(from, message);
                self.deliver(from, &message)
            }
        };
        self.happen(node, event);
        self.check_decision(node, doubts);
        if !is_beat || position.index.is_multiple_of(16) {
            self.check_state(node);
            self.check_told(node);
        }
        self.plan_take(node);
    }

    fn deliver(&mut self, from: NodeId, message: &Arc<Message>) -> Event {
        let message = if self.params.wire {
            match Message::decode(&message.encode()) {
                Ok(decoded) => {
                    if decoded != **message {
                        self.violate(|| format!("a message reads otherwise than it was written: {message:?}"));
                    }
                    decoded
                }
                Err(error) => {
                    self.violate(|| format!("a message cannot be read: {error}"));
                    (**message).clone()
                }
            }
        } else {
            (**message).clone()
        };
        Event::Delivered { from, message: Box::new(message) }
    }

    /// Each node whose ring no longer matches the network detects that after its own delay.
    pub fn network_changed(&mut self) {
        self.follow_tokens();
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        for node in nodes {
            if self.cpg.needs_ring(node) && !self.tasks.values().any(|task| *task == Task::FormRing(node)) {
                let broken = self.cpg.ring(node).is_some() && !self.cpg.is_whole(node);
                let range = if broken { self.params.token_loss_ms } else { self.params.merge_ms };
                let delay = self.rng.between(range);
                self.later(delay, Task::FormRing(node));
            }
        }
        self.poll_device();
    }

    fn form_ring(&mut self, node: NodeId) {
        if !self.cpg.needs_ring(node) {
            // The outage was shorter than the token timeout, so the old ring continues.
            self.later(0, Task::Token(node));
            self.later(0, Task::Receive(node));
            return;
        }
        let mut members = self.cpg.reach(node);
        if self.suffers("incomplete-ring") {
            let rng = &mut self.rng;
            members.retain(|other| *other == node || rng.chance(500));
        }
        self.report_last_tokens(&members);
        let had: BTreeMap<NodeId, bool> = members.iter().map(|&id| (id, self.cpg.has_told(id))).collect();
        let rng = &mut self.rng;
        self.cpg.form_ring(&members, 0, |bound| rng.index(bound));
        self.note(|| format!("world: ring of {members:?}"));
        self.count_votes(&members);
        for (&member, had) in &had {
            if !had {
                self.plan_take(member);
            }
            if self.cpg.has_outgoing(member) {
                let delay = self.rng.between(self.params.token_ms);
                self.later(delay, Task::Token(member));
            }
        }
        self.network_changed();
    }

    pub(crate) fn count_votes(&mut self, members: &[NodeId]) {
        let Some((RingId { seq, .. }, _)) = members.first().and_then(|node| self.cpg.ring(*node)) else { return };
        let expected = self.expected_nodes(members);
        let all = members.len() == expected;
        // One member that has seen all nodes ends the wait for the whole ring.
        let seen = all || members.iter().any(|id| self.nodes.get(id).is_some_and(|node| !node.waits_for_all));
        let quorate =
            self.ask_device(members).unwrap_or(is_quorate(members.len(), expected, self.params.two_node, seen));
        let votes = u32::try_from(members.len()).unwrap_or(0);
        for &id in members {
            if let Some(node) = self.nodes.get_mut(&id) {
                node.quorum = (seq, quorate);
                node.waits_for_all &= !seen;
            }
            self.plan_quorum(id, votes);
        }
    }

    /// Schedules a quorum notification. Notifications have their own delay but stay in order.
    pub fn plan_quorum(&mut self, id: NodeId, votes: u32) {
        let delay = if self.suffers("early-quorum") { 0 } else { self.rng.between(self.params.quorum_ms) };
        let at = self.now + delay;
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let Some(pid) = node.daemon.as_ref().filter(|daemon| daemon.joined).map(|daemon| daemon.pid) else { return };
        node.quorum_told_at = node.quorum_told_at.max(at);
        let ((ring_seq, quorate), at) = (node.quorum, node.quorum_told_at);
        self.later(at - self.now, Task::TellQuorum { node: id, pid, ring_seq, quorate, votes });
    }

    fn tell_quorum(&mut self, node: NodeId, pid: u32, ring_seq: u64, quorate: bool, votes: u32) {
        if !self.lives(node, pid) {
            return;
        }
        let replaced = self.cpg.ring(node).is_some_and(|(id, _)| id.seq != ring_seq);
        if replaced && self.rng.chance(500) {
            self.note(|| format!("  n{node} is never told about ring {ring_seq}"));
            return;
        }
        if let Some(daemon) = self.daemon_mut(node) {
            daemon.quorate_told = quorate;
        }
        self.note(|| format!("  n{node} is told ring {ring_seq} is {}quorate", if quorate { "" } else { "not " }));
        let has_device = self.witness.exists;
        let members = self.cpg.ring(node).map(|(_, members)| members.to_vec()).unwrap_or_default();
        let expected = u32::try_from(self.expected_nodes(&members) + usize::from(has_device)).ok();
        let (votes, votes_expected) = (Some(votes + u32::from(self.has_voting_device() && quorate)), expected);
        self.happen(node, Event::QuorumChanged { ring_seq, quorate, votes, votes_expected, members: Vec::new() });
    }

    // Starting and stopping processes.

    /// Powers a node on and boots it.
    pub fn boot(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        if node.power {
            return;
        }
        node.power = true;
        node.boots += 1;
        node.starts = true;
        self.tell(|| format!("world: n{id} boots"));
        let delay = self.rng.between(self.params.start_ms);
        self.later(delay, Task::StartCorosync(id));
    }

    fn start_corosync(&mut self, id: NodeId) {
        let two_node = self.params.two_node;
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.power) else { return };
        if !self.cpg.is_up(id) {
            node.waits_for_all = two_node;
            self.cpg.start(id);
            self.apply_sides();
            self.network_changed();
        }
        let delay = self.rng.between(self.params.start_ms);
        self.later(delay, Task::StartDaemon(id));
    }

    fn start_daemon(&mut self, id: NodeId) {
        let (pid, law, piece_bytes) = (self.new_pid(), self.law, self.params.piece_bytes);
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.power && node.daemon.is_none()) else { return };
        if !self.cpg.is_up(id) {
            return;
        }
        node.has_left = false;
        let orphans: Vec<u64> = node.runs.keys().copied().collect();
        let event = Event::Booted {
            node: id,
            incarnation: Incarnation(u64::from(pid)),
            boot: BootId(format!("boot-{id}-{}", node.boots)),
            conf: node.disk.conf.clone(),
            intents: node.disk.intents.clone().map(Box::new),
            started: node.started.clone(),
        };
        node.daemon = Some(Daemon {
            engine: Engine::new(law).speaking(node.speaks).cutting(piece_bytes),
            pid,
            timer: None,
            runs: BTreeMap::new(),
            joined: false,
            quorate_told: false,
            position: None,
            in_force: node.disk.conf.version,
            lingering: BTreeSet::new(),
        });
        // Agents of an earlier daemon are killed before the new one probes.
        for key in orphans {
            if self.rng.chance(500) {
                self.run_effect(id, key);
            }
            if let Some(node) = self.nodes.get_mut(&id) {
                node.runs.remove(&key);
            }
        }
        self.tell(|| format!("world: rgmanager of n{id} starts"));
        self.load_rosters(id);
        self.happen(id, event);
        self.follow_watchdog(id, true);
        if self.nodes.get(&id).is_some_and(|node| !node.plugged) {
            self.happen(id, Event::ServiceLinkChanged { works: false });
        }
        self.begin_to_look(id);
    }

    /// Removes the daemon, however it ended; its agents keep running.
    pub fn drop_daemon(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        node.daemon = None;
        for run in node.runs.values_mut() {
            run.asked_by = None;
        }
        self.end_database_drivers(id);
    }

    /// Cuts the power, which stops everything on the node.
    pub fn power_off(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.power) else { return };
        node.power = false;
        node.has_left = false;
        node.watchdog.power_off();
        node.frozen = false;
        node.frozen_tasks.clear();
        node.running.clear();
        node.started.clear();
        node.runs.clear();
        node.daemon = None;
        self.cpg.stop(id);
        self.power_off_databases(id);
        self.tell(|| format!("world: n{id} loses power"));
        if self.params.two_node && self.params.power_status {
            self.later(self.params.token_loss_ms.0 / 2, Task::QueryPower(id));
        }
        self.apply_sides();
        self.network_changed();
    }

    /// corosync dies while the daemon runs.
    pub fn stop_corosync(&mut self, id: NodeId) {
        if !self.cpg.is_up(id) {
            return;
        }
        self.cpg.stop(id);
        self.tell(|| format!("world: corosync of n{id} dies"));
        if let Some(pid) = self.daemon(id).map(|daemon| daemon.pid) {
            let delay = self.rng.between(self.params.take_ms);
            self.later(delay, Task::TellCorosyncLost(id, pid));
        }
        self.network_changed();
    }

    /// corosync shuts down while the daemon runs: the group sees the process leave before the node does.
    pub fn shut_down_corosync(&mut self, id: NodeId) {
        if !self.cpg.is_up(id) {
            return;
        }
        self.tell(|| format!("world: corosync of n{id} is stopped"));
        let keep = self.rng.index(self.cpg.outgoing(id) + 1);
        self.cpg.shut_down(id, keep);
        let (token, delay) = (self.rng.between(self.params.token_ms), self.rng.between((10, 50)));
        self.later(token, Task::Token(id));
        self.later(delay, Task::StopCorosync(id));
    }

    /// Freezes the node: nothing executes and no state is lost.
    pub fn freeze(&mut self, id: NodeId, for_ms: u64) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.power && !node.frozen) else { return };
        node.frozen = true;
        self.tell(|| format!("world: n{id} stands still"));
        self.apply_sides();
        self.network_changed();
        self.later(for_ms, Task::Thaw(id));
    }

    pub fn thaw(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.frozen) else { return };
        node.frozen = false;
        let tasks = std::mem::take(&mut node.frozen_tasks);
        self.tell(|| format!("world: n{id} goes on"));
        for task in tasks {
            self.later(0, task);
        }
        self.apply_sides();
        self.network_changed();
    }

    /// Splits the network.
    pub fn split(&mut self, sides: BTreeMap<NodeId, u32>) {
        self.sides.extend(sides);
        self.apply_sides();
        self.network_changed();
    }

    fn apply_sides(&mut self) {
        for (&id, node) in &self.nodes {
            let side = if node.frozen { 1000 + id.0 } else { self.sides.get(&id).copied().unwrap_or(0) };
            self.cpg.put_on_side(id, side);
        }
    }
}

impl Task {
    /// The node of this task; `None` for external events.
    pub fn node(&self) -> Option<NodeId> {
        match self {
            Self::Token(node)
            | Self::Receive(node)
            | Self::Take(node, _)
            | Self::FormRing(node)
            | Self::TellQuorum { node, .. }
            | Self::Timer(node, _, _)
            | Self::RunEffect(node, _)
            | Self::RunEnd(node, _)
            | Self::ConnectionsFinished(node, _)
            | Self::FenceEnd { by: node, .. }
            | Self::ByHandEnd { by: node, .. }
            | Self::GuestAnswer { by: node, .. }
            | Self::LeaveAnswer { by: node, .. }
            | Self::ConfStored { node, .. }
            | Self::TellCorosyncLost(node, _)
            | Self::Notice { node, .. }
            | Self::EarlyExit { node, .. }
            | Self::Thaw(node)
            | Self::Resume(node)
            | Self::DatabaseStep(node)
            | Self::RosterSaved(node, _)
            | Self::AddressResult(node, ..)
            | Self::LookAtTargets(node, _)
            | Self::LateToken(node, _)
            | Self::OutdatedVote(node, _)
            | Self::StartCorosync(node)
            | Self::StopCorosync(node)
            | Self::StartDaemon(node) => Some(*node),
            Self::Write
            | Self::WatchHolders
            | Self::FenceEffect { .. }
            | Self::QueryPower(_)
            | Self::Boot(_)
            | Self::CutBothWays(_)
            | Self::Watchdog(..) => None,
        }
    }
}

fn describe(told: &CpgEvent) -> String {
    match told {
        CpgEvent::Membership { members, left, joined } => {
            let names = |list: Vec<NodeId>| list.iter().map(|node| format!("n{node}")).collect::<Vec<_>>().join(" ");
            format!(
                "membership {}, left {:?}, joined {}",
                names(members.iter().map(|member| member.node).collect()),
                left.iter().map(|(member, reason)| (member.node.0, reason)).collect::<Vec<_>>(),
                names(joined.iter().map(|member| member.node).collect())
            )
        }
        CpgEvent::Ring { seq, members } => format!("ring {seq} of {members:?}"),
        CpgEvent::Message { from, message } => format!("from n{from}: {}", summary(message)),
    }
}

/// A message in one short line.
pub fn summary(message: &Message) -> String {
    match message {
        Message::Hello(hello) => format!(
            "hello {} state {:?} claims {:?}",
            hello.nonce,
            hello.state.map(|tag| (tag.branch.0 % 10_000, tag.was_quorate, tag.decided)),
            hello.claims
        ),
        Message::Snapshot { to, nonce, state, .. } => {
            format!("snapshot for n{to} nonce {nonce} branch {}", state.branch.0 % 10_000)
        }
        Message::SnapshotPiece { to, nonce, number, count, .. } => {
            format!("piece {number} of {count} of the snapshot for n{to} nonce {nonce}")
        }
        Message::Decide(decide) => {
            format!("decide {:?} branch {} because {}", decide.decision, decide.branch.0 % 10_000, decide.reason.text())
        }
        Message::Report(report) => format!("report {} epoch {} {:?}", report.service, report.epoch.0, report.outcome),
        Message::ConfOffer { conf, .. } => format!("offer of configuration {}", conf.version),
        Message::Progress { service, epoch, .. } => format!("progress of {service} epoch {}", epoch.0),
        other => format!("{other:?}"),
    }
}
