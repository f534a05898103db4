//! The diagnosis of a cluster, made anew for each request.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::health::diagnosis::DiagnosisPage;
use views::layout::header::HeadPanel;

use crate::http::layout::page::{Page, cluster_shell, render, snapshot};

pub(in crate::http) async fn diagnosis(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&DiagnosisPage {
        diagnosis: app.diagnose(&cluster, None).await?,
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        shell: cluster_shell(&app, who, &cluster, "overview", "head").await?,
    })
}
