//! What this node reports to the other members about its copy of a database and its roster file. Changes nothing.

use model::conf::services::databases::Database;
use model::ids::{ConfVersion, NodeId};

use super::copy::LocalCopy;
use super::roster_file::{RosterFile, wanted_contents};
use crate::database::{Condition, Observation, Position, Role};
use crate::message::DatabaseMessage;
use crate::state::databases::replication::{CopyReport, JobPurpose};
use crate::state::databases::view::DatabaseView;

pub(crate) struct DatabaseReport {
    pub(crate) database: String,
    pub(crate) message: DatabaseMessage,
    /// The shared state already has it.
    pub(crate) is_known: bool,
}

impl DatabaseReport {
    /// A report that the shared state lacks.
    fn new(database: &Database, message: DatabaseMessage) -> Self {
        Self { database: database.name.clone(), message, is_known: false }
    }
}

/// The roster on the disk. It is uncertain while a save is running.
pub(super) fn disk_contents(database: &Database, file: &RosterFile) -> Option<DatabaseReport> {
    file.saving.is_none().then(|| DatabaseReport::new(database, DatabaseMessage::Disk(file.saved.clone())))
}

/// Whether the newest roster could be saved, if the shared state does not have that result yet.
pub(super) fn save_result(view: DatabaseView<'_>, me: NodeId, file: &RosterFile) -> Option<DatabaseReport> {
    let roster = view.replication.roster.as_ref()?;
    let is_saved = file.roster() == Some(roster);
    let failure = if is_saved { None } else { Some(file.failure_of(roster)?) };
    (view.replication.saved_by.get(&me) != Some(&is_saved)).then(|| {
        DatabaseReport::new(view.database, DatabaseMessage::Saved { roster: roster.clone(), failed: failure.cloned() })
    })
}

/// What the driver has observed during its current job.
pub(super) fn observation(view: DatabaseView<'_>, me: NodeId, copy: &LocalCopy) -> Option<DatabaseReport> {
    let mut report = failed_promotion(view, me, copy).or_else(|| job_result(view, copy))?;
    // With the position of this copy the others could continue, although its disk says that they cannot.
    let stays_sole = wanted_contents(view, me).is_some_and(|it| it.roster.is_sole() && it.roster.primary == me);
    if copy.roster_file.may_be_sole && !stays_sole {
        hide_position(&mut report.observation);
    }
    // Nothing depends on the position of a standby while it follows the primary.
    if let (JobPurpose::Follow | JobPurpose::Watch | JobPurpose::Demote, Condition::Standby { position, .. }) =
        (report.purpose, &mut report.observation.condition)
    {
        *position = Position::default();
    }
    let is_known = view.replication.reports.get(&me) == Some(&report) && !is_result_awaited(view, me, copy, &report);
    Some(DatabaseReport { database: view.database.name.clone(), message: DatabaseMessage::Copy(report), is_known })
}

/// A copy is not promoted before its node has saved the new term. If that save fails, another copy can be promoted.
fn failed_promotion(view: DatabaseView<'_>, me: NodeId, copy: &LocalCopy) -> Option<CopyReport> {
    let replication = view.replication;
    let is_next_primary =
        view.record.owner == Some(me) && replication.vacancy.is_none() && replication.links().is_none();
    let roster = replication.roster.as_ref().filter(|_| is_next_primary)?;
    let why = copy.roster_file.failure_of(roster)?;
    (copy.job.as_ref()?.job.term < roster.term).then(|| CopyReport {
        term: roster.term,
        conf_version: view.conf.version,
        purpose: JobPurpose::Lead(roster.version),
        observation: Condition::Failed(why.clone()).into(),
    })
}

fn job_result(view: DatabaseView<'_>, copy: &LocalCopy) -> Option<CopyReport> {
    let assigned = copy.job.as_ref()?;
    Some(CopyReport {
        term: assigned.job.term,
        conf_version: if assigned.job.database == *view.database { view.conf.version } else { ConfVersion(0) },
        purpose: assigned.purpose,
        observation: assigned.observation.clone()?,
    })
}

fn hide_position(observation: &mut Observation) {
    observation.stray = None;
    match &mut observation.condition {
        Condition::Stopped { position } => *position = None,
        condition @ Condition::Standby { .. } => *condition = Condition::Starting,
        _ => {}
    }
}

/// Whether the shared state still waits for the result of the job, although it may have an equal report.
fn is_result_awaited(view: DatabaseView<'_>, me: NodeId, copy: &LocalCopy, report: &CopyReport) -> bool {
    let replication = view.replication;
    copy.job.as_ref().is_some_and(|assigned| match assigned.job.role {
        Role::Erase { .. } => {
            report.observation.condition == Condition::Empty && replication.erasures.contains_key(&me)
        }
        Role::Create => replication.in_force().is_some() && replication.uncounted_position(me).is_some(),
        _ => false,
    })
}
