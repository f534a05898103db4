//! How this node finishes its connections after a planned move (`state::copies::Lingering`). The stop of the service
//! pauses after the addresses, until the connections have ended, the time is up, or the state ends the wait.

use std::sync::Arc;

use model::conf::services::addresses::addresses_of;
use model::conf::services::overlap::lingering_ms;
use model::ids::{ServiceName, Time};
use model::rhel6_text::ServiceState;

use crate::event::Action;
use crate::runner::Runner;
use crate::runner::assignment::{AssignmentContext, LocalQuorum, LocalReport};
use crate::runner::sequence::{Agents, LingeringStep, LocalLingering, Sequence};
use crate::runner::service::{LocalService, ServiceActivity};

/// After the limit, the driver has this long to close the last connections between two requests.
const CLOSING_MS: u64 = 2_000;

impl Sequence {
    /// Whether the stop has reached its pause.
    pub(crate) fn is_lingering(&self) -> bool {
        self.current.is_none() && self.lingering.as_ref().is_some_and(|it| self.todo.len() <= it.resources_left)
    }

    pub(crate) fn lingering_deadline(&self) -> Option<Time> {
        Some(self.lingering.as_ref()?.until?.plus_ms(CLOSING_MS))
    }
}

impl LocalService {
    /// Called after `stop_overlapping_last`.
    pub(crate) fn begin_lingering(&mut self, ask: AssignmentContext<'_>) {
        let ServiceActivity::Stopping { sequence, .. } = &mut self.work else { return };
        let limit_ms = lingering_ms(&self.local.service).filter(|_| ask.may_linger());
        let Some((limit_ms, resources_left)) = limit_ms.zip(sequence.overlapping) else { return };
        let addresses = addresses_of(&self.local.service);
        let step = LingeringStep::AwaitingOwner;
        sequence.lingering = Some(Box::new(LocalLingering { limit_ms, addresses, resources_left, until: None, step }));
    }

    /// Ends the pause when it is due. An address that is being stopped finishes first.
    pub(crate) fn follow_lingering(&mut self, now: Time, ask: AssignmentContext<'_>, agents: &mut Agents<'_>) {
        let ServiceActivity::Stopping { sequence, .. } = &mut self.work else { return };
        let is_paused = sequence.is_lingering();
        let is_late = sequence.lingering_deadline().is_some_and(|deadline| now >= deadline);
        let Some(lingering) = sequence.lingering.as_mut().filter(|_| is_paused) else { return };
        let until = *lingering.until.get_or_insert(now.plus_ms(lingering.limit_ms));
        if is_late || !ask.may_linger() || sequence.failure.is_some() || lingering.step == LingeringStep::Finished {
            let instance = self.local.service.instance().clone();
            agents.actions.push(Action::EndLingering { instance, addresses: std::mem::take(&mut lingering.addresses) });
            sequence.lingering = None;
        } else if lingering.step == LingeringStep::AwaitingOwner
            && ask.record.is_some_and(|record| record.state == ServiceState::Started)
        {
            lingering.step = LingeringStep::Finishing;
            let servers = Arc::clone(&self.local.service);
            let addresses = lingering.addresses.clone();
            agents.actions.push(Action::FinishConnections { servers, addresses, limit_ms: until.since_ms(now) });
        }
    }

    pub(crate) fn report_lingering(&self, ask: AssignmentContext<'_>) -> Option<LocalReport> {
        let lingers = self.work.sequence().is_some_and(|sequence| sequence.lingering.is_some());
        let is_expected = ask.record?.copies.has_lingering_on(ask.me);
        (is_expected && !lingers).then(|| LocalReport::LingeringEnded { service: self.local.service.name.clone() })
    }
}

impl AssignmentContext<'_> {
    fn may_linger(&self) -> bool {
        self.quorum != LocalQuorum::No && self.record.is_some_and(|it| it.copies.lingers_on() == Some(self.me))
    }
}

impl Runner {
    pub(crate) fn handle_connections_finished(&mut self, instance: &ServiceName) {
        for (name, entry) in self.services.iter_mut().filter(|(_, it)| it.local.service.instance() == instance) {
            let ServiceActivity::Stopping { sequence, .. } = &mut entry.work else { continue };
            if let Some(lingering) = sequence.lingering.as_mut().filter(|it| it.step == LingeringStep::Finishing) {
                lingering.step = LingeringStep::Finished;
                self.noted.insert(name.clone());
            }
        }
    }
}
