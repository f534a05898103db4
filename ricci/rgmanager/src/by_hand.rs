//! Runs the agents of a service, or of a part of its tree, in order and without the cluster: `rg_test test FILE start
//! TYPE NAME` (rhel6.md#rg_test). Used only by that command, on a node where rgmanager does not run the service.
//!
//! Uses the same planning and the same runner as the daemon, without cgroups. Nothing is stored, and only the caller
//! gets the results.

use std::path::PathBuf;

use engine::{Operation, Run, RunId};
use shared::conf::model::{Conf, Resource};
use shared::ids::{NodeName, ServiceName, Time};
use shared::status::Failure;
use tokio::sync::mpsc;

use super::agents::{Places, RunFinished, Runs};
use super::plan;
use super::times::Times;

/// The operation to run on each resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Start,
    Stop,
    Status,
}

/// The result for one resource.
#[derive(Debug)]
pub struct Step {
    /// `None` on success.
    pub failure: Option<Failure>,
    /// What the agent printed.
    pub output: String,
}

/// Runs the agents one after another. `told` is called before each agent and, with the result, after it. A start or
/// check ends at the first failure, a stop continues (rhel6.md#start-order). Returns whether all agents succeeded.
pub async fn run(
    conf: &Conf,
    service: &ServiceName,
    order: &[&Resource],
    verb: Verb,
    mut told: impl FnMut(&Resource, Option<Step>),
) -> bool {
    let places = Places { records: PathBuf::from("/run/cluster/by-hand"), ..Places::default() };
    // Agents still run without the directory, and report it if they need it.
    let _ = super::agents::prepare(&places);
    let mut times = Times::default();
    let mut answers = times.ask(conf, &places);
    while let Some(answer) = answers.join_next().await {
        times.learn(answer.ok());
    }
    let (ended, mut results) = mpsc::channel(1);
    let runs = Runs::new(places, None, ended);
    let mut all_worked = true;
    for (number, resource) in (0..).zip(order) {
        told(resource, None);
        let operation = match verb {
            Verb::Start => Operation::Start,
            Verb::Stop => Operation::Stop,
            Verb::Status => Operation::Monitor,
        };
        let run = Run {
            service: service.clone(),
            instance: conf.service(service).map_or(service, |known| known.instance()).clone(),
            resource: (*resource).clone(),
            operation,
            depth: 0,
            peer: None,
            still_used_by: None,
            is_first: false,
            hands_over: false,
        };
        let finished = match plan::plan(RunId(number), &run, false, &times) {
            Ok(spec) => {
                runs.start(spec);
                results.recv().await
            }
            Err(refused) => Some(refused),
        };
        let step = step(resource, operation, finished);
        let worked = step.failure.is_none();
        all_worked &= worked;
        told(resource, Some(step));
        if !worked && verb != Verb::Stop {
            return false;
        }
    }
    all_worked
}

fn step(resource: &Resource, operation: Operation, finished: Option<RunFinished>) -> Step {
    let (code, output) = finished.map_or((None, String::new()), |finished| (finished.code, finished.output));
    // If the software is not installed, there is nothing to stop.
    let worked = code == Some(0) || (operation == Operation::Stop && code == Some(5));
    let failure = (!worked).then(|| Failure {
        at: Time(0),
        node: NodeName::default(),
        resource: resource.name.clone(),
        operation: operation.name().to_owned(),
        code,
        output: output.clone(),
    });
    Step { failure, output }
}
