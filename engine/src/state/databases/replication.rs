//! A replicated database in the shared state (architecture.md#databases): its roster and the reports of its copies.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{ConfVersion, NodeId, NodeName, Time};
use model::status::CopyFigures;
use serde::{Deserialize, Serialize};

use crate::database::{
    Condition, FirstData, Link, Observation, Position, Roster, RosterVersion, SavedRoster, Timeline,
};

/// The database of one service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Replication {
    pub name: String,
    /// `None` until it is certain that no absent node has used a newer one.
    pub roster: Option<Roster>,
    /// What each member had on its disk when it joined.
    pub disks: BTreeMap<NodeId, Option<SavedRoster>>,
    /// Until there is a `roster`: the nodes that may have one of a promotion on their disk. Empty for a database that was
    /// added after the cluster had formed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_have_roster: BTreeSet<NodeId>,
    /// The members that have tried to save `roster`, and whether they succeeded.
    pub saved_by: BTreeMap<NodeId, bool>,
    /// `roster` is saved on enough nodes, and may be acted on.
    pub is_in_force: bool,
    /// The only guarantor of the last roster that was in force, if that is its primary.
    pub sole: Option<NodeId>,
    /// An operator has accepted that too few members save the roster.
    pub ignores_votes: bool,
    /// The last `RosterVersion::change`. A lost member counts as a change, because it may have saved one that the
    /// others never received.
    pub changes: u64,
    /// Set from the end of a primary until the next promotion.
    pub vacancy: Option<PrimaryVacancy>,
    /// The last promotion in this cluster.
    pub promotion: Option<Promotion>,
    pub reports: BTreeMap<NodeId, CopyReport>,
    /// Copies that an operator wants replaced, and whether their folder is kept.
    pub erasures: BTreeMap<NodeId, bool>,
    /// The time of the last message about the database.
    pub heard_at: Time,
}

/// The time between two primaries.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct PrimaryVacancy {
    /// The primary or its node has failed.
    pub has_crashed: bool,
    /// Where copies stood when they had stopped receiving. That stays true if a copy fails or leaves afterwards.
    pub positions: BTreeMap<NodeId, Position>,
    pub accepts_loss: bool,
    /// The timeline of the last primary, if the roster names none. Like its position, it outlasts its report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// An operator has chosen this in place of the data that cluster.conf records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_data: Option<FirstData>,
}

/// The start of a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Promotion {
    pub at: Time,
    pub position: Position,
    pub conf_version: ConfVersion,
}

/// What a member reports about its copy.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CopyReport {
    pub term: u64,
    /// The configuration whose settings the copy was given; 0 if that is not the active one.
    pub conf_version: ConfVersion,
    pub purpose: JobPurpose,
    pub observation: Observation,
}

/// Why a copy has its job. This decides what its report proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobPurpose {
    Watch,
    /// It is the primary under this roster.
    Lead(RosterVersion),
    /// It is a standby while there is a primary.
    Follow,
    Demote,
    Stop,
    /// It receives nothing until the next promotion.
    Freeze,
    /// It follows a frozen copy that is ahead.
    CatchUp,
}

impl Roster {
    /// The roster of a new lineage, whose data this node creates.
    pub(crate) fn first(round: u64, source: NodeId) -> Self {
        Self {
            lineage: round,
            round,
            version: RosterVersion::default(),
            term: 0,
            primary: source,
            guarantors: BTreeSet::from([source]),
            acknowledgers: BTreeSet::new(),
            is_synchronous: true,
            doubtful: BTreeSet::new(),
            timeline: None,
        }
    }

    /// The primary is the only guarantor, so no other copy can be promoted.
    pub(crate) fn is_sole(&self) -> bool {
        self.guarantors.iter().eq([&self.primary])
    }

    /// The copies whose reports can show where the last acknowledged commit is.
    pub(crate) fn informants(&self) -> BTreeSet<NodeId> {
        self.guarantors.iter().copied().chain([self.primary]).collect()
    }
}

impl Replication {
    /// The roster, or else the newest one on the members' disks.
    pub(crate) fn newest(&self) -> Option<&Roster> {
        let saved = self.disks.values().flatten().map(|saved| &saved.roster);
        self.roster.as_ref().or_else(|| saved.max_by_key(|roster| roster.version))
    }

    pub(crate) fn term(&self) -> u64 {
        self.newest().map_or(0, |roster| roster.term)
    }

    /// The roster, if it may be acted on.
    pub(crate) fn in_force(&self) -> Option<&Roster> {
        self.roster.as_ref().filter(|_| self.is_in_force)
    }

    /// The report of a member in this term.
    pub(crate) fn report(&self, node: NodeId) -> Option<&CopyReport> {
        self.reports.get(&node).filter(|report| report.term == self.term())
    }

    pub(crate) fn condition(&self, node: NodeId) -> Option<&Condition> {
        self.report(node).map(|report| &report.observation.condition)
    }

    /// Whether the last figures of a copy pass a test. A copy without a report passes.
    pub(crate) fn figures_pass(&self, node: NodeId, test: impl FnOnce(&CopyFigures) -> bool) -> bool {
        self.reports.get(&node).is_none_or(|report| test(&report.observation.figures))
    }

    pub(crate) fn can_write(&self, node: NodeId) -> bool {
        self.figures_pass(node, |figures| figures.write_error.is_none())
    }

    pub(crate) fn is_doubtful(&self, node: NodeId) -> bool {
        self.newest().is_some_and(|roster| roster.doubtful.contains(&node))
    }

    /// The copy cannot follow or be promoted as it is.
    pub(crate) fn is_unusable(&self, node: NodeId) -> bool {
        use Condition::{Copying, Diverged, Empty, Failed, Foreign, Rewinding};
        self.is_doubtful(node)
            || self.is_stray(node)
            || matches!(self.condition(node), Some(Failed(_) | Empty | Foreign | Diverged | Copying | Rewinding))
    }

    /// The position of a standby that waits for the next promotion. A stray has none.
    pub(crate) fn position(&self, node: NodeId) -> Option<Position> {
        self.waiting_log(node).filter(|_| !self.is_stray(node)).map(|log| log.position)
    }

    /// A reported position that bounds what the copy has confirmed or acknowledged, if the vacancy lacks one.
    pub(crate) fn uncounted_position(&self, node: NodeId) -> Option<Position> {
        let roster = self.roster.as_ref()?;
        let report = self.report(node)?;
        let vacancy = self.vacancy.as_ref()?;
        match (report.purpose, &report.observation.condition) {
            _ if roster.doubtful.contains(&node) || vacancy.positions.contains_key(&node) => None,
            (JobPurpose::Freeze, _) => self.confirmed_at_most(node, roster.is_synchronous),
            (JobPurpose::Demote | JobPurpose::Stop, Condition::Stopped { position }) if node == roster.primary => {
                *position
            }
            _ => None,
        }
    }

    /// The copy that is furthest ahead. A doubtful copy counts only if there is no other.
    pub(crate) fn best(&self) -> Option<(NodeId, Position)> {
        let positions = self.reports.keys().rev().filter_map(|&node| Some((node, self.position(node)?)));
        positions.max_by_key(|&(node, position)| (!self.is_doubtful(node), position))
    }

    /// The standbys as the running primary sees them; `None`: it has not reported that it runs.
    pub(crate) fn links(&self) -> Option<&BTreeMap<NodeName, Link>> {
        let report = self.report(self.newest()?.primary).filter(|_| self.vacancy.is_none())?;
        match &report.observation.condition {
            Condition::Primary { standbys, .. } => Some(standbys),
            _ => None,
        }
    }

    /// An acknowledger of the current roster has everything that the primary acknowledged under earlier ones.
    pub(crate) fn is_settled(&self) -> bool {
        let Some(roster) = self.in_force() else { return false };
        self.report(roster.primary).is_some_and(|report| {
            report.purpose == JobPurpose::Lead(roster.version)
                && matches!(report.observation.condition, Condition::Primary { is_settled: true, .. })
        })
    }

    /// Whether a member has reported that its copy acknowledges nothing in this term any more.
    pub(crate) fn has_stepped_down(&self, node: NodeId) -> bool {
        self.report(node).is_some_and(|report| match report.purpose {
            JobPurpose::Watch | JobPurpose::Lead(_) => false,
            JobPurpose::Demote | JobPurpose::Stop => {
                !matches!(report.observation.condition, Condition::Primary { .. } | Condition::Failed(_))
            }
            // A node gives these jobs only to a copy that it has demoted.
            JobPurpose::Follow | JobPurpose::Freeze | JobPurpose::CatchUp => true,
        })
    }
}
