//! Rolling maintenance: the form that starts it, and the button that stops it. Its progress is a task.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::nodes::maintenance::{Maintenance, failure};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::nodes::Node;
use futures_util::future::join_all;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use tokio::time::timeout;
use views::components::form_errors::FormErrors;
use views::nodes::maintenance::{MaintenanceLine, MaintenancePage};

use crate::http::configuration::conf::frame;
use crate::http::health::consequences::consequences;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

/// The form must also open while a node does not respond.
const WAIT: Duration = Duration::from_secs(3);

async fn line(
    app: &App,
    cluster: &Cluster,
    node: &Node,
    sent: Option<&Maintenance>,
) -> Result<MaintenanceLine, AppError> {
    let name = &node.name;
    let (effects, obstacle, no_update) = tokio::join!(
        consequences(app, cluster, name.as_str(), "standby"),
        timeout(WAIT, app.maintenance_obstacle(cluster, name)),
        timeout(WAIT, app.update_obstacle(cluster, name)),
    );
    let silent = || Some(Text::from(sentence!("ricci on {node} is not responding", node = name)));
    let obstacle = obstacle.map_or_else(|_| silent(), |found| found.unwrap_or_else(|error| Some(error.text())));
    Ok(MaintenanceLine {
        name: name.to_string(),
        selected: sent.map_or(obstacle.is_none(), |sent| sent.nodes.contains(name)),
        effects: effects?,
        obstacle,
        no_update: no_update.unwrap_or_else(|_| silent()),
    })
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    sent: Option<&Maintenance>,
    errors: FormErrors,
) -> Result<MaintenancePage, PageError> {
    let open = app.open_maintenance(cluster).await?.map(|task| task.id);
    let problem = failure(&snapshot(app, cluster)).map(|problem| problem.summary);
    let rows = if open.is_none() && problem.is_none() { app.repo.nodes_of(cluster.id).await? } else { Vec::new() };
    let nodes = join_all(rows.iter().map(|node| line(app, cluster, node, sent))).await;
    let nodes = nodes.into_iter().collect::<Result<Vec<_>, _>>()?;
    let can_update = nodes.iter().all(|line| line.no_update.is_none());
    let (update, reboot) = sent.map_or((can_update, true), |sent| (sent.update, sent.reboot));
    let (shell, head) = frame(app, who, cluster, "nodes").await?;
    Ok(MaintenancePage { shell, head, root: at(cluster, ""), open, problem, nodes, update, reboot, errors })
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster, None, FormErrors::default()).await?)
}

pub(in crate::http) async fn start(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let nodes = fields.all("node").into_iter().map(NodeName).collect();
    let wish = Maintenance { nodes, update: fields.checked("update"), reboot: fields.checked("reboot") };
    let next = app.begin_maintenance(&who, &cluster, &wish).await.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, Some(&wish), errors)).await
}

pub(in crate::http) async fn stop(
    State(app): State<App>,
    Path(id): Path<String>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.stop_maintenance(&who, &id).await?;
    Ok(Redirect::to(&format!("/tasks/{id}")).into_response())
}
