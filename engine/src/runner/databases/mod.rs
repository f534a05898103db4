//! The copies of replicated databases on this node: saves their rosters (`roster_file`), gives their drivers the jobs
//! that the shared state assigns (`copy`), and reports what the drivers observe (`report`).

mod backoff;
mod copy;
mod report;
mod roster_file;

use std::collections::BTreeMap;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, Time};

use self::copy::{CopyContext, LocalCopy};
pub(crate) use self::report::DatabaseReport;
use crate::database::{JobId, Observation, SavedRoster};
use crate::event::Action;
use crate::state::replicated::ReplicatedState;

/// A leaving node keeps a copy that the others still need for this long.
const LINGER_MS: u64 = 10_000;

/// The databases on this node, by name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Databases {
    copies: BTreeMap<String, LocalCopy>,
    /// The number of the newest job.
    last_job: u64,
    departure: Departure,
}

/// How far this node is in leaving the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Departure {
    #[default]
    Staying,
    /// The node is leaving, but keeps the copies that the others still need.
    Lingering { until: Time },
    /// The node stops its standbys, even if the others need them.
    Overdue,
}

/// What this node is doing, as far as it concerns its databases.
#[derive(Clone, Copy)]
pub(crate) struct NodeContext<'a> {
    pub(crate) now: Time,
    pub(crate) me: NodeId,
    pub(crate) conf: &'a Conf,
    pub(crate) state: Option<&'a ReplicatedState>,
    /// Everything on this node must stop.
    pub(crate) must_stop: bool,
    pub(crate) is_leaving: bool,
    /// No newer configuration is in sight, so a database that `conf` lacks was removed.
    pub(crate) is_conf_final: bool,
}

impl<'a> NodeContext<'a> {
    fn database_services(self) -> impl Iterator<Item = &'a Service> {
        self.conf.services_with_database().iter().filter_map(|name| self.conf.service(name))
    }
}

impl Departure {
    fn next(self, node: NodeContext<'_>) -> Self {
        match self {
            Self::Staying if !node.is_leaving => Self::Staying,
            Self::Staying if node.database_services().next().is_none() => Self::Overdue,
            Self::Staying => Self::Lingering { until: node.now.plus_ms(LINGER_MS) },
            Self::Lingering { until } if node.now < until => self,
            Self::Lingering { .. } | Self::Overdue => Self::Overdue,
        }
    }

    fn deadline(self) -> Option<Time> {
        match self {
            Self::Lingering { until } => Some(until),
            Self::Staying | Self::Overdue => None,
        }
    }
}

impl Databases {
    pub(crate) fn handle_loaded(&mut self, database: String, saved: SavedRoster) {
        self.copies.entry(database).or_default().roster_file.handle_loaded(saved);
    }

    /// The earlier daemon may have ended between the removal of the copy and its stop. Then neither cluster.conf nor
    /// the roster shows that there was one.
    pub(crate) fn handle_found(&mut self, database: String) {
        self.copies.entry(database).or_default().may_have_server = true;
    }

    pub(crate) fn handle_saved(&mut self, now: Time, database: &str, result: Result<(), String>) {
        if let Some(copy) = self.copies.get_mut(database) {
            copy.roster_file.handle_saved(now, result);
        }
    }

    pub(crate) fn handle_observed(&mut self, now: Time, database: &str, id: JobId, observation: Observation) {
        if let Some(copy) = self.copies.get_mut(database) {
            copy.handle_observed(now, id, observation);
        }
    }

    /// The node has discarded its state. Its copies stop before they get another role.
    pub(crate) fn stop_all(&mut self) {
        self.copies.values_mut().for_each(LocalCopy::force_stop);
    }

    /// Every copy is stopped, or at least acknowledges nothing and cannot be stopped.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_settled() && !self.may_write()
    }

    /// Whether a copy may still acknowledge commits.
    pub(crate) fn may_write(&self) -> bool {
        self.copies.values().any(LocalCopy::may_write)
    }

    /// Every stop has finished, successfully or not.
    pub(crate) fn is_settled(&self) -> bool {
        self.copies.values().all(|copy| copy.job.is_none() || copy.has_finished_stop())
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.copies.values().filter_map(LocalCopy::next_retry).chain(self.departure.deadline()).min()
    }

    /// Reconciles the copies with the state, after every event. Returns the reports for the other members.
    pub(crate) fn follow(&mut self, node: NodeContext<'_>, actions: &mut Vec<Action>) -> Vec<DatabaseReport> {
        self.departure = self.departure.next(node);
        self.release_removed(node, actions);
        let mut reports = Vec::new();
        for service in node.database_services() {
            let Some(database) = service.database.as_deref() else { continue };
            let copy = self.copies.entry(database.name.clone()).or_default();
            let view = node.state.and_then(|state| state.database(node.conf, &service.name));

            // The state learns what is on the disk before this node overwrites it or takes a role.
            let informed_view = view.filter(|view| view.replication.disks.contains_key(&node.me));
            if view.is_some() && informed_view.is_none() {
                reports.extend(report::disk_contents(database, &copy.roster_file));
            }

            let is_overdue = self.departure == Departure::Overdue;
            let ctx = CopyContext { node, service, database, view: informed_view, is_overdue };
            copy.follow(ctx, &mut self.last_job, actions);
            if let Some(view) = informed_view {
                reports.extend(report::save_result(view, node.me, &copy.roster_file));
                reports.extend(report::observation(view, node.me, copy));
            }
        }
        reports
    }

    /// Hands the databases that cluster.conf no longer has back to the operating system.
    fn release_removed(&mut self, node: NodeContext<'_>, actions: &mut Vec<Action>) {
        self.copies.retain(|name, copy| {
            if node.database_services().any(|service| service.database.as_ref().is_some_and(|it| it.name == *name)) {
                return true;
            }
            copy.forget_job();
            if node.is_conf_final {
                actions.push(Action::ReleaseDatabase { database: name.clone(), was_primary: copy.was_primary });
            }
            !node.is_conf_final
        });
    }

    pub(crate) fn check_invariants(&self) {
        self.copies.values().for_each(LocalCopy::check_invariants);
    }
}
