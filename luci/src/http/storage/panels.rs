//! The panel of the storage.

use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::storage::pages::StoragePanel;

use crate::http::layout::error::PageError;
use crate::http::layout::page::known_conf;

/// The last reports of the nodes; never waits for a node.
pub(in crate::http) async fn storage_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
) -> Result<StoragePanel, PageError> {
    app.follow_storage(cluster).await?;
    let conf = known_conf(app, cluster).await?;
    Ok(StoragePanel::new(&cluster.name, who, &app.seen_storage(cluster).await?, conf.as_deref()))
}
