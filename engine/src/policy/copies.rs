//! Services with `copies="all"`. The policy decides only whether such a service is started; each node starts and stops
//! its own copy accordingly (`state::copies`).

use model::conf::types::Service;
use model::ids::NodeId;
use model::placement::is_allowed;
use model::rhel6_text::ServiceState;
use model::status::{Command, Reason};

use crate::policy::next::{NextStep, Wait};
use crate::policy::services::ServiceView;
use crate::types::AfterStop;

impl ServiceView<'_> {
    pub(super) fn decide_copies(&self, service: &Service) -> NextStep {
        let record = self.record;
        if record.frozen {
            return NextStep::Rest;
        }
        if let Some(owner) = record.owner {
            return self.stop_owner(owner);
        }
        if let Some((order, reason)) = record.order.as_ref().zip(self.requested()) {
            let wanted = match order.request.command {
                Command::Disable { .. } => ServiceState::Disabled,
                Command::Stop { .. } => ServiceState::Stopped,
                _ => ServiceState::Started,
            };
            // The request ends when the nodes have reported.
            let is_under_way = order.begun && record.state == wanted;
            return Wait::OwnCopies.unless(self.settle(wanted, reason).filter(|_| !is_under_way));
        }
        NextStep::from(match record.state {
            ServiceState::Started | ServiceState::Disabled => None,
            ServiceState::Stopped if record.pause.parked => None,
            _ if !service.autostart && !record.enabled_by_hand && record.last_transition.is_none() => {
                self.settle(ServiceState::Disabled, Reason::NoAutostart)
            }
            _ if record.enabled_by_hand => self.settle(ServiceState::Started, Reason::EnabledByHand),
            _ if !service.autostart => self.settle(ServiceState::Started, Reason::NodeFree),
            _ => self.settle(ServiceState::Started, Reason::Autostart),
        })
    }

    /// The service had an owner before cluster.conf changed. The owner stops it before any copy starts.
    fn stop_owner(&self, owner: NodeId) -> NextStep {
        match self.record.state {
            ServiceState::Started => {
                self.stop(AfterStop::Recover, Reason::ConfChanged { version: self.conf.version }).into()
            }
            ServiceState::Starting => self.decide_starting(owner),
            ServiceState::Failed | ServiceState::Disabled => self.decide_failed().into(),
            _ => NextStep::Wait(Wait::Agents(owner)),
        }
    }

    /// A copy that the service needs is about to start on a node that could then run the service.
    pub(super) fn await_copies(&self, service: &Service) -> Option<Wait> {
        let is_pending = |needed| {
            let mut nodes = self.eligible_nodes.iter().filter(|node| is_allowed(self.conf, service, **node));
            let may_start = self.state.services.get(needed).is_some_and(|record| !record.frozen);
            may_start && nodes.any(|node| self.state.is_copy_worth_awaiting(self.conf, needed, *node))
        };
        service.needs.iter().find(|&needed| is_pending(needed)).cloned().map(Wait::Copies)
    }
}
