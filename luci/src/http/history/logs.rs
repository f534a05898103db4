//! The logs of a cluster, and its support bundle.

use axum::extract::{Query, State};
use backend::app::history::logs::LogChoice;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use views::components::form_errors::FormErrors;
use views::history::logs::{BundlePage, LogsPage, parameters};
use views::layout::header::HeadPanel;

use super::logs_panel::{logs_panel, saved};
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, cluster_shell, form_errors, known_conf, render, render_refused, snapshot};
use crate::http::session::PostedForm;

pub(in crate::http) async fn logs(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(choice): Query<LogChoice>,
) -> Page {
    let (logs, errors) = match logs_panel(&app, &cluster, &choice).await {
        Ok(panel) => (Some(panel), FormErrors::default()),
        Err(error) => (None, form_errors(error)?),
    };
    let snapshot = snapshot(&app, &cluster);
    let is_live = logs.is_some() && choice.is_open();
    let panels = if is_live { format!("head,logs{}", parameters(&choice)) } else { "head".to_owned() };
    let page = LogsPage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        services: LogsPage::services_of(known_conf(&app, &cluster).await?.as_deref(), &choice.service),
        nodes: snapshot.nodes.keys().map(|name| (name.to_string(), name.as_str() == choice.node.trim())).collect(),
        shell: cluster_shell(&app, who, &cluster, "logs", &panels).await?,
        choice,
        errors,
        logs,
    };
    if page.logs.is_some() { render(&page) } else { render_refused(&page) }
}

async fn bundle_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    (since, until): (&str, &str),
    errors: FormErrors,
) -> Result<BundlePage, PageError> {
    let snapshot = snapshot(app, cluster);
    let silent = snapshot.nodes.iter().filter(|(_, seen)| seen.silent_since.is_some() || !seen.paired);
    Ok(BundlePage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        since: since.to_owned(),
        until: until.to_owned(),
        silent: silent.map(|(name, _)| name.to_string()).collect(),
        errors,
        shell: cluster_shell(app, who, cluster, "logs", "head").await?,
    })
}

pub(in crate::http) async fn bundle_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(choice): Query<LogChoice>,
) -> Page {
    render(&bundle_page(&app, who, &cluster, (&choice.since, &choice.until), FormErrors::default()).await?)
}

pub(in crate::http) async fn bundle(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let since = fields.text("since");
    let until = fields.text("until");
    match app.support_bundle(&who, &cluster, since, until).await {
        Ok(archive) => Ok(saved(archive)),
        Err(error) => render_refused(&bundle_page(&app, who, &cluster, (since, until), form_errors(error)?).await?),
    }
}
