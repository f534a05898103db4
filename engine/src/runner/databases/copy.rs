//! One database on this node: which role its copy must have, and the job that the driver gets for that.
//!
//! A copy that may have been the primary is demoted before it gets any other role, and never leads again in a term in
//! which it was demoted.

use model::conf::services::databases::Database;
use model::conf::types::Service;
use model::ids::Time;

use super::NodeContext;
use super::backoff::Backoff;
use super::roster_file::{RosterFile, wanted_contents};
use crate::database::{Condition, FirstData, Job, JobId, Observation, Role};
use crate::event::Action;
use crate::state::databases::replication::JobPurpose;
use crate::state::databases::view::DatabaseView;
use crate::state::replicated::node_name;

/// One database. A node without a copy has only the roster.
#[derive(Debug, Clone, Default)]
pub(super) struct LocalCopy {
    pub(super) roster_file: RosterFile,
    pub(super) job: Option<AssignedJob>,
    backoff: Backoff,
    control: Control,
    writes: Writes,
    /// The last term in which this node has demoted or stopped its primary. Others may rely on that.
    ended_term: Option<Term>,
    /// Since the daemon started, a configuration or a roster has had a copy here, or its server was found running. That
    /// server may run without a job.
    pub(super) may_have_server: bool,
    /// This node had the last primary, according to the shared state.
    pub(super) was_primary: bool,
}

/// What determines the role of the copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Control {
    #[default]
    SharedState,
    /// The node has discarded its state. The copy stops before a new state can give it a role.
    ForcedStop,
}

/// Whether the server may acknowledge commits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Writes {
    /// It is the primary, or the driver has not examined it since it was one or since the daemon started.
    #[default]
    Possible,
    /// The driver has confirmed that it acknowledges nothing.
    Ended,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Term {
    lineage: u64,
    number: u64,
}

/// The job that the driver has.
#[derive(Debug, Clone)]
pub(super) struct AssignedJob {
    id: JobId,
    pub(super) job: Job,
    pub(super) purpose: JobPurpose,
    /// The driver's latest report on this job.
    pub(super) observation: Option<Observation>,
}

/// What a copy's role depends on.
#[derive(Clone, Copy)]
pub(super) struct CopyContext<'a> {
    pub(super) node: NodeContext<'a>,
    pub(super) service: &'a Service,
    pub(super) database: &'a Database,
    /// `None` until the shared state knows the roster on this node's disk.
    pub(super) view: Option<DatabaseView<'a>>,
    /// The node is leaving, and no longer waits for the others.
    pub(super) is_overdue: bool,
}

impl CopyContext<'_> {
    fn is_primary(&self) -> bool {
        self.view.is_some_and(|view| view.record.owner == Some(self.node.me) && view.replication.vacancy.is_none())
    }

    /// A leaving node that owns the service waits until the cluster has moved it.
    fn must_stop_to_leave(&self) -> bool {
        let record = self.node.state.and_then(|state| state.services.get(&self.service.name));
        let is_owner = record.is_some_and(|record| record.owner == Some(self.node.me));
        self.node.is_leaving && !is_owner && (self.is_overdue || self.view.is_none())
    }
}

/// A server that is only watched may be a primary.
fn allows_writes(role: &Role) -> bool {
    matches!(role, Role::Watch | Role::Primary { .. })
}

/// Whether a driver can truthfully report this condition during a job with this role.
fn fits_role(condition: &Condition, role: &Role) -> bool {
    match (role, condition) {
        (Role::Watch, _) | (_, Condition::Failed(_)) => true,
        (Role::Primary { promote, .. }, Condition::Standby { .. } | Condition::Starting) => promote.is_some(),
        _ => matches!(role, Role::Primary { .. }) == matches!(condition, Condition::Primary { .. }),
    }
}

// Queries.
impl LocalCopy {
    pub(super) fn may_write(&self) -> bool {
        self.job.is_some() && self.writes == Writes::Possible
    }

    /// Whether the job is a stop that has finished, successfully or not.
    pub(super) fn has_finished_stop(&self) -> bool {
        let stop = self.job.as_ref().filter(|assigned| assigned.job.role == Role::Stop);
        stop.and_then(|stop| stop.observation.as_ref()).is_some_and(|it| it.condition != Condition::Starting)
    }

    pub(super) fn next_retry(&self) -> Option<Time> {
        self.backoff.retry_at.into_iter().chain(self.roster_file.backoff.retry_at).min()
    }

    /// Whether the configuration or a roster has a copy on this node.
    fn is_expected_here(&self, ctx: CopyContext<'_>) -> bool {
        let me = ctx.node.me;
        match ctx.view {
            Some(view) => view.involves(me),
            None => {
                self.roster_file.roster().is_some_and(|roster| roster.informants().contains(&me))
                    || ctx.node.conf.copy_nodes(ctx.service).any(|node| node.id == me)
            }
        }
    }

    /// The role that the copy must have. `None`: its job continues.
    fn role(&self, ctx: CopyContext<'_>) -> Option<(Role, JobPurpose)> {
        let stop = (Role::Stop, JobPurpose::Stop);
        if !self.is_expected_here(ctx) && !ctx.is_primary() {
            // The node may have had a copy in an earlier configuration.
            let may_run = self.job.is_some() || (self.may_have_server && ctx.view.is_some());
            return may_run.then_some(stop);
        }
        if ctx.node.must_stop || self.control == Control::ForcedStop || ctx.must_stop_to_leave() {
            return Some(stop);
        }
        self.role_from_state(ctx, ctx.view?)
    }

    /// The role that the shared state assigns, or a demotion if that must come first.
    fn role_from_state(&self, ctx: CopyContext<'_>, view: DatabaseView<'_>) -> Option<(Role, JobPurpose)> {
        let demote = (Role::Demote, JobPurpose::Demote);
        let term = view.replication.newest().map(|roster| Term { lineage: roster.lineage, number: roster.term });
        if ctx.is_primary() && term.is_some() && self.ended_term == term {
            return Some(demote);
        }
        let is_stopping =
            self.job.as_ref().is_some_and(|it| it.job.role == Role::Stop && it.job.term == view.replication.term());
        match (view.role(ctx.node.me), self.writes) {
            (None, _) if self.job.is_some() => None,
            // After a restart of the daemon, the primary keeps running until the state has a role for it.
            (None, _) if ctx.is_primary() => Some((Role::Watch, JobPurpose::Watch)),
            (role @ Some((Role::Watch | Role::Primary { .. } | Role::Stop, _)), _) => role,
            // The stop has already done what the demotion would do.
            (Some((Role::Demote, _)), Writes::Ended) if is_stopping => None,
            (role, Writes::Ended) => role,
            (_, Writes::Possible) => Some(demote),
        }
    }

    fn job_for(&self, ctx: CopyContext<'_>, role: Role) -> Job {
        let NodeContext { me, conf, .. } = ctx.node;
        let roster = ctx.view.and_then(|view| view.replication.newest());
        Job {
            database: ctx.database.clone(),
            node: (me, node_name(conf, me)),
            copies: conf.copy_nodes(ctx.service).map(|node| (node.id, node.name.clone())).collect(),
            lineage: roster.or(self.roster_file.roster()).map_or(0, |roster| roster.lineage),
            term: roster.map_or(0, |roster| roster.term),
            switchover: ctx.view.and_then(|view| view.switchover_step(me, &role)),
            role,
            first_data: ctx.view.map_or(FirstData::Any, |view| view.first_data()),
            refused_settings: ctx.view.map(|view| view.settings_refused_beside(me)).unwrap_or_default(),
            has_older_primary: ctx.view.is_some_and(|view| view.has_older_primary()),
        }
    }

    pub(super) fn check_invariants(&self) {
        self.roster_file.check_invariants();
        let Some(AssignedJob { job, .. }) = self.job.as_ref().filter(|it| allows_writes(&it.job.role)) else { return };
        assert_eq!(self.writes, Writes::Possible, "a primary is noted as demoted");
        // A frozen database is only watched, also after its primary has stopped.
        if matches!(job.role, Role::Primary { .. }) {
            let term = Term { lineage: job.lineage, number: job.term };
            assert_ne!(self.ended_term, Some(term), "a primary leads again in a term that it has ended");
        }
    }
}

// Changes.
impl LocalCopy {
    pub(super) fn force_stop(&mut self) {
        self.control = Control::ForcedStop;
        // Other nodes may have a primary before this one has a state again.
        self.was_primary = false;
    }

    /// The database is no longer in cluster.conf.
    pub(super) fn forget_job(&mut self) {
        self.job = None;
        self.backoff = Backoff::default();
        self.roster_file.backoff = Backoff::default();
    }

    pub(super) fn handle_observed(&mut self, now: Time, id: JobId, mut observation: Observation) {
        let Some(assigned) = self.job.as_mut().filter(|assigned| assigned.id == id) else { return };
        if !fits_role(&observation.condition, &assigned.job.role) {
            observation.condition = Condition::Failed("the server is not in the role that the cluster gave it".into());
        }
        match (&assigned.job.role, &observation.condition) {
            // The job of a primary is not repeated, because the shared state ends the term of a failed one.
            (role, _) if allows_writes(role) => {}
            (_, Condition::Failed(_)) if self.backoff.retry_at.is_some() => {}
            (_, Condition::Failed(_)) => self.backoff.note_failure(now),
            // Only working replication shows that the earlier failures are over.
            (Role::Standby { source: Some(_), .. }, Condition::Standby { .. }) => {
                self.writes = Writes::Ended;
                self.backoff = Backoff::default();
            }
            _ => self.writes = Writes::Ended,
        }
        assigned.observation = Some(observation);
    }

    /// Saves the newest roster, and gives the driver a job if there is a new one or a failed one is due again.
    pub(super) fn follow(&mut self, ctx: CopyContext<'_>, last_job: &mut u64, actions: &mut Vec<Action>) {
        self.save_roster(ctx, actions);
        let is_expected_here = self.is_expected_here(ctx);
        self.may_have_server |= is_expected_here;
        if self.has_finished_stop() || (!is_expected_here && self.job.is_none()) {
            self.control = Control::SharedState;
        }

        let is_retry_due = self.backoff.end_pause(ctx.node.now);
        let next = match self.role(ctx) {
            Some((role, purpose)) => self.take_role(ctx, self.job_for(ctx, role), purpose, is_retry_due),
            None => self.job.as_ref().filter(|_| is_retry_due).map(|failed| (failed.job.clone(), failed.purpose)),
        };
        if let Some((job, purpose)) = next {
            *last_job += 1;
            let id = JobId(*last_job);
            self.job = Some(AssignedJob { id, job: job.clone(), purpose, observation: None });
            actions.push(Action::RunDatabase { id, job: Box::new(job) });
        }
    }

    fn save_roster(&mut self, ctx: CopyContext<'_>, actions: &mut Vec<Action>) {
        self.roster_file.backoff.end_pause(ctx.node.now);
        let Some(wanted) = ctx.view.and_then(|view| wanted_contents(view, ctx.node.me)) else { return };
        self.was_primary = wanted.roster.primary == ctx.node.me && wanted.roster.term > 0;
        self.roster_file.save(&ctx.database.name, wanted, actions);
    }

    /// Records what the role of the job implies. Returns the job unless the driver already has it.
    fn take_role(
        &mut self,
        ctx: CopyContext<'_>,
        job: Job,
        purpose: JobPurpose,
        is_retry_due: bool,
    ) -> Option<(Job, JobPurpose)> {
        let roster = ctx.view.and_then(|view| view.replication.newest());
        if matches!(job.role, Role::Demote | Role::Stop) && roster.is_some_and(|roster| roster.primary == ctx.node.me) {
            self.ended_term = Some(Term { lineage: job.lineage, number: job.term });
        }
        // A primary whose acknowledgers stay the same has nothing to do for a new roster.
        if let Some(assigned) = self.job.as_mut().filter(|assigned| assigned.job == job && !is_retry_due)
            && (assigned.purpose == purpose || matches!(purpose, JobPurpose::Lead(_)))
        {
            assigned.purpose = purpose;
            return None;
        }
        if allows_writes(&job.role) {
            self.writes = Writes::Possible;
        }
        self.backoff.retry_at = None;
        Some((job, purpose))
    }
}
