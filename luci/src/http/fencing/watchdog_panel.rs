//! The panel of the watchdog.

use askama::Template as _;
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use views::fencing::watchdog::WatchdogPanel;

use crate::http::layout::error::PageError;
use crate::http::layout::page::{at, snapshot};

pub(in crate::http) async fn panel(app: &App, cluster: &Cluster) -> Result<WatchdogPanel, AppError> {
    let conf = app.known_conf(cluster.id).await?;
    let proofs = app.method_standings(cluster, None).await?;
    Ok(WatchdogPanel::new(at(cluster, ""), conf.as_deref(), snapshot(app, cluster).live(), &proofs))
}

/// The live part of the page.
pub(in crate::http) async fn drawn_panel(app: &App, cluster: &Cluster) -> Result<String, PageError> {
    Ok(panel(app, cluster).await?.render()?)
}
