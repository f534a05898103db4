//! The panel of the weak points.

use crate::app::{App, AppError};
use crate::http::pages::at;
use crate::repo::clusters::Cluster;
use crate::views::survival::{SurvivalPanel, Verdict};
use crate::watcher::Snapshot;

/// Never waits for a node. During an outage, the overview has more urgent things to show.
pub(in crate::http) async fn survival_panel(
    app: &App,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<SurvivalPanel, AppError> {
    let working = snapshot.live().filter(|status| status.quorum.quorate && status.waits_for_fencing_of.is_empty());
    let working = working.filter(|status| !status.services.is_empty());
    let verdict = working.map(|status| Verdict::of_cached(app.cached_survival(cluster, status)));
    Ok(SurvivalPanel::new(at(cluster, ""), verdict, app.repo.last_drill(cluster.id).await?))
}
