//! When a running service moves without a request, and whether a move is a migration or a stop and a start.

use model::conf::types::Service;
use model::ids::{NodeId, NodeName, Time};
use model::placement::level;
use model::status::{DatabaseReason, Reason};

use crate::message::Decision;
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::policy::standby;
use crate::state::migration::can_migrate;
use crate::state::placement::{Load, rank, situation};
use crate::state::replicated::node_name;
use crate::types::AfterStop;

impl ServiceView<'_> {
    /// The moves that copies, rules and better nodes cause.
    pub(super) fn move_by_itself(
        &self,
        service: &Service,
        owner: NodeId,
        load: &Load<'_>,
        now: Time,
    ) -> Option<(Decision, Reason)> {
        if let Some(needed) = service.needs.iter().find(|needed| self.state.is_copy_going(self.conf, needed, owner)) {
            let reason = match self.state.database(self.conf, needed).filter(|database| database.is_wanted()) {
                Some(_) => Reason::Database { why: DatabaseReason::CopiesChanged { unwritable: None } },
                None => Reason::DependencyMissing { service: needed.clone() },
            };
            return self.migrate_away(service, load, &reason).or_else(|| self.stop(AfterStop::Recover, reason));
        }
        let by_rule = self.demote(service, owner, load).or_else(|| self.keep_rules(service, owner, load));
        if by_rule.is_some() || self.state.is_follower(self.conf, self.name) {
            return by_rule;
        }
        if let Some(moved) = self.leave_dead_link(service, owner, load) {
            return Some(moved);
        }
        if let Some(moved) =
            self.follow_targets(service, owner, load, now).or_else(|| self.leave_primary(service, owner, load))
        {
            return Some(moved);
        }
        let may_return = |home: &NodeId| {
            self.suits(service, *home, owner, load) && self.may_return_to(service, *home, owner, load, now)
        };
        let home = standby::home(self.state, self.conf, service, self.record, self.eligible_nodes, load);
        if let Some(home) = home.filter(may_return) {
            let node = node_name(self.conf, home);
            return self.move_to(service, home, Reason::HomeAgain { node });
        }
        let Some(better) = self.better_newcomer(service, owner, load, now) else {
            return self.give_way(service, owner, load, now);
        };
        let node = node_name(self.conf, better);
        self.move_to(service, better, Reason::BetterNode { node, targets: None })
    }

    /// A virtual machine migrates; any other service stops and starts on the new node (rhel6.md#cluster-events).
    pub(super) fn move_to(&self, service: &Service, to: NodeId, reason: Reason) -> Option<(Decision, Reason)> {
        self.migrate(service, to, &reason).or_else(|| self.stop(AfterStop::Relocate { to: Some(to) }, reason))
    }

    /// Migrates the service to the best eligible node, if it can migrate.
    pub(super) fn migrate_away(
        &self,
        service: &Service,
        load: &Load<'_>,
        reason: &Reason,
    ) -> Option<(Decision, Reason)> {
        let ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        let to = ranked.into_iter().map(|rank| rank.node).find(|node| Some(*node) != self.record.owner)?;
        self.migrate(service, to, reason)
    }

    pub(crate) fn migrate(&self, service: &Service, to: NodeId, reason: &Reason) -> Option<(Decision, Reason)> {
        let movable = can_migrate(service) && !self.record.migration.immobile;
        if !movable || self.state.refuse_migration(self.conf, service, to).is_some() {
            return None;
        }
        Some((Decision::Migrate { service: self.name.clone(), epoch: self.record.epoch, to }, reason.clone()))
    }

    /// Carries out an operator's `migrate` request, or declines it if that is no longer possible.
    pub(super) fn migrate_order(&self, service: &Service, to: &NodeName) -> Decision {
        let to = self.conf.node(to).map(|node| node.id);
        let service_name = self.name.clone();
        let epoch = self.record.epoch;
        match to {
            Some(to) if self.state.refuse_migration(self.conf, service, to).is_none() => {
                Decision::Migrate { service: service_name, epoch, to }
            }
            _ => Decision::Decline { service: service_name, epoch },
        }
    }

    /// Nodes that joined after the service was placed and that its failover domain prefers to the current one
    /// (rhel6.md#use-of-scores).
    fn better_newcomer(&self, service: &Service, owner: NodeId, load: &Load<'_>, now: Time) -> Option<NodeId> {
        // Do not rank the owner lower just because its restarted daemon has not reported yet.
        let ready = self.eligible_nodes.contains(&owner) && !self.record.moves.newcomers.is_empty();
        if !ready || obstacle(self.state, self.conf, self.name, self.record).is_some() {
            return None;
        }
        let situation = situation(self.record, self.eligible_nodes);
        let here = level(self.conf, service, owner, situation);
        let newcomer = |id: &NodeId| self.record.moves.newcomers.contains(id);
        rank(self.conf, service, self.record, self.eligible_nodes, load)
            .into_iter()
            .map(|rank| rank.node)
            .filter(|node| newcomer(node) && level(self.conf, service, *node, situation) > here)
            .find(|node| {
                self.suits(service, *node, owner, load) && self.may_return_to(service, *node, owner, load, now)
            })
    }
}
