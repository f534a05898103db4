//! Collects the storage of a cluster from its nodes, and starts plans that pass their checks (`management::setup::storage`).
//! `tasks::lifecycle` runs them. Passwords for iSCSI targets stay in memory and on the nodes.

use futures_util::future::join_all;
use management::health::checks::Severity;
use management::setup::review::Finding;
use management::setup::storage::{NodeFacts, Plan};
use model::sentence;
use procedures::storage::Storage;

use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::ricci_client::RicciError;

/// How long a page waits for the disks of a node; a slow disk delays the tools that list them.
const LISTING_S: u64 = 20;

/// The result of submitting a plan.
#[derive(Debug)]
pub enum PlanOutcome {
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
    /// The others do not keep the plan from beginning.
    AskAboutLosses,
    Accept,
}

fn password_needed(user: &str) -> Finding {
    Finding {
        node: None,
        severity: Severity::Error,
        text: sentence!("The password of the CHAP user {user} is missing", user).into(),
        remedy: sentence!(
            "Enter the CHAP password. If the iSCSI target does not require authentication, leave the CHAP user \
             empty instead."
        )
        .into(),
        loss: None,
    }
}

impl App {
    /// The storage of every node, as the nodes report it now.
    pub async fn storage(&self, cluster: &Cluster) -> Result<Vec<NodeFacts>, AppError> {
        Ok(join_all(self.repo.nodes_of(cluster.id).await?.into_iter().map(|node| self.storage_of(node))).await)
    }

    pub(super) async fn storage_of(&self, node: Node) -> NodeFacts {
        let storage =
            async { self.clients.paired(&node)?.call(calls::STORAGE.client_timeout_s(LISTING_S), &()).await }.await;
        NodeFacts { storage: storage.map_err(|error: RicciError| error.to_string()), name: node.name }
    }

    /// The targets of an iSCSI portal, from the first node that responds.
    pub async fn storage_targets(&self, cluster: &Cluster, portal: &str) -> Result<Vec<String>, AppError> {
        let mut last = AppError::Unreachable(
            sentence!("no node of {cluster} is paired with luci; pair one first", cluster = cluster.name).into(),
        );
        for ricci in self.members(cluster.id).await? {
            match ricci.call(calls::STORAGE_TARGETS.with("portal", portal), &()).await {
                Ok(targets) => return Ok(targets),
                Err(error) if error.is_about_the_node() => last = error.into(),
                Err(error) => return Err(error.into()),
            }
        }
        Err(last)
    }

    /// Checks a plan on all nodes and starts it.
    pub async fn begin_storage(
        &self,
        who: &Principal,
        cluster: &Cluster,
        plan: Plan,
        password: Option<String>,
        warnings: Warnings,
    ) -> Result<PlanOutcome, AppError> {
        if let (Plan::LogIn { user: Some(user), .. }, None) = (&plan, &password) {
            return Ok(PlanOutcome::Refused(vec![password_needed(user)]));
        }
        let (findings, storage) = Box::pin(Storage::plan(&self.reach(cluster), &plan)).await?;
        let Some(storage) = storage else { return Ok(PlanOutcome::Refused(findings)) };
        let needs_consent = match warnings {
            Warnings::Ask => !findings.is_empty(),
            Warnings::AskAboutLosses => management::setup::review::has_losses(&findings),
            Warnings::Accept => false,
        };
        if needs_consent {
            return Ok(PlanOutcome::Warned(findings));
        }
        let told = serde_json::to_string(&plan).unwrap_or_default();
        let start = Start { secret: password, ..Start::new(storage, "change-storage", &cluster.name, told) };
        self.start(who, cluster, start).await.map(|task| PlanOutcome::Task(task, findings))
    }
}
