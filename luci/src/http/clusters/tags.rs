//! The tags of a cluster.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::components::short_form::{Input, ShortForm, ShortFormPage};

use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, render, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    text: &str,
    errors: FormErrors,
) -> Result<ShortFormPage, PageError> {
    let form = ShortForm {
        heading: sentence!("Tags of {name}", name = cluster.name).into(),
        help: "Separate tags with commas. The list of clusters can be filtered by tag.",
        action: at(cluster, "/tags"),
        inputs: vec![Input::new("tags", "Tags", text)],
        back: "/clusters".into(),
        ..ShortForm::default()
    };
    Ok(ShortFormPage { shell: shell(app, who, &form.heading, "clusters").await?, form, errors })
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster, &cluster.tags, FormErrors::default()).await?)
}

pub(in crate::http) async fn set(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let text = fields.text("tags");
    let done = app.set_cluster_tags(&who, &cluster, text).await;
    let next = done.map(|()| NextPage::message("/clusters", sentence!("Tags of {name} changed", name = cluster.name)));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, text, errors)).await
}
