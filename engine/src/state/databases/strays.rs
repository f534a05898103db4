//! Stray copies of a database: those with a history that the cluster did not create (architecture.md#databases).
//!
//! A driver reports a stray when its node has seen the cause. The roster's timeline exposes the others.

use model::ids::NodeId;

use crate::database::{Condition, Position, StrayCopy, Timeline};
use crate::state::databases::replication::{JobPurpose, Replication};

impl Replication {
    /// The last timeline that the cluster has created. Until the roster names it, the primary is a guarantor, so no other
    /// copy is promoted without its report.
    fn own_timeline(&self) -> Option<Timeline> {
        let roster = self.roster.as_ref()?;
        roster.timeline.or_else(|| self.frozen_timeline()).or_else(|| self.vacancy.as_ref()?.timeline)
    }

    /// What `PrimaryVacancy::timeline` must be.
    pub(crate) fn timeline_to_keep(&self) -> Option<Timeline> {
        let roster = self.roster.as_ref().filter(|roster| roster.timeline.is_none())?;
        let running = self.report(roster.primary).filter(|it| matches!(it.purpose, JobPurpose::Lead(_)));
        let running = running.filter(|it| matches!(it.observation.condition, Condition::Primary { .. }));
        self.own_timeline().or_else(|| running?.observation.timeline)
    }

    fn frozen_timeline(&self) -> Option<Timeline> {
        let roster = self.roster.as_ref()?;
        let report = self.report(roster.primary).filter(|it| it.purpose == JobPurpose::Freeze && roster.term > 0)?;
        let is_whole = matches!(report.observation.condition, Condition::Standby { is_complete: true, .. });
        report.observation.timeline.filter(|_| is_whole)
    }

    /// The timeline of a copy, if the cluster did not create it.
    fn foreign_timeline(&self, node: NodeId) -> Option<Timeline> {
        let theirs = self.report(node)?.observation.timeline?;
        let own = self.own_timeline()?;
        (theirs.number >= own.number && theirs != own).then_some(theirs)
    }

    pub(crate) fn is_stray(&self, node: NodeId) -> bool {
        self.report(node).is_some_and(|it| it.observation.stray.is_some()) || self.foreign_timeline(node).is_some()
    }

    /// The log of a standby that waits for the next promotion, whether or not it is a stray.
    pub(crate) fn waiting_log(&self, node: NodeId) -> Option<StrayCopy> {
        let report = self.report(node).filter(|it| matches!(it.purpose, JobPurpose::Freeze | JobPurpose::CatchUp))?;
        match report.observation.condition {
            Condition::Standby { position, is_complete } => Some(StrayCopy { position, is_complete }),
            Condition::Diverged => report.observation.stray,
            _ => None,
        }
    }

    /// A position beyond which a frozen copy has confirmed nothing. A stray confirmed nothing after its fork.
    pub(crate) fn confirmed_at_most(&self, node: NodeId, is_synchronous: bool) -> Option<Position> {
        let log = self.waiting_log(node).filter(|log| log.is_complete || !is_synchronous)?;
        self.foreign_timeline(node).map_or(Some(log.position), |timeline| timeline.fork)
    }

    /// The stray that is furthest ahead. Only an operator can have it promoted, and only if there is no other copy.
    pub(crate) fn best_stray(&self) -> Option<NodeId> {
        let strays = self.reports.keys().rev().copied().filter(|node| self.is_stray(*node));
        strays.filter_map(|node| Some((node, self.waiting_log(node)?.position))).max_by_key(|it| it.1).map(|it| it.0)
    }

    /// The timeline of the running primary, if the roster does not name it yet.
    pub(crate) fn unrecorded_timeline(&self) -> Option<Timeline> {
        let roster = self.roster.as_ref().filter(|roster| roster.timeline.is_none() && self.links().is_some())?;
        self.report(roster.primary)?.observation.timeline
    }
}
