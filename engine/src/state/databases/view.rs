//! Queries about the database of a service (`replication`): whether its roster may be used, and which copy may
//! be promoted.

use model::conf::services::databases::Database;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName};
use model::status::DatabaseReason;

use crate::database::{Condition, Position, Roster, SavedRoster};
use crate::state::databases::replication::{JobPurpose, Replication};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

/// The database of a service, with everything that its queries need.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DatabaseView<'a> {
    pub(crate) state: &'a ReplicatedState,
    pub(crate) conf: &'a Conf,
    pub(crate) service: &'a Service,
    pub(crate) database: &'a Database,
    pub(crate) record: &'a ServiceRecord,
    pub(crate) replication: &'a Replication,
}

impl ReplicatedState {
    /// `None`: the service has no database.
    pub(crate) fn database<'a>(&'a self, conf: &'a Conf, name: &ServiceName) -> Option<DatabaseView<'a>> {
        let service = conf.services_with_database().get(name).and_then(|name| conf.service(name))?;
        let database = service.database.as_deref()?;
        let record = self.services.get(name)?;
        Some(DatabaseView { state: self, conf, service, database, record, replication: record.database.as_deref()? })
    }
}

/// Whether these nodes could have quorum, with the help of the quorum device. The voter alone has none.
pub(crate) fn could_have_quorum(conf: &Conf, is_included: impl Fn(NodeId) -> bool) -> bool {
    let nodes = conf.nodes.iter().filter(|node| is_included(node.id));
    let Some(votes) = nodes.map(|node| node.votes).reduce(u32::saturating_add) else { return false };
    let device = conf.qdevice.as_ref().map_or(0, |device| device.votes_of(conf.nodes.len()));
    let voter = u32::from(conf.voter_id().is_some_and(is_included));
    conf.cman.two_node || votes.saturating_add(device).saturating_add(voter) >= Conf::quorum_of(conf.votes())
}

impl DatabaseView<'_> {
    pub(crate) fn is_copy_node(&self, node: NodeId) -> bool {
        self.conf.copy_nodes(self.service).any(|it| it.id == node)
    }

    pub(crate) fn copy_nodes(&self) -> Vec<NodeId> {
        self.conf.copy_nodes(self.service).map(|node| node.id).collect()
    }

    pub(crate) fn names(&self, nodes: impl IntoIterator<Item = NodeId>) -> Vec<NodeName> {
        nodes.into_iter().map(|node| node_name(self.conf, node)).collect()
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.state.members.contains_key(&node)
    }

    /// Why the newest roster on the members' disks cannot be taken over; `None`: it can.
    pub(crate) fn doubts_roster(&self) -> Option<DatabaseReason> {
        let Replication { disks, .. } = self.replication;
        let unheard = self.names(self.state.members.keys().copied().filter(|node| !disks.contains_key(node)));
        if !unheard.is_empty() {
            return Some(DatabaseReason::Reports { nodes: unheard });
        }
        let Some(newest) = self.replication.newest().filter(|roster| roster.term > 0) else {
            // A node that no longer has a copy may have started the database without the present ones.
            let may_have_continued = could_have_quorum(self.conf, |node| !self.is_member(node));
            let source = self.replication.newest().map(|roster| roster.primary);
            let is_needed = |node: &NodeId| {
                !self.is_member(*node) && (may_have_continued || source == Some(*node) || self.is_copy_node(*node))
            };
            let nodes = self.names(self.conf.nodes.iter().map(|node| node.id).filter(is_needed));
            return (!nodes.is_empty())
                .then_some(DatabaseReason::FirstStart { nodes })
                .or_else(|| self.doubts_first_start())
                .or_else(|| self.doubts_absent_nodes());
        };
        // A node without a roster may have lost the newest one.
        let is_absent = |node: NodeId| disks.get(&node).is_none_or(Option::is_none);
        let is_sole = |saved: &SavedRoster| {
            saved.is_sole
                && (saved.roster.lineage, saved.roster.version.forced) == (newest.lineage, newest.version.forced)
        };
        // No other copy is promoted before the primary has stopped.
        let still_runs = self.replication.links().is_some() && self.record.owner == Some(newest.primary);
        if still_runs || disks.values().flatten().any(is_sole) || !could_have_quorum(self.conf, is_absent) {
            return None;
        }
        let nodes = self.names(self.conf.machines().map(|node| node.id).filter(|node| is_absent(*node)));
        Some(DatabaseReason::NewerRecord { nodes })
    }

    /// Whether the nodes that have saved the roster include one of every set of nodes that may take it over later.
    pub(crate) fn has_votes(&self) -> bool {
        could_have_quorum(self.conf, |node| self.replication.saved_by.get(&node) == Some(&true))
    }

    /// Why the roster cannot come into force; `None`: it can.
    pub(crate) fn unsaved(&self, roster: &Roster) -> Option<DatabaseReason> {
        let Replication { saved_by, vacancy, sole, ignores_votes, .. } = self.replication;
        let is_missing = |node: &NodeId| match saved_by.get(node) {
            Some(false) => *node == roster.primary && vacancy.is_none(),
            answer => answer.is_none(),
        };
        // A lost member may continue with its previous roster.
        let members = self.state.members.keys().copied().filter(is_missing);
        let nodes = self.names(members.chain(self.state.lost.keys().copied()));
        if !nodes.is_empty() {
            return Some(DatabaseReason::Saving { nodes });
        }
        if let Some(why) = self.first_roster_unsaved(roster) {
            return Some(why);
        }
        let stays_sole =
            roster.is_sole() && *sole == Some(roster.primary) && saved_by.get(&roster.primary) == Some(&true);
        if stays_sole || *ignores_votes || self.has_votes() {
            return None;
        }
        // The voter is awaited only here, when its vote is missing.
        let voter = self.state.voter_id().filter(|voter| !saved_by.contains_key(voter));
        let nodes = self.names(saved_by.iter().filter(|(_, saved)| !**saved).map(|(&node, _)| node).chain(voter));
        Some(if nodes.is_empty() { DatabaseReason::TooFewMembers } else { DatabaseReason::Saving { nodes } })
    }

    /// A member whose copy has neither reported a position nor turned out to have none.
    pub(crate) fn is_pending(&self, node: NodeId) -> bool {
        let has_answered = self.replication.report(node).is_some_and(|report| match report.purpose {
            JobPurpose::Freeze | JobPurpose::CatchUp => report.observation.condition != Condition::Starting,
            JobPurpose::Demote => matches!(report.observation.condition, Condition::Failed(_)),
            _ => false,
        });
        self.is_member(node) && !has_answered
    }

    /// A copy with this position has every acknowledged commit; `None`: that position is not known.
    fn floor(&self) -> Option<Position> {
        let roster = self.replication.roster.as_ref()?;
        let vacancy = self.replication.vacancy.as_ref()?;
        let of = |node: &NodeId| vacancy.positions.get(node).copied();
        let of_guarantors = roster.guarantors.iter().map(of).collect::<Option<Vec<_>>>().into_iter().flatten().max();
        let floor = of_guarantors.into_iter().chain(of(&roster.primary)).min()?;
        if roster.is_synchronous {
            return Some(floor);
        }
        // Any copy may be ahead, and the loss of the last commits is accepted.
        let is_awaited = |node: &NodeId| {
            of(node).is_none() && self.is_pending(*node) && !(*node == roster.primary && vacancy.has_crashed)
        };
        (!roster.informants().iter().any(is_awaited)).then_some(Position { offset: 0, ..floor })
    }

    /// Whether the copy has every acknowledged commit, and may be promoted for that reason.
    pub(crate) fn is_complete(&self, node: NodeId) -> bool {
        let Some(roster) = &self.replication.roster else { return false };
        // A sole guarantor has saved that no other copy is promoted, and relies on that after a restart.
        let is_allowed = node == roster.primary || (!roster.is_sole() && self.is_copy_node(node));
        let reaches = self.replication.position(node).zip(self.floor()).is_some_and(|(own, floor)| own >= floor);
        is_allowed && reaches && !self.replication.is_doubtful(node)
    }

    /// The copies that may be promoted: the complete ones, or else the best ones if an operator accepts the loss.
    pub(crate) fn candidates(&self) -> Vec<NodeId> {
        let reported = || self.replication.reports.keys().copied();
        let complete: Vec<NodeId> = reported().filter(|node| self.is_complete(*node)).collect();
        let is_accepted = complete.is_empty()
            && self.replication.vacancy.as_ref().is_some_and(|vacancy| vacancy.accepts_loss)
            && self.awaited().is_empty();
        if !is_accepted {
            return complete;
        }
        let Some((best, position)) = self.replication.best() else {
            return self.replication.best_stray().into_iter().collect();
        };
        let is_doubtful = |node| self.replication.is_doubtful(node);
        let is_as_good = |node: &NodeId| {
            self.replication.position(*node) == Some(position) && is_doubtful(*node) == is_doubtful(best)
        };
        reported().filter(is_as_good).collect()
    }

    /// The members whose reports can still change which copy is promoted.
    fn awaited(&self) -> Vec<NodeId> {
        let mut nodes = self.replication.newest().map(Roster::informants).unwrap_or_default();
        nodes.extend(self.copy_nodes().into_iter().filter(|node| self.can_host_copy(*node)));
        nodes.into_iter().filter(|node| self.is_pending(*node)).collect()
    }

    /// Why the roster cannot be changed, or why no copy can be promoted; `None`: nothing is missing.
    pub(crate) fn obstacle(&self) -> Option<DatabaseReason> {
        Some(match self.obstacle_of_roles()? {
            DatabaseReason::FirstStart { nodes }
            | DatabaseReason::NewerRecord { nodes }
            | DatabaseReason::MissingCopies { nodes, .. }
                if self.lacks_data() =>
            {
                DatabaseReason::MissingCopies { nodes, has_no_data: true }
            }
            other => other,
        })
    }

    fn obstacle_of_roles(&self) -> Option<DatabaseReason> {
        let Some(roster) = &self.replication.roster else { return self.doubts_roster() };
        if !self.replication.is_in_force {
            return self.unsaved(roster);
        }
        self.replication.vacancy.as_ref()?;
        if let Some(why) = self.source_without_copy() {
            return Some(why);
        }
        if self.is_member(roster.primary) && !self.replication.has_stepped_down(roster.primary) {
            return Some(DatabaseReason::OldPrimary { node: node_name(self.conf, roster.primary) });
        }
        if !self.candidates().is_empty() {
            return None;
        }
        let awaited = self.names(self.awaited());
        if !awaited.is_empty() {
            // Otherwise all copies stop, and the reports never come.
            let may_run = self.copy_nodes().into_iter().any(|node| self.can_host_copy(node));
            return Some(if may_run {
                DatabaseReason::Reports { nodes: awaited }
            } else {
                DatabaseReason::NoCurrentCopy { commits_wait: false }
            });
        }
        let is_there = |node: &NodeId| {
            let is_counted = self.replication.vacancy.as_ref().is_some_and(|it| it.positions.contains_key(node));
            is_counted && self.replication.position(*node).is_some()
        };
        // Waiting for a copy without usable data is useless.
        let is_gone = |node: &NodeId| {
            let is_empty = matches!(self.replication.condition(*node), Some(Condition::Empty | Condition::Foreign));
            roster.term > 0 && (is_empty || self.replication.is_stray(*node))
        };
        let mut nodes = self.names(roster.informants().into_iter().filter(|node| !is_there(node) && !is_gone(node)));
        if nodes.is_empty() {
            nodes = self.names(roster.informants());
        }
        Some(if roster.term == 0 {
            DatabaseReason::FirstStart { nodes }
        } else {
            DatabaseReason::MissingCopies { nodes, has_no_data: false }
        })
    }

    /// Whether an operator can end the wait by accepting a loss.
    pub(crate) fn can_accept_loss(&self) -> bool {
        let is_useful = match self.obstacle() {
            Some(DatabaseReason::TooFewMembers) => true,
            Some(DatabaseReason::FirstStart { .. }) => self.source_without_absent_nodes().is_some(),
            // That ends the wait for absent nodes, so that a restore can start. It creates no data.
            Some(DatabaseReason::MissingCopies { has_no_data: true, .. }) => {
                let awaits_nodes = self.replication.in_force().is_none() && self.fallback_source().is_some();
                self.replication.term() == 0 && (awaits_nodes || self.has_other_data())
            }
            Some(DatabaseReason::NewerRecord { .. } | DatabaseReason::MissingCopies { .. }) => {
                self.replication.best().is_some()
                    || self.replication.best_stray().is_some()
                    || self.survivor().is_some_and(|node| self.can_host_copy(node))
            }
            _ => false,
        };
        is_useful && self.takes_choice()
    }

    /// Whether an operator's choice of data would take effect now.
    pub(super) fn takes_choice(&self) -> bool {
        self.state.lost.is_empty() && self.is_wanted() && !self.record.frozen
    }
}
