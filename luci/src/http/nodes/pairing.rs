//! The forms to add a node to a cluster and to pair a node with luci.

use axum::extract::{Path, Query, State};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::components::node_row::NodeRowForm;
use views::nodes::pages::NodeFormPage;

use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, form_shell, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::nodes::panels::node_address;
use crate::http::session::PostedForm;

async fn add_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    (row, is_voter): (NodeRowForm, bool),
    errors: FormErrors,
) -> Result<NodeFormPage, PageError> {
    Ok(NodeFormPage {
        shell: form_shell(app, who, cluster, "Add node", "nodes").await?,
        heading: sentence!("Add node to {cluster}", cluster = cluster.name).into(),
        intro: "First confirm the certificate of the node. luci then copies the cluster key to the node, adds it to \
            the configuration and starts the cluster software."
            .into(),
        action: at(cluster, "/add-node"),
        button: "Add node".into(),
        back: at(cluster, "/nodes"),
        row,
        fixed_name: false,
        is_voter: Some(is_voter),
        others: String::new(),
        errors,
    })
}

/// What the form offers at first.
#[derive(Debug, serde::Deserialize)]
pub(crate) struct Preset {
    #[serde(default)]
    voter: bool,
}

pub(crate) async fn add_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(preset): Query<Preset>,
) -> Page {
    render(&add_page(&app, who, &cluster, (NodeRowForm::empty(), preset.voter), FormErrors::default()).await?)
}

pub(crate) async fn add(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    let is_voter = fields.checked("voter");
    let result = match fields.node_entries() {
        Ok(mut entries) if entries.len() == 1 => app.add_node(&who, &cluster, entries.remove(0), is_voter).await,
        Ok(_) => Err(AppError::field("node-0-name", "enter a node name")),
        Err(error) => Err(error),
    };
    let next = result.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| add_page(&app, who, &cluster, (fields.node_row(0), is_voter), errors)).await
}

async fn pair_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    row: NodeRowForm,
    errors: FormErrors,
) -> Result<NodeFormPage, PageError> {
    let back = node_address(cluster, &row.name);
    let nodes = app.repo.machines_of(cluster.id).await?;
    let unpaired = nodes.iter().filter(|node| node.paired_at.is_none()).map(|node| node.name.as_str());
    let others = Vec::from_iter(unpaired.filter(|name| *name != row.name)).join(", ");
    Ok(NodeFormPage {
        shell: form_shell(app, who, cluster, "Pair node", "nodes").await?,
        heading: sentence!("Pair {name} with luci", name = row.name).into(),
        intro: "luci shows the fingerprint of the node's ricci certificate. After you confirm it, luci and the node \
                accept only each other's certificates."
            .into(),
        action: format!("{back}/pair"),
        button: "Connect".into(),
        back,
        row,
        fixed_name: true,
        is_voter: None,
        others,
        errors,
    })
}

pub(crate) async fn pair_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    let node = app.node(&cluster, &node).await?;
    let row = NodeRowForm { name: node.name.0, host: node.host, port: node.port.to_string(), token: false };
    render(&pair_page(&app, who, &cluster, row, FormErrors::default()).await?)
}

pub(crate) async fn pair(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let result = async {
        let host = fields.optional("node-0-host").unwrap_or_else(|| node.clone());
        let port = fields.number("node-0-port", "the port")?.unwrap_or(management::wire::api::PORT);
        app.pair_node(&who, &cluster, (&node, &host, port), fields.pair_secret(0), fields.checked("with-others")).await
    };
    let next = result.await.map(|task| NextPage::task(&task));
    let row = NodeRowForm { name: node.clone(), ..fields.node_row(0) };
    respond(&app, who, next, |who, errors| pair_page(&app, who, &cluster, row, errors)).await
}
