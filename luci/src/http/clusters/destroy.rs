//! Destroy a cluster, after its name was typed.

use super::removal::deleted_too;
use crate::http::layout::confirmation::unconfirmed;
use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use management::formats::commands;
use model::sentence;
use model::sentence::Text;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;

use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, render, shell, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn page(app: &App, who: Principal, cluster: &Cluster, errors: FormErrors) -> Result<ConfirmPage, PageError> {
    let heading = Text::from(sentence!("Destroy {name}", name = cluster.name));
    let nodes = app.repo.machines_of(cluster.id).await?;
    let names = nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let mut paragraphs: Vec<Text> = vec![
        sentence!("Stops all services and the cluster software on {names}, and deletes cluster.conf and the cluster key there.", names).into(),
        "luci deletes the cluster's configuration history, events and availability records; data on the disks \
             is not touched. This cannot be undone."
            .into(),
    ];
    paragraphs.extend(app.dependents(cluster).await?.iter().map(deleted_too));
    let status = snapshot(app, cluster).status;
    let services = status.iter().flat_map(|status| &status.services);
    let running: Vec<&str> = services.filter(|it| !it.running_on().is_empty()).map(|it| it.name.bare()).collect();
    if !running.is_empty() {
        paragraphs.push(sentence!("These services stop: {services}.", services = running.join(", ")).into());
    }
    Ok(ConfirmPage {
        shell: shell(app, who, &heading, "clusters").await?,
        button: heading.clone(),
        heading,
        paragraphs,
        action: at(cluster, "/destroy"),
        danger: true,
        way_on: None,
        type_name: Some(cluster.name.clone()),
        base: None,
        hidden: vec![("id".into(), cluster.id.to_string())],
        commands: nodes
            .iter()
            .take(1)
            .map(|node| commands::line(["ccs", "-h", node.name.as_str(), "--destroycluster", &cluster.name]))
            .collect(),
        back: "/clusters".into(),
        error: errors.0.into_iter().next().map(|(_, text)| text),
    })
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster, FormErrors::default()).await?)
}

pub(in crate::http) async fn destroy(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(page(&app, who.clone(), &cluster, FormErrors::default()).await?, &fields) {
        return question;
    }
    let next = app.destroy_cluster(&who, &cluster, fields.text("type-name")).await.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, errors)).await
}
