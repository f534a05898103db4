//! Pages for nodes: actions, pairing and rolling maintenance. This file has the list, a single node and its properties.

pub(super) mod actions;
pub(super) mod maintenance;
pub(super) mod pairing;
pub(super) mod panels;

use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse as _, Redirect};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::conf::edit::{AttributeChanges, Edit};
use model::sentence;
use views::components::form_errors::FormErrors;
use views::lists::nodes::NodesPage;
use views::nodes::connectivity::ConnectivityPanel;
use views::nodes::pages::NodePage;
use views::nodes::usage::UsagePanel;

use self::panels::{graphs_panel, node_address, node_page};
use super::layout::page::{Page, at, known_conf, render, snapshot};
use super::layout::submit::{NextPage, respond};
use super::lists::panels::{Filter, framed};
use super::session::PostedForm;

pub(super) async fn nodes(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(filter): Query<Filter>,
) -> Page {
    let (shell, head, list) = framed(&app, who, &cluster, ("nodes", "connectivity,usage"), &filter).await?;
    let snapshot = snapshot(&app, &cluster);
    let conf = known_conf(&app, &cluster).await?;
    let connectivity = ConnectivityPanel::new(&snapshot, conf.as_deref());
    let voter = conf.as_ref().and_then(|conf| conf.voter_name()).map(ToString::to_string);
    render(&NodesPage { shell, head, list, voter, connectivity, usage: UsagePanel::new(&snapshot, conf.as_deref()) })
}

/// The range of the graphs.
#[derive(Debug, serde::Deserialize)]
pub(super) struct Range {
    hours: Option<i64>,
}

pub(super) async fn node(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    Query(Range { hours }): Query<Range>,
) -> Page {
    if app.node(&cluster, &node).await.is_ok_and(|node| node.is_voter) {
        return Ok(Redirect::to(&at(&cluster, "/nodes")).into_response());
    }
    let mut page = node_page(&app, who, &cluster.name, &node, FormErrors::default()).await?;
    if let Some(hours) = hours {
        page.graphs = graphs_panel(&app, &cluster, &node, Some(hours)).await?;
        page.shell.live = page.shell.live.map(|live| format!("{live}&hours={hours}"));
    }
    render(&page)
}

pub(super) async fn properties(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let result = async {
        let votes: Option<u32> = fields.number("votes", "the number of votes")?;
        let attributes = AttributeChanges::from([("votes".to_owned(), votes.map(|votes| votes.to_string()))]);
        let altname = Some(fields.text("altname").to_owned());
        let edit = Edit::SetNode { name: node.as_str().into(), attributes, altname };
        app.change_conf(&who, &cluster, fields.base()?, sentence!("properties of {node} changed", node), |_| {
            Ok(vec![edit])
        })
        .await
    };
    let next = result.await.map(|done| NextPage::version(node_address(&cluster, &node), "Properties changed", done));
    let form = async |who, errors| {
        let page = node_page(&app, who, &cluster.name, &node, errors).await?;
        Ok(NodePage { votes: fields.text("votes").to_owned(), altname: fields.text("altname").to_owned(), ..page })
    };
    respond(&app, who, next, form).await
}
