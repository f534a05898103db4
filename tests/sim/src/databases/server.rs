//! A model of a replicated database server and its driver. A log is a list of records; a standby copies the records of
//! its source, and a primary acknowledges what an allowed standby has confirmed.

use std::collections::{BTreeMap, BTreeSet};

use engine::database::{
    Condition, FirstData, Job, JobId, Link, Observation, Position, Repair, Role, StrayCopy, SwitchoverStep, Timeline,
};
use model::conf::services::databases::ReplicationMode;
use model::ids::{NodeId, NodeName};
use model::status::CopyFigures;

use super::excuses::AcceptedLoss;
use super::{Habits, Shortcut};
use crate::rng::Rng;

/// A primary notices a silent standby after this time.
const LINK_TIMEOUT_MS: u64 = 2_000;

/// A standby that lacks more records is not current.
const LAG_MAX: usize = 8;

/// No server starts with this value of a setting.
const FATAL_VALUE: &str = "1TB";

/// A commit, or the record of a promotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry {
    timeline: u64,
    id: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum DiskContents {
    #[default]
    Empty,
    Foreign,
    Log {
        lineage: u64,
        entries: Vec<Entry>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum Process {
    #[default]
    Stopped,
    Starting {
        until: u64,
    },
    Standby {
        source: Option<NodeId>,
    },
    /// A new copy or a rewind. An interruption ruins the folder.
    Repairing {
        until: u64,
    },
    Primary(Primary),
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Primary {
    acknowledgers: BTreeSet<NodeId>,
    waits: bool,
    /// The length of the log when `acknowledgers` came into force.
    barrier: usize,
    is_settled: bool,
    acknowledged: usize,
    standbys: BTreeMap<NodeId, Connection>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Connection {
    since: u64,
    heard: u64,
    confirmed: usize,
}

/// The copy on one node.
#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    data: DiskContents,
    process: Process,
    /// `None`: the daemon has ended; the server keeps running.
    pub(super) job: Option<(JobId, Job)>,
    pub(super) told: Option<Observation>,
    failure: Option<String>,
    is_diverged: bool,
    /// The end of the log at the clean stop of a primary.
    end: Option<Position>,
    /// It has received records that `Habits::forgets` loses in a restart.
    has_received: bool,
    pub(super) is_incomplete: bool,
    /// Its last job was for asynchronous replication, which promises nothing about new commits.
    is_asynchronous: bool,
    /// The driver has noticed a promotion by hand.
    is_stray: bool,
    /// The cluster that has decided its promotion had no record of the last accepted loss.
    pub(super) is_successor_unheard: bool,
    /// Its disk is full: it keeps running, but does not write, receive or start.
    pub(super) is_full: bool,
    /// It receives the log, but would need long to apply it.
    pub(super) is_replay_behind: bool,
    pub(super) version: Option<u32>,
    /// `None`: not surveyed.
    pub(super) locales: Option<String>,
    settings: BTreeMap<String, String>,
}

/// All copies of one database, and what its clients were promised.
#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    pub(super) servers: BTreeMap<NodeId, Server>,
    written: u64,
    /// Acknowledged commits that must never be lost.
    promised: BTreeSet<u64>,
    /// An operator has accepted a loss since the last promotion.
    pub(super) is_loss_accepted: bool,
    /// A promotion has just made use of that.
    pub(super) has_lost_as_accepted: bool,
    pub(super) accepted_loss: Option<AcceptedLoss>,
    /// The commits that were lost then.
    given_up: BTreeSet<u64>,
    /// A promotion has just gone back to those commits, with `Server::is_successor_unheard`.
    pub(super) has_returned_to_given_up: bool,
    /// Who acknowledged last, and when.
    pub(super) last_acknowledged: Option<(NodeId, u64)>,
    pub(super) violation: Option<String>,
    pub(super) lines: Vec<String>,
}

/// The context of one step.
pub(super) struct StepContext<'a> {
    pub(super) now: u64,
    pub(super) rng: &'a mut Rng,
    pub(super) habits: Habits,
    /// The nodes from which this one can receive.
    pub(super) reachable: &'a BTreeSet<NodeId>,
}

fn id_of(name: &NodeName, job: &Job) -> Option<NodeId> {
    let listed = job.copies.iter().find(|(_, other)| *other == name).map(|(&id, _)| id);
    listed.or_else(|| name.0.strip_prefix('n')?.parse().ok().map(NodeId))
}

impl Server {
    fn may_be_first(&self, job: &Job) -> bool {
        let FirstData::Recorded(id) = job.first_data else { return true };
        matches!(self.data, DiskContents::Log { lineage, .. } if lineage == id || lineage == job.lineage)
    }

    fn entries(&self) -> &[Entry] {
        match &self.data {
            DiskContents::Log { entries, .. } => entries,
            _ => &[],
        }
    }

    fn position(&self, habits: Habits) -> Position {
        let timeline = self.entries().last().filter(|_| habits.shortcut != Some(Shortcut::NoTimeline));
        Position { timeline: timeline.map_or(0, |entry| entry.timeline), offset: self.entries().len() as u64 }
    }

    /// The record of a promotion stands for its mark.
    fn timeline(&self, habits: Habits) -> Option<Timeline> {
        let entries = self.entries();
        let is_shown = !matches!(habits.shortcut, Some(Shortcut::NoTimeline | Shortcut::TrustStrays));
        let number = entries.last().filter(|_| is_shown && self.runs())?.timeline;
        let start = entries.partition_point(|entry| entry.timeline < number);
        let fork = entries[..start].last().map(|last| Position { timeline: last.timeline, offset: start as u64 });
        Some(Timeline { number, fork, mark: entries[start].id })
    }

    pub(super) fn truncate_log(&mut self, length: usize) {
        if let DiskContents::Log { entries, .. } = &mut self.data {
            entries.truncate(length);
        }
    }

    pub(super) fn is_primary(&self) -> bool {
        matches!(self.process, Process::Primary(_))
    }

    pub(super) fn runs(&self) -> bool {
        matches!(self.process, Process::Primary(_) | Process::Standby { .. })
    }

    pub(super) fn has_data(&self) -> bool {
        matches!(self.data, DiskContents::Log { .. }) && !matches!(self.process, Process::Repairing { .. })
    }

    pub(super) fn give(&mut self, id: JobId, job: Job) {
        self.is_asynchronous = job.database.mode == ReplicationMode::Async;
        (self.job, self.told, self.failure) = (Some((id, job)), None, None);
        self.is_diverged = false;
    }

    /// When its work in progress ends.
    pub(super) fn busy_until(&self) -> Option<u64> {
        match self.process {
            Process::Starting { until } | Process::Repairing { until } => Some(until),
            _ => None,
        }
    }
}

impl Model {
    fn server(&mut self, id: NodeId) -> &mut Server {
        self.servers.entry(id).or_default()
    }

    fn append(&mut self, id: NodeId, timeline: Option<u64>) {
        self.written += 1;
        let written = self.written;
        if let DiskContents::Log { entries, .. } = &mut self.server(id).data {
            let timeline = timeline.or(entries.last().map(|entry| entry.timeline)).unwrap_or(0);
            entries.push(Entry { timeline, id: written });
        }
    }

    /// A client writes to the copy, if it is a primary.
    pub(super) fn write(&mut self, id: NodeId, commits: u64) {
        if self.server(id).is_primary() && !self.server(id).is_full {
            (0..commits).for_each(|_| self.append(id, None));
        }
    }

    /// Whether the copy acknowledges commits, or has caught up with the primary.
    pub(super) fn is_sound(&self, id: NodeId, now: u64) -> bool {
        let Some((primary, _)) = self.last_acknowledged.filter(|(_, at)| now < at + LINK_TIMEOUT_MS) else {
            return false;
        };
        let Some((server, leader)) = self.servers.get(&id).zip(self.servers.get(&primary)) else { return false };
        let follows = server.process == Process::Standby { source: Some(primary) } && !server.is_stray;
        leader.is_primary() && (id == primary || (follows && server.data == leader.data))
    }

    /// Whether the copy has data, and lacks a promised commit only if every copy does. A stray counts only if no other
    /// copy has data.
    pub(super) fn has_best_data(&self, id: NodeId) -> bool {
        let has_all = |server: &Server| self.promised.is_subset(&server.entries().iter().map(|it| it.id).collect());
        let rank = |server: &Server| (server.has_data(), !server.is_stray, has_all(server));
        let own = self.servers.get(&id).filter(|server| server.has_data());
        own.is_some_and(|own| self.servers.values().all(|other| rank(other) <= rank(own)))
    }

    /// Whether a standby has the records of another copy, or can receive them without a repair.
    pub(super) fn can_catch_up(&self, id: NodeId, source: NodeId) -> bool {
        let Some((own, theirs)) = self.servers.get(&id).zip(self.servers.get(&source)) else { return false };
        let is_same_history =
            own.entries().starts_with(theirs.entries()) || theirs.entries().starts_with(own.entries());
        own.has_data() && !own.is_incomplete && !own.is_stray && is_same_history
    }

    /// Ends the processes of a copy.
    pub(super) fn halt(&mut self, id: NodeId, habits: Habits) {
        let server = self.server(id);
        match std::mem::take(&mut server.process) {
            Process::Repairing { .. } => server.data = DiskContents::Empty,
            Process::Standby { .. } if habits.forgets && server.has_received => {
                server.is_incomplete = true;
                server.truncate_log(server.entries().len().saturating_sub(3));
            }
            _ => {}
        }
        server.has_received = false;
        for server in self.servers.values_mut() {
            if let Process::Primary(primary) = &mut server.process {
                primary.standbys.remove(&id);
            }
        }
    }

    /// The server dies, and its driver notices.
    pub(super) fn crash(&mut self, id: NodeId, habits: Habits) {
        let server = self.server(id);
        let must_run = |job: &Job| matches!(job.role, Role::Create | Role::Standby { .. } | Role::Primary { .. });
        if server.process != Process::Stopped && server.job.as_ref().is_some_and(|(_, job)| must_run(job)) {
            server.failure = Some("the server was killed by signal 9".to_owned());
        }
        self.halt(id, habits);
    }

    /// The data folder is emptied, or gets other data.
    pub(super) fn replace_data(&mut self, id: NodeId, is_foreign: bool, habits: Habits) {
        self.crash(id, habits);
        let server = self.server(id);
        (server.data, server.end) = (if is_foreign { DiskContents::Foreign } else { DiskContents::Empty }, None);
        // The drivers keep that mark in the data folder.
        server.is_incomplete = false;
        server.has_received = false;
    }

    /// Returns whether the copy was a standby. Nothing that is written to it is promised.
    pub(super) fn promote_by_hand(&mut self, id: NodeId, commits: u64, is_hidden: bool, habits: Habits) -> bool {
        let server = self.server(id);
        let (Process::Standby { .. }, Some(last)) = (&server.process, server.entries().last().copied()) else {
            return false;
        };
        server.has_received = false;
        server.is_stray |= !is_hidden;
        (0..=commits).for_each(|_| self.append(id, Some(last.timeline + 1)));
        self.crash(id, habits);
        true
    }

    /// One step of the copy on a node. Returns whether others may have something to do now.
    pub(super) fn step(&mut self, id: NodeId, around: &mut StepContext<'_>) -> bool {
        let before = self.server(id).process.clone();
        let server = self.server(id);
        if let Some((_, job)) = server.job.clone().filter(|_| server.failure.is_none()) {
            self.work(id, &job, around);
        }
        let has_changed = std::mem::discriminant(&before) != std::mem::discriminant(&self.server(id).process);
        let has_received = self.receive(id, around);
        self.acknowledge(id, around);
        has_changed || has_received
    }

    fn work(&mut self, id: NodeId, job: &Job, around: &mut StepContext<'_>) {
        let habits = around.habits;
        match &job.role {
            Role::Watch => {}
            Role::Demote => self.demote(id, around),
            Role::Stop => {
                self.demote(id, around);
                self.halt(id, habits);
            }
            _ if self.server(id).is_primary() && !matches!(job.role, Role::Primary { .. }) => {
                self.violation = Some(format!("the primary on n{id} gets the role {:?} without a demotion", job.role));
            }
            Role::Erase { .. } => {
                self.halt(id, habits);
                self.server(id).data = DiskContents::Empty;
            }
            Role::Create if !self.server(id).may_be_first(job) => self.halt(id, habits),
            Role::Create => {
                let is_own =
                    matches!(self.server(id).data, DiskContents::Log { lineage, .. } if lineage == job.lineage);
                let mut entries = self.server(id).entries().to_vec();
                entries.retain(|_| is_own || job.first_data != FirstData::Empty);
                self.server(id).data = DiskContents::Log { lineage: job.lineage, entries };
                // The drivers remove that mark when they begin a lineage with the data.
                self.server(id).is_stray &= is_own;
                self.run_standby(id, job, (None, Repair::Never, false), around);
            }
            Role::Standby { source, repair, may_restart } => {
                let source = source.as_ref().and_then(|name| id_of(name, job));
                self.run_standby(id, job, (source, *repair, *may_restart), around);
            }
            Role::Primary { promote, acknowledgers, waits } => {
                if !self.server(id).is_primary() {
                    self.promote(id, *promote, around);
                }
                let acknowledgers: BTreeSet<NodeId> =
                    acknowledgers.iter().filter_map(|name| id_of(name, job)).collect();
                let server = self.server(id);
                let length = server.entries().len();
                if let Process::Primary(primary) = &mut server.process
                    && (&primary.acknowledgers, primary.waits) != (&acknowledgers, *waits)
                {
                    (primary.acknowledgers, primary.waits) = (acknowledgers, *waits);
                    (primary.barrier, primary.is_settled) = (length, false);
                }
            }
        }
    }

    /// A clean stop sends the rest of the log to the standbys, unless they are too slow.
    fn demote(&mut self, id: NodeId, around: &mut StepContext<'_>) {
        if !self.server(id).is_primary() {
            return;
        }
        let (data, end) = (self.server(id).data.clone(), self.server(id).position(around.habits));
        let entries = self.server(id).entries().to_vec();
        for (other, server) in &mut self.servers {
            let follows = server.process == Process::Standby { source: Some(id) }
                && entries.starts_with(server.entries())
                && !server.is_full;
            if follows && around.reachable.contains(other) && !around.rng.chance(around.habits.lag_permille) {
                (server.data, server.has_received) = (data.clone(), true);
            }
        }
        self.halt(id, around.habits);
        self.server(id).end = (!around.rng.chance(300)).then_some(end);
    }

    fn promote(&mut self, id: NodeId, at_least: Option<Position>, around: &mut StepContext<'_>) {
        let server = self.server(id);
        let is_ready = server.runs() && at_least.is_some_and(|position| server.position(around.habits) >= position);
        if !is_ready || around.rng.chance(around.habits.fails_permille) {
            server.failure = Some("the server is not ready to be the primary".to_owned());
            return;
        }
        let timeline = server.entries().last().map_or(0, |entry| entry.timeline) + 1;
        let acknowledged = server.entries().len();
        server.process = Process::Primary(Primary { acknowledged, ..Primary::default() });
        (server.has_received, server.is_incomplete, server.is_stray) = (false, false, false);
        let has: BTreeSet<u64> = server.entries().iter().map(|entry| entry.id).collect();
        let is_successor_unheard = std::mem::take(&mut server.is_successor_unheard);
        self.append(id, Some(timeline));
        let (lost, is_accepted) = (self.promised.difference(&has).count(), std::mem::take(&mut self.is_loss_accepted));
        if let Some((other, _)) = self.servers.iter().find(|(other, server)| **other != id && server.is_primary()) {
            self.violation = Some(format!("n{id} is promoted while n{other} can acknowledge commits"));
        } else if lost > 0 && is_accepted {
            self.has_lost_as_accepted = true;
            self.lines.push(format!("writer: acknowledged commits are missing on n{id}, as accepted"));
            self.given_up = &self.promised - &has;
            self.promised.retain(|commit| has.contains(commit));
        } else if lost > 0 && is_successor_unheard && !self.given_up.is_disjoint(&has) {
            self.given_up.clear();
            self.has_returned_to_given_up = true;
            self.lines.push(format!("writer: n{id} serves the data that was given up, without the later commits"));
            self.promised.retain(|commit| has.contains(commit));
        } else if lost > 0 {
            self.violation = Some(format!("n{id} is promoted without {lost} acknowledged commits"));
        }
    }

    fn run_standby(
        &mut self,
        id: NodeId,
        job: &Job,
        task: (Option<NodeId>, Repair, bool),
        around: &mut StepContext<'_>,
    ) {
        let ((source, repair, may_restart), now) = (task, around.now);
        let upstream = source.filter(|source| around.reachable.contains(source)).and_then(|it| self.servers.get(&it));
        let upstream =
            upstream.filter(|upstream| upstream.is_primary()).map(|it| (it.data.clone(), it.entries().to_vec()));
        let may_repair = repair != Repair::Never;
        let until = now + around.rng.between(around.habits.work_ms);
        let fails = around.rng.chance(around.habits.fails_permille)
            || job.database.settings.values().any(|value| value == FATAL_VALUE);
        let server = self.servers.entry(id).or_default();
        let is_own = matches!(server.data, DiskContents::Log { lineage, .. } if lineage == job.lineage);
        match (&server.process, upstream) {
            (Process::Repairing { .. }, _) if !may_repair => self.halt(id, around.habits),
            (Process::Repairing { until }, Some((data, _))) if *until <= now => {
                (server.data, server.process, server.is_incomplete) = (data, Process::Stopped, false);
                server.is_stray = false;
            }
            (Process::Repairing { .. }, _) => {}
            (_, Some(_)) if server.data == DiskContents::Empty && may_repair => {
                server.process = Process::Repairing { until }
            }
            _ if !is_own => {}
            (Process::Stopped, _) if fails || server.is_full => {
                server.failure = Some("the server did not start".to_owned())
            }
            (Process::Stopped, _) => {
                (server.process, server.end) = (Process::Starting { until }, None);
                server.settings.clone_from(&job.database.settings);
            }
            (Process::Starting { until }, _) if *until > now => {}
            (Process::Standby { .. }, _) if may_restart && server.settings != job.database.settings => {
                self.halt(id, around.habits);
            }
            // The worker replaces a stray without a comparison, also if the primary has continued its history.
            (Process::Standby { .. }, Some((_, theirs)))
                if (server.is_stray && may_repair) || !theirs.starts_with(server.entries()) =>
            {
                (server.process, server.is_diverged) = (Process::Standby { source }, !may_repair);
                if may_repair {
                    server.process = Process::Repairing { until };
                }
            }
            _ => server.process = Process::Standby { source },
        }
    }

    /// A standby copies records from its source. Returns whether it has received any.
    fn receive(&mut self, id: NodeId, around: &mut StepContext<'_>) -> bool {
        let Process::Standby { source: Some(source) } = self.server(id).process else { return false };
        let have = self.servers[&id].entries().len();
        let upstream = self.servers.get(&source).filter(|it| it.runs() && around.reachable.contains(&source));
        let Some(rest) = upstream.and_then(|it| it.entries().strip_prefix(self.servers[&id].entries())) else {
            return false;
        };
        let count = if around.rng.chance(around.habits.lag_permille) { around.rng.index(2) } else { rest.len() };
        let count = if self.servers[&id].is_full { 0 } else { count };
        let (received, has_all): (Vec<Entry>, bool) = (rest.iter().take(count).copied().collect(), count >= rest.len());
        let from_primary = self.servers[&source].is_primary();
        let server = self.server(id);
        if let DiskContents::Log { entries, .. } = &mut server.data {
            entries.extend(&received);
        }
        server.has_received |= !received.is_empty();
        server.is_incomplete &= !(has_all && from_primary);
        let mut is_new = false;
        if let Process::Primary(primary) = &mut self.server(source).process {
            let known = primary.standbys.get(&id).filter(|it| around.now < it.heard + LINK_TIMEOUT_MS);
            is_new = known.is_none();
            let since = known.map_or(around.now, |connection| connection.since);
            primary.standbys.insert(id, Connection { since, heard: around.now, confirmed: have + received.len() });
        }
        is_new || !received.is_empty()
    }

    fn acknowledge(&mut self, id: NodeId, around: &StepContext<'_>) {
        let Some(server) = self.servers.get_mut(&id) else { return };
        let (Process::Primary(primary), DiskContents::Log { entries, .. }) = (&mut server.process, &server.data) else {
            return;
        };
        let confirmed = |accepts: &dyn Fn(&NodeId) -> bool| {
            primary.standbys.iter().filter(|(node, _)| accepts(node)).map(|(_, connection)| connection.confirmed).max()
        };
        let shortcut = around.habits.shortcut;
        let by_acknowledgers = confirmed(&|node| primary.acknowledgers.contains(node));
        let counted = if shortcut == Some(Shortcut::AcceptFirst) { confirmed(&|_| true) } else { by_acknowledgers };
        primary.is_settled |= by_acknowledgers >= Some(primary.barrier) || shortcut == Some(Shortcut::NoBarrier);
        let until = if primary.waits { counted.unwrap_or(0) } else { entries.len() };
        if until <= primary.acknowledged {
            return;
        }
        let is_promised = (primary.waits || primary.acknowledgers.is_empty()) && !server.is_asynchronous;
        self.promised.extend(entries[primary.acknowledged..until].iter().map(|entry| entry.id).filter(|_| is_promised));
        primary.acknowledged = until;
        match self.last_acknowledged.replace((id, around.now)) {
            Some((last, at)) if last == id && around.now < at + LINK_TIMEOUT_MS => {}
            Some((_, at)) => {
                let tenths = (around.now - at) / 100;
                self.lines.push(format!("writer: n{id} acknowledges commits after {}.{} s", tenths / 10, tenths % 10));
            }
            None => self.lines.push(format!("writer: n{id} acknowledges commits")),
        }
    }

    /// What the driver sees.
    pub(super) fn observe(&self, id: NodeId, job: &Job, around: &StepContext<'_>) -> Option<Observation> {
        let (server, habits) = (self.servers.get(&id)?, around.habits);
        let is_foreign = match server.data {
            DiskContents::Log { .. } if job.lineage == 0 => !server.may_be_first(job),
            DiskContents::Log { lineage, .. } => lineage != job.lineage,
            _ => server.data == DiskContents::Foreign,
        };
        let mut stray = None;
        let condition = match (&server.failure, &server.process) {
            (Some(failure), _) => Condition::Failed(failure.clone()),
            (_, Process::Primary(primary)) => {
                let link = |connection: &Connection| Link {
                    is_current: connection.confirmed + LAG_MAX >= server.entries().len()
                        && around.now >= connection.since + habits.warm_up_ms,
                    ..Link::default()
                };
                let connected = primary.standbys.iter().filter(|(_, it)| around.now < it.heard + LINK_TIMEOUT_MS);
                let name =
                    |node: &NodeId| job.copies.get(node).cloned().unwrap_or_else(|| NodeName(format!("n{node}")));
                let standbys = connected.map(|(node, connection)| (name(node), link(connection))).collect();
                Condition::Primary { is_settled: primary.is_settled, standbys }
            }
            (_, Process::Repairing { .. }) if server.data == DiskContents::Empty || server.is_stray => {
                Condition::Copying
            }
            (_, Process::Repairing { .. }) => Condition::Rewinding,
            _ if is_foreign => Condition::Foreign,
            _ if server.data == DiskContents::Empty => match (&job.role, habits.shortcut) {
                (Role::Standby { source: None, .. }, Some(Shortcut::WipedWitness)) => {
                    Condition::Standby { position: Position::default(), is_complete: true }
                }
                _ => Condition::Empty,
            },
            (_, Process::Standby { .. }) if server.is_stray => {
                stray = Some(StrayCopy { position: server.position(habits), is_complete: !server.is_incomplete });
                Condition::Diverged
            }
            _ if server.is_diverged => Condition::Diverged,
            (_, Process::Standby { source }) => {
                let follows_primary =
                    source.and_then(|source| self.servers.get(&source)).is_some_and(Server::is_primary);
                let position = if follows_primary { Position::default() } else { server.position(habits) };
                Condition::Standby { position, is_complete: !server.is_incomplete && !habits.looks_incomplete }
            }
            (_, Process::Stopped) if !matches!(job.role, Role::Standby { .. } | Role::Create) => {
                Condition::Stopped { position: server.end }
            }
            _ => Condition::Starting,
        };
        let ready_successor = match (&job.switchover, &condition) {
            (Some(SwitchoverStep::Prepare(node)), Condition::Primary { standbys, .. }) => {
                let replays =
                    id_of(node, job).and_then(|id| self.servers.get(&id)).is_some_and(|it| !it.is_replay_behind);
                (replays && standbys.get(node).is_some_and(|link| link.is_current)).then(|| node.clone())
            }
            _ => None,
        };
        Some(Observation {
            needs_restart: server.runs() && server.settings != job.database.settings,
            timeline: server.timeline(habits),
            stray,
            ready_successor,
            figures: Box::new(CopyFigures {
                write_error: server.is_full.then(|| "the disk is full".to_owned()),
                server_version: server.version.map(|it| model::status::ServerVersion(vec![it])),
                locale_versions: Vec::from_iter(server.locales.clone()),
                uses: server.locales.as_ref().map(|_| [].into()),
                settings_id: Some(String::new()),
                ..CopyFigures::default()
            }),
            ..condition.into()
        })
    }

    /// Why the copies are not one primary with up-to-date standbys on these nodes.
    pub(super) fn unmet(&self, copies: &[NodeId], settings: &BTreeMap<String, String>) -> Option<String> {
        let Some((&id, primary)) = self.servers.iter().find(|(_, server)| server.is_primary()) else {
            return Some("the database has no primary".to_owned());
        };
        let has: BTreeSet<u64> = primary.entries().iter().map(|entry| entry.id).collect();
        if !self.promised.is_subset(&has) {
            return Some(format!("the primary on n{id} lacks acknowledged commits"));
        }
        self.servers.iter().find_map(|(node, server)| {
            let follows = server.process == Process::Standby { source: Some(id) }
                && primary.entries().strip_prefix(server.entries()).is_some_and(|rest| rest.len() <= LAG_MAX);
            let is_right = match copies.contains(node) {
                _ if *node == id => server.settings == *settings,
                true => follows && server.settings == *settings,
                false => !server.runs(),
            };
            (!is_right).then(|| format!("the copy on n{node} is {:?} and reported {:?}", server.process, server.told))
        })
    }

    /// For the end of a transcript.
    pub(super) fn describe(&self, id: NodeId) -> String {
        let Some(server) = self.servers.get(&id) else { return "no copy".to_owned() };
        let has: BTreeSet<u64> = server.entries().iter().map(|entry| entry.id).collect();
        let role = match &server.process {
            Process::Primary(_) => "primary".to_owned(),
            Process::Standby { source: Some(source) } => format!("standby of n{source}"),
            Process::Standby { source: None } => "standby of nobody".to_owned(),
            Process::Stopped => "stopped".to_owned(),
            Process::Starting { .. } | Process::Repairing { .. } => "starting".to_owned(),
        };
        match server.data {
            DiskContents::Empty => format!("{role}, no data"),
            DiskContents::Foreign => format!("{role}, other data"),
            DiskContents::Log { .. } if server.is_primary() && self.promised.is_subset(&has) => {
                format!("{role} with every acknowledged commit")
            }
            DiskContents::Log { .. } => role,
        }
    }
}
