//! Requests for services: from a service's page, from the overview or a list, and for several services at once.

use crate::http::layout::confirmation::{CONFIRMED, outdated};
use crate::http::layout::error::PageError;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::ids::{NodeName, ServiceName};
use model::status::Command;
use views::components::confirm::digest;
use views::services::effect::{Effect, EffectPage};

use crate::http::health::consequences::{caution, failed_trials, of_request};
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, cluster_shell, follow, render, render_refused};
use crate::http::services::panels::service_address;
use crate::http::services::request_verbs::{command_of, request_each};
use crate::http::session::PostedForm;

/// The command of a button.
fn command(fields: &Fields, service: ServiceName) -> Result<Command, AppError> {
    // A button of the matrix sends one value: `relocate node1`.
    let (verb, node) = match fields.text("ask").split_once(' ') {
        Some((verb, node)) => (verb, Some(NodeName::from(node))),
        None if fields.text("ask").is_empty() => (fields.text("verb"), fields.optional("node").map(NodeName)),
        None => (fields.text("ask"), None),
    };
    command_of(verb, node, service)
}

/// The page that has sent the form.
fn origin(cluster: &Cluster, fields: &Fields) -> Option<String> {
    Some(match fields.text("from") {
        "overview" => at(cluster, ""),
        "services" => at(cluster, "/services"),
        "checks" => at(cluster, "/checks"),
        other => at(cluster, &format!("/failover-domains/{}", backend::url::part(other.strip_prefix("domain:")?))),
    })
}

/// The question about requests that stop or move a service, if the form asks for one. `None`: it needs no question, or
/// has confirmed this one.
async fn question(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    asked: UnconfirmedRequests<'_>,
) -> Result<Option<Response>, PageError> {
    let UnconfirmedRequests { commands, fields, action, back } = asked;
    let is_answer = fields.checked(CONFIRMED);
    let Some(effect) = Effect::of(commands).filter(|_| is_answer || fields.checked("preview")) else { return Ok(None) };
    let repeated = ["ask", "verb", "node", "from"];
    let hidden = repeated.into_iter().flat_map(|name| fields.all(name).into_iter().map(move |value| (name, value)));
    // By name, so that the request is for the services that were shown even if a tag changes meanwhile.
    let hidden = hidden.chain(commands.iter().filter_map(|command| Some(("service", command.service()?.to_string()))));
    let mut changes = match commands {
        [command] => of_request(app, cluster, command).await?,
        _ => Vec::new(),
    };
    changes.extend(failed_trials(app, cluster, commands));
    changes.extend(caution(app, cluster, commands));
    let effect = effect.given(commands, app.watchers.snapshot_or_unknown(cluster).live());
    let digest = digest([&effect.heading].into_iter().chain(&changes), [effect.text]);
    let error = match outdated(&digest, fields) {
        None => return Ok(None),
        error => error.filter(|_| is_answer),
    };
    let hidden = hidden.chain([(CONFIRMED, digest)]).collect();
    let shell = cluster_shell(app, who.clone(), cluster, "services", "").await?;
    let page = EffectPage { shell, effect, changes, action, hidden, back, error };
    if is_answer { render_refused(&page) } else { render(&page) }.map(Some)
}

/// Requests that wait for their confirmation.
struct UnconfirmedRequests<'a> {
    commands: &'a [Command],
    fields: &'a Fields,
    action: String,
    back: String,
}

pub(crate) async fn request(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let back = origin(&cluster, &fields).unwrap_or_else(|| service_address(&cluster, name.as_str()));
    let action = format!("{}/request", service_address(&cluster, name.as_str()));
    let commands = [command(&fields, name)?];
    let asked = UnconfirmedRequests { commands: &commands, fields: &fields, action, back: back.clone() };
    if let Some(question) = question(&app, &who, &cluster, asked).await? {
        return Ok(question);
    }
    let [command] = commands;
    let request = app.request(&who, &cluster, command).await?;
    follow(&app, &who, &back, &request).await
}

pub(crate) async fn lock(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    let command = if fields.text("verb") == "unlock" { Command::Unlock } else { Command::Lock };
    let action = at(&cluster, "/lock");
    let asked = UnconfirmedRequests {
        commands: std::slice::from_ref(&command),
        fields: &fields,
        action,
        back: at(&cluster, ""),
    };
    if let Some(question) = question(&app, &who, &cluster, asked).await? {
        return Ok(question);
    }
    let request = app.request(&who, &cluster, command).await?;
    follow(&app, &who, &at(&cluster, ""), &request).await
}

pub(crate) async fn request_services(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let verb = fields.text("verb").to_owned();
    let names = app.select_services(&cluster, &fields.all("service"), fields.text("tag")).await?;
    let mut commands = Vec::new();
    for name in &names {
        commands.push(command_of(&verb, fields.optional("node").map(NodeName), name.clone())?);
    }
    let action = at(&cluster, "/services-request");
    let back = origin(&cluster, &fields).unwrap_or_else(|| at(&cluster, "/services"));
    let asked = UnconfirmedRequests { commands: &commands, fields: &fields, action, back };
    if let Some(question) = question(&app, &who, &cluster, asked).await? {
        return Ok(question);
    }
    request_each(&app, &who, &cluster, &verb, commands).await
}
