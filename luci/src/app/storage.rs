//! Collects the storage of a cluster from its nodes, and starts plans that pass their checks (`management::storage`).
//! `tasks` runs them. Passwords for iSCSI targets stay in memory and on the nodes.

use futures_util::future::join_all;
use management::checks::Severity;
use management::storage::{
    Finding, Inspect, Inspected, NodeFacts, Plan, check, check_edits, check_inspections, stages,
};
use shared::conf::model::Conf;
use shared::sentence;

use super::tasks::{Input, PairSecret, Plan as TaskPlan};
use super::{App, AppError, Who};
use crate::clock::now_ms;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::TaskKind;
use crate::ricci_client::RicciError;

/// The result of submitting a plan.
#[derive(Debug)]
pub enum Begun {
    /// The ID of the task, and the warnings despite which it began.
    Task(String, Vec<Finding>),
    /// The checks that failed.
    Refused(Vec<Finding>),
    /// The plan has only warnings, and begins if they are accepted.
    Warned(Vec<Finding>),
}

/// What warnings of the checks do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Warnings {
    Ask,
    Accept,
}

fn has_errors(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

fn password_needed(user: &str) -> Finding {
    Finding {
        node: None,
        severity: Severity::Error,
        text: sentence!("The password of the CHAP user {user} is missing", user).into(),
        remedy: sentence!("Enter the password, or leave the user empty if the target requires none.").into(),
    }
}

impl App {
    /// The storage of every node, as the nodes report it now.
    pub async fn storage(&self, cluster: &Cluster) -> Result<Vec<NodeFacts>, AppError> {
        Ok(join_all(self.repo.nodes_of(cluster.id).await?.into_iter().map(|node| self.storage_of(node))).await)
    }

    pub(super) async fn storage_of(&self, node: Node) -> NodeFacts {
        let storage = async { self.clients.paired(&node)?.storage().await }.await;
        NodeFacts { storage: storage.map_err(|error: RicciError| error.to_string()), name: node.name }
    }

    /// The targets of an iSCSI portal, from the first node that responds.
    pub async fn storage_targets(&self, cluster: &Cluster, portal: &str) -> Result<Vec<String>, AppError> {
        let mut last = AppError::Unreachable(
            sentence!("no node of {cluster} is paired with luci; pair one first", cluster = cluster.name).into(),
        );
        for ricci in self.members(cluster.id).await? {
            match ricci.storage_targets(portal).await {
                Ok(targets) => return Ok(targets),
                Err(error) if error.is_about_the_node() => last = error.into(),
                Err(error) => return Err(error.into()),
            }
        }
        Err(last)
    }

    async fn inspect_storage(&self, nodes: &[Node], plan: &Plan, conf: &Conf) -> Vec<Inspected> {
        let asked = nodes.iter().filter_map(|node| Some((node, Inspect::of(plan, &node.name, conf)?)));
        join_all(asked.map(|(node, subjects)| self.inspect_node(node, subjects))).await
    }

    async fn inspect_node(&self, node: &Node, subjects: Inspect) -> Inspected {
        let result = async { self.clients.paired(node)?.inspect_storage(&subjects).await }.await;
        let result = result.map_err(|error: RicciError| error.to_string());
        Inspected { node: node.name.clone(), subjects, result, received_ms: now_ms().unsigned_abs() }
    }

    /// Checks a plan on all nodes and starts it.
    pub async fn begin_storage(
        &self,
        who: &Who,
        cluster: &Cluster,
        plan: Plan,
        password: Option<String>,
        warnings: Warnings,
    ) -> Result<Begun, AppError> {
        if let (Plan::LogIn { user: Some(user), .. }, None) = (&plan, &password) {
            return Ok(Begun::Refused(vec![password_needed(user)]));
        }
        let facts = self.storage(cluster).await?;
        let current = self.current_conf(cluster).await?.loaded;
        let conf = current
            .conf
            .as_ref()
            .ok_or_else(|| AppError::Conflict("correct the errors in cluster.conf first".into()))?;
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let mut findings = check(&plan, &facts, conf);
        if !has_errors(&findings) {
            findings.extend(check_edits(&plan, &current, &facts));
        }
        if !has_errors(&findings) {
            findings.extend(check_inspections(&plan, &self.inspect_storage(&nodes, &plan, conf).await));
        }
        if has_errors(&findings) {
            return Ok(Begun::Refused(findings));
        }
        if !findings.is_empty() && warnings == Warnings::Ask {
            return Ok(Begun::Warned(findings));
        }
        let row = |name| nodes.iter().find(|node| node.name == name).map(|node| node.id);
        let stages = stages(&plan, &facts).into_iter();
        let stages =
            stages.map(|stage| stage.into_iter().filter_map(|(name, step)| Some((row(name)?, step))).collect());
        let secrets = nodes.iter().map(|node| (node.id, password.clone().map(PairSecret::Password))).collect();
        let told = serde_json::to_string(&plan).unwrap_or_default();
        self.audit(who, Some(&cluster.name), "change-storage", &cluster.name, &told, "accepted").await?;
        let input = Input::Storage { plan, stages: stages.collect() };
        let task = TaskPlan { kind: TaskKind::Storage, cluster: Some(cluster.id), input };
        self.begin(who, task, secrets).await.map(|task| Begun::Task(task, findings))
    }
}
