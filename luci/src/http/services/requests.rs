//! Requests for services: from a service's page, from the overview or a list, and for several services at once.

use axum::extract::{Path, State};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::ids::{NodeName, ServiceName};
use model::status::Command;
use views::services::effect::{Effect, EffectPage};

use crate::http::health::consequences::{caution, failed_trials, of_request};
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, cluster_shell, follow, render};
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

/// The effect of the requests, if the form asks for it and they stop or move a service.
fn effect(fields: &Fields, commands: &[Command]) -> Option<Effect> {
    fields.checked("preview").then(|| Effect::of(commands)).flatten()
}

/// Shows the effect, and a form that repeats the request without `preview`.
async fn confirm(app: &App, who: Principal, cluster: &Cluster, asked: UnconfirmedRequests<'_>) -> Page {
    let UnconfirmedRequests { effect, commands, fields, action, back } = asked;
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
    let shell = cluster_shell(app, who, cluster, "services", "").await?;
    render(&EffectPage { shell, effect, changes, action, hidden: hidden.collect(), back })
}

/// Requests that wait for their confirmation.
struct UnconfirmedRequests<'a> {
    effect: Effect,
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
    if let Some(effect) = effect(&fields, &commands) {
        return confirm(
            &app,
            who,
            &cluster,
            UnconfirmedRequests { effect, commands: &commands, fields: &fields, action, back },
        )
        .await;
    }
    let [command] = commands;
    let request = app.request(&who, &cluster, command).await?;
    follow(&app, &who, &back, &request).await
}

pub(crate) async fn lock(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    let command = if fields.text("verb") == "unlock" { Command::Unlock } else { Command::Lock };
    if let Some(effect) = effect(&fields, std::slice::from_ref(&command)) {
        let action = at(&cluster, "/lock");
        let back = at(&cluster, "");
        let commands = &[command];
        return confirm(&app, who, &cluster, UnconfirmedRequests { effect, commands, fields: &fields, action, back })
            .await;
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
    if let Some(effect) = effect(&fields, &commands) {
        let action = at(&cluster, "/services-request");
        let back = origin(&cluster, &fields).unwrap_or_else(|| at(&cluster, "/services"));
        return confirm(
            &app,
            who,
            &cluster,
            UnconfirmedRequests { effect, commands: &commands, fields: &fields, action, back },
        )
        .await;
    }
    request_each(&app, &who, &cluster, &verb, commands).await
}
