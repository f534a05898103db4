//! The results of a cluster's checks, and the button that checks it now.

use axum::extract::State;

use super::pages::{Page, at, cluster_shell, go, render, snapshot};
use super::parts::checks::checks_panel;
use super::session::Posted;
use crate::app::{App, Who};
use crate::repo::clusters::Cluster;
use crate::views::checks::ChecksPage;
use crate::views::head::HeadPanel;

pub(super) async fn checks(State(app): State<App>, who: Who, cluster: Cluster) -> Page {
    render(&ChecksPage {
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        panel: checks_panel(&app, &who, &cluster).await?,
        shell: cluster_shell(&app, who, &cluster, "checks", "head,checks").await?,
    })
}

pub(super) async fn check(State(app): State<App>, cluster: Cluster, Posted { who, .. }: Posted) -> Page {
    app.request_checks(&who, &cluster).await?;
    go(&app, &who, &at(&cluster, "/checks"), "ok", "Checking the cluster. The results appear below").await
}
