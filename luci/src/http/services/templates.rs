//! A new service from a template, the password that it generated, and the rehearsal of a service.

use crate::http::layout::confirmation::unconfirmed;
use crate::http::layout::error::PageError;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::Command;
use views::components::confirm::ConfirmPage;
use views::services::templates::ServiceLoginPage;

use crate::http::health::consequences::failed_trials;
use crate::http::layout::page::{Page, form_shell, render};
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;
use crate::http::tasks::panels::task_shell;

pub(crate) async fn login(State(app): State<App>, who: Principal, Path(task): Path<String>) -> Page {
    let login = app.service_login(&who, &task).await?;
    let shell = task_shell(&app, who, &task, "Login for clients".into()).await?;
    let mut address = None;
    if let Some(stored) = app.repo.task(&task).await?
        && let Some(cluster) = stored.cluster_id
    {
        address = app.known_conf(cluster).await?.and_then(|conf| views::tasks::address_of(&stored, &conf));
    }
    render(&ServiceLoginPage { shell, address, task, login })
}

async fn rehearse_page(app: &App, who: Principal, cluster: &Cluster, service: &str) -> Result<ConfirmPage, PageError> {
    let service = ServiceName::parse(service);
    let (nodes, absent) = app.rehearsal_nodes(cluster, &service).await?;
    let list = |nodes: &[NodeName]| nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
    let name = service.bare();
    let mut paragraphs: Vec<Text> = vec![
        sentence!("{name} moves to these nodes in turn: {nodes}.", name, nodes = list(&nodes)).into(),
        "Each move interrupts clients. The drill stops at the first node on which the service does not \
             respond to clients."
            .into(),
    ];
    if !absent.is_empty() {
        paragraphs.push(
            sentence!(
                "These nodes are skipped because they are offline or in standby: {nodes}.",
                nodes = list(&absent)
            )
            .into(),
        );
    }
    let relocate = |node: &NodeName| Command::Relocate { service: service.clone(), to: Some(node.clone()) };
    let moves: Vec<Command> = nodes.iter().map(relocate).collect();
    paragraphs.extend(failed_trials(app, cluster, &moves));
    let heading = Text::from(sentence!("Move drill of {name}", name));
    let back = service_address(cluster, service.as_str());
    Ok(ConfirmPage {
        commands: moves.iter().map(management::formats::commands::of_request).collect(),
        shell: form_shell(app, who, cluster, &heading, "services").await?,
        button: heading.clone(),
        heading,
        paragraphs,
        action: format!("{back}/rehearse"),
        danger: false,
        way_on: None,
        type_name: None,
        base: None,
        hidden: Vec::new(),
        back,
        error: None,
    })
}

pub(crate) async fn rehearse_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    render(&rehearse_page(&app, who, &cluster, &service).await?)
}

pub(crate) async fn rehearse(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(rehearse_page(&app, who.clone(), &cluster, &service).await?, &fields) {
        return question;
    }
    let task = app.rehearse(&who, &cluster, &ServiceName::parse(&service)).await?;
    Ok(Redirect::to(&format!("/tasks/{task}")).into_response())
}
