//! Destroys a cluster: a task stops it on all nodes and deletes its configuration and key there. Data on disks stays.

use model::sentence;

use crate::app::tasks::inputs::Input;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

impl App {
    /// Starts the task; returns its ID. `confirmed` is the name that the user has typed.
    pub async fn destroy_cluster(
        &self,
        who: &Principal,
        cluster: &Cluster,
        confirmed: &str,
    ) -> Result<String, AppError> {
        let name = &cluster.name;
        if confirmed != name {
            return Err(AppError::field("name", sentence!("type the name {name} to confirm", name)));
        }
        // A node that keeps the configuration and the key would start the services again.
        let nodes = self.repo.machines_of(cluster.id).await?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        for node in &nodes {
            if node.paired_at.is_none()
                || snapshot.nodes.get(&node.name).is_some_and(|seen| seen.silent_since.is_some())
            {
                let text = sentence!(
                    "luci cannot reach {node}; first start the node, pair it with luci, or delete it from the \
                         cluster",
                    node = node.name
                );
                return Err(AppError::Conflict(text.into()));
            }
        }
        let nodes = nodes.into_iter().map(|node| (node.id, node.name)).collect();
        let input = Input::DestroyCluster { name: name.clone(), nodes };
        let must_wait_in_line = self.admit(cluster, &input.clone().plan(&[])).await?;
        if must_wait_in_line {
            return Err(AppError::Conflict(
                "another task is still unfinished on this cluster; see the Tasks page".into(),
            ));
        }
        self.audit(who, Some(name), "destroy-cluster", name, "", "begun").await?;
        self.begin(who, Some(cluster.id), input, Vec::new()).await
    }
}
