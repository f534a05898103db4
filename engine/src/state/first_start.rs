//! The first start of a database (architecture.md#databases). Without a roster of a promotion, the database is either
//! new, or its rosters are lost. The data of the copies and the rosters from before the first promotion tell which.

use shared::feature::Feature;
use shared::ids::NodeId;
use shared::status::DatabaseReason;

use crate::database::{Condition, Roster};
use crate::state::database_view::{DatabaseView, could_have_quorum};

impl DatabaseView<'_> {
    /// The term of the report does not matter: it may be that of a lost roster.
    fn last_condition(&self, node: NodeId) -> Option<&Condition> {
        self.replication.reports.get(&node).map(|report| &report.observation.condition)
    }

    fn copies_where(&self, test: impl Fn(Option<&Condition>) -> bool) -> Vec<NodeId> {
        self.copy_nodes().into_iter().filter(|node| test(self.last_condition(*node))).collect()
    }

    /// The copies that a cluster has marked as data of this database.
    fn holders(&self) -> Vec<NodeId> {
        self.copies_where(|it| !matches!(it, None | Some(Condition::Empty | Condition::Foreign | Condition::Failed(_))))
    }

    /// Why the database may not be new, although all its nodes are members and none has the roster of a promotion.
    pub(super) fn doubts_first_start(&self) -> Option<DatabaseReason> {
        let lacks_roster = |node: NodeId| self.replication.disks.get(&node).is_none_or(Option::is_none);
        if !self.state.supports(Feature::LostRosters) || !could_have_quorum(self.conf, lacks_roster) {
            return None;
        }
        let nodes = self.names(self.copies_where(|it| it.is_none()));
        if !nodes.is_empty() {
            return Some(DatabaseReason::Reports { nodes });
        }
        // An operator has chosen the data of a named source.
        let is_other = |node| Some(node) != self.database.source.as_ref();
        let (holders, unknown) = (self.holders(), self.copies_where(|it| matches!(it, Some(Condition::Failed(_)))));
        let (holders, unknown) = (self.names(holders), self.names(unknown));
        if holders.iter().any(is_other) {
            return Some(DatabaseReason::MissingCopies { nodes: holders.clone() });
        }
        if unknown.iter().any(is_other) {
            return Some(DatabaseReason::FirstStart { nodes: unknown });
        }
        // A roster gets a version only after `first_savers_missing` is empty, so these nodes have lost theirs.
        let has_begun = self.replication.newest().is_some_and(|roster| roster.version.round > 0);
        let nodes = self.names(self.conf.nodes.iter().map(|node| node.id).filter(|node| lacks_roster(*node)));
        (has_begun && holders.is_empty()).then_some(DatabaseReason::NewerRecord { nodes })
    }

    /// The nodes that have not saved the first roster, if they could have quorum. Without this wait, the database could
    /// serve with its only roster on one disk, and would look new after the loss of that disk.
    pub(super) fn first_savers_missing(&self, roster: &Roster) -> Vec<NodeId> {
        let is_first = roster.term == 0 && roster.version.forced == 0 && self.replication.sole.is_none();
        let has_not_saved = |node: NodeId| self.replication.saved_by.get(&node) != Some(&true);
        if !is_first || !self.state.supports(Feature::LostRosters) || !could_have_quorum(self.conf, has_not_saved) {
            return Vec::new();
        }
        self.conf.nodes.iter().map(|node| node.id).filter(|node| has_not_saved(*node)).collect()
    }

    /// The copy with which the database continues if an operator accepts the loss of its rosters. Positions cannot be
    /// compared without them. If no copy has data, the source creates it.
    pub(crate) fn survivor(&self) -> Option<NodeId> {
        if self.replication.roster.is_some() || self.replication.term() > 0 {
            return None;
        }
        let is_primary = |node: NodeId| matches!(self.last_condition(node), Some(Condition::Primary { .. }));
        let holder = self.holders().into_iter().min_by_key(|node| (!is_primary(*node), Some(*node) != self.source()));
        holder.or_else(|| self.source())
    }

    /// Whether the roster names such a copy. The source of cluster.conf does not replace it.
    pub(crate) fn keeps_survivor(&self, roster: &Roster) -> bool {
        self.state.supports(Feature::LostRosters) && roster.version.forced > 0 && self.is_copy_node(roster.primary)
    }
}
