//! When a database may lose commits, stay down or need an operator although its copies work. These excuses depend on
//! the real logs and on the delivered messages, not on what the engines conclude from them.

use std::collections::{BTreeMap, BTreeSet};

use engine::database::Roster;
use engine::{DatabaseMessage, Message, ReplicatedState};
use model::conf::types::Service;
use model::feature::Feature;
use model::ids::{NodeId, ServiceName};

use crate::sim::{History, Sim};

/// What the cluster of one history has received about the rosters on the disks. Seeds have only one database.
#[derive(Debug, Clone)]
pub(super) struct RosterReports {
    /// The nodes in cluster.conf when the cluster formed.
    configured: BTreeSet<NodeId>,
    founders: BTreeSet<NodeId>,
    /// The last report of each node.
    rosters: BTreeMap<NodeId, Option<Roster>>,
}

/// The last promotion that has lost commits with the consent of an operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct AcceptedLoss {
    pub(super) history: History,
    /// `RosterVersion::forced` of its roster.
    pub(super) forced: u64,
    pub(super) lineage: u64,
}

impl AcceptedLoss {
    /// A roster of another lineage may count as many accepted losses of its own.
    fn is_recorded_in(&self, roster: &Roster) -> bool {
        roster.version.forced > self.forced || (roster.version.forced == self.forced && roster.lineage == self.lineage)
    }
}

impl Sim {
    /// A node has entered a history. The first one to do so is a founder.
    pub(crate) fn expect_roster_reports(&mut self, id: NodeId) -> Option<()> {
        let history = self.history_of(id)?;
        let engine = &self.daemon(id)?.engine;
        let configured = engine.conf()?.nodes.iter().map(|node| node.id).collect();
        let founders = engine.replicated()?.members.keys().copied().collect();
        let reports = RosterReports { configured, founders, rosters: BTreeMap::new() };
        self.databases.roster_reports.entry(history).or_insert(reports);
        Some(())
    }

    /// A message is about to be delivered to a node.
    pub(crate) fn note_roster_report(&mut self, id: NodeId, from: NodeId, message: &Message) -> Option<()> {
        let Message::Database { news, .. } = message else { return None };
        let DatabaseMessage::Disk(saved) = &**news else { return None };
        let history = self.history_of(id)?;
        let roster = saved.as_ref().map(|saved| saved.roster.clone());
        self.databases.roster_reports.get_mut(&history)?.rosters.insert(from, roster);
        Some(())
    }

    /// For `Excuse::SuccessorUnheard`. A member has decided to start a service on a node.
    pub(crate) fn note_decided_promotion(&mut self, id: NodeId, service: &ServiceName, on: NodeId) -> Option<()> {
        let conf = self.conf_in_force(id)?;
        let name = &conf.service(service)?.database.as_ref()?.name;
        let loss = self.databases.models.get(name)?.accepted_loss?;
        let history = self.history_of(id)?;
        let reports = self.databases.roster_reports.get(&history)?;
        let state = self.daemon(id)?.engine.replicated()?;
        // Members of 0.6.0 choose the roster only once.
        let is_in_time = |node: &NodeId| state.supports(Feature::LateSuccessors) || reports.founders.contains(node);
        let mut rosters = state.members.keys().filter(|node| is_in_time(node)).filter_map(|it| reports.rosters.get(it));
        let has_record = rosters.any(|roster| roster.as_ref().is_some_and(|it| loss.is_recorded_in(it)));
        let server = self.databases.models.get_mut(name)?.servers.get_mut(&on)?;
        server.is_successor_unheard = history != loss.history && !has_record;
        Some(())
    }

    /// For `Excuse::RemovedBeforeFirstStart`: whether a node was removed that has not shown this member's cluster that
    /// it lacks the roster of a promotion.
    pub(super) fn has_removed_unheard_node(&self, id: NodeId) -> bool {
        let reports = self.history_of(id).and_then(|history| self.databases.roster_reports.get(&history));
        let Some((reports, conf)) = reports.zip(self.daemon(id).and_then(|it| it.engine.conf())) else { return false };
        let is_unused = |roster: &Option<Roster>| roster.as_ref().is_none_or(|roster| roster.term == 0);
        let mut removed = reports.configured.iter().filter(|node| conf.node_by_id(**node).is_none());
        removed.any(|node| !reports.rosters.get(node).is_some_and(is_unused))
    }

    /// For `Excuse::DataOnExcludedNode`: whether the data is on the node `holder`, and none of the `allowed` nodes can
    /// get it without a running primary.
    pub(crate) fn is_data_only_on(
        &self,
        (state, service): (&ReplicatedState, &Service),
        holder: NodeId,
        allowed: &[NodeId],
    ) -> bool {
        let roster = state.services.get(&service.name).and_then(|record| record.database.as_ref()?.roster.as_ref());
        let model = service.database.as_ref().and_then(|database| self.databases.models.get(&database.name));
        let Some((roster, model)) = roster.zip(model) else { return false };
        // A sole guarantor has saved that no other copy is promoted. If it has lost its data, an operator must act.
        if roster.guarantors.iter().eq([&roster.primary]) && (roster.term == 0 || model.has_best_data(roster.primary)) {
            return holder == roster.primary;
        }
        let is_usable = |node: &NodeId| {
            !roster.doubtful.contains(node)
                && !self.databases.unrepaired.contains(node)
                && model.can_catch_up(*node, holder)
        };
        model.has_best_data(holder) && !allowed.iter().any(is_usable)
    }
}
