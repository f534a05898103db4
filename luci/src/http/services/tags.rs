//! The tags of one service, and of several at once.

use axum::extract::{Path, State};
use backend::app::clusters::tags;
use backend::app::configuration::conf::CurrentConf;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::services;
use model::ids::ServiceName;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::components::short_form::{Input, ShortForm};

use crate::http::configuration::conf::{WorkingConf, known};
use crate::http::layout::naming_form::page;
use crate::http::layout::page::{Page, at, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

const HELP: &str = "Separate tags with commas. Operators who are limited to a tag can start, stop and move the \
    services that have it.";

fn of_one(cluster: &Cluster, name: &ServiceName, text: &str) -> ShortForm {
    let back = service_address(cluster, name.as_str());
    ShortForm {
        heading: sentence!("Tags of {name}", name = name.bare()).into(),
        help: HELP,
        action: format!("{back}/tags"),
        inputs: vec![Input::new("tags", "Tags", text)],
        commands: vec![management::formats::commands::line(["ccs", "--setservice", name.as_str(), "tags=TAG,TAG"])],
        back,
        ..ShortForm::default()
    }
}

pub(crate) async fn form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let service = known.conf.service(&name).ok_or(AppError::NoSuch { what: "service", name: service })?;
    let form = of_one(&known.cluster, &name, &services::tags::write(&service.tags));
    render(&page(&app, who, &known, form, FormErrors::default()).await?)
}

pub(crate) async fn set(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let message = sentence!("tags of {name} changed", name = name.bare());
    let result = async {
        let edits = |current: &CurrentConf| tags::set(current, &name, fields.text("tags"));
        app.change_conf(&who, &cluster, fields.base()?, &message, edits).await
    };
    let next = result.await.map(|done| {
        NextPage::version(
            service_address(&cluster, name.as_str()),
            sentence!("Tags of {name} changed", name = name.bare()),
            done,
        )
    });
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        page(&app, who, &known, of_one(&cluster, &name, fields.text("tags")), errors).await
    };
    respond(&app, who, next, form).await
}

/// The list sends only the selection and gets the form, which then sends the tags, too.
pub(crate) async fn change_several(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let services = app.select_services(&cluster, &fields.all("service"), fields.text("tag")).await?;
    let names = services.iter().map(ServiceName::bare).collect::<Vec<_>>().join(", ");
    let short = ShortForm {
        heading: sentence!("Tags of {name}", name = names).into(),
        help: HELP,
        action: at(&cluster, "/services-tags"),
        hidden: services.iter().map(|name| ("service", name.to_string())).collect(),
        inputs: vec![
            Input::new("add", "Add tags", fields.text("add")),
            Input::new("remove", "Remove tags", fields.text("remove")),
        ],
        back: at(&cluster, "/services"),
        ..ShortForm::default()
    };
    let known = known(&app, &who, &cluster.name).await?;
    if !fields.checked("add") {
        return render(&page(&app, who, &known, short, FormErrors::default()).await?);
    }
    let message = sentence!("tags of several services changed");
    let result = async {
        let add = tags::parse("add", fields.text("add"))?;
        let remove = services::tags::read(fields.text("remove"));
        let edits = |current: &CurrentConf| tags::change(current, &services, &add, &remove);
        app.change_conf(&who, &cluster, fields.base()?, &message, edits).await
    };
    let next = result.await.map(|done| NextPage::version(at(&cluster, "/services"), "Tags changed", done));
    respond(&app, who, next, |who, errors| page(&app, who, &known, short, errors)).await
}
