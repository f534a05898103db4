//! Services with `<replicated>` (`model::conf::services::replicated`). Unlike other always-ready resources, their
//! copies start before the service has an owner, because the agents choose the primary among running copies.

use model::attributes::ban_name;
use model::conf::services::replicated;
use model::conf::types::{Conf, Service};
use model::ids::NodeId;
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::types::AfterStop;

impl ServiceRecord {
    /// The copies run unless an operator has disabled or stopped the service. They stop after the primary.
    pub(crate) fn wants_replicas(&self, service: &Service) -> bool {
        let is_asked_up = self.order.as_ref().is_some_and(|order| !order.wants_down());
        match self.state {
            ServiceState::Disabled => is_asked_up,
            ServiceState::Stopped => {
                let is_kept_down = self.pause.parked && matches!(self.reason, Reason::Requested { .. });
                let may_start = service.autostart || self.enabled_by_hand || self.last_transition.is_some();
                is_asked_up || (may_start && !is_kept_down)
            }
            _ => true,
        }
    }

    /// Whether the primary itself has failed, and not a resource on top of it.
    pub(crate) fn has_primary_failed(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| replicated::is_part(&failure.resource))
    }

    /// Whether the current stop only demotes, and leaves the copy running.
    pub(crate) fn stop_spares_replicas(&self) -> bool {
        let has_failed = self.state == ServiceState::Recoverable && self.has_primary_failed();
        !has_failed && matches!(self.stop.after, AfterStop::Recover | AfterStop::Relocate { .. } | AfterStop::Wait)
    }
}

impl ReplicatedState {
    pub(crate) fn attribute(&self, conf: &Conf, node: NodeId, name: &str) -> Option<&str> {
        self.attributes.of_node(&conf.node_by_id(node)?.name, name)
    }

    /// Whether an agent or an operator has banned a resource of the service from the node.
    pub(crate) fn is_banned(&self, conf: &Conf, service: &Service, node: NodeId) -> bool {
        service.promoted.iter().any(|instance| self.attribute(conf, node, &ban_name(instance)).is_some())
    }
}
