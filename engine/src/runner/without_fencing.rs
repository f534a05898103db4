//! Whether this node holds the addresses of a service with `require_fencing="0"`, and how it gives them up.

use model::ids::{Epoch, ServiceName};

use crate::event::Action;
use crate::runner::Runner;
use crate::runner::assignment::StopPurpose;
use crate::runner::sequence::Agents;
use crate::runner::service::ServiceActivity;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holding {
    No,
    /// The service starts or runs here.
    Yes,
    /// It is stopping or has failed, so its addresses may still be here.
    Remains,
}

impl Runner {
    pub(crate) fn holding(&self, name: &ServiceName) -> Holding {
        match self.services.get(name).map(|entry| &entry.work) {
            Some(ServiceActivity::Starting { .. } | ServiceActivity::Running(_)) => Holding::Yes,
            Some(
                ServiceActivity::Stopping { .. }
                | ServiceActivity::StartFailed { .. }
                | ServiceActivity::StopFailed { .. }
                | ServiceActivity::Moving { .. },
            ) => Holding::Remains,
            Some(ServiceActivity::Stopped { .. } | ServiceActivity::Preparing { .. } | ServiceActivity::Ready(_))
            | None => Holding::No,
        }
    }

    /// Stops the service without waiting for the state, which cannot change while corosync merges the two sides.
    /// `epoch`: the one in which this node owns it.
    pub(crate) fn give_up(&mut self, name: &ServiceName, epoch: Option<Epoch>, actions: &mut Vec<Action>) {
        let Some(entry) = self.services.get_mut(name) else { return };
        let purpose = epoch.map_or(StopPurpose::Foreign, StopPurpose::Inquorate);
        entry.begin_stop(purpose, &mut Agents { runs: &mut self.runs, actions });
        self.noted.insert(name.clone());
    }
}
