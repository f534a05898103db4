//! Starts a rolling maintenance, and says beforehand what would prevent it.

use management::health::Problem;
use model::ids::NodeName;
use model::sentence::Text;
use procedures::clusters::maintenance;
use procedures::runner::claims;

use crate::app::tasks::cluster::view;
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::tasks::{Task, TaskKind};
use crate::watcher::Snapshot;

pub use procedures::clusters::maintenance::Maintenance;

/// The most serious present failure. Risks, such as untested fencing, do not prevent a maintenance.
pub fn failure(snapshot: &Snapshot) -> Option<Problem> {
    view(snapshot).failure().cloned()
}

impl App {
    /// The maintenance of a cluster that is running, or has failed and waits for an administrator.
    pub async fn open_maintenance(&self, cluster: &Cluster) -> Result<Option<Task>, AppError> {
        let mut tasks = self.repo.open_tasks().await?.into_iter();
        Ok(tasks.find(|task| task.kind == TaskKind::Maintenance && task.cluster_id == Some(cluster.id)))
    }

    /// Why the cluster cannot do without this node now.
    pub async fn maintenance_obstacle(&self, cluster: &Cluster, node: &NodeName) -> Result<Option<Text>, AppError> {
        Ok(Box::pin(claims::obstacle(&self.reach(cluster), node)).await?)
    }

    /// Why the node cannot update its packages.
    pub async fn update_obstacle(&self, cluster: &Cluster, node: &NodeName) -> Option<Text> {
        maintenance::update_obstacle(&self.reach(cluster), node).await
    }

    /// Returns the task ID.
    pub async fn begin_maintenance(
        &self,
        who: &Principal,
        cluster: &Cluster,
        wish: &Maintenance,
    ) -> Result<String, AppError> {
        wish.check(&self.reach(cluster)).await?;
        let detail = match (wish.update, wish.reboot) {
            (true, true) => "Update packages and reboot",
            (true, false) => "Update packages",
            (false, _) => "Reboot",
        };
        let names = wish.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let start = Start::new(wish.clone(), "rolling-maintenance", &names, detail);
        self.refuse_duplicate(cluster, &start.plan).await?;
        self.admit(cluster, &start.plan).await?;
        self.start(who, cluster, start).await
    }
}
