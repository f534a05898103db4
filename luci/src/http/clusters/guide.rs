//! The setup guide, from a new cluster to a fenced cluster with a running service.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::clusters::guide::GuidePage;
use views::layout::header::HeadPanel;

use super::guide_panel::guide_of;
use crate::http::layout::page::{Page, cluster_shell, render, snapshot};

pub(in crate::http) async fn guide(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&GuidePage {
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        guide: guide_of(&app, &cluster).await?,
        shell: cluster_shell(&app, who, &cluster, "overview", "head").await?,
        cluster: cluster.name,
    })
}
