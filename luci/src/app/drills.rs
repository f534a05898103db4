//! Drills: predicts the effect of a failure, decides whether it may be caused now, and starts and aborts the task that
//! causes it. Only an administrator's request starts a drill.

use std::collections::BTreeMap;

use management::api::ProblemCode;
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{ClusterStatus, FactKind, Membership, ServiceStatus, Subject};
use shared::text::ServiceState;
use shared::why::{Assumption, Prediction};

use super::maintenance::BEGINNING;
use super::tasks::{Input, Plan, input};
use super::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::drills::{Drill, DrillClients, DrillEffect, DrillReport, DrillResult, DrillService, DrillTarget};
use crate::repo::tasks::{Task, TaskKind, TaskState};
use crate::ricci_client::RicciError;

/// Whether the cluster is starting, stopping or moving the service.
pub fn is_changing(service: &ServiceStatus) -> bool {
    use ServiceState::{Migrating, Recoverable, Starting, Stopping};
    service.request.is_some() || matches!(service.state, Starting | Stopping | Recoverable | Migrating)
}

/// The name of the node or service, as people write it.
pub fn name_of(target: &DrillTarget) -> &str {
    match target {
        DrillTarget::Node(node) => node.as_str(),
        DrillTarget::Service(service) => service.bare(),
    }
}

/// A service before the failure.
pub fn unobserved(service: &ServiceStatus, before: &NodeName, predicted: DrillEffect) -> DrillService {
    DrillService {
        name: service.name.clone(),
        before: before.clone(),
        predicted,
        observed: None,
        started_ms: None,
        clients: if service.checks.is_empty() { DrillClients::NoCheck } else { DrillClients::NotMeasured },
    }
}

fn refuse(text: impl Into<Text>) -> AppError {
    AppError::Conflict(text.into())
}

/// The failure for the engine, if the target can fail now.
fn assumption(status: &ClusterStatus, target: &DrillTarget) -> Result<Assumption, AppError> {
    if let Some(busy) = status.services.iter().find(|service| is_changing(service)) {
        return Err(refuse(sentence!("wait until {service} has started or stopped", service = busy.name.bare())));
    }
    let node = match target {
        DrillTarget::Service(service) => {
            status.service(service).ok_or_else(|| AppError::NoSuch { what: "service", name: service.to_string() })?;
            return Ok(Assumption::ServiceFails { service: service.clone() });
        }
        DrillTarget::Node(node) => node,
    };
    let own = status.node(node).ok_or_else(|| AppError::NoSuch { what: "node", name: node.to_string() })?;
    if own.member != Membership::Member {
        return Err(refuse(sentence!("{node} is not a cluster member", node)));
    }
    if let Some(frozen) = status.services.iter().find(|one| one.frozen && one.running_on().contains(&node)) {
        return Err(refuse(sentence!(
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

impl App {
    /// Fails while the cluster has a problem or another task. An accepted risk is not a problem.
    pub async fn check_drill_allowed(&self, cluster: &Cluster) -> Result<(), AppError> {
        self.refuse_other_tasks(cluster).await?;
        match self.health(cluster).await?.problems.first() {
            Some(first) => Err(refuse(sentence!("solve this problem first: {problem}", problem = first.summary))),
            None => Ok(()),
        }
    }

    /// The prediction for a drill that could start now. Changes nothing.
    pub async fn plan_drill(&self, cluster: &Cluster, target: &DrillTarget) -> Result<DrillReport, AppError> {
        self.check_drill_allowed(cluster).await?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let status = snapshot.live().ok_or_else(|| refuse("no cluster member responded; try again"))?;
        let prediction = match self.predict(cluster, &assumption(status, target)?).await {
            // An older ricci does not know the failure of a service.
            Err(AppError::Ricci(RicciError::Problem { node, problem })) if problem.code == ProblemCode::BadRequest => {
                return Err(refuse(RicciError::Older { node, what: "run drills" }.text()));
            }
            told => told?.what,
        };
        if let Some(refusal) = prediction.refused {
            return Err(refuse(refusal.text));
        }
        if let DrillTarget::Node(node) = target {
            if prediction.steps.iter().any(|step| step.kind == FactKind::QuorumLost) {
                return Err(refuse(sentence!("the cluster would lose quorum without {node}", node)));
            }
            let conf = self.known_conf(cluster.id).await?;
            if conf.as_ref().and_then(|conf| conf.node(node)).is_none_or(|node| node.methods.is_empty()) {
                return Err(refuse(sentence!("{name} has no fence method; add one first", name = node)));
            }
        }
        let placement: BTreeMap<_, _> = running(status).map(|(one, owner)| (one.name.clone(), owner.clone())).collect();
        Ok(DrillReport {
            target: target.clone(),
            placement,
            services: affected(status, &prediction),
            last_event: self.repo.last_event(cluster.id).await?,
            detected_ms: None,
            error: None,
        })
    }

    /// Starts a drill; returns its ID.
    pub async fn begin_drill(&self, who: &Who, cluster: &Cluster, target: &DrillTarget) -> Result<String, AppError> {
        let report = self.plan_drill(cluster, target).await?;
        let _beginning = BEGINNING.lock().await;
        self.refuse_other_tasks(cluster).await?;
        self.audit(who, Some(&cluster.name), "start-drill", name_of(target), "", "begun").await?;
        let input = Input::Drill { report: Box::new(report) };
        let id = self.begin(who, Plan { kind: TaskKind::Drill, cluster: Some(cluster.id), input }, Vec::new()).await?;
        if let Some(task) = self.repo.task(&id).await? {
            self.drill_of(&task).await?;
        }
        Ok(id)
    }

    /// The drill of a task. It is created from the task, so that a crash cannot leave a drill without one.
    pub(crate) async fn drill_of(&self, task: &Task) -> Result<Drill, AppError> {
        if let (None, Input::Drill { report }, Some(cluster)) =
            (self.repo.drill(&task.id).await?, input(task)?, task.cluster_id)
        {
            let (id, user, result) = (task.id.clone(), task.user_name.clone(), DrillResult::Running);
            let drill =
                Drill { id, cluster, user, at: task.at, caused_at: None, ended_at: None, result, report: *report };
            self.repo.add_drill(&drill).await?;
        }
        self.repo.drill(&task.id).await?.ok_or_else(|| AppError::NoSuch { what: "drill", name: task.id.clone() })
    }

    /// A drill of this cluster.
    pub async fn drill(&self, cluster: &Cluster, id: &str) -> Result<Drill, AppError> {
        let drill = self.repo.drill(id).await?.filter(|drill| drill.cluster == cluster.id);
        drill.ok_or_else(|| AppError::NoSuch { what: "drill", name: id.to_owned() })
    }

    /// Ends a drill at once: luci causes no failure and moves no service any more. The cluster's recovery continues.
    pub async fn abort_drill(&self, who: &Who, cluster: &Cluster, id: &str) -> Result<(), AppError> {
        let drill = self.drill(cluster, id).await?;
        if !self.repo.end_drill(id, DrillResult::Aborted).await? {
            return Err(refuse("this drill has already ended"));
        }
        self.repo.set_task_state(id, TaskState::GivenUp).await?;
        self.touch(cluster.id);
        Ok(self.audit(who, Some(&cluster.name), "abort-drill", name_of(&drill.report.target), "", "done").await?)
    }
}
