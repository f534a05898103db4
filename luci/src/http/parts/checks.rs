//! The panel of the scheduled checks.

use crate::app::{App, Who};
use crate::clock;
use crate::http::error::PageError;
use crate::repo::clusters::Cluster;
use crate::views::checks::ChecksPanel;

pub(in crate::http) async fn checks_panel(app: &App, who: &Who, cluster: &Cluster) -> Result<ChecksPanel, PageError> {
    Ok(ChecksPanel::new(&cluster.name, who, &app.checks(cluster).await?, clock::now_ms()))
}
