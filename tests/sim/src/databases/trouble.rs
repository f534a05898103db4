//! The database of a random run: its configuration, its faults, its operator, and its required state in the end.

use std::fmt::Write as _;

use engine::ReplicatedState;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Command, CopyRole, DatabaseReason, DatabaseStatus, Protection};

use super::server::Server;
use super::{Habits, Shortcut};
use crate::checks::excuses::Excuse;
use crate::conf::{DomainSpec, Spec, domain_name};
use crate::faults::{FaultTarget, NodeFaultKind, TriggerMessage, TriggeredFault};
use crate::rng::Rng;
use crate::sim::{Sim, Task};
use crate::world::params::Range;

/// The name of the database and of its service.
pub const DATABASE: &str = "db";

/// A service with a database, and perhaps one with an address for reading.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DatabaseSpec {
    domain: usize,
    mode: &'static str,
    recovery: &'static str,
    /// The value of a setting that needs a restart.
    setting: u32,
    has_reader: bool,
}

impl DatabaseSpec {
    pub(crate) fn render(&self, text: &mut String) {
        let Self { mode, recovery, setting, .. } = self;
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "<service name=\"{DATABASE}\" domain=\"{}\" recovery=\"{recovery}\"><ip address=\"10.2.0.1\"/>\
             <database name=\"{DATABASE}\" type=\"postgresql\" mode=\"{mode}\">\
             <setting name=\"shared_buffers\" value=\"{setting}\"/></database></service>",
            domain_name(self.domain)
        );
        if self.has_reader {
            let _ = writeln!(text, "<service name=\"read\" needs=\"{DATABASE}\"><ip address=\"10.2.0.2\"/></service>");
        }
    }
}

impl Spec {
    /// Reduces the cluster to at most five nodes and one other service, and adds a database with two or more copies.
    /// A shortcut gets only the clusters in which it can lose a commit.
    pub fn add_database(&mut self, rng: &mut Rng, shortcut: Option<Shortcut>) {
        let (is_outage, is_cascade) = (shortcut == Some(Shortcut::TrustDisks), needs_cascade(shortcut));
        let sizes = [2, 2, 3, 3, 3, 3, 4, 5];
        let sizes = &sizes[2 * usize::from(is_cascade)..];
        self.has_device |= is_outage && !self.has_voter;
        self.nodes = if self.has_device || self.has_voter { 2 } else { sizes[rng.index(sizes.len())] };
        self.methods.resize(self.nodes as usize, 1);
        self.services.truncate(1);
        self.services.iter_mut().for_each(|service| (service.domain, service.exclusive) = (None, 0));
        let mut priority =
            |node: u32| if node < 2 || is_cascade || rng.chance(750) { 1 + u32::from(rng.chance(500)) } else { 0 };
        let mut priorities: Vec<u32> = (0..self.nodes).map(&mut priority).collect();
        priorities.rotate_left(rng.index(self.nodes as usize));
        self.domains = vec![DomainSpec {
            ordered: rng.chance(400),
            restricted: rng.chance(500),
            nofailback: rng.chance(500),
            priorities,
        }];
        let modes: &[&str] =
            if shortcut.is_some() { &["sync"] } else { &["sync", "sync", "sync", "sync", "strict", "async"] };
        self.database = Some(DatabaseSpec {
            domain: 0,
            mode: modes[rng.index(modes.len())],
            recovery: ["restart", "relocate"][rng.index(2)],
            setting: 1,
            has_reader: rng.chance(300),
        });
        self.has_device |= self.machines() == 2 && rng.chance(400);
    }

    /// The next version: another setting, another mode, or one copy more or less.
    fn change_database(&mut self, rng: &mut Rng) {
        let Some(database) = &mut self.database else { return };
        self.version += 1;
        let domain = &mut self.domains[database.domain];
        match rng.below(6) {
            0 => database.mode = ["sync", "sync", "strict", "async"][rng.index(4)],
            1..=3 => {
                let (node, copies) =
                    (rng.index(domain.priorities.len()), domain.priorities.iter().filter(|it| **it > 0).count());
                // A restricted domain would exclude a last primary that has the only complete copy.
                let goes = domain.priorities[node] > 0 && copies > 1 && !domain.restricted;
                domain.priorities[node] = u32::from(!goes);
            }
            _ => database.setting += 1,
        }
    }
}

fn needs_cascade(shortcut: Option<Shortcut>) -> bool {
    matches!(shortcut, Some(Shortcut::AcceptFirst | Shortcut::NoBarrier | Shortcut::NoTimeline | Shortcut::TrustStrays))
}

impl Habits {
    /// Habits drawn from the seed.
    pub fn draw(rng: &mut Rng, shortcut: Option<Shortcut>) -> Self {
        Self {
            step_ms: (0, [5, 50, 400][rng.index(3)]),
            work_ms: (0, [100, 2_000, 8_000][rng.index(3)]),
            write_ms: (300, 900),
            warm_up_ms: if shortcut == Some(Shortcut::AcceptFirst) || rng.chance(333) { 4_000 } else { 0 },
            cascade_permille: if needs_cascade(shortcut) || rng.chance(250) { 950 } else { 200 },
            lag_permille: [0, 300, 700][rng.index(3)],
            fails_permille: if rng.chance(200) { 100 } else { 0 },
            forgets: shortcut.is_none() && rng.chance(100),
            has_strays: shortcut.is_none() && rng.chance(300),
            looks_incomplete: false,
            shortcut,
        }
    }
}

const MOMENTS: [TriggerMessage; 7] = [
    TriggerMessage::Roster,
    TriggerMessage::Roster,
    TriggerMessage::RosterSaved,
    TriggerMessage::RosterSaved,
    TriggerMessage::Copy,
    TriggerMessage::Start,
    TriggerMessage::Stop,
];

const BLOWS: [NodeFaultKind; 8] = [
    NodeFaultKind::Power,
    NodeFaultKind::Power,
    NodeFaultKind::Outage,
    NodeFaultKind::Server,
    NodeFaultKind::Server,
    NodeFaultKind::Isolate,
    NodeFaultKind::Kill,
    NodeFaultKind::Freeze,
];

/// A step of a cascade of faults.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Cut(NodeId),
    Crash(NodeId),
    PromotionByHand(NodeId),
    EndOfPrimary,
}

impl Sim {
    fn primary(&self) -> Option<NodeId> {
        let model = self.databases.models.get(DATABASE)?;
        model.servers.iter().find(|(_, server)| server.is_primary()).map(|(&id, _)| id)
    }

    /// Its service may have been renamed.
    fn database_service(&self) -> ServiceName {
        let confs = self.nodes.values().filter_map(|node| node.daemon.as_ref()?.engine.conf());
        let newest = confs.max_by_key(|conf| conf.version).and_then(|conf| conf.services_with_database().first());
        newest.cloned().unwrap_or_else(|| ServiceName::parse(DATABASE))
    }

    /// All nodes lose power, and return one by one.
    pub(crate) fn total_outage(&mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.power_off(id);
            let delay =
                if self.rng.chance(300) { self.rng.between((10_000, 40_000)) } else { self.rng.between((100, 3_000)) };
            self.later(delay, Task::Boot(id));
        }
    }

    /// Causes the next trouble, and returns the pause after it. Most losses need a second fault during the recovery
    /// from the first.
    pub(crate) fn trouble_database(&mut self, spec: &mut Spec) -> u64 {
        if self.databases.cascade.is_empty() && self.rng.chance(self.databases.habits.cascade_permille) {
            self.databases.cascade = self.draw_cascade().unwrap_or_default().into();
        }
        let Some((fault, pause_ms)) = self.databases.cascade.pop_front() else {
            self.draw_database_trouble(spec);
            let pause_ms = [300, 3_000, 20_000][self.rng.index(3)];
            return self.rng.below(pause_ms);
        };
        match fault {
            Fault::Cut(node) => self.cut_replication(node, 8_000),
            Fault::Crash(node) => self.crash_database(node),
            Fault::PromotionByHand(node) => self.stray(node),
            Fault::EndOfPrimary => {
                let blow = if self.rng.chance(700) { NodeFaultKind::Server } else { NodeFaultKind::Power };
                self.primary().into_iter().for_each(|primary| self.strike(primary, blow));
            }
        }
        self.rng.between(pause_ms)
    }

    /// Faults in quick succession that leave the copies at different positions, each with the pause after it.
    fn draw_cascade(&mut self) -> Option<Vec<(Fault, Range)>> {
        use Fault::{Crash, Cut, EndOfPrimary, PromotionByHand};
        let primary = self.primary()?;
        let servers = self.databases.models.get(DATABASE)?.servers.iter();
        let mut standbys: Vec<NodeId> =
            servers.filter(|(id, server)| **id != primary && server.runs()).map(|(&id, _)| id).collect();
        let first = self.rng.index(standbys.len().max(1));
        standbys.rotate_left(first);
        let (&slow, &fast) = standbys.first().zip(standbys.last())?;
        let habits = self.databases.habits;
        let has_stray = habits.shortcut == Some(Shortcut::TrustStrays) || (habits.has_strays && self.rng.chance(400));
        let mut cascade = match self.rng.below(3) {
            // The stray may or may not have left the guarantors.
            _ if has_stray => vec![(Cut(slow), (0, 1_500)), (PromotionByHand(slow), (0, 4_000))],
            // The standby that has confirmed the last commits leaves the guarantors.
            0 => vec![(Cut(slow), (600, 1_300)), (Crash(fast), (50, 700))],
            // A standby that has just returned is ahead of the guarantor.
            1 => vec![(Crash(fast), (1_000, 4_000)), (Cut(slow), (600, 1_500)), (Crash(fast), (0, 0))],
            // The previous primary has a longer log than its successor.
            _ => vec![(Cut(primary), (0, 0)), (Crash(primary), (1_000, 4_000))],
        };
        cascade.push((EndOfPrimary, (3_000, 15_000)));
        Some(cascade)
    }

    /// A fault or a request that concerns the database.
    fn draw_database_trouble(&mut self, spec: &mut Spec) {
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        let any = nodes[self.rng.index(nodes.len())];
        let node = self.primary().filter(|_| self.rng.chance(500)).unwrap_or(any);
        let (service, name) = (self.database_service(), NodeName(format!("n{any}")));
        let shortcut = self.databases.habits.shortcut;
        let command = match self.rng.below(30) {
            0..=2 if self.databases.habits.has_strays => return self.stray(any),
            0..=5 => return self.crash_database(node),
            6..=10 => {
                let blow = BLOWS[self.rng.index(BLOWS.len())];
                return self.strike(node, blow);
            }
            11..=17 => {
                let (moment, blow) = (MOMENTS[self.rng.index(MOMENTS.len())], BLOWS[self.rng.index(BLOWS.len())]);
                let at = if self.rng.chance(500) { FaultTarget::Subject } else { FaultTarget::Node(node) };
                self.ambush = Some(TriggeredFault { moment, skip: self.rng.below(6), blow, at });
                let for_ms = self.rng.between((0, 6_000));
                return self.cut_replication(any, for_ms);
            }
            18..=19 => {
                let for_ms = self.rng.between((1_000, 15_000));
                return self.cut_replication(node, for_ms);
            }
            20 if shortcut.is_none() && self.rng.chance(300) => return self.damage(any),
            20..=22 if shortcut == Some(Shortcut::WipedWitness) => {
                self.damage(any);
                return self.primary().into_iter().for_each(|primary| self.strike(primary, NodeFaultKind::Power));
            }
            20 => return self.leave(node),
            21..=22 if shortcut.is_none() => {
                spec.change_database(&mut self.rng);
                return self.some_daemon().into_iter().for_each(|on| self.offer(on, &spec.render(false)));
            }
            23 => Command::RebuildCopy { service, node: name },
            24 => Command::Standby { node: name },
            25 => Command::Unstandby { node: name },
            26 => return self.upgrade(node),
            27 => return self.maintain_nodes(),
            _ => Command::Relocate { service, to: Some(name) },
        };
        if let Some(on) = self.some_daemon() {
            self.request(on, command);
        }
    }

    /// The disk of a copy fills up, mostly that of the primary, or gets room again.
    pub(crate) fn draw_full_disk(&mut self, any: NodeId) {
        let is_full = self.rng.chance(600);
        let node = self.primary().filter(|_| is_full && self.rng.chance(500)).unwrap_or(any);
        self.fill_database_disk(node, is_full);
    }

    /// The replay of a standby falls behind, or catches up.
    pub(crate) fn draw_slow_replay(&mut self, any: NodeId) {
        let is_behind = self.rng.chance(400);
        self.delay_replay(any, is_behind);
    }

    pub(crate) fn stray(&mut self, id: NodeId) {
        let is_hidden = self.rng.chance(400) && self.is_timeline_recorded();
        self.promote_by_hand(id, is_hidden);
    }

    /// Only the roster exposes a stray that its driver has not noticed. A last primary is trusted with its own history.
    fn is_timeline_recorded(&self) -> bool {
        let own = self.databases.rosters.iter().filter(|((_, name), _)| name == DATABASE);
        let newest = own.map(|(_, saved)| &saved.roster).max_by_key(|roster| roster.version);
        newest.is_some_and(|roster| roster.timeline.is_some() && self.primary() == Some(roster.primary))
    }

    /// One disk is lost, while another node has a copy.
    pub(crate) fn damage(&mut self, id: NodeId) {
        let model = self.databases.models.get(DATABASE).filter(|_| !self.databases.is_damaged);
        if !model.is_some_and(|model| model.servers.iter().any(|(other, server)| *other != id && server.has_data())) {
            return;
        }
        let is_foreign = self.rng.chance(200);
        self.replace_database_data(id, is_foreign);
        if self.databases.habits.shortcut.is_none() && self.rng.chance(300) {
            self.strike(id, NodeFaultKind::Power);
            self.lose_rosters(id);
        }
    }

    /// The database as a quorate member shows it.
    fn database_status(&self) -> Option<(NodeId, DatabaseStatus)> {
        let service = self.database_service();
        let daemons = self.nodes.iter().filter_map(|(&id, node)| Some((id, &node.daemon.as_ref()?.engine)));
        daemons.filter(|(_, engine)| engine.is_quorate()).find_map(|(id, engine)| {
            let shown = engine.status(Time(self.now)).services.into_iter().find(|it| it.name == service)?;
            Some((id, *shown.database?))
        })
    }

    /// Two of the shortcuts are what an operator may do: the engine is made to do it without the world's consent.
    fn take_shortcut(&mut self) {
        let Some(shortcut @ (Shortcut::SomeGuarantors | Shortcut::TrustDisks)) = self.databases.habits.shortcut else {
            return;
        };
        let Some((on, status)) = self.database_status().filter(|(_, status)| status.can_accept_loss) else { return };
        let has_guarantor = status.copies.iter().any(|copy| copy.is_guarantor && copy.role == CopyRole::Waiting);
        let applies = match status.waits_for {
            Some(DatabaseReason::MissingCopies { .. }) => shortcut == Shortcut::SomeGuarantors && has_guarantor,
            Some(DatabaseReason::NewerRecord { .. }) => shortcut == Shortcut::TrustDisks,
            _ => false,
        };
        if applies {
            self.accept_loss(on);
        }
    }

    /// Any copy may be set aside by it.
    fn accept_loss(&mut self, on: NodeId) {
        self.databases.note_damage(self.nodes.keys().copied());
        self.request(on, Command::AcceptLoss { service: self.database_service() });
    }

    /// An impatient operator accepts a loss although the missing nodes would return.
    pub(crate) fn hurry_database(&mut self) {
        if self.databases.habits.shortcut.is_some() {
            return self.take_shortcut();
        }
        if let Some((on, _)) = self.database_status().filter(|(_, status)| status.can_accept_loss) {
            self.accept_loss(on);
        }
    }

    /// When the faults have ended. An operator answers only if data was really lost; otherwise the cluster must not
    /// need one.
    pub(crate) fn maintain_database(&mut self) {
        let is_whole = self.nodes.values().all(|node| node.daemon.is_some());
        let Some((on, status)) = self.database_status().filter(|_| is_whole) else { return };
        let mut servers = self.databases.models.values().flat_map(|model| model.servers.values());
        if status.can_accept_loss
            && (self.excuse(Excuse::DamagedCopy, !self.databases.unrepaired.is_empty())
                || self.excuse(Excuse::ForgottenRecords, servers.any(|server| server.is_incomplete))
                || self.excuse(Excuse::RemovedBeforeFirstStart, status.term == 0 && self.has_removed_unheard_node(on)))
        {
            self.accept_loss(on);
        }
        let (service, is_damaged) = (self.database_service(), self.databases.is_damaged);
        for copy in status.copies.into_iter().filter(|copy| is_damaged && copy.role == CopyRole::NeedsDiscard) {
            self.request(on, Command::DiscardData { service: service.clone(), node: copy.node });
        }
    }

    /// A disk was lost, and the operator has removed the other copies: the service cannot run again.
    pub(crate) fn has_lost_all_copies(&self, conf: &Conf, service: &Service) -> bool {
        let model = service.database.as_ref().and_then(|database| self.databases.models.get(&database.name));
        let is_lost = model.filter(|_| !self.databases.unrepaired.is_empty()).is_some_and(|model| {
            !conf.copy_nodes(service).any(|node| model.servers.get(&node.id).is_some_and(Server::has_data))
        });
        self.excuse(Excuse::AllCopiesLost, is_lost)
    }

    /// In the end, a started database has all its copies, and every commit is on two nodes. A disabled one runs nowhere.
    pub(crate) fn unmet_by_database(&self, state: &ReplicatedState, conf: &Conf, service: &Service) -> Option<String> {
        let (database, record) = (service.database.as_ref()?, state.services.get(&service.name)?);
        let model = self.databases.models.get(&database.name)?;
        if record.state != ServiceState::Started {
            let runs =
                model.servers.iter().find(|(_, server)| server.runs() && record.state == ServiceState::Disabled)?;
            return Some(format!("{} is disabled, but its database runs on n{}", service.name, runs.0));
        }
        let copies: Vec<NodeId> = conf.copy_nodes(service).map(|node| node.id).collect();
        if let Some(unmet) = model.unmet(&copies, &database.settings) {
            return Some(unmet);
        }
        let (_, status) = self.database_status().filter(|_| database.name == DATABASE)?;
        let has_standby = copies.iter().any(|node| Some(*node) != record.owner);
        let is_writable = self.acknowledges_commits(&database.name);
        let is_right = match status.protection {
            Protection::TwoNodes | Protection::Asynchronous => has_standby && is_writable,
            Protection::Alone => !has_standby && is_writable,
            Protection::CommitsWait => !has_standby && !is_writable,
            Protection::NoPrimary => false,
        };
        (!is_right).then(|| format!("the database is {status:?}; it acknowledges commits: {is_writable}"))
    }
}
