//! The witness of a cluster: the form that sets it up, and its removal. Their progress is a task.

use crate::http::layout::confirmation::unconfirmed;
use axum::extract::State;
use backend::app::clusters::witness::{NewWitness, is_available_here};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use management::formats::commands::line;
use management::setup::witness::unsuitable;
use model::sentence;
use model::sentence::Text;
use views::clusters::witness::WitnessPage;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;

use crate::http::configuration::conf::frame;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, form_shell, known_conf, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    sent: Option<&NewWitness>,
    errors: FormErrors,
) -> Result<WitnessPage, PageError> {
    let conf = known_conf(app, cluster).await?;
    let current = conf.as_ref().and_then(|conf| conf.qdevice.as_ref()).map(|device| device.host.clone());
    let is_available_here = is_available_here();
    let host = match (sent, &current) {
        (Some(sent), _) => sent.host.clone(),
        (None, Some(host)) => host.clone(),
        (None, None) if is_available_here => app.own_address(cluster).await?,
        (None, None) => String::new(),
    };
    let first = conf.as_ref().and_then(|conf| conf.nodes.first()).filter(|_| !host.is_empty());
    let commands = first.map(|node| line(["ccs", "-h", node.name.as_str(), "--setwitness", host.as_str()]));
    let obstacle = conf.as_deref().and_then(unsuitable).map(|text| Text::from(sentence!("{^text}.", text)));
    let (shell, head) = frame(app, who, cluster, "configure").await?;
    Ok(WitnessPage {
        shell,
        head,
        root: at(cluster, ""),
        certificate_command: line(["cluster-witness", "certificate", cluster.name.as_str()]),
        current,
        obstacle,
        is_available_here,
        host,
        certificate: sent.map(|sent| sent.certificate.clone()).unwrap_or_default(),
        commands: commands.into_iter().collect(),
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
    let new = NewWitness {
        host: fields.text("host").to_owned(),
        certificate: fields.text("certificate").to_owned(),
        accept_guest: fields.checked("accept_guest"),
    };
    let started = async {
        fields.check_addresses()?;
        Box::pin(app.set_witness(&who, &cluster, &new)).await
    };
    let next = started.await.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, Some(&new), errors)).await
}

async fn removal(app: &App, who: Principal, cluster: &Cluster, errors: FormErrors) -> Result<ConfirmPage, PageError> {
    let conf = known_conf(app, cluster).await?;
    let nodes = conf.as_ref().map(|conf| conf.nodes.as_slice()).unwrap_or_default();
    let effect = match nodes.len() {
        2 => {
            "The cluster returns to two-node mode: if the nodes lose contact, the node that fences the other one \
             first keeps running."
        }
        _ => "Without a witness, the cluster stops its services if it splits into equal halves.",
    };
    Ok(ConfirmPage {
        shell: form_shell(app, who, cluster, "Remove witness", "configure").await?,
        heading: "Remove witness".into(),
        paragraphs: vec![effect.into(), "Services keep running. All nodes must be online.".into()],
        action: at(cluster, "/witness/remove"),
        button: "Remove witness".into(),
        danger: true,
        way_on: None,
        type_name: None,
        base: None,
        hidden: conf.iter().flat_map(|conf| &conf.qdevice).map(|it| ("host".into(), it.host.to_string())).collect(),
        commands: nodes.iter().take(1).map(|node| line(["ccs", "-h", node.name.as_str(), "--rmwitness"])).collect(),
        back: at(cluster, "/witness"),
        error: errors.0.into_iter().next().map(|(_, text)| text),
    })
}

pub(in crate::http) async fn remove_form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&removal(&app, who, &cluster, FormErrors::default()).await?)
}

pub(in crate::http) async fn remove(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(removal(&app, who.clone(), &cluster, FormErrors::default()).await?, &fields) {
        return question;
    }
    let next = Box::pin(app.remove_witness(&who, &cluster)).await.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| removal(&app, who, &cluster, errors)).await
}
