//! Invariants for every step, checked against the simulated world and not against the engines' state.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use engine::{Action, Decision, Engine, Event, Message, Operation, Run, ServiceRecord};
use model::conf::types::Conf;
use model::ids::{NodeId, RequestId, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{Command, Reason};

use crate::checks::excuses::Excuse;
use crate::checks::goal::keeps_ready;
use crate::sim::{Disk, History, Sim};

/// The violations that a decision would cause if applied, and the number of decisions applied before it.
pub(crate) struct Doubts {
    decided: u64,
    wrong: Option<String>,
}

/// States are hashed after most steps. With the standard hasher, that takes an eighth of the run time.
struct QuickHasher(u64);

impl Hasher for QuickHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            self.write_u64(chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

impl Sim {
    /// A decision is about to be delivered to a node.
    pub(crate) fn doubts(&self, id: NodeId, from: NodeId, message: &Message) -> Option<Doubts> {
        let Message::Decide(decide) = message else { return None };
        let state = self.daemon(id)?.engine.replicated()?;
        let holds_state = state.members.get(&from).is_some_and(|member| member.has_state);
        let mut wrong = (decide.branch != state.branch || !holds_state)
            .then(|| format!("n{id} carries out a decision by n{from} that belongs to another history"));
        if let Decision::Start { service, on, .. } = &decide.decision {
            let clean = state.members.get(on).is_some_and(|member| member.clean && !member.goodbye);
            let claimed = state.members.iter().find(|(_, member)| member.claims.contains_key(service));
            if let Some(lost) = state.lost.keys().next().filter(|_| !self.skips_fencing(id, service)) {
                wrong = Some(format!("{service} is to be started on n{on} although n{lost} is lost and not fenced"));
            } else if !clean {
                wrong = Some(format!("{service} is to be started on n{on}, which is not a clean member"));
            } else if let Some((owner, _)) = claimed {
                wrong = Some(format!("{service} is to be started on n{on} although n{owner} says that it runs it"));
            }
        }
        let conf = self.daemon(id)?.engine.conf();
        wrong = wrong.or_else(|| crate::rules::broken_by(state, conf?, &decide.decision));
        if let Decision::Reset { victim, .. } = &decide.decision {
            wrong = wrong.or_else(|| self.not_reset(state, *victim));
        }
        Some(Doubts { decided: state.decided, wrong })
    }

    /// After delivery: a decision that was applied must have had no violations.
    pub(crate) fn check_decision(&mut self, id: NodeId, doubts: Option<Doubts>) {
        let Some(Doubts { decided, wrong: Some(wrong) }) = doubts else { return };
        let Some(state) = self.daemon(id).and_then(|daemon| daemon.engine.replicated()) else { return };
        if state.decided > decided {
            self.violate(|| wrong);
        }
    }

    /// An engine evaluates only what has changed. A full evaluation must give the same result.
    pub(crate) fn compare(
        &mut self,
        id: NodeId,
        mut twin: Engine,
        event: Event,
        (actions, timeout): (&[Action], Option<Time>),
    ) {
        let now = self.time_on(id);
        let again = twin.handle(now, event);
        if again != actions {
            self.violate(|| format!("n{id} does {actions:?}, but when it looks at everything again {again:?}"));
        }
        let until = twin.next_timeout(now);
        if until != timeout {
            self.violate(|| format!("n{id} waits until {timeout:?}, but when it looks at everything until {until:?}"));
        }
    }

    /// A node is about to run an agent.
    pub(crate) fn check_run(&mut self, id: NodeId, run: &Run) {
        match run.operation {
            Operation::Start if self.is_copy(id, &run.service) && !self.owns(id, &run.service) => {
                self.check_copy_start(id, run)
            }
            Operation::Stop if self.is_copy(id, &run.service) => {
                self.check_copy_stop(id, run);
                self.check_stop(id, run);
            }
            Operation::Start if self.overlaps(id, &run.service, &run.resource.name) => self.check_overlap(id, run),
            Operation::Start => self.check_start(id, run),
            Operation::Stop => self.check_stop(id, run),
            _ => {}
        }
    }

    pub(crate) fn owns(&self, id: NodeId, service: &ServiceName) -> bool {
        let state = self.daemon(id).and_then(|daemon| daemon.engine.replicated());
        state.and_then(|state| state.services.get(service)).is_some_and(|record| record.owner == Some(id))
    }

    /// A stopping resource must not be checked: the check would find it half stopped, and two agents would run at once.
    fn check_stop(&mut self, id: NodeId, run: &Run) {
        let pid = self.daemon(id).map(|daemon| daemon.pid);
        let beside = self.nodes.get(&id).into_iter().flat_map(|node| node.runs.values()).any(|other| {
            let same = other.service == run.instance && other.resource == run.resource.name;
            // An aborted run has no result.
            same && other.operation == Operation::Monitor
                && other.code.is_some()
                && other.asked_by.map(|(pid, _)| pid) == pid
        });
        if beside {
            self.violate(|| {
                format!("{} of {} is being stopped on n{id} while it is checked", run.resource.name, run.service)
            });
        }
    }

    /// A resource that can run on two nodes starts on the owner, on the target of a move and, if it is always ready, on
    /// other nodes of the failover domain.
    fn check_overlap(&mut self, id: NodeId, run: &Run) {
        let (service, conf) = (&run.service, self.conf_in_force(id));
        let state =
            self.daemon(id).and_then(|daemon| daemon.engine.replicated().filter(|_| self.may_start(id, service)));
        let record = state.and_then(|state| state.services.get(service));
        // Its copies start before it has an owner.
        let promotes = conf.as_ref().and_then(|conf| conf.service(service)).is_some_and(|it| it.promotes());
        let is_rejoining = self.daemon(id).is_some_and(|it| it.quorate_told && it.engine.replicated().is_none());
        match record {
            Some(record) if record.owner == Some(id) => self.check_start(id, run),
            Some(record) if record.copies.next.is_some_and(|it| it.on == id) && !record.frozen => {}
            Some(record)
                if (record.is_in_use() || promotes)
                    && state.zip(conf).is_some_and(|it| keeps_ready(it.0, &it.1, service, id)) => {}
            None if self.excuse(Excuse::StartWhileRejoining, is_rejoining) => {}
            _ => self.violate(|| format!("n{id} starts {} of {service}, which does not move there", run.resource.name)),
        }
    }

    fn check_start(&mut self, id: NodeId, run: &Run) {
        let service = &run.service;
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|other| *other != id).collect();
        if self.skips_fencing(id, service) {
            self.note_start_without_fencing(id, run);
        }
        let runs_it = |other: &NodeId| {
            self.is_busy_alone(*other, &run.instance)
                && !self.excuse(Excuse::SplitWithoutFencing, self.may_run_twice(id, *other, run))
        };
        if let Some(other) = others.into_iter().find(runs_it) {
            self.violate(|| format!("{service} is being started on n{id} while it runs on n{other}"));
        }
        let Some(daemon) = self.daemon(id) else { return };
        if !self.may_start(id, service) {
            return self.violate(|| format!("n{id} starts {service} without quorum"));
        }
        let Some(state) = daemon.engine.replicated() else {
            return self.violate(|| format!("n{id} starts {service} without knowing the state"));
        };
        let record = state.services.get(service).cloned();
        let Some(record) = record.filter(|record| record.owner == Some(id)) else {
            return self.violate(|| format!("n{id} starts {service}, which it does not hold"));
        };
        // A guest whose definition is being replaced moves once the new definition runs.
        let moves_next = record.state == ServiceState::Migrating && record.migration.arriving.is_some();
        if !matches!(record.state, ServiceState::Starting | ServiceState::Started) && !moves_next {
            self.violate(|| format!("n{id} starts {service}, which is {}", record.state.name()));
        }
        if record.state == ServiceState::Starting {
            if record.frozen {
                self.violate(|| format!("n{id} starts {service}, which is frozen"));
            }
            self.check_intents(id, &run.instance);
            if let Some(conf) = self.conf_in_force(id) {
                self.check_domain(id, service, &conf);
                self.check_exclusive(id, service, &conf);
            }
        }
    }

    /// An exclusive service cannot share a node.
    fn check_exclusive(&mut self, id: NodeId, service: &ServiceName, conf: &Conf) {
        if conf.exclusive_services().is_empty() {
            return;
        }
        let exclusive = |name: &ServiceName| conf.service(name).is_some_and(|service| service.exclusive > 0);
        let Some(state) = self.daemon(id).and_then(|daemon| daemon.engine.replicated()) else { return };
        let held = state.services.iter().filter(|(name, record)| *name != service && record.owner == Some(id));
        let mut meets = held.filter(|(name, _)| exclusive(name) || exclusive(service));
        let other =
            meets.find(|(_, it)| !self.excuse(Excuse::AdoptedService, matches!(it.reason, Reason::TakenOver { .. })));
        let other = other.map(|(name, _)| name.clone());
        if let Some(other) = other {
            self.violate(|| format!("n{id} starts {service} beside {other}, and one of them is exclusive"));
        }
    }

    fn check_domain(&mut self, id: NodeId, service: &ServiceName, conf: &Conf) {
        let domain =
            conf.service(service).and_then(|service| service.domain.as_ref()).and_then(|name| conf.domain(name));
        let Some(domain) = domain.filter(|domain| domain.restricted) else { return };
        if !domain.nodes.iter().any(|(name, _)| conf.node(name).is_some_and(|node| node.id == id)) {
            self.violate(|| {
                format!("n{id} starts {service}, whose restricted domain {} does not contain it", domain.name)
            });
        }
    }

    fn check_intents(&mut self, id: NodeId, service: &ServiceName) {
        let Some(history) = self.history_of(id) else { return };
        let Some(disabled) = self.disabled.get(service).filter(|it| !it.known.is_empty()) else { return };
        let knows = disabled.known.get(&history).is_some_and(|known| known.contains(&id));
        if !self.excuse(Excuse::DisableNotReceived, !knows) {
            self.violate(|| format!("n{id} starts {service}, which was disabled by an operator"));
        }
    }

    pub(crate) fn mark_finished(&mut self, node: NodeId, request: &RequestId, code: ResultCode) {
        let history = self.history_of(node);
        let Some(asked) = self.asked.get_mut(request) else { return };
        let is_first_result = !std::mem::replace(&mut asked.finished, true);
        let accepts_loss = matches!(asked.command, Command::AcceptLoss { .. } | Command::StartEmpty { .. });
        if let Some(instance) =
            asked.instance.clone().filter(|_| accepts_loss && is_first_result && code == ResultCode::Success)
        {
            self.note_accepted_loss(node, &instance);
        }
        if matches!(code, ResultCode::Success | ResultCode::Warning)
            && let Some(history) = history
            && let Some(disabled) = self.disabled.values_mut().find(|disabled| disabled.request == *request)
        {
            disabled.known.entry(history).or_default().insert(node);
        }
    }

    /// The history that the daemon of a node follows.
    pub(crate) fn history_of(&self, id: NodeId) -> Option<History> {
        self.daemon(id)?.engine.replicated().map(|state| (state.history, state.formed_at))
    }

    /// If this message founds a cluster, the history whose intents it inherits: the newest on any founder's disk.
    pub(crate) fn inherited(&self, event: &Event) -> Option<(NodeId, History)> {
        let Event::Delivered { message, .. } = event else { return None };
        let Message::Found { members, .. } = &**message else { return None };
        let disks = members.keys().filter_map(|id| self.nodes.get(id).map(|node| (*id, &node.disk)));
        let newest =
            |(_, disk): &(NodeId, &Disk)| disk.intents.as_ref().map(|intents| (intents.history, intents.change));
        disks.max_by_key(newest).and_then(|(id, disk)| Some((id, disk.history?)))
    }

    /// A daemon has entered a history. A founder has the intents from the disks, a joiner those from its snapshot.
    pub(crate) fn enter_history(&mut self, id: NodeId, inherited: Option<(NodeId, History)>) {
        let Some(history) = self.history_of(id) else { return };
        let founding = self.founded.insert(history);
        self.expect_roster_reports(id);
        let engine = self.nodes.get(&id).and_then(|node| node.daemon.as_ref()).map(|daemon| &daemon.engine);
        let Some((state, conf)) = engine.and_then(|engine| engine.replicated().zip(engine.conf())) else { return };
        let founders: BTreeSet<NodeId> = state.members.keys().copied().collect();
        if founding && self.is_minority(founders.len() + state.voter.iter().count()) {
            self.founded_by_few.insert(history);
        }
        for (instance, disabled) in &mut self.disabled {
            let service = conf.service_by_instance(instance).map_or(instance, |service| &service.name);
            let heir = |(node, from)| disabled.known.get(&from).is_some_and(|known| known.contains(&node));
            // The service remains disabled while an accepted enable waits, for example for fencing.
            let stays_disabled = |record: &ServiceRecord| {
                record.state == ServiceState::Disabled
                    && !record.order.as_ref().is_some_and(|it| matches!(it.request.command, Command::Enable { .. }))
            };
            if founding && inherited.is_some_and(heir) {
                disabled.known.entry(history).or_default().extend(&founders);
            } else if disabled.known.contains_key(&history) && state.services.get(service).is_some_and(stays_disabled) {
                disabled.known.entry(history).or_default().insert(id);
            } else if let Some(known) = disabled.known.get_mut(&history) {
                // The node received the disable in a half that no longer exists
                // (decisions.md#intents-of-a-fenced-half), and rejoins a half that never received it.
                known.remove(&id);
            }
        }
    }

    /// After a group event, nodes at the same position of the same branch must have the same state.
    pub(crate) fn check_state(&mut self, id: NodeId) {
        let Some(daemon) = self.daemon(id) else { return };
        let (Some(state), Some(position)) = (daemon.engine.replicated(), daemon.position) else { return };
        // Large states are compared at intervals, at the same positions on all nodes. This suffices because differences
        // persist.
        if !position.index.is_multiple_of(1 + state.services.len() as u64 / 32 * 8) {
            return;
        }
        let mut hasher = QuickHasher(0);
        state.hash(&mut hasher);
        let (hash, branch) = (hasher.finish(), state.branch.0);
        let orphan = state.services.iter().find_map(|(name, record)| {
            let owner = record.owner?;
            let known = state.members.contains_key(&owner) || state.lost.contains_key(&owner);
            (!known).then(|| (name.clone(), owner))
        });
        if let Some((service, owner)) = orphan {
            self.violate(|| format!("on n{id}, {service} is held by n{owner}, which is neither a member nor lost"));
        }
        match self.states.insert((branch, position), hash) {
            Some(known) if known != hash => {
                self.violate(|| format!("n{id} has another state than others at {position:?} of branch {branch}"));
            }
            _ => {}
        }
    }
}
