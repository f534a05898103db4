//! The first start of a database (architecture.md#databases). Without a roster of a promotion, the database is either
//! new, or its rosters are lost. The data of the copies and the rosters from before the first promotion tell which.

use model::ids::NodeId;
use model::status::DatabaseReason;

use crate::database::{Condition, Roster};
use crate::state::databases::view::{DatabaseView, could_have_quorum};

impl DatabaseView<'_> {
    /// The term of the report does not matter: it may be that of a lost roster.
    pub(super) fn last_condition(&self, node: NodeId) -> Option<&Condition> {
        self.replication.reports.get(&node).map(|report| &report.observation.condition)
    }

    fn copies_where(&self, test: impl Fn(Option<&Condition>) -> bool) -> Vec<NodeId> {
        self.copy_nodes().into_iter().filter(|node| test(self.last_condition(*node))).collect()
    }

    /// The copies that a cluster has marked as data of this database.
    pub(super) fn holders(&self) -> Vec<NodeId> {
        self.copies_where(|it| !matches!(it, None | Some(Condition::Empty | Condition::Foreign | Condition::Failed(_))))
    }

    fn lacks_roster(&self, node: NodeId) -> bool {
        self.replication.disks.get(&node).is_none_or(Option::is_none)
    }

    /// The database may have served on absent nodes and one member, which has lost its disk since. Which nodes have a
    /// copy today says nothing about that, and neither does the removal of a node.
    pub(super) fn doubts_absent_nodes(&self) -> Option<DatabaseReason> {
        let absent = Vec::from_iter(self.replication.may_have_roster.iter().copied().filter(|it| !self.is_member(*it)));
        let is_removed = absent.iter().any(|node| self.conf.node_by_id(*node).is_none());
        let may_have_voted = |node| absent.contains(&node) || self.conf.is_voter(node);
        let had_quorum = |member| could_have_quorum(self.conf, |node| node == member || may_have_voted(node));
        let may_have_lost_it = |member: &NodeId| self.lacks_roster(*member) && (is_removed || had_quorum(*member));
        let may_have_served = !absent.is_empty() && self.state.members.keys().any(may_have_lost_it);
        may_have_served.then(|| DatabaseReason::NewerRecord { nodes: self.names(absent) })
    }

    /// Why the database may not be new, although all its nodes are members and none has the roster of a promotion.
    pub(super) fn doubts_first_start(&self) -> Option<DatabaseReason> {
        let lacks_roster = |node: NodeId| self.lacks_roster(node);
        if !could_have_quorum(self.conf, lacks_roster) {
            return None;
        }
        let nodes = self.names(self.copies_where(|it| it.is_none()));
        if !nodes.is_empty() {
            return Some(DatabaseReason::Reports { nodes });
        }
        // An operator has chosen the data of a named source.
        let is_other = |node| Some(node) != self.database.source.as_ref();
        let holders = self.holders();
        let unknown = self.copies_where(|it| matches!(it, Some(Condition::Failed(_))));
        let holders = self.names(holders);
        let unknown = self.names(unknown);
        if holders.iter().any(is_other) {
            return Some(DatabaseReason::MissingCopies { nodes: holders.clone(), has_no_data: false });
        }
        if unknown.iter().any(is_other) {
            return Some(DatabaseReason::FirstStart { nodes: unknown });
        }
        // A roster gets a version only when `first_roster_unsaved` is `None`, so these nodes have lost theirs.
        let has_begun = self.replication.newest().is_some_and(|roster| roster.version.round > 0);
        let nodes = self.names(self.conf.nodes.iter().map(|node| node.id).filter(|node| lacks_roster(*node)));
        has_begun.then_some(DatabaseReason::NewerRecord { nodes }).or_else(|| self.source_without_copy())
    }

    /// An operator has named the node with the data, but it gets no copy. Another source would start empty beside it.
    pub(crate) fn source_without_copy(&self) -> Option<DatabaseReason> {
        let name = self.database.source.as_ref()?;
        let has_copy = self.conf.node(name).is_some_and(|node| self.is_copy_node(node.id));
        let is_chosen = self.replication.roster.as_ref().is_some_and(|it| it.term > 0 || self.keeps_survivor(it));
        (!has_copy && !is_chosen).then(|| DatabaseReason::FirstStart { nodes: vec![name.clone()] })
    }

    /// The first roster waits for all nodes that a later first start would ask: the members, the copies, and nodes that
    /// could have quorum. Otherwise the database could serve, and would look new after the loss of one disk.
    pub(super) fn first_roster_unsaved(&self, roster: &Roster) -> Option<DatabaseReason> {
        let is_first = roster.term == 0 && roster.version.forced == 0 && self.replication.sole.is_none();
        if !is_first {
            return None;
        }
        let answer = |node: NodeId| self.replication.saved_by.get(&node).copied();
        let nodes = || self.conf.nodes.iter().map(|node| node.id);
        let failed = self.names(nodes().filter(|node| answer(*node) == Some(false) && self.is_member(*node)));
        if !failed.is_empty() {
            return Some(DatabaseReason::Saving { nodes: failed });
        }
        let lacks_it = |node: NodeId| answer(node) != Some(true);
        let may_have_quorum = could_have_quorum(self.conf, lacks_it);
        let absent =
            self.names(nodes().filter(|node| lacks_it(*node) && (may_have_quorum || self.is_copy_node(*node))));
        (!absent.is_empty()).then_some(DatabaseReason::FirstStart { nodes: absent })
    }

    /// Whether a member has failed to save a roster before the first start, which needs a repair.
    pub(crate) fn is_first_save_failing(&self) -> bool {
        let mut answers = self.replication.saved_by.iter();
        self.replication.term() == 0 && answers.any(|(node, is_saved)| !is_saved && !self.conf.is_voter(*node))
    }

    /// The copy with which the database continues if an operator accepts the loss of its rosters. Positions cannot be
    /// compared without them. If no copy has data, the source creates it.
    pub(crate) fn survivor(&self) -> Option<NodeId> {
        if self.replication.roster.is_some() || self.replication.term() > 0 {
            return None;
        }
        self.best_holder().or_else(|| self.source())
    }

    fn best_holder(&self) -> Option<NodeId> {
        let is_primary = |node: NodeId| matches!(self.last_condition(node), Some(Condition::Primary { .. }));
        self.holders().into_iter().min_by_key(|node| (!is_primary(*node), Some(*node) != self.source()))
    }

    /// The copy with which the database begins if an operator ends the wait of its first start for absent nodes.
    /// `None` also while it waits for a member, or for a named source that gets no copy.
    pub(crate) fn source_without_absent_nodes(&self) -> Option<NodeId> {
        let Some(DatabaseReason::FirstStart { nodes }) = self.obstacle() else { return None };
        let is_absent = |name| self.conf.node(name).is_some_and(|node| !self.is_member(node.id));
        let is_unknown = |node: &NodeId| matches!(self.last_condition(*node), None | Some(Condition::Failed(_)));
        let may_have_data = self.copy_nodes().iter().any(|node| self.is_member(*node) && is_unknown(node));
        if !nodes.iter().all(is_absent) || may_have_data || self.source_without_copy().is_some() {
            return None;
        }
        self.best_holder().or_else(|| self.fallback_source()).filter(|node| self.can_host_copy(*node))
    }

    /// Whether the roster names a copy that an operator has chosen. The source of cluster.conf replaces it only if it lacks the data.
    pub(crate) fn keeps_survivor(&self, roster: &Roster) -> bool {
        let is_chosen = roster.version.forced > 0;
        is_chosen && self.is_copy_node(roster.primary) && !self.lacks_data()
    }
}
