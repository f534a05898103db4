//! Caches each node's last storage report for the Storage page. The page shows cached data immediately and updates as
//! new reports arrive. Plans do not use the cache; they are checked against fresh reports.

use std::time::{Duration, Instant};

use management::setup::storage::NodeFacts;
use tokio::sync::mpsc;

use crate::app::memory::storage::CachedStorage;
use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;

/// How long a page waits for nodes.
const PAGE_WAIT: Duration = Duration::from_secs(1);
/// An open page queries a node again when its report reaches this age.
const REPORT_AGE_MAX: Duration = Duration::from_secs(4);
/// An open page mentions a query that takes longer than this.
const SLOW: Duration = Duration::from_secs(10);

/// A node on the page.
#[derive(Debug, Clone)]
pub struct StorageNode {
    pub facts: NodeFacts,
    /// The node has not responded to the latest query yet.
    pub is_awaited: bool,
}

impl App {
    /// Queries all nodes and waits briefly for their reports. Late reports update open pages.
    pub async fn refresh_storage(&self, cluster: &Cluster) -> Result<(), AppError> {
        let mut all_done = self.query_storage(cluster, Duration::ZERO, Duration::ZERO).await?;
        let _ = tokio::time::timeout(PAGE_WAIT, all_done.recv()).await;
        Ok(())
    }

    /// Keeps the reports of an open page current, without waiting for them.
    pub async fn follow_storage(&self, cluster: &Cluster) -> Result<(), AppError> {
        self.query_storage(cluster, REPORT_AGE_MAX, SLOW).await.map(drop)
    }

    /// Queries the nodes whose report is at least `age` old. The channel closes when all have responded.
    async fn query_storage(
        &self,
        cluster: &Cluster,
        age: Duration,
        slow: Duration,
    ) -> Result<mpsc::Receiver<()>, AppError> {
        let (done, all_done) = mpsc::channel(1);
        for node in self.repo.nodes_of(cluster.id).await? {
            if !self.known_storage.change(node.id, |known| known.begin_query(age, slow)) {
                continue;
            }
            let app = self.clone();
            let done = done.clone();
            let id = node.id;
            let cluster = cluster.id;
            self.background.spawn("storage", async move {
                let facts = app.storage_of(node).await;
                let known =
                    CachedStorage { storage: Some(facts.storage), reported: Some(Instant::now()), overdue: None };
                app.known_storage.change(id, |present| *present = known);
                if done.is_closed() {
                    app.watchers.touch(Some(cluster));
                }
            });
        }
        Ok(all_done)
    }

    /// Returns the cached reports without querying any node.
    pub async fn seen_storage(&self, cluster: &Cluster) -> Result<Vec<StorageNode>, AppError> {
        let seen = self.repo.nodes_of(cluster.id).await?.into_iter().map(|node| {
            let known = self.known_storage.change(node.id, |known| known.clone());
            let storage = known.storage.unwrap_or_else(|| Err("no response yet".into()));
            let is_awaited = known.overdue.is_some_and(|at| at <= Instant::now());
            StorageNode { facts: NodeFacts { name: node.name, storage }, is_awaited }
        });
        Ok(seen.collect())
    }
}
