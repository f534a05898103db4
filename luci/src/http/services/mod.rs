//! Service groups: the list, and a single service.

pub(super) mod applications;
pub(super) mod backups;
pub(super) mod client_checks;
mod copies;
pub(super) mod databases;
pub(super) mod form;
pub(super) mod naming;
pub(super) mod requests;
pub(super) mod tags;
pub(super) mod templates;

use axum::extract::{Path, Query, State};
use backend::app::{App, Who};
use backend::repo::clusters::Cluster;
use views::form_errors::FormErrors;
use views::head::HeadPanel;
use views::services::ServicesPage;

use super::pages::{Page, cluster_shell, render, snapshot};
use super::parts::services::{Tagged, service_page, services_panel};

pub(super) async fn services(
    State(app): State<App>,
    who: Who,
    cluster: Cluster,
    Query(Tagged { tag }): Query<Tagged>,
) -> Page {
    let panels = format!("head,services&tag={}", backend::url::encode(&tag));
    let snapshot = snapshot(&app, &cluster);
    render(&ServicesPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        services: services_panel(&app, &who, &cluster, &snapshot, &tag).await?,
        nodes: snapshot.live().iter().flat_map(|status| &status.nodes).map(|node| node.name.clone()).collect(),
        shell: cluster_shell(&app, who, &cluster, "services", &panels).await?,
    })
}

pub(super) async fn service(
    State(app): State<App>,
    who: Who,
    Path((cluster, service)): Path<(String, String)>,
) -> Page {
    render(&service_page(&app, who, &cluster, &service, FormErrors::default()).await?)
}
