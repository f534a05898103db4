//! How the driver makes a service fail for a drill: it stops one resource without the engine. The engine's runs for
//! that service wait until the stop has ended, so that a late stop cannot hit the recovered service.

use engine::RunId;
use model::ids::ServiceName;
use model::rhel6_text::ResultCode;
use model::sentence;
use model::status::{Answer, Refusal};

use super::Driver;
use crate::resources::run::{OCF_SUCCESS, RunResult};

/// The engine counts its runs from 0 and never reaches this ID.
pub(super) const DRILL_RUN: RunId = RunId(u64::MAX);

impl Driver {
    pub(super) fn fail_service(&mut self, service: &ServiceName, origin: &str) -> Answer {
        if self.agents.drilled.is_some() {
            let text = sentence!("another drill is stopping a resource on this node").into();
            return Answer::Refused(Refusal { code: ResultCode::TryAgain, text });
        }
        let run = match self.engine.drill_stop(service) {
            Ok(run) => run,
            Err(refusal) => return Answer::Refused(refusal),
        };
        match self.start_run(DRILL_RUN, &run) {
            Ok(()) => {
                tracing::warn!("drill by {origin}: stopping {} of {service}", run.resource.name);
                self.agents.drilled = Some(run.service);
                Answer::Accepted
            }
            Err(refused) => Answer::Refused(Refusal { code: ResultCode::Failure, text: refused.output.into() }),
        }
    }

    pub(super) fn end_drill(&mut self, finished: &RunResult) {
        if finished.code != Some(OCF_SUCCESS) {
            tracing::warn!("drill: cannot stop {} of {}", finished.resource, finished.service);
        }
        self.agents.drilled = None;
        for (id, run) in std::mem::take(&mut self.agents.untimed) {
            self.run_agent(id, run);
        }
    }
}
