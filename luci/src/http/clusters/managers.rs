//! The managers that are paired with the nodes, and the form that revokes one.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::clusters::managers::ManagersPage;
use views::components::form_errors::FormErrors;

use crate::http::configuration::conf::frame;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, form_errors, render, render_refused};
use crate::http::session::PostedForm;

async fn page(app: &App, who: Principal, cluster: &Cluster) -> Result<ManagersPage, PageError> {
    let (shell, head) = frame(app, who, cluster, "nodes").await?;
    let pairings = app.managers(cluster).await?;
    Ok(ManagersPage {
        shell,
        head,
        action: at(cluster, "/managers"),
        pairings,
        revoked: None,
        errors: FormErrors::default(),
    })
}

pub(in crate::http) async fn list(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster).await?)
}

pub(in crate::http) async fn revoke(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let revoked = Box::pin(app.revoke_manager(&who, &cluster, fields.text("fingerprint"))).await;
    let page = page(&app, who, &cluster).await?;
    match revoked {
        Ok(revoked) => render(&ManagersPage { revoked: Some(revoked), ..page }),
        Err(error) => render_refused(&ManagersPage { errors: form_errors(error)?, ..page }),
    }
}
