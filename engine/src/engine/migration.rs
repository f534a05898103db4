//! The target's part before a live migration: it confirms that it expects the virtual machine.
//!
//! corosync may deliver the decision to the source alone while the ring breaks. Without the confirmation, the virtual
//! machine could arrive on a node that knows nothing of it, and whose side later starts it a second time.

use std::collections::BTreeSet;

use model::ids::{ServiceName, Time};

use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;

impl Engine {
    /// `changed`: the services whose records have changed; `None` for all.
    pub(super) fn confirm_migrations(
        &mut self,
        now: Time,
        changed: Option<&BTreeSet<ServiceName>>,
        out: &mut EngineOutput,
    ) {
        let Some(state) = self.replicated().filter(|_| self.stage == DaemonPhase::InGroup) else { return };
        let candidates = changed.unwrap_or_else(|| state.services.on(self.me));
        let confirmation = |service: &ServiceName| {
            let record = state.services.get(service).filter(|record| record.waits_for_target(self.me))?;
            Some(Message::GuestExpected { service: service.clone(), epoch: record.epoch })
        };
        let confirmations: Vec<Message> =
            candidates.iter().chain(self.outbox.due(now)).filter_map(confirmation).collect();
        for message in confirmations {
            self.offer_report(now, message, false, out);
        }
    }
}
