//! The data that a database has had (architecture.md#identity-of-data): which ID cluster.conf must record, when no
//! member has that data, and which nodes may have its only copy.

use std::collections::BTreeMap;

use model::conf::services::data_id;
use model::conf::types::Conf;
use model::ids::{ConfVersion, NodeId};
use model::sentence::Sentence;
use model::status::{DatabaseReason, only_copy_refusal};

use crate::database::{Condition, FirstData, RosterVersion, SavedRoster};
use crate::state::databases::replication::JobPurpose;
use crate::state::databases::view::DatabaseView;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    fn databases<'a>(&'a self, conf: &'a Conf) -> impl Iterator<Item = DatabaseView<'a>> {
        conf.services_with_database().iter().filter_map(|name| self.database(conf, name))
    }

    /// The next version of cluster.conf, if the active one does not record the data of every database.
    pub fn conf_with_data_ids(&self, conf: &Conf) -> Option<String> {
        let unrecorded = self.databases(conf).filter_map(|it| Some((it.database.name.as_str(), it.unrecorded_id()?)));
        let ids: BTreeMap<&str, u64> = unrecorded.collect();
        if ids.is_empty() || self.offer.is_some() {
            return None;
        }
        data_id::record(&self.conf.text, &ids, ConfVersion(conf.version.0.checked_add(1)?))
    }

    /// If `next` keeps a database, but deletes the nodes that may have its only copy: the reason, and what to do.
    pub fn loses_only_copy(&self, now: &Conf, next: &Conf) -> Option<(Sentence, Sentence)> {
        let deleted = Vec::from_iter(now.nodes.iter().map(|node| node.id).filter(|id| next.node_by_id(*id).is_none()));
        let is_kept = |name: &str| next.services.iter().flat_map(|it| &it.database).any(|it| it.name == name);
        self.databases(now).filter(|view| is_kept(&view.database.name)).find_map(|view| {
            let node = view.only_copy_among(&deleted)?;
            Some(only_copy_refusal(&node_name(now, node), &view.service.name))
        })
    }
}

impl DatabaseView<'_> {
    /// The lineage of data that was promoted, unless cluster.conf records it.
    fn unrecorded_id(&self) -> Option<u64> {
        let roster = self.replication.in_force().filter(|roster| roster.term > 0)?;
        Some(roster.lineage).filter(|id| self.service.data_id != Some(*id))
    }

    /// What an operator has chosen in place of the recorded data.
    fn chosen_data(&self) -> Option<FirstData> {
        self.replication.vacancy.as_ref()?.first_data
    }

    /// The data with which the database may have its first primary.
    pub(crate) fn first_data(&self) -> FirstData {
        let recorded = self.service.data_id.filter(|_| self.replication.term() == 0).map(FirstData::Recorded);
        self.chosen_data().or(recorded).unwrap_or(FirstData::Any)
    }

    fn has_had_data(&self) -> bool {
        let has_served = self.service.data_id.is_some() || self.replication.term() > 0;
        has_served && self.chosen_data().is_none()
    }

    fn reports_no_data(&self, node: NodeId) -> bool {
        matches!(self.last_condition(node), Some(Condition::Empty | Condition::Foreign))
    }

    /// The database has had data, and no member has it.
    pub(crate) fn lacks_data(&self) -> bool {
        if !self.has_had_data() {
            return false;
        }
        // A new lineage makes all data foreign. Only its first copy is compared with cluster.conf.
        if let Some(roster) = self.replication.in_force().filter(|it| it.term == 0 && self.is_member(it.primary)) {
            let has_tried = self.replication.report(roster.primary).is_some_and(|it| it.purpose == JobPurpose::Freeze);
            return has_tried && self.reports_no_data(roster.primary);
        }
        let mut members = self.state.members.keys().filter(|node| self.involves(**node)).peekable();
        members.peek().is_some() && members.all(|node| self.reports_no_data(*node))
    }

    /// The node whose data is used if an operator gives up the recorded data: the source, or else any in service.
    pub(crate) fn fallback_source(&self) -> Option<NodeId> {
        self.source().into_iter().chain(self.copy_nodes()).find(|node| self.can_host_copy(*node))
    }

    /// Whether that node has other data, with which an operator can continue.
    pub(crate) fn has_other_data(&self) -> bool {
        self.fallback_source().is_some_and(|node| self.last_condition(node) == Some(&Condition::Foreign))
    }

    /// Whether an operator can end the wait with a database without data.
    pub(crate) fn can_start_empty(&self) -> bool {
        self.obstacle().is_some_and(|why| why.has_no_data()) && self.fallback_source().is_some() && self.takes_choice()
    }

    /// One of these nodes, if the others may lack the data or its last commits.
    pub(crate) fn only_copy_among(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let first = |test: &dyn Fn(NodeId) -> bool| nodes.iter().copied().find(|node| test(*node));
        if !self.has_had_data() {
            return None;
        }
        let is_away = |node: NodeId| self.involves(node) && !self.is_member(node);
        if self.replication.roster.is_none()
            && let Some(DatabaseReason::NewerRecord { nodes: names }) = self.doubts_roster()
            && let Some(node) = first(&|node| is_away(node) && names.contains(&node_name(self.conf, node)))
        {
            return Some(node);
        }
        let may_have_data = |node: NodeId| !self.reports_no_data(node);
        let Some(roster) = self.replication.newest().filter(|roster| roster.term > 0) else {
            let is_searched = self.replication.in_force().is_none() && self.holders().is_empty();
            // A node may have left the failover domain while it was away.
            return first(&|node| is_searched && !self.is_member(node));
        };
        let stays =
            |node: &NodeId| !nodes.contains(node) && self.conf.node_by_id(*node).is_some() && may_have_data(*node);
        let is_complete = stays(&roster.primary) || roster.guarantors.iter().all(stays);
        first(&|node| !is_complete && roster.informants().contains(&node) && may_have_data(node))
    }

    /// A member whose roster is about data that was given up. Its version must not outrank that of the recorded data.
    pub(crate) fn node_with_outdated_roster(&self) -> Option<NodeId> {
        let id = self.service.data_id.filter(|_| self.replication.roster.is_none() && self.has_had_data())?;
        let mut disks = self.replication.disks.iter().filter_map(|(node, saved)| Some((*node, saved.as_ref()?)));
        let has_recorded = disks.clone().any(|(_, saved)| saved.roster.lineage == id);
        let is_outdated = |it: &SavedRoster| it.roster.lineage < id && it.roster.version != RosterVersion::default();
        disks.find(|(_, saved)| has_recorded && is_outdated(saved)).map(|(node, _)| node)
    }
}
