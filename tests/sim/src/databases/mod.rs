//! Replicated databases in the simulated world: servers with their drivers (`server`), a writer, and the faults and
//! operators of random runs (`trouble`). The world checks that no acknowledged commit is lost, and that no two copies
//! can acknowledge commits.

mod excuses;
mod server;
mod trouble;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use engine::Event;
use engine::database::{Job, JobId, SavedRoster};
use model::ids::{NodeId, ServiceName};

use crate::checks::excuses::Excuse;
use crate::sim::{History, Sim, Task};
use crate::world::params::Range;
use excuses::{AcceptedLoss, RosterReports};
use server::{Model, StepContext};
pub use trouble::{DATABASE, DatabaseSpec};

/// A simplification of the protocol that loses commits. The simulator must detect each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum)]
pub enum Shortcut {
    /// The primary accepts the confirmation of a standby before the standby is a guarantor.
    AcceptFirst,
    /// The guarantors are narrowed before a remaining one has caught up.
    NoBarrier,
    /// A copy is promoted when only some guarantors have reported.
    SomeGuarantors,
    /// Positions are compared without their timeline.
    NoTimeline,
    /// A guarantor without data reports a position.
    WipedWitness,
    /// After a total outage, the newest roster of the present nodes is used.
    TrustDisks,
    /// A standby that an administrator has promoted counts by its position.
    TrustStrays,
}

/// How the servers behave.
#[derive(Debug, Clone, Copy)]
pub struct Habits {
    /// The delay before a driver acts.
    pub step_ms: Range,
    /// The duration of a start, a copy or a rewind.
    pub work_ms: Range,
    pub write_ms: Range,
    /// How long a standby streams before it counts as current.
    pub warm_up_ms: u64,
    /// How often a standby receives little or nothing.
    pub lag_permille: u64,
    /// How often a trouble is a cascade of faults.
    pub cascade_permille: u64,
    /// How often a start or a promotion fails.
    pub fails_permille: u64,
    /// A standby loses its last records in a restart, as MariaDB does.
    pub forgets: bool,
    /// An administrator promotes standbys by hand.
    pub has_strays: bool,
    /// A defect: drivers report that their standbys may have lost records.
    pub looks_incomplete: bool,
    pub shortcut: Option<Shortcut>,
}

impl Default for Habits {
    fn default() -> Self {
        Self {
            step_ms: (20, 20),
            work_ms: (200, 200),
            write_ms: (200, 200),
            warm_up_ms: 0,
            lag_permille: 0,
            cascade_permille: 0,
            fails_permille: 0,
            forgets: false,
            has_strays: false,
            looks_incomplete: false,
            shortcut: None,
        }
    }
}

/// The databases of a simulation.
#[derive(Debug, Clone, Default)]
pub struct Databases {
    pub habits: Habits,
    models: BTreeMap<String, Model>,
    /// The rosters on the disks.
    rosters: BTreeMap<(NodeId, String), SavedRoster>,
    /// The databases for which a node has had a job, which it keeps beside the rosters.
    definitions: BTreeSet<(NodeId, String)>,
    roster_reports: BTreeMap<History, RosterReports>,
    /// Rosters that a daemon is saving.
    saves: BTreeMap<NodeId, VecDeque<(String, SavedRoster)>>,
    /// Nodes with a scheduled step.
    stepping: BTreeSet<NodeId>,
    /// Nodes whose replication is interrupted, and until when.
    cut: BTreeMap<NodeId, u64>,
    /// The faults that follow next, each with the pause after it.
    cascade: VecDeque<(trouble::Fault, Range)>,
    is_writing: bool,
    /// Data was lost, changed by hand or given up, so an operator may have to discard a copy.
    is_damaged: bool,
    /// The copies that are not sound again yet. An operator may have to accept a loss for these.
    unrepaired: BTreeSet<NodeId>,
}

impl Databases {
    fn note_damage(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.is_damaged = true;
        self.unrepaired.extend(nodes);
    }

    /// A defect: every copy silently loses the records after the first `length`.
    pub(crate) fn truncate_logs(&mut self, length: usize) {
        self.models.values_mut().flat_map(|model| model.servers.values_mut()).for_each(|it| it.truncate_log(length));
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        (self.habits.lag_permille, self.habits.fails_permille) = (0, 0);
        self.cut.clear();
        for server in self.models.values_mut().flat_map(|model| model.servers.values_mut()) {
            (server.is_full, server.is_replay_behind) = (false, false);
        }
    }
}

impl Sim {
    /// A daemon is about to start: it reads the rosters, and looks for servers that still run.
    pub(crate) fn load_rosters(&mut self, id: NodeId) {
        let own = self.databases.rosters.iter().filter(|((node, _), _)| *node == id);
        let rosters =
            own.map(|((_, name), saved)| Event::RosterLoaded { database: name.clone(), saved: saved.clone() });
        let running = self.databases.models.iter().filter(|(name, model)| {
            self.databases.definitions.contains(&(id, (*name).clone()))
                && model.servers.get(&id).is_some_and(|server| server.runs())
        });
        let found = running.map(|(name, _)| Event::ServerFound { database: name.clone() });
        let events: Vec<Event> = rosters.chain(found).collect();
        events.into_iter().for_each(|event| self.happen(id, event));
    }

    pub(crate) fn save_roster(&mut self, id: NodeId, database: String, saved: SavedRoster) {
        self.note(|| format!("  n{id} saves {saved:?}"));
        self.databases.saves.entry(id).or_default().push_back((database, saved));
        let (delay, pid) = (self.rng.between(self.params.store_ms), self.daemon(id).map_or(0, |daemon| daemon.pid));
        self.later(delay, Task::RosterSaved(id, pid));
    }

    pub(crate) fn roster_saved(&mut self, id: NodeId, pid: u32) {
        let is_alive = self.lives(id, pid);
        let saves = self.databases.saves.get_mut(&id).filter(|_| is_alive);
        let Some((database, saved)) = saves.and_then(VecDeque::pop_front) else { return };
        let result = if self.full_disks.contains(&id) || self.suffers("failed-saves") {
            Err("no space left on device".to_owned())
        } else {
            self.databases.rosters.insert((id, database.clone()), saved);
            Ok(())
        };
        self.happen(id, Event::RosterSaved { database, result });
    }

    pub(crate) fn run_database(&mut self, id: NodeId, job_id: JobId, job: Job) {
        self.note(|| format!("  n{id} gives its copy the role {:?} in term {}", job.role, job.term));
        self.databases.definitions.insert((id, job.database.name.clone()));
        let model = self.databases.models.entry(job.database.name.clone()).or_default();
        model.servers.entry(id).or_default().give(job_id, job);
        self.plan_database_step(id);
        if !std::mem::replace(&mut self.databases.is_writing, true) {
            self.later(0, Task::Write);
        }
    }

    pub(crate) fn release_database(&mut self, id: NodeId, database: &str, was_primary: bool) {
        let fate = if was_primary { "a plain server" } else { "a stopped server" };
        self.tell(|| format!("n{id}: database {database} becomes {fate}"));
        self.databases.rosters.remove(&(id, database.to_owned()));
        self.databases.definitions.remove(&(id, database.to_owned()));
        let Some(model) = self.databases.models.get_mut(database) else { return };
        model.servers.entry(id).or_default().job = None;
        if !was_primary {
            model.halt(id, self.databases.habits);
        }
    }

    /// The daemon of a node has ended. A roster that it was saving may have reached the disk.
    pub(crate) fn end_database_drivers(&mut self, id: NodeId) {
        for (database, saved) in self.databases.saves.remove(&id).unwrap_or_default() {
            if self.rng.chance(500) {
                self.databases.rosters.insert((id, database), saved);
            }
        }
        let servers = self.databases.models.values_mut().filter_map(|model| model.servers.get_mut(&id));
        servers.for_each(|server| server.job = None);
    }

    pub(crate) fn power_off_databases(&mut self, id: NodeId) {
        self.end_database_drivers(id);
        self.databases.stepping.remove(&id);
        let habits = self.databases.habits;
        for model in self.databases.models.values_mut().filter(|model| model.servers.contains_key(&id)) {
            // Commits that are still waiting for a standby.
            model.write(id, self.rng.below(20) * u64::from(habits.lag_permille > 0));
            model.halt(id, habits);
        }
    }

    fn plan_database_step(&mut self, id: NodeId) {
        if self.nodes.get(&id).is_some_and(|node| node.power) && self.databases.stepping.insert(id) {
            let delay = self.rng.between(self.databases.habits.step_ms);
            self.later(delay, Task::DatabaseStep(id));
        }
    }

    fn plan_database_steps(&mut self) {
        let nodes: BTreeSet<NodeId> =
            self.databases.models.values().flat_map(|it| it.servers.keys().copied()).collect();
        nodes.into_iter().for_each(|id| self.plan_database_step(id));
    }

    /// Clients write to every copy that accepts it, also on a node that is cut off.
    pub(crate) fn write_to_databases(&mut self) {
        let commits = 1 + self.rng.below(4);
        for (&id, _) in self.nodes.iter().filter(|(_, node)| node.power && !node.frozen) {
            let models = self.databases.models.values_mut().filter(|model| model.servers.contains_key(&id));
            models.for_each(|model| model.write(id, commits));
        }
        self.plan_database_steps();
        self.poll_device();
        let delay = self.rng.between(self.databases.habits.write_ms);
        self.later(delay, Task::Write);
    }

    fn reachable_from(&self, id: NodeId) -> BTreeSet<NodeId> {
        let is_open = |node: &NodeId| self.databases.cut.get(node).is_none_or(|until| *until <= self.now);
        let running = self.nodes.iter().filter(|(_, node)| node.power && !node.frozen).map(|(&node, _)| node);
        running.filter(|node| self.sides.get(node) == self.sides.get(&id) && is_open(node) && is_open(&id)).collect()
    }

    pub(crate) fn database_step(&mut self, id: NodeId) {
        self.databases.stepping.remove(&id);
        if !self.nodes.get(&id).is_some_and(|node| node.power) {
            return;
        }
        let reachable = self.reachable_from(id);
        let history = self.history_of(id);
        let mut around =
            StepContext { now: self.now, rng: &mut self.rng, habits: self.databases.habits, reachable: &reachable };
        let (mut events, mut lines, mut violation, mut has_changed, mut until) =
            (Vec::new(), Vec::new(), None, false, None);
        let mut has_lost_commits = false;
        let mut has_returned = false;
        for (name, model) in self.databases.models.iter_mut().filter(|(_, model)| model.servers.contains_key(&id)) {
            let was_busy = model.servers[&id].busy_until();
            has_changed |= model.step(id, &mut around);
            lines.append(&mut model.lines);
            if std::mem::take(&mut model.has_lost_as_accepted) {
                has_lost_commits = true;
                let roster = self.databases.rosters.get(&(id, name.clone())).map(|it| &it.roster);
                model.accepted_loss = history.zip(roster).map(|(history, roster)| AcceptedLoss {
                    history,
                    forced: roster.version.forced,
                    lineage: roster.lineage,
                });
            }
            has_returned |= std::mem::take(&mut model.has_returned_to_given_up);
            if self.databases.unrepaired.contains(&id)
                && model.is_sound(id, around.now)
                && self.databases.rosters.contains_key(&(id, name.clone()))
            {
                self.databases.unrepaired.remove(&id);
            }
            violation = violation.or(model.violation.take());
            until = until.or(model.servers[&id].busy_until().filter(|until| was_busy != Some(*until)));
            let Some((job, what)) = &model.servers[&id].job else { continue };
            let (job, observed) = (*job, model.observe(id, what, &around));
            if let Some((server, observation)) = model.servers.get_mut(&id).zip(observed)
                && server.told.as_ref() != Some(&observation)
            {
                server.told = Some(observation.clone());
                events.push(Event::DatabaseObserved { database: name.clone(), job, observation });
            }
        }
        self.excuse(Excuse::AcceptedLoss, has_lost_commits);
        self.excuse(Excuse::SuccessorUnheard, has_returned);
        lines.into_iter().for_each(|line| self.tell(|| line));
        violation.into_iter().for_each(|violation| self.violate(|| violation));
        if let Some(until) = until {
            self.later(until.saturating_sub(self.now), Task::DatabaseStep(id));
        }
        if has_changed {
            self.plan_database_steps();
        }
        events.into_iter().for_each(|event| self.happen(id, event));
    }

    /// The database servers of a node are killed.
    pub fn crash_database(&mut self, id: NodeId) {
        self.tell(|| format!("world: the database server on n{id} is killed"));
        let habits = self.databases.habits;
        for model in self.databases.models.values_mut().filter(|model| model.servers.contains_key(&id)) {
            model.write(id, self.rng.below(20));
            model.crash(id, habits);
        }
        self.plan_database_steps();
    }

    /// The data folder of `DATABASE` on a node is emptied, or gets other data.
    pub fn replace_database_data(&mut self, id: NodeId, is_foreign: bool) {
        self.tell(|| {
            format!("world: the data folder on n{id} {}", if is_foreign { "has other data" } else { "is emptied" })
        });
        self.databases.note_damage([id]);
        let habits = self.databases.habits;
        self.databases.models.entry(DATABASE.to_owned()).or_default().replace_data(id, is_foreign, habits);
        self.plan_database_steps();
    }

    /// An administrator promotes the standby of `DATABASE` on a node, and writes to it. `is_hidden`: the server runs as
    /// a standby again before its driver notices.
    pub fn promote_by_hand(&mut self, id: NodeId, is_hidden: bool) {
        let (habits, commits) = (self.databases.habits, self.rng.below(30));
        let is_hidden = is_hidden || habits.shortcut == Some(Shortcut::TrustStrays);
        if self.databases.models.get_mut(DATABASE).is_some_and(|it| it.promote_by_hand(id, commits, is_hidden, habits))
        {
            self.tell(|| format!("world: an administrator promotes the standby on n{id}"));
            // It may have been the only standby with some commit.
            self.databases.note_damage([id]);
            self.plan_database_steps();
        }
    }

    /// The copy of `DATABASE` on a node reports this version of its locales.
    pub fn set_database_locales(&mut self, id: NodeId, version: &str) {
        self.tell(|| format!("world: the database on n{id} has the locales {version}"));
        if let Some(server) = self.databases.models.get_mut(DATABASE).and_then(|model| model.servers.get_mut(&id)) {
            server.locales = Some(version.to_owned());
        }
        self.plan_database_steps();
    }

    /// The server of `DATABASE` on a node reports this major version. It still follows any primary.
    pub fn set_database_version(&mut self, id: NodeId, version: u32) {
        self.tell(|| format!("world: the database on n{id} has version {version}"));
        if let Some(server) = self.databases.models.get_mut(DATABASE).and_then(|model| model.servers.get_mut(&id)) {
            server.version = Some(version);
        }
        self.plan_database_steps();
    }

    /// The standby of `DATABASE` on a node falls behind with its replay, or catches up.
    pub fn delay_replay(&mut self, id: NodeId, is_behind: bool) {
        self.tell(|| format!("world: the replay on n{id} {}", if is_behind { "falls behind" } else { "catches up" }));
        if let Some(server) = self.databases.models.get_mut(DATABASE).and_then(|model| model.servers.get_mut(&id)) {
            server.is_replay_behind = is_behind;
        }
        self.plan_database_steps();
    }

    /// The disk of `DATABASE` on a node fills up, or gets room again.
    pub fn fill_database_disk(&mut self, id: NodeId, is_full: bool) {
        self.tell(|| {
            format!("world: the database disk on n{id} {}", if is_full { "is full" } else { "has room again" })
        });
        if let Some(server) = self.databases.models.get_mut(DATABASE).and_then(|model| model.servers.get_mut(&id)) {
            server.is_full = is_full;
        }
        self.plan_database_steps();
    }

    /// A node loses what rgmanager has saved about databases.
    pub fn lose_rosters(&mut self, id: NodeId) {
        self.tell(|| format!("world: n{id} loses its saved rosters"));
        self.databases.note_damage([id]);
        self.databases.rosters.retain(|(node, _), _| *node != id);
        self.databases.definitions.retain(|(node, _)| *node != id);
    }

    /// Replication to and from a node is interrupted, while corosync works.
    pub fn cut_replication(&mut self, id: NodeId, for_ms: u64) {
        self.tell(|| format!("world: replication with n{id} is interrupted for {} s", for_ms / 1000));
        self.databases.cut.insert(id, self.now + for_ms);
    }

    /// The cluster has accepted an operator's request to give up data of this service.
    pub(crate) fn note_accepted_loss(&mut self, id: NodeId, instance: &ServiceName) -> Option<()> {
        let conf = self.conf_in_force(id).filter(|_| self.databases.habits.shortcut.is_none())?;
        let database = conf.service_by_instance(instance)?.database.as_ref()?;
        self.databases.models.get_mut(&database.name)?.is_loss_accepted = true;
        Some(())
    }

    /// Whether a database server runs on the node.
    pub(crate) fn runs_database(&self, id: NodeId) -> bool {
        self.databases.models.values().any(|model| model.servers.get(&id).is_some_and(|server| server.runs()))
    }

    /// Whether a copy of the database has acknowledged a commit within the last 3 s.
    pub(crate) fn acknowledges_commits(&self, database: &str) -> bool {
        let last = self.databases.models.get(database).and_then(|model| model.last_acknowledged);
        last.is_some_and(|(_, at)| self.now < at + 3_000)
    }

    /// The copies of all databases, for the end of a transcript.
    pub(crate) fn describe_databases(&self) -> Vec<String> {
        let line =
            |name: &String, model: &Model, id: NodeId| format!("database {name} on n{id}: {}", model.describe(id));
        let models = self.databases.models.iter();
        models.flat_map(|(name, model)| model.servers.keys().map(move |&id| line(name, model, id))).collect()
    }
}
