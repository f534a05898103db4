//! The copies of replicated databases on this node: saves their rosters, gives their drivers the jobs that the shared
//! state assigns, and reports what the drivers observe.

use std::collections::BTreeMap;

use model::conf::types::{Conf, Service};
use model::ids::{ConfVersion, NodeId, Time};

use crate::database::{Condition, FirstData, Job, JobId, Observation, Position, Role, Roster, SavedRoster};
use crate::event::Action;
use crate::message::DatabaseMessage;
use crate::state::databases::replication::{CopyReport, JobPurpose};
use crate::state::databases::view::DatabaseView;
use crate::state::replicated::{ReplicatedState, node_name};

/// The pause before a failed job or a failed save is repeated. It doubles with each further failure.
const RETRY_MS: u64 = 1_000;

const RETRY_MAX_MS: u64 = 30_000;

/// A leaving node keeps a copy that the others still need for this long.
const LINGER_MS: u64 = 10_000;

/// The databases on this node, by name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Databases {
    copies: BTreeMap<String, LocalCopy>,
    jobs: u64,
    /// When a leaving node stops its copies in any case; `None` afterwards, and if the node stays.
    lingers_until: Option<Time>,
    is_leaving: bool,
}

/// What this node is doing, as far as it concerns its databases.
#[derive(Clone, Copy)]
pub(crate) struct NodeContext<'a> {
    pub(crate) now: Time,
    pub(crate) me: NodeId,
    pub(crate) conf: &'a Conf,
    pub(crate) state: Option<&'a ReplicatedState>,
    /// Everything on this node must stop.
    pub(crate) stops: bool,
    pub(crate) is_leaving: bool,
    /// No newer configuration is in sight, so a database that `conf` lacks was removed.
    pub(crate) is_conf_final: bool,
}

/// One database. A node without a copy has only the roster.
#[derive(Debug, Clone, Default)]
struct LocalCopy {
    disk: Disk,
    job: Option<AssignedJob>,
    /// The driver has confirmed that the copy acknowledges nothing.
    is_demoted: bool,
    /// The last lineage and term in which this node has demoted or stopped its primary. Others may rely on that.
    ended_term: Option<(u64, u64)>,
    /// The state was discarded: the copy stops, whatever comes next.
    must_stop: bool,
    /// Since the daemon started, a configuration or a roster has had a copy here, or its server was found running. It
    /// may run without a job.
    was_involved: bool,
    /// This node had the last primary, according to the shared state.
    was_primary: bool,
    failures: Failures,
}

#[derive(Debug, Clone)]
struct AssignedJob {
    id: JobId,
    job: Job,
    purpose: JobPurpose,
    observation: Option<Observation>,
}

#[derive(Debug, Clone, Default)]
struct Disk {
    saved: Option<SavedRoster>,
    saving: Option<SavedRoster>,
    /// The last roster that could not be saved, and why.
    failed: Option<(Roster, String)>,
    /// The file may say that no other node can continue without this one.
    may_be_sole: bool,
    failures: Failures,
}

#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    count: u32,
    retry_at: Option<Time>,
}

impl Failures {
    fn note(&mut self, now: Time) {
        self.retry_at = Some(now.plus_ms((RETRY_MS << self.count.min(16)).min(RETRY_MAX_MS)));
        self.count = self.count.saturating_add(1);
    }

    /// Whether the pause has ended just now.
    fn take_due(&mut self, now: Time) -> bool {
        self.retry_at.take_if(|at| *at <= now).is_some()
    }
}

impl Databases {
    pub(crate) fn handle_loaded(&mut self, database: String, saved: SavedRoster) {
        let disk = &mut self.copies.entry(database).or_default().disk;
        disk.may_be_sole = saved.is_sole;
        disk.saved = Some(saved);
    }

    /// The earlier daemon may have ended between the removal of the copy and its stop. Then neither cluster.conf nor
    /// the roster shows that there was one.
    pub(crate) fn handle_found(&mut self, database: String) {
        self.copies.entry(database).or_default().was_involved = true;
    }

    pub(crate) fn handle_saved(&mut self, now: Time, database: &str, result: Result<(), String>) {
        let Some(disk) = self.copies.get_mut(database).map(|copy| &mut copy.disk) else { return };
        let Some(saved) = disk.saving.take() else { return };
        match result {
            Ok(()) => *disk = Disk { may_be_sole: saved.is_sole, saved: Some(saved), ..Disk::default() },
            Err(why) => {
                disk.failed = Some((saved.roster, why));
                disk.failures.note(now);
            }
        }
    }

    pub(crate) fn handle_observed(&mut self, now: Time, database: &str, id: JobId, mut observation: Observation) {
        let Some(copy) = self.copies.get_mut(database) else { return };
        let Some(given) = copy.job.as_mut().filter(|given| given.id == id) else { return };
        let is_expected = match (&given.job.role, &observation.condition) {
            (Role::Watch, _) | (_, Condition::Failed(_)) => true,
            (Role::Primary { promote, .. }, Condition::Standby { .. } | Condition::Starting) => promote.is_some(),
            (role, condition) => matches!(role, Role::Primary { .. }) == matches!(condition, Condition::Primary { .. }),
        };
        if !is_expected {
            observation.condition = Condition::Failed("the server is not in the role that the cluster gave it".into());
        }
        match (&given.job.role, &observation.condition) {
            // The state ends the term of a failed primary.
            (Role::Watch | Role::Primary { .. }, _) => {}
            (_, Condition::Failed(_)) if copy.failures.retry_at.is_none() => copy.failures.note(now),
            (_, Condition::Failed(_)) => {}
            (role, condition) => {
                copy.is_demoted = true;
                if matches!(role, Role::Standby { source: Some(_), .. })
                    && matches!(condition, Condition::Standby { .. })
                {
                    copy.failures = Failures::default();
                }
            }
        }
        given.observation = Some(observation);
    }

    /// The node has discarded its state. Its copies stop before they get another role.
    pub(crate) fn stop_all(&mut self) {
        self.copies.values_mut().for_each(|copy| copy.must_stop = true);
    }

    /// Every copy is stopped, or at least acknowledges nothing and cannot be stopped.
    pub(crate) fn is_idle(&self) -> bool {
        self.copies.values().all(|copy| copy.job.is_none() || (copy.has_tried_stop() && copy.is_demoted))
    }

    /// Whether a copy may still acknowledge commits.
    pub(crate) fn may_write(&self) -> bool {
        self.copies.values().any(|copy| copy.job.is_some() && !copy.is_demoted)
    }

    /// Every stop has finished, successfully or not.
    pub(crate) fn is_settled(&self) -> bool {
        self.copies.values().all(|copy| copy.job.is_none() || copy.has_tried_stop())
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        let retries = self.copies.values().flat_map(|copy| [copy.failures.retry_at, copy.disk.failures.retry_at]);
        retries.flatten().chain(self.lingers_until).min()
    }

    /// Reconciles the copies with the state, after every event. Returns the reports, and whether the state has each.
    pub(crate) fn follow(
        &mut self,
        here: NodeContext<'_>,
        actions: &mut Vec<Action>,
    ) -> Vec<(String, DatabaseMessage, bool)> {
        let NodeContext { now, conf, .. } = here;
        let services = || conf.services_with_database().iter().filter_map(|name| conf.service(name));
        if here.is_leaving && !std::mem::replace(&mut self.is_leaving, true) && services().next().is_some() {
            self.lingers_until = Some(now.plus_ms(LINGER_MS));
        }
        self.lingers_until.take_if(|until| *until <= now);
        let is_overdue = self.lingers_until.is_none();
        self.copies.retain(|name, copy| {
            let is_removed = !services().any(|service| service.database.as_ref().is_some_and(|it| it.name == *name));
            if is_removed {
                copy.job = None;
                copy.failures = Failures::default();
                copy.disk.failures = Failures::default();
            }
            let is_released = is_removed && here.is_conf_final;
            actions.extend(
                is_released.then(|| Action::ReleaseDatabase { database: name.clone(), was_primary: copy.was_primary }),
            );
            !is_released
        });
        let mut news = Vec::new();
        for service in services() {
            let Some(database) = &service.database else { continue };
            let copy = self.copies.entry(database.name.clone()).or_default();
            let view = here.state.and_then(|state| state.database(conf, &service.name));
            let heard = view.filter(|view| view.replication.disks.contains_key(&here.me));
            // The state learns what is on the disk before this node overwrites it.
            if view.is_some() && heard.is_none() && copy.disk.saving.is_none() {
                news.push((database.name.clone(), DatabaseMessage::Disk(copy.disk.saved.clone()), false));
            }
            copy.disk.failures.take_due(now);
            if let Some(view) = heard {
                news.extend(copy.save(view, here.me, actions).map(|saved| (database.name.clone(), saved, false)));
            }
            let role = copy.role(here, service, heard, is_overdue);
            if let Some(job) = copy.next_job(here, service, heard, role) {
                self.jobs += 1;
                let id = JobId(self.jobs);
                copy.job = Some(AssignedJob { id, job: job.0.clone(), purpose: job.1, observation: None });
                actions.push(Action::RunDatabase { id, job: Box::new(job.0) });
            }
            if let Some(view) = heard
                && let Some(report) = copy.report(view, here.me)
            {
                let is_known = copy.is_known(view, here.me, &report);
                news.push((database.name.clone(), DatabaseMessage::Copy(report), is_known));
            }
        }
        news
    }
}

impl LocalCopy {
    fn has_tried_stop(&self) -> bool {
        let given = self.job.as_ref().filter(|given| given.job.role == Role::Stop);
        given.and_then(|given| given.observation.as_ref()).is_some_and(|it| it.condition != Condition::Starting)
    }

    /// Whether the state has the report, and what the job was given for.
    fn is_known(&self, view: DatabaseView<'_>, me: NodeId, report: &CopyReport) -> bool {
        let replication = view.replication;
        let is_awaited = self.job.as_ref().is_some_and(|given| match given.job.role {
            Role::Erase { .. } => {
                report.observation.condition == Condition::Empty && replication.erasures.contains_key(&me)
            }
            Role::Create => replication.in_force().is_some() && replication.uncounted_position(me).is_some(),
            _ => false,
        });
        !is_awaited && replication.reports.get(&me) == Some(report)
    }

    fn wanted_on_disk(&self, view: DatabaseView<'_>, me: NodeId) -> Option<SavedRoster> {
        let roster = view.replication.roster.clone()?;
        let is_sole = roster.is_sole() && roster.primary == me && view.replication.sole == Some(me);
        Some(SavedRoster { roster, is_sole })
    }

    fn save(&mut self, view: DatabaseView<'_>, me: NodeId, actions: &mut Vec<Action>) -> Option<DatabaseMessage> {
        let wanted = self.wanted_on_disk(view, me)?;
        self.was_primary = wanted.roster.primary == me && wanted.roster.term > 0;
        let disk = &mut self.disk;
        let failed = disk.failed.as_ref().filter(|(roster, _)| *roster == wanted.roster).map(|(_, why)| why.clone());
        let is_done = disk.saved.as_ref() == Some(&wanted) && disk.failed.is_none();
        if !is_done && disk.saving.is_none() && (failed.is_none() || disk.failures.retry_at.is_none()) {
            disk.may_be_sole |= wanted.is_sole;
            disk.saving = Some(wanted.clone());
            actions.push(Action::SaveRoster { database: view.database.name.clone(), saved: wanted.clone() });
        }
        let is_saved = disk.saved.as_ref().is_some_and(|saved| saved.roster == wanted.roster);
        let is_lacking = (is_saved || failed.is_some()) && view.replication.saved_by.get(&me) != Some(&is_saved);
        is_lacking.then(|| DatabaseMessage::Saved { roster: wanted.roster, failed: failed.filter(|_| !is_saved) })
    }

    /// What the copy must be. `None`: its job continues.
    fn role(
        &mut self,
        here: NodeContext<'_>,
        service: &Service,
        view: Option<DatabaseView<'_>>,
        is_overdue: bool,
    ) -> Option<(Role, JobPurpose)> {
        let me = here.me;
        let is_involved = view.map_or_else(
            || {
                let had_copy = self.disk.saved.as_ref().is_some_and(|saved| saved.roster.informants().contains(&me));
                had_copy || here.conf.copy_nodes(service).any(|node| node.id == me)
            },
            |view| view.involves(me),
        );
        self.was_involved |= is_involved;
        self.must_stop &= !self.has_tried_stop() && (is_involved || self.job.is_some());
        let leads = view.is_some_and(|view| view.record.owner == Some(me) && view.replication.vacancy.is_none());
        let is_owner =
            here.state.and_then(|state| state.services.get(&service.name)).is_some_and(|it| it.owner == Some(me));
        if !is_involved && !leads {
            // The node may have had a copy in an earlier configuration.
            let may_run = self.job.is_some() || (self.was_involved && view.is_some());
            return may_run.then_some((Role::Stop, JobPurpose::Stop));
        }
        if here.stops || self.must_stop || (here.is_leaving && (is_overdue || view.is_none()) && !is_owner) {
            return Some((Role::Stop, JobPurpose::Stop));
        }
        let view = view?;
        let demote = Some((Role::Demote, JobPurpose::Demote));
        let term = view.replication.newest().map(|roster| (roster.lineage, roster.term));
        if leads && term.is_some() && self.ended_term == term {
            return demote;
        }
        let is_stopping =
            self.job.as_ref().is_some_and(|it| it.job.role == Role::Stop && it.job.term == view.replication.term());
        match view.role(me) {
            None if self.job.is_some() => None,
            None if leads => Some((Role::Watch, JobPurpose::Watch)),
            role @ Some((Role::Watch | Role::Primary { .. } | Role::Stop, _)) => role,
            Some((Role::Demote, _)) if self.is_demoted && is_stopping => None,
            role if self.is_demoted => role,
            _ => demote,
        }
    }

    /// The job to give to the driver now, if there is a new one or a failed one is due again.
    fn next_job(
        &mut self,
        here: NodeContext<'_>,
        service: &Service,
        view: Option<DatabaseView<'_>>,
        role: Option<(Role, JobPurpose)>,
    ) -> Option<(Job, JobPurpose)> {
        let is_due = self.failures.take_due(here.now);
        let Some((role, purpose)) = role else {
            return self.job.as_ref().filter(|_| is_due).map(|given| (given.job.clone(), given.purpose));
        };
        let roster = view.and_then(|view| view.replication.newest());
        let saved = self.disk.saved.as_ref().map(|saved| &saved.roster);
        let job = Job {
            database: service.database.as_deref()?.clone(),
            node: (here.me, node_name(here.conf, here.me)),
            copies: here.conf.copy_nodes(service).map(|node| (node.id, node.name.clone())).collect(),
            lineage: roster.or(saved).map_or(0, |roster| roster.lineage),
            term: roster.map_or(0, |roster| roster.term),
            role,
            first_data: view.map_or(FirstData::Any, |view| view.first_data()),
        };
        if matches!(job.role, Role::Demote | Role::Stop) && roster.is_some_and(|roster| roster.primary == here.me) {
            self.ended_term = Some((job.lineage, job.term));
        }
        if let Some(given) = self.job.as_mut().filter(|given| given.job == job && !is_due)
            && (given.purpose == purpose || matches!(purpose, JobPurpose::Lead(_)))
        {
            // A primary whose acknowledgers stay the same has nothing to do for a new roster.
            given.purpose = purpose;
            return None;
        }
        self.is_demoted &= !matches!(job.role, Role::Watch | Role::Primary { .. });
        self.failures.retry_at = None;
        Some((job, purpose))
    }

    fn report(&self, view: DatabaseView<'_>, me: NodeId) -> Option<CopyReport> {
        let wanted = self.wanted_on_disk(view, me);
        let is_to_lead =
            view.record.owner == Some(me) && view.replication.vacancy.is_none() && view.replication.links().is_none();
        let unsaved = self
            .disk
            .failed
            .as_ref()
            .filter(|(roster, _)| is_to_lead && view.replication.roster.as_ref() == Some(roster));
        let mut report = match (unsaved, &self.job) {
            // A copy is not promoted before its node has saved the new term. Another copy can be.
            (Some((roster, why)), Some(given)) if given.job.term < roster.term => CopyReport {
                term: roster.term,
                conf_version: view.conf.version,
                purpose: JobPurpose::Lead(roster.version),
                observation: Condition::Failed(why.clone()).into(),
            },
            (_, given) => {
                let given = given.as_ref()?;
                CopyReport {
                    term: given.job.term,
                    conf_version: if given.job.database == *view.database { view.conf.version } else { ConfVersion(0) },
                    purpose: given.purpose,
                    observation: given.observation.clone()?,
                }
            }
        };
        // With the position of this copy the others could continue, although its disk says that they cannot.
        if self.disk.may_be_sole && wanted.is_none_or(|wanted| !wanted.roster.is_sole() || wanted.roster.primary != me)
        {
            report.observation.stray = None;
            match &mut report.observation.condition {
                Condition::Stopped { position } => *position = None,
                condition @ Condition::Standby { .. } => *condition = Condition::Starting,
                _ => {}
            }
        }
        // Nothing depends on the position of a standby while it follows the primary.
        if let (JobPurpose::Follow | JobPurpose::Watch | JobPurpose::Demote, Condition::Standby { position, .. }) =
            (report.purpose, &mut report.observation.condition)
        {
            *position = Position::default();
        }
        Some(report)
    }
}
