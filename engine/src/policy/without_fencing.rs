//! Services with `require_fencing="0"`: when one is taken from a lost owner, and which nodes its links allow.

use model::agents::mapping::monitored_link;
use model::conf::services::start_order::start_order;
use model::conf::types::Service;
use model::ids::NodeId;
use model::placement::is_allowed;
use model::status::{AddressReason, Reason};

use crate::message::Decision;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, Rank};
use crate::state::without_fencing::AddressObstacle;

impl ServiceView<'_> {
    /// The lost owner keeps the service until a member could start it. It then stays there if the owner returns.
    pub(super) fn replace_lost_owner(&self, service: &Service, owner: NodeId) -> NextStep {
        let on = match self.successor(service) {
            Ok(on) => on,
            Err(wait) => return NextStep::Wait(wait),
        };
        let hangs = self.record.addresses.hung_holder(on).is_some();
        let why = if hangs { AddressReason::OwnerHangs } else { AddressReason::OwnerSilent };
        let decision = Decision::TakeOver { service: self.name.clone(), epoch: self.record.epoch, on };
        NextStep::Do(decision, AddressObstacle { node: owner, why }.reason(self.conf))
    }

    /// A member that may take the service from its lost owner. Placement rules are left to the start: the partners of
    /// the service may still belong to that owner.
    pub(crate) fn successor(&self, service: &Service) -> Result<NodeId, Wait> {
        if self.record.frozen {
            return Err(Wait::Obstacle(Reason::Frozen));
        }
        if self.state.locked {
            return Err(Wait::Obstacle(Reason::Locked));
        }
        let nodes = self.eligible_nodes.iter().copied();
        let nodes: Vec<NodeId> =
            nodes.filter(|node| !self.state.standby.contains(node) && is_allowed(self.conf, service, *node)).collect();
        let cleared = self.state.cleared_nodes(self.record, &nodes).map_err(Wait::Addresses)?;
        cleared.first().copied().ok_or(Wait::Obstacle(Reason::NoNodeAllowed))
    }

    /// Keeps the nodes that the probes allow, and of those the ones with a carrier, if there are any.
    pub(crate) fn keep_cleared(&self, service: &Service, ranked: &mut Vec<Rank>) -> Result<(), AddressObstacle> {
        if !service.skips_fencing {
            return Ok(());
        }
        if self.state.needs_verdicts(self.record) {
            let nodes: Vec<NodeId> = ranked.iter().map(|rank| rank.node).collect();
            let cleared = self.state.cleared_nodes(self.record, &nodes)?;
            ranked.retain(|rank| cleared.contains(&rank.node));
        }
        let is_connected = |rank: &Rank| !self.record.lacks_link(rank.node);
        if self.follows_carrier(service) && ranked.iter().any(is_connected) {
            ranked.retain(is_connected);
        }
        Ok(())
    }

    /// The nodes that `keep_cleared` drops while others remain, each with the reason.
    pub(crate) fn dropped_nodes(&self, service: &Service, load: &Load<'_>) -> Vec<AddressObstacle> {
        let all = self.ranked(service, load);
        let mut kept = all.clone();
        if self.keep_cleared(service, &mut kept).is_err() {
            return Vec::new();
        }
        let obstacle = |node: NodeId| {
            let probed = self.state.address_obstacle(self.record, node);
            let probed = probed.filter(|_| self.state.needs_verdicts(self.record));
            probed.unwrap_or(AddressObstacle { node, why: AddressReason::NoCarrier })
        };
        all.iter().map(|rank| rank.node).filter(|node| kept.iter().all(|it| it.node != *node)).map(obstacle).collect()
    }

    /// Moves the service from a node whose link is down or dead, but only to one whose link works. This replaces the failure
    /// that `monitor_link` causes in other services, which would stop the only server.
    pub(super) fn leave_dead_link(
        &self,
        service: &Service,
        owner: NodeId,
        load: &Load<'_>,
    ) -> Option<(Decision, Reason)> {
        if !self.record.lacks_link(owner)
            || !self.follows_carrier(service)
            || obstacle(self.state, self.conf, self.name, self.record).is_some()
        {
            return None;
        }
        let to = self.ranked(service, load).into_iter().map(|rank| rank.node).find(|it| self.record.has_link(*it))?;
        self.move_to(service, to, AddressObstacle { node: owner, why: AddressReason::NoCarrier }.reason(self.conf))
    }

    /// Whether a voluntary move to the node must wait for its carrier.
    pub(super) fn awaits_carrier(&self, service: &Service, node: NodeId) -> bool {
        service.skips_fencing && !self.record.has_link(node) && self.follows_carrier(service)
    }

    /// A switch that reboots during announced network work takes the carrier with it.
    fn follows_carrier(&self, service: &Service) -> bool {
        self.conf.totem.work.is_none() && start_order(service).into_iter().any(|it| monitored_link(it).is_some())
    }
}
