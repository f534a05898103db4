//! The panel of the scheduled checks.

use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::health::checks::{ChecksPanel, Recipients};

use crate::http::layout::error::PageError;

pub(in crate::http) async fn checks_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
) -> Result<ChecksPanel, PageError> {
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let mut channels = app.repo.channels().await?;
    channels.retain(|channel| channel.covers(cluster.id));
    Ok(ChecksPanel::new(&cluster.name, who, &snapshot, &app.checks(cluster).await?, Recipients::new(&channels, who)))
}
