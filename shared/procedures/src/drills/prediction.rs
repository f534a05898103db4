//! Decides whether a failure may be caused now, and predicts its effect.

use management::health::{Problem, ProblemKind};
use model::conf::types::{Conf, Node};
use model::detection::forecast::{FencingTimes, ForecastContext, NodeFailure};
use model::ids::{NodeName, ServiceName};
use model::placement::why::{Assumption, Prediction};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{ClusterStatus, FactKind, Membership, ServiceStatus, Subject};

use super::report::{DrillEffect, DrillReport, DrillService, DrillTarget, unobserved};
use crate::runner::cluster::{Cluster, is_changing, model, unsolved};
use crate::runner::failure::{Failure, Result};

/// The failure for the engine, if the target can fail now.
fn assumption(status: &ClusterStatus, target: &DrillTarget) -> Result<Assumption> {
    if let Some(busy) = status.services.iter().find(|service| is_changing(service)) {
        return Err(Failure::refused(sentence!(
            "wait until {service} has started or stopped",
            service = busy.name.bare()
        )));
    }
    let node = match target {
        DrillTarget::Service(service) => {
            status.service(service).ok_or_else(|| Failure::NoSuch { what: "service", name: service.to_string() })?;
            return Ok(Assumption::ServiceFails { service: service.clone() });
        }
        DrillTarget::Node(node) => node,
    };
    let own = status.node(node).ok_or_else(|| Failure::NoSuch { what: "node", name: node.to_string() })?;
    if own.member != Membership::Member {
        return Err(Failure::refused(sentence!("{node} is not a cluster member", node)));
    }
    if let Some(frozen) = status.services.iter().find(|one| one.frozen && one.running_on().contains(&node)) {
        return Err(Failure::refused(sentence!(
            "{service} is frozen on {node}; unfreeze it first",
            service = frozen.name.bare(),
            node
        )));
    }
    Ok(Assumption::NodeLost { node: node.clone() })
}

/// The services that the prediction stops or starts. A restart on the same node is a step, but no change.
fn affected(status: &ClusterStatus, prediction: &Prediction) -> Vec<DrillService> {
    let effect = |name: &ServiceName, owner: &NodeName| {
        let subject = Subject::Service(name.clone());
        let restarts = prediction.steps.iter().any(|it| it.kind == FactKind::ServiceStarted && it.subject == subject);
        match prediction.changes.iter().find(|change| change.service == *name).map(|change| &change.to) {
            Some((ServiceState::Started, Some(node))) => Some(DrillEffect::Starts { node: node.clone() }),
            Some(_) => Some(DrillEffect::StaysDown),
            None => restarts.then(|| DrillEffect::Starts { node: owner.clone() }),
        }
    };
    running(status).filter_map(|(one, owner)| Some(unobserved(one, owner, effect(&one.name, owner)?))).collect()
}

fn running(status: &ClusterStatus) -> impl Iterator<Item = (&ServiceStatus, &NodeName)> {
    let started = status.services.iter().filter(|service| service.state == ServiceState::Started);
    started.filter_map(|service| Some((service, service.owner.as_ref()?)))
}

/// The part of the forecast for a hanging node that a drill measures: from the decision until the node is fenced.
fn fencing_ms(conf: &Conf, node: &Node, status: &ClusterStatus) -> Option<i64> {
    let watchdog_wait_ms = status.node(&node.name)?.watchdog.as_ref().map(|watchdog| watchdog.wait_ms);
    let given = ForecastContext { remaining: conf.nodes.len() - 1, delay_ms: 0, watchdog_wait_ms };
    let estimate = FencingTimes::estimate(conf, node, NodeFailure::Hang, given)?;
    i64::try_from(estimate.fenced_ms - estimate.detected_ms).ok()
}

/// The first problem that forbids a drill on each of these nodes. A drill fences no other node than its own.
pub fn obstacle<'a>(problems: &'a [Problem], nodes: &[NodeName]) -> Option<&'a Problem> {
    let is_elsewhere = |problem: &Problem| {
        problem.kind == ProblemKind::FencingUntested && nodes.iter().any(|node| !problem.nodes.contains(node))
    };
    problems.iter().find(|problem| !problem.kind.is_forecast() && !is_elsewhere(problem))
}

/// The prediction for a drill that could start now. Changes nothing. An accepted risk is not a problem.
pub async fn predict(cluster: &dyn Cluster, target: &DrillTarget) -> Result<DrillReport> {
    let view = cluster.view().await;
    let node = match target {
        DrillTarget::Node(node) => Some(node.clone()),
        // The owner may have to be fenced if the service fails to stop.
        DrillTarget::Service(service) => view.live().and_then(|status| status.service(service)?.owner.clone()),
    };
    if let Some(problem) = obstacle(&view.problems, node.as_slice()) {
        return Err(unsolved(problem));
    }
    let status = view.require_live()?;
    let prediction = cluster.predict(&assumption(status, target)?).await?;
    if let Some(refusal) = prediction.refused {
        return Err(Failure::refused(refusal.text));
    }
    let mut estimated_ms = None;
    if let DrillTarget::Node(node) = target {
        if prediction.steps.iter().any(|step| step.kind == FactKind::QuorumLost) {
            return Err(Failure::refused(sentence!("the cluster would lose quorum without {node}", node)));
        }
        let conf = model(&cluster.conf().await?)?;
        let Some(configured) = conf.node(node).filter(|node| !node.methods.is_empty()) else {
            return Err(Failure::refused(match conf.needs_fencing() {
                true => sentence!("{name} has no fence method; add one first", name = node),
                false => sentence!(
                    "a drill cannot power off {node}, because it has no fence method; run a drill on a \
                         service instead, or cut the power yourself",
                    node
                ),
            }));
        };
        estimated_ms = fencing_ms(&conf, configured, status);
    }
    let last_event = cluster.last_event().await?;
    Ok(DrillReport {
        placement: running(status).map(|(one, owner)| (one.name.clone(), owner.clone())).collect(),
        services: affected(status, &prediction),
        last_event,
        estimated_ms,
        ..DrillReport::unpredicted(target.clone())
    })
}
