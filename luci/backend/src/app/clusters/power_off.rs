//! Powers a whole cluster off. Each node carries that out by itself, so it needs no task, and luci may run on a node.

use futures_util::future::join_all;
use management::health::power_off::review;
use management::wire::api::NodeReport;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use crate::app::nodes::actions::{ORDER_WAIT, accepted_in_time};
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;

/// What a power-off would do now.
#[derive(Debug)]
pub struct PowerOffReview {
    /// The nodes that respond.
    pub nodes: Vec<Node>,
    pub warnings: Vec<Text>,
}

impl App {
    /// Queries the nodes. Fails if the cluster cannot be powered off now.
    pub async fn review_power_off(&self, cluster: &Cluster) -> Result<PowerOffReview, AppError> {
        let all = self.repo.nodes_of(cluster.id).await?;
        let reports = join_all(all.iter().map(|node| self.fresh_report(node))).await;
        let reported = Vec::from_iter(all.iter().zip(&reports).map(|(node, report)| (&node.name, report.as_ref())));
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let warnings = review(snapshot.live(), &reported).map_err(|why| AppError::Conflict(why.into()))?;
        let nodes: Vec<Node> = all.into_iter().zip(reports).filter_map(|(node, it)| it.map(|_| node)).collect();
        for checked in join_all(nodes.iter().map(|node| self.check_no_task_needs(node))).await {
            checked?;
        }
        Ok(PowerOffReview { nodes, warnings: warnings.into_iter().map(Text::from).collect() })
    }

    /// Returns for each node that responds whether it has accepted.
    pub async fn power_off_cluster(
        &self,
        who: &Principal,
        cluster: &Cluster,
    ) -> Result<Vec<(NodeName, Result<(), Text>)>, AppError> {
        let PowerOffReview { nodes, .. } = Box::pin(self.review_power_off(cluster)).await?;
        self.audit(who, Some(&cluster.name), "power-off", &cluster.name, "", "requested").await?;
        let results = join_all(nodes.iter().map(|node| self.send_power_off(node))).await;
        self.watchers.nudge(cluster.id);
        let mut outcomes = Vec::new();
        for (node, result) in nodes.into_iter().zip(results) {
            let result = result.map_err(|error| error.text());
            if let Err(error) = &result {
                let outcome = sentence!("failed: {error}", error);
                self.audit(who, Some(&cluster.name), "power-off", node.name.as_str(), "", outcome).await?;
            }
            outcomes.push((node.name, result));
        }
        Ok(outcomes)
    }

    async fn fresh_report(&self, node: &Node) -> Option<NodeReport> {
        let ricci = self.clients.paired(node).ok()?;
        tokio::time::timeout(ORDER_WAIT, ricci.call(calls::NODE, &())).await.ok()?.ok()
    }

    async fn send_power_off(&self, node: &Node) -> Result<(), AppError> {
        let ricci = self.clients.paired(node)?;
        accepted_in_time(node.name.as_str(), ricci.call(calls::POWER_OFF, &())).await
    }
}
