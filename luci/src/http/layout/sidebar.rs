//! Menu data shared by all open pages, read once per change instead of once per page: clusters with their states, and
//! open tasks. Each user sees only the permitted part.

use std::sync::Arc;

use backend::app::{App, Principal};
use backend::ids::ClusterId;
use backend::repo::RepoError;
use backend::repo::accounts::users::Role;
use tokio::sync::Mutex;
use views::layout::sidebar::{NavCluster, SidePanel};

/// The complete menu.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::http) struct MenuData {
    clusters: Vec<(ClusterId, NavCluster)>,
    /// The cluster of each open task, if any.
    tasks: Vec<Option<ClusterId>>,
}

impl MenuData {
    /// Reads the current data.
    pub(in crate::http) async fn read(app: &App) -> Result<Self, RepoError> {
        let clusters = app.repo.clusters().await?.into_iter();
        let clusters = clusters
            .map(|cluster| (cluster.id, NavCluster::new(cluster.name, app.watchers.snapshot(cluster.id).as_ref())));
        let tasks = app.repo.open_tasks().await?;
        Ok(Self { clusters: clusters.collect(), tasks: tasks.into_iter().map(|task| task.cluster_id).collect() })
    }

    /// The menu for this user.
    pub(in crate::http) fn panel(&self, who: &Principal, tab: &str, here: Option<&str>) -> SidePanel {
        let seen = self.clusters.iter().filter(|(id, _)| who.access.on(*id).is_some());
        let tasks = self.tasks.iter().filter(|cluster| who.access.on_cluster_or_luci(**cluster).is_some());
        // A task can outlive its cluster.
        let here = here.filter(|here| self.clusters.iter().any(|(_, cluster)| cluster.name == *here));
        SidePanel {
            clusters: seen.map(|(_, cluster)| cluster.clone()).collect(),
            here: here.map(str::to_owned),
            tab: tab.to_owned(),
            open_tasks: tasks.count(),
            manages: who.access.everywhere() == Some(Role::Administrator),
            reads_logs: self
                .clusters
                .iter()
                .any(|(id, cluster)| here == Some(cluster.name.as_str()) && who.access.on(*id) >= Some(Role::Operator)),
            closed: false,
        }
    }
}

/// Change number and menu.
type CachedMenu = (u64, Arc<MenuData>);

/// The latest complete menu.
#[derive(Debug, Clone, Default)]
pub(in crate::http) struct MenuCache(Arc<Mutex<Option<CachedMenu>>>);

impl MenuCache {
    /// Returns the menu for at least this change number. An unchanged menu keeps its identity.
    pub(in crate::http) async fn after(&self, app: &App, change: u64) -> Result<Arc<MenuData>, RepoError> {
        // The lock is held while reading, so that other pages wait instead of reading the same data.
        let mut known = self.0.lock().await;
        if let Some((of, side)) = &*known
            && *of >= change
        {
            return Ok(Arc::clone(side));
        }
        let read = MenuData::read(app).await?;
        let side = match known.take() {
            Some((_, before)) if *before == read => before,
            _ => Arc::new(read),
        };
        *known = Some((change, Arc::clone(&side)));
        Ok(side)
    }
}
