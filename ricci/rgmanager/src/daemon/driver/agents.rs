//! How the driver runs resource agents for the engine.

use engine::{Event, Run, RunId};
use management::formats::quotes;
use model::conf::services::replicated;
use model::ids::ServiceName;
use model::status::with_cause;
use node::output::excerpt::telling;
use node::started_services::StartRecords;

use super::Driver;
use super::drill::DRILL_RUN;
use crate::resources::agents::Runs;
use crate::resources::kernel_events::Notice;
use crate::resources::output::cause::{CAUSE_BYTES_MAX, cause};
use crate::resources::run::{self, OCF_SUCCESS, RunResult};
use crate::resources::timeouts::Times;
use crate::resources::{nonlocal_bind, plan};

/// Size limit of an agent's output, which is logged and, after a failure, sent to all members. The engine keeps 2,000
/// bytes, including the line with the cause.
const OUTPUT_TOLD_BYTES: usize = 1_990 - CAUSE_BYTES_MAX;

/// The runs of resource agents.
pub(super) struct Agents {
    pub(super) runs: Runs,
    pub(super) started: StartRecords,
    pub(super) times: Times,
    /// Runs that wait for the timeouts of their agent, for the stop of a drill or of stray units, or for the files of
    /// their service.
    pub(super) untimed: Vec<(RunId, Box<Run>)>,
    /// The engine has requested to join: agent runs are no longer first checks.
    pub(super) probed: bool,
    /// The service whose resource is being stopped for a drill.
    pub(super) drilled: Option<ServiceName>,
}

impl Agents {
    pub(super) fn new(runs: Runs, started: StartRecords) -> Self {
        Self { runs, started, times: Times::default(), untimed: Vec::new(), probed: false, drilled: None }
    }
}

impl Driver {
    /// Starts an agent. Its first run waits until its timeouts are known; the checks at the start of the daemon do
    /// not wait.
    pub(super) fn run_agent(&mut self, id: RunId, run: Box<Run>) {
        if run.operation != engine::Operation::Monitor {
            self.evidence.give_way(&run.service);
        }
        let is_drilled = self.agents.drilled.as_ref() == Some(&run.service);
        if is_drilled
            || (self.agents.probed && self.agents.times.is_pending(&run.resource))
            || self.waits_for_strays(&run)
            || self.waits_for_files(id, &run)
        {
            self.agents.untimed.push((id, run));
            return;
        }
        if let Some(user) = &run.still_used_by {
            let output = format!("{user} still uses it");
            tracing::info!("not stopping {} of {}: {output}", run.resource.name, run.service);
            return self.happen(Event::RunFinished { id, code: Some(OCF_SUCCESS), output });
        }
        tracing::debug!("run {} begins: {} {} {}", id.0, run.service, run.resource.name, run.operation.name());
        if let Err(RunResult { id, code, output, operation, .. }) = self.start_run(id, &run) {
            let output = with_cause(&output, &cause(&output, operation));
            self.happen(Event::RunFinished { id, code, output });
        }
    }

    /// `Err`: the result of a run that cannot be attempted.
    pub(super) fn start_run(&mut self, id: RunId, run: &Run) -> Result<(), RunResult> {
        let is_probe = !self.agents.probed;
        self.permit_run(run);
        if run.operation == engine::Operation::Start
            && self.options.places.sets_addresses
            && let Some(service) = self.conf.model.as_ref().and_then(|conf| conf.service(&run.service))
        {
            nonlocal_bind::allow_for(service, &run.resource);
        }
        if run.operation == engine::Operation::Monitor {
            let name = Notice { service: run.service.clone(), resource: run.resource.name.clone() };
            self.lost_addresses.note_check(id, &name);
        }
        if replicated::part(&run.resource).is_none() {
            return plan::plan(id, run, is_probe, &self.agents.times).map(|mut spec| {
                // A switch that reboots takes the carrier with it.
                spec.link_of.take_if(|_| self.conf.model.as_ref().is_some_and(|conf| conf.totem.work.is_some()));
                let skips_fencing = self.conf.model.as_ref().is_some_and(|conf| conf.skips_fencing(&run.service));
                self.addresses.adapt_run(&mut spec, skips_fencing);
                spec.allows_leftovers = self.servers.with_leftovers.contains(&run.service);
                let service = self.conf.model.as_ref().and_then(|conf| conf.service(&run.service));
                if let Some(service) = service.filter(|_| spec.address_to_probe.is_some()) {
                    spec.probed_with = model::conf::services::addresses::addresses_of(service);
                }
                self.add_forwarding(&mut spec);
                self.add_served_addresses(&mut spec);
                self.agents.runs.start(spec);
            });
        }
        self.replication.is_used = true;
        self.show_replicas();
        self.replication.replicas.start(id, run, is_probe, &self.agents.times)
    }

    pub(super) fn abort_run(&mut self, id: RunId) {
        let waiting = self.agents.untimed.len();
        self.agents.untimed.retain(|(untimed, _)| *untimed != id);
        if self.agents.untimed.len() < waiting {
            return self.happen(Event::RunFinished { id, code: None, output: "canceled before it started".into() });
        }
        self.agents.runs.abort(id);
    }

    pub(super) fn take_run(&mut self, finished: RunResult) {
        if self.follow_address_run(&finished) {
            return self.happen(Event::RunFinished { id: finished.id, code: Some(OCF_SUCCESS), output: String::new() });
        }
        let runs = &mut self.evidence.ledger.failed_runs;
        let now = self.clock.now();
        // A taken address says nothing about this node. After a split, its holder can be the other node.
        let was_attempted = (finished.code.is_some() || finished.timed_out) && !finished.is_address_taken;
        if finished.operation == engine::Operation::Start && was_attempted {
            runs.note_start(&finished.service, &finished.resource, finished.code != Some(OCF_SUCCESS), now);
        }
        if finished.operation == engine::Operation::Monitor && matches!(finished.code, Some(1..=run::OCF_NOT_RUNNING)) {
            runs.note_crash(&finished.service, &finished.resource, now);
        }
        if finished.code != Some(OCF_SUCCESS) {
            self.share_failed_runs();
        }
        self.report_failed_start(&finished);
        let RunResult { id, code, duration_ms, .. } = finished;
        let mut output = telling(&finished.output, OUTPUT_TOLD_BYTES);
        // Probe results are not failures: most configured services do not run on this node.
        if self.agents.probed && code != Some(0) {
            log_output(&finished, &output);
            output = with_cause(&output, &cause(&finished.output, finished.operation));
        } else {
            output = quotes::hide(&output);
        }
        tracing::debug!("run {} ended with {code:?} after {duration_ms} ms", id.0);
        if id == DRILL_RUN {
            return self.end_drill(&finished);
        }
        self.happen(Event::RunFinished { id, code, output });
    }
}

/// Logs the output of a failed agent. The engine reports the failure itself.
fn log_output(finished: &RunResult, output: &str) {
    let RunResult { service, resource, operation, duration_ms, .. } = finished;
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        tracing::warn!("{service}: {} of {resource}, after {duration_ms} ms: {line}", operation.name());
    }
}
