//! The panel of a drill.

use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use views::health::drills::DrillPanel;

use crate::http::layout::page::at;

/// Number of incidents that are searched for that of the drill.
const INCIDENTS: i64 = 400;

pub(in crate::http) async fn drill_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    id: &str,
) -> Result<DrillPanel, AppError> {
    let drill = app.drill(cluster, id).await?;
    let is_of_ccs = app.repo.task(id).await?.is_some_and(|task| task.is_of_ccs());
    let csrf = (who.may(Role::Administrator) && !is_of_ccs).then(|| who.csrf());
    let incidents = app.incidents_since(cluster, drill.at, INCIDENTS).await?;
    Ok(DrillPanel::new(at(cluster, ""), &drill, &app.repo.steps(id).await?, csrf).with_incident(&drill, &incidents))
}
