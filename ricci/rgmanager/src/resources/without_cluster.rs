//! Runs the agents of a service, or of a part of its tree, in order and without the cluster: `rg_test test FILE start
//! TYPE NAME` (rhel6.md#rg_test). Used by that command and before a take-over, where rgmanager does not run the
//! service.
//!
//! Uses the same planning and the same runner as the daemon, without cgroups. Nothing is stored, and only the caller
//! gets the results.

use std::path::PathBuf;

use engine::{Operation, Run, RunId};
use machine::systemd;
use model::conf::services::{replicated, start_order};
use model::conf::types::{Conf, Resource};
use model::ids::{NodeName, ResourceName, ServiceName, Time};
use model::status::Failure;
use tokio::sync::mpsc;

use super::agents::Runs;
use super::output::cause;
use super::paths::SystemPaths;
use super::plan;
use super::replicas::{Replicas, View};
use super::run::{RunResult, RunSpec};
use super::timeouts::Times;
use super::units::{drop_ins, permits};

/// The operation to run on each resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Start,
    Stop,
    Status,
    /// As the daemon asks at its start whether a resource runs.
    Probe,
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
/// check ends at the first failure; a stop (rhel6.md#start-order) or a probe continues. Returns whether all succeeded.
pub async fn run(
    conf: &Conf,
    service: &ServiceName,
    order: &[&Resource],
    verb: Verb,
    mut told: impl FnMut(&Resource, Option<Step>),
) -> bool {
    let units = order.iter().copied().filter_map(model::agents::servers::unit_of);
    for unit in units.filter(|_| systemd::is_running()) {
        match verb {
            Verb::Start => permits::grant(permits::FOLDER.as_ref(), &unit),
            Verb::Stop => permits::revoke(permits::FOLDER.as_ref(), &unit),
            Verb::Status | Verb::Probe => {}
        }
    }
    let (runs, times, mut results) = prepare(conf).await;
    run_with((&runs, &times, &mut results), conf, (service, order), verb, &mut told).await
}

/// Stops the server of a unit that belongs to no service yet. `Err`: what is left of it.
pub async fn stop_server(unit: &str) -> Result<(), String> {
    stop_unit(&Runs::new(SystemPaths::default(), None, mpsc::channel(1).0), unit, false).await
}

/// A stop that the engine has not ordered.
pub(crate) async fn stop_unit(runs: &Runs, unit: &str, allows_leftovers: bool) -> Result<(), String> {
    let resource = Resource {
        name: ResourceName::from(format!("systemd:{unit}")),
        kind: "systemd".to_owned(),
        attributes: [("unit".to_owned(), unit.to_owned())].into(),
        isolation: model::conf::types::Isolation::default(),
        actions: Vec::new(),
        children: Vec::new(),
    };
    let service = ServiceName::parse(unit);
    let run = single(&service, &service, &resource, Operation::Stop);
    let spec = plan::plan(RunId(0), &run, false, &Times::default()).map_err(|refused| refused.output)?;
    let ended = runs.call(RunSpec { allows_leftovers, ..spec }, tokio_util::sync::CancellationToken::new()).await;
    if ended.code == Some(0) { Ok(()) } else { Err(cause::cause(&ended.output, Operation::Stop)) }
}

fn single(service: &ServiceName, instance: &ServiceName, resource: &Resource, operation: Operation) -> Run {
    Run {
        service: service.clone(),
        instance: instance.clone(),
        resource: resource.clone(),
        operation,
        depth: 0,
        peer: None,
        still_used_by: None,
        is_first: false,
        hands_over: false,
        lingering_ms: None,
    }
}

/// Asks the agents of all resources whether they run here.
pub async fn probe(conf: &Conf) -> Vec<(ResourceName, Step)> {
    let (runs, times, mut results) = prepare(conf).await;
    let mut found = Vec::new();
    let mut told =
        |resource: &Resource, step: Option<Step>| found.extend(step.map(|step| (resource.name.clone(), step)));
    for service in &conf.services {
        let order = start_order::start_order(service);
        run_with((&runs, &times, &mut results), conf, (&service.name, &order), Verb::Probe, &mut told).await;
    }
    found
}

async fn prepare(conf: &Conf) -> (Runs, Times, mpsc::Receiver<RunResult>) {
    let places = SystemPaths { records: PathBuf::from("/run/cluster/by-hand"), ..SystemPaths::default() };
    // Agents still run without the directory, and report it if they need it.
    let _ = super::agents::prepare(&places);
    let mut times = Times::default();
    let mut answers = times.ask(conf, &places);
    while let Some(answer) = answers.join_next().await {
        times.learn(answer.ok());
    }
    let (ended, results) = mpsc::channel(1);
    (Runs::new(places, None, ended), times, results)
}

async fn run_with(
    (runs, times, results): (&Runs, &Times, &mut mpsc::Receiver<RunResult>),
    conf: &Conf,
    (service, order): (&ServiceName, &[&Resource]),
    verb: Verb,
    told: &mut impl FnMut(&Resource, Option<Step>),
) -> bool {
    let mut replicas = Replicas::new(runs.clone(), None);
    replicas.follow(View::alone(conf), times);
    let mut all_worked = true;
    for (number, resource) in (0..).zip(order) {
        told(resource, None);
        let operation = match verb {
            Verb::Start => Operation::Start,
            Verb::Stop => Operation::Stop,
            Verb::Status | Verb::Probe => Operation::Monitor,
        };
        let run = single(service, conf.service(service).map_or(service, |known| known.instance()), resource, operation);
        let started = match replicated::part(resource) {
            // Agents take a probe as a sign that the node has just joined, and may reset their attributes.
            Some(_) => replicas.start(RunId(number), &run, false, times),
            None => plan::plan(RunId(number), &run, verb == Verb::Probe, times).map(|spec| {
                let allows_leftovers = conf.service(service).is_some_and(|known| known.allows_leftovers);
                runs.start(RunSpec { allows_leftovers, ..spec });
            }),
        };
        let finished = match started {
            Ok(()) => results.recv().await,
            Err(refused) => Some(refused),
        };
        let step = step(resource, operation, finished);
        let worked = step.failure.is_none();
        all_worked &= worked;
        told(resource, Some(step));
        if !worked && matches!(verb, Verb::Start | Verb::Status) {
            return false;
        }
    }
    all_worked
}

fn step(resource: &Resource, operation: Operation, finished: Option<RunResult>) -> Step {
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

/// Lets the units of servers start by hand, but not at boot, on a node that leaves its cluster.
pub async fn remove_guards() {
    drop_ins::disable_guarded_units(&SystemPaths::default()).await;
    drop_ins::remove_guards(&SystemPaths::default()).await;
}
