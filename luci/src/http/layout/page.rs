//! Helpers for page handlers: the page frame, redirects with a message, and the rendered page as a response.

use std::sync::Arc;

use askama::Template;
use axum::http::header;
use axum::response::{Html, IntoResponse, Redirect, Response};
use backend::app::services::requests;
use backend::app::{App, AppError, Principal, errors_of};
use backend::repo::clusters::Cluster;
use backend::repo::requests::{RequestState, StoredRequest};
use backend::url::{encode, part};
use backend::watcher::Snapshot;
use model::conf::types::Conf;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::Command;
use views::components::form_errors::{FormErrors, explain};
use views::components::named::bare;
use views::configuration::drafts::DraftLine;
use views::{Flash, Shell};

use super::error::PageError;
use super::sidebar::MenuData;
use crate::http::manual::topics;

/// Return type of page handlers.
pub(in crate::http) type Page = Result<Response, PageError>;

/// The rendered page as a response.
pub(in crate::http) fn render(page: &impl Template) -> Page {
    Ok(Html(page.render()?).into_response())
}

/// A form with its errors, with the matching status code.
pub(in crate::http) fn render_refused(page: &impl Template) -> Page {
    Ok((axum::http::StatusCode::UNPROCESSABLE_ENTITY, Html(page.render()?)).into_response())
}

async fn frame(
    app: &App,
    who: Principal,
    title: impl Into<Text>,
    tab: &'static str,
    here: Option<&str>,
    mut live: String,
) -> Result<Shell, PageError> {
    let side = MenuData::read(app).await?.panel(&who, tab, here);
    let flash = match who.session() {
        Some(session) => app.repo.take_flash(session).await?,
        None => None,
    };
    let mut flash: Option<Flash> = flash.and_then(|text| serde_json::from_str(&text).ok());
    // The request may have ended since the message was stored.
    if let Some(id) = flash.as_ref().and_then(|flash| flash.request.clone()) {
        flash = app.repo.request(&id).await?.as_ref().map(request_flash).or(flash);
        // At the beginning, because pages append to the list of panels at the end.
        live = live.replacen('?', &format!("?request={}&", part(id.as_str())), 1);
    }
    let help = topics::of_current_page();
    Ok(Shell { title: title.into(), side, tab, object: None, flash, draft: None, live: Some(live), help, who })
}

/// The frame of a page; its menu updates live.
pub(in crate::http) async fn shell(
    app: &App,
    who: Principal,
    title: impl Into<Text>,
    tab: &'static str,
) -> Result<Shell, PageError> {
    frame(app, who, title, tab, None, format!("/events-stream?tab={tab}")).await
}

/// The frame of a cluster page; its parts update live.
pub(in crate::http) async fn cluster_shell(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    tab: &'static str,
    panels: &str,
) -> Result<Shell, PageError> {
    let live = format!("/clusters/{}/events-stream?tab={tab}&panels={panels}", encode(&cluster.name));
    Ok(Shell {
        draft: draft(app, &who, cluster).await?,
        ..frame(app, who, &cluster.name, tab, Some(&cluster.name), live).await?
    })
}

async fn draft(app: &App, who: &Principal, cluster: &Cluster) -> Result<Option<DraftLine>, PageError> {
    let draft = app.repo.draft(cluster.id, who.id).await?;
    Ok(draft.map(|draft| DraftLine { base: draft.base.to_string(), steps: draft.steps.len() }))
}

/// The frame of a form or a confirmation about a part of a cluster: the cluster's menu stays.
pub(in crate::http) async fn form_shell(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    title: impl Into<Text>,
    tab: &'static str,
) -> Result<Shell, PageError> {
    let live = format!("/clusters/{}/events-stream?tab={tab}", encode(&cluster.name));
    Ok(Shell {
        draft: draft(app, &who, cluster).await?,
        ..frame(app, who, title, tab, Some(&cluster.name), live).await?
    })
}

/// The known state of the cluster; empty if luci does not watch it.
pub(in crate::http) fn snapshot(app: &App, cluster: &Cluster) -> Snapshot {
    app.watchers.snapshot_or_unknown(cluster)
}

/// The latest stored configuration, without querying a node.
pub(in crate::http) async fn known_conf(app: &App, cluster: &Cluster) -> Result<Option<Arc<Conf>>, PageError> {
    Ok(app.known_conf(cluster.id).await?)
}

/// Redirects to a page and shows a message there.
pub(in crate::http) async fn go(app: &App, who: &Principal, to: &str, kind: &str, text: impl Into<Text>) -> Page {
    show(app, who, to, Flash { kind: kind.to_owned(), text: text.into(), request: None }).await
}

/// Redirects to a page whose message follows a request to its end.
pub(in crate::http) async fn follow(app: &App, who: &Principal, to: &str, request: &StoredRequest) -> Page {
    show(app, who, to, request_flash(request)).await
}

async fn show(app: &App, who: &Principal, to: &str, flash: Flash) -> Page {
    // The action has succeeded even if the message cannot be stored because the disk is full.
    if let (Ok(text), Some(session)) = (serde_json::to_string(&flash), who.session())
        && let Err(error) = app.repo.set_flash(session, &text).await
    {
        tracing::error!(error = model::chain(&error), "cannot store the message for the next page");
    }
    Ok(Redirect::to(to).into_response())
}

/// A file for the browser to save.
pub(in crate::http) fn download(name: &str, kind: &str, body: String) -> Response {
    // Without a byte order mark, Excel does not read a CSV file as UTF-8.
    let body = if kind.starts_with("text/csv") { format!("\u{feff}{body}") } else { body };
    let disposition = format!("attachment; filename=\"{name}\"");
    ([(header::CONTENT_TYPE, kind.to_owned()), (header::CONTENT_DISPOSITION, disposition)], body).into_response()
}

/// The name of a cluster as a part of a file name.
pub(in crate::http) fn in_file_name(cluster: &Cluster) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() || letter == '-' { letter } else { '_' };
    cluster.name.chars().map(plain).collect()
}

/// Path of a cluster's page.
pub(in crate::http) fn at(cluster: &Cluster, rest: &str) -> String {
    format!("/clusters/{}{rest}", part(&cluster.name))
}

/// The field of a service's form that sets the attribute at this path.
fn service_field(path: &str) -> Option<&str> {
    let (element, attribute) = path.rsplit_once("/@")?;
    let is_service = element.strip_prefix("/cluster/rm/service[").is_some_and(|name| !name.contains("]/"));
    is_service.then_some(attribute)
}

/// The field errors of a form, or the error itself if it does not concern a field.
pub(in crate::http) fn form_errors(error: AppError) -> Result<FormErrors, PageError> {
    match error {
        AppError::Invalid { fields } => {
            Ok(FormErrors(fields.into_iter().map(|field| (field.field, field.text)).collect()))
        }
        AppError::Findings(findings) => Ok(FormErrors(
            errors_of(&findings)
                .map(|finding| (service_field(&finding.place.path).unwrap_or("form").to_owned(), explain(finding)))
                .collect(),
        )),
        AppError::Conflict(text) => Ok(FormErrors(vec![("form".to_owned(), text)])),
        other => Err(other.into()),
    }
}

/// The object of a request, as people name it.
fn object(command: &Command) -> Text {
    match bare(&requests::object(command)) {
        "all services" => sentence!("all services").into(),
        name => name.into(),
    }
}

/// A request as its button names it.
fn title(command: &Command) -> Sentence {
    let object = object(command);
    match command {
        Command::Standby { node } => sentence!("Put {node} in standby", node),
        Command::Unstandby { node } => sentence!("End standby of {node}", node),
        Command::AcknowledgeFence { node, .. } => sentence!("Confirm that {node} is off", node),
        Command::AcceptLoss { .. } => sentence!("Accept data loss in {name}", name = object),
        Command::StartEmpty { .. } => sentence!("Start {name} empty", name = object),
        Command::RebuildCopy { .. } => sentence!("Rebuild a replica of {name}", name = object),
        Command::DiscardData { .. } => sentence!("Discard data of {name}", name = object),
        _ => sentence!("{^verb} {object}", verb = command.verb(), object),
    }
}

/// The message for an accepted request.
fn under_way(command: &Command) -> Sentence {
    let object = object(command);
    match command {
        Command::Enable { on: Some(node), .. } => sentence!("Starting {object} on {node}…", object, node),
        Command::Enable { on: None, .. } => sentence!("Starting {object}…", object),
        Command::Stop { .. } => sentence!("Stopping {object}…", object),
        Command::Disable { .. } => sentence!("Disabling {object}…", object),
        Command::Restart { .. } => sentence!("Restarting {object}…", object),
        Command::Relocate { to: Some(node), .. } => sentence!("Moving {object} to {node}…", object, node),
        Command::Relocate { to: None, .. } => sentence!("Moving {object}…", object),
        Command::Migrate { to: node, .. } => sentence!("Migrating {object} to {node}…", object, node),
        Command::Fence { .. } => sentence!("Fencing {object}…", object),
        Command::Standby { .. } => sentence!("Moving services away from {object}…", object),
        _ => sentence!("{title}: in progress", title = title(command)),
    }
}

/// The message about a request in its current state.
pub(in crate::http) fn request_flash(request: &StoredRequest) -> Flash {
    let (kind, text) = progress(request);
    Flash { kind: kind.to_owned(), text: text.into(), request: Some(request.id.clone()) }
}

fn progress(request: &StoredRequest) -> (&'static str, Sentence) {
    let title = title(&request.command);
    let text = request.text.clone().unwrap_or_default();
    match request.state {
        RequestState::Sending => {
            ("warn", sentence!("{title}: no response from the cluster yet, retrying for up to one minute", title))
        }
        RequestState::Accepted => ("busy", under_way(&request.command)),
        RequestState::Done => ("ok", sentence!("{title}: {text}", title, text)),
        RequestState::Refused => ("bad", sentence!("{title}: refused. {text}", title, text)),
        RequestState::Failed | RequestState::Lost => ("bad", sentence!("{title}: {text}", title, text)),
    }
}
