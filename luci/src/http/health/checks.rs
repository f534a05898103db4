//! The results of a cluster's checks, and the button that checks it now.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::health::checks::ChecksPage;
use views::health::readiness::VerdictPanel;
use views::layout::header::HeadPanel;

use super::checks_panel::checks_panel;
use crate::http::layout::page::{Page, at, cluster_shell, go, render, snapshot};
use crate::http::session::PostedForm;

pub(in crate::http) async fn checks(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    app.refresh_health(&cluster).await?;
    app.start_missing_checks(&cluster).await?;
    render(&ChecksPage {
        verdict: VerdictPanel::new(&snapshot(&app, &cluster)),
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        panel: checks_panel(&app, &who, &cluster).await?,
        shell: cluster_shell(&app, who, &cluster, "checks", "head,verdict,checks").await?,
    })
}

pub(in crate::http) async fn check(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.check_now(&who, &cluster).await?;
    go(&app, &who, &at(&cluster, "/checks"), "ok", "Checking the cluster. The results appear below").await
}

pub(in crate::http) async fn check_again(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let text = match app.repeat_checks(&who, &cluster).await? {
        true => "The nodes have repeated their checks. This page shows the results",
        false => "The nodes are repeating their checks. The results will appear on this page",
    };
    let page = if fields.text("from") == "checks" { "/checks" } else { "" };
    go(&app, &who, &at(&cluster, page), "ok", text).await
}
