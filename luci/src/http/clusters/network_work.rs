//! Planned work on the network: its state, and the form that begins or ends it.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use procedures::clusters::network_work::effect;
use views::clusters::network_work::NetworkWorkPage;
use views::components::form_errors::FormErrors;

use crate::http::configuration::conf::frame;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, known_conf, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    sent: Option<(&str, &str)>,
    errors: FormErrors,
) -> Result<NetworkWorkPage, PageError> {
    let conf = known_conf(app, cluster).await?;
    let work = conf.as_ref().and_then(|conf| conf.totem.work);
    let present = work.map_or("2m".to_owned(), |work| format!("{}s", work.interruption_s));
    let (interruption, duration) = sent.unwrap_or((&present, "1h"));
    let (shell, head) = frame(app, who, cluster, "nodes").await?;
    Ok(NetworkWorkPage {
        shell,
        head,
        action: at(cluster, "/network-work"),
        effect: conf.map(|conf| effect(&conf).into()).unwrap_or_default(),
        has_begun: work.is_some(),
        interruption: interruption.to_owned(),
        duration: duration.to_owned(),
        errors,
    })
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster, None, FormErrors::default()).await?)
}

pub(in crate::http) async fn set(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let times = (!fields.checked("end")).then(|| (fields.text("interruption"), fields.text("duration")));
    let next = Box::pin(app.set_network_work(&who, &cluster, times)).await.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, times, errors)).await
}
