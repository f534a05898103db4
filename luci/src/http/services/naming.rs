//! Rename and copy a service.

use axum::extract::{Path, State};
use backend::app::configuration::conf;
use backend::app::services::rename_and_copy::{self, CopyValues};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::formats::commands;
use model::ids::ServiceName;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::components::short_form::{Group, Input, ShortForm};

use crate::http::configuration::conf::{WorkingConf, known};
use crate::http::layout::forms::Fields;
use crate::http::layout::naming_form::page;
use crate::http::layout::page::{Page, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

fn renaming(known: &WorkingConf, name: &ServiceName, to: &str) -> Result<ShortForm, AppError> {
    known.conf.service(name).ok_or_else(|| AppError::NoSuch { what: "service", name: name.to_string() })?;
    let back = service_address(&known.cluster, name.as_str());
    Ok(ShortForm {
        heading: sentence!("Rename {name}", name = name.bare()).into(),
        help: "The service keeps running, and its history and the services that depend on it are updated to the new \
             name. You must update any scripts and alerts that use the old name.",
        action: format!("{back}/rename"),
        inputs: vec![Input::new("name", "New name", to)],
        commands: vec![commands::line(["ccs", "--renameservice", name.bare(), "NEWNAME"])],
        back,
        ..ShortForm::default()
    })
}

pub(crate) async fn rename_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let form = renaming(&known, &name, name.bare())?;
    render(&page(&app, who, &known, form, FormErrors::default()).await?)
}

pub(crate) async fn rename(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let to = fields.text("name");
    let message = sentence!("{name} renamed to {to}", name = name.bare(), to);
    let result = async {
        let edit = rename_and_copy::rename(&name, to)?;
        app.change_conf(&who, &cluster, fields.base()?, &message, |_| Ok(vec![edit])).await
    };
    let address = service_address(&cluster, &format!("service:{to}"));
    let next = result.await.map(|done| NextPage::version(address, &message, done));
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        page(&app, who, &known, renaming(&known, &name, to)?, errors).await
    };
    respond(&app, who, next, form).await
}

/// `sent` is empty for a new form.
fn copying(known: &WorkingConf, name: &ServiceName, sent: &Fields) -> Result<ShortForm, AppError> {
    let groups = rename_and_copy::occupied(&known.document, name)?.into_iter().map(|resource| {
        let inputs = resource.attributes.iter().map(|(key, value)| {
            let id = format!("resource-{}-{key}", resource.place);
            Input::new(&id, key.as_str(), if sent.checked(&id) { sent.text(&id) } else { value })
        });
        Group { inputs: inputs.collect(), id: format!("resource-{}", resource.place), title: resource.title }
    });
    let back = service_address(&known.cluster, name.as_str());
    Ok(ShortForm {
        heading: sentence!("Copy {name}", name = name.bare()).into(),
        help: "The copy gets the same settings, tags and resources, but needs its own addresses and disks. It stays \
            disabled until you start it.",
        action: format!("{back}/copy"),
        inputs: vec![Input::new("name", "Name of the copy", sent.text("name"))],
        groups: groups.collect(),
        back,
        ..ShortForm::default()
    })
}

pub(crate) async fn copy_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let form = copying(&known, &ServiceName::parse(&service), &Fields::default())?;
    render(&page(&app, who, &known, form, FormErrors::default()).await?)
}

pub(crate) async fn copy(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let to = fields.text("name");
    let mut values = CopyValues::new();
    for (id, value) in fields.prefixed("resource-") {
        if let Some((place, key)) = id.split_once('-') {
            values.entry(place.to_owned()).or_default().insert(key.to_owned(), value);
        }
    }
    let message = sentence!("{name} copied to {to}", name = name.bare(), to);
    let result = async {
        let copied = |current: &conf::CurrentConf| {
            rename_and_copy::copy(&current.loaded.document, &name, to, &values).map(|edit| vec![edit])
        };
        app.change_conf(&who, &cluster, fields.base()?, &message, copied).await
    };
    let address = service_address(&cluster, &format!("service:{to}"));
    let next = result.await.map(|done| NextPage::version(address, &message, done));
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        page(&app, who, &known, copying(&known, &name, &fields)?, errors).await
    };
    respond(&app, who, next, form).await
}
