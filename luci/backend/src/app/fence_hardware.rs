//! What the nodes have that can fence them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use management::setup::guests::{GuestList, GuestQuery};
use management::wire::api::FenceHardware;
use shared::ids::NodeName;

use super::{App, AppError};
use crate::repo::clusters::Cluster;

/// The form must also open while a node or its board does not respond.
const WAIT: Duration = Duration::from_secs(4);

impl App {
    /// The guests of a hypervisor, from the first node that can query it.
    pub async fn guests(&self, cluster: &Cluster, query: &GuestQuery) -> Result<GuestList, AppError> {
        let mut said = String::new();
        for node in self.repo.nodes_of(cluster.id).await? {
            let Ok(ricci) = self.clients.paired(&node) else { continue };
            match ricci.call(calls::FENCE_GUESTS, query).await {
                Ok(list) => return Ok(list),
                Err(error) => said = error.to_string(),
            }
        }
        let problem = shared::sentence!("{agent} cannot list the guests: {said}", agent = query.agent, said);
        Ok(GuestList { guests: Vec::new(), problem: Some(problem) })
    }

    /// Leaves out the nodes that do not respond or run an earlier release.
    pub async fn fence_hardware(&self, cluster: &Cluster) -> Result<BTreeMap<NodeName, FenceHardware>, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let answers = nodes.iter().map(|node| async move {
            let ricci = self.clients.paired(node).ok()?;
            let hardware = tokio::time::timeout(WAIT, ricci.call(calls::FENCE_HARDWARE, &())).await.ok()?.ok()?;
            Some((node.name.clone(), hardware))
        });
        Ok(join_all(answers).await.into_iter().flatten().collect())
    }
}
