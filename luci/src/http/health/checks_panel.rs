//! The panel of the scheduled checks.

use backend::app::{App, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use views::health::checks::ChecksPanel;

use crate::http::layout::error::PageError;

pub(in crate::http) async fn checks_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
) -> Result<ChecksPanel, PageError> {
    Ok(ChecksPanel::new(&cluster.name, who, &app.checks(cluster).await?, clock::now_ms()))
}
