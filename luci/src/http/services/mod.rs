//! Pages for service groups, with their databases, backups, applications and templates. This file has the list, and a
//! single service.

pub(super) mod applications;
pub(super) mod backups;
mod builder;
pub(super) mod client_checks;
mod copies;
pub(super) mod databases;
pub(super) mod form;
pub(super) mod naming;
pub(super) mod panels;
pub(super) mod request_verbs;
pub(super) mod requests;
pub(super) mod tags;
pub(super) mod templates;
mod templates_panel;

use axum::extract::{Path, Query, State};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::components::form_errors::FormErrors;
use views::lists::services::{ServicesPage, all_tags};

use self::panels::service_page;
use super::layout::page::{Page, render, snapshot};
use super::lists::panels::{Filter, framed, sources};

pub(super) async fn services(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(filter): Query<Filter>,
) -> Page {
    let snapshot = snapshot(&app, &cluster);
    let tags = all_tags(&sources(&app, &who, &cluster, &snapshot).await?);
    let nodes = snapshot.live().iter().flat_map(|status| &status.nodes).map(|node| node.name.clone()).collect();
    let panels = format!("&tag={}", backend::url::encode(&filter.tag));
    let (shell, head, list) = framed(&app, who, &cluster, ("services", &panels), &filter).await?;
    render(&ServicesPage { shell, head, list, tags, nodes })
}

pub(super) async fn service(
    State(app): State<App>,
    who: Principal,
    Path((cluster, service)): Path<(String, String)>,
) -> Page {
    render(&service_page(&app, who, &cluster, &service, FormErrors::default()).await?)
}
