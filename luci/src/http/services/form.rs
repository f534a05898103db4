//! Create, change and delete a service. For its resources see `resources::tree`.

use axum::extract::{Path, Query, State};
use backend::app::conf::Current;
use backend::app::services::check_name as check_service_name;
use backend::app::{App, AppError, Who};
use backend::repo::clusters::Cluster;
use management::setup::databases;
use serde::Deserialize;
use shared::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec};
use shared::ids::ServiceName;
use shared::sentence;
use shared::sentence::Text;
use views::confirm::ConfirmPage;
use views::form_errors::FormErrors;
use views::services::form::{NewServicePage, ServiceForm};
use views::services::tiles::tiles;

use crate::http::conf::{WorkingConf, changed, frame, known};
use crate::http::error::PageError;
use crate::http::forms::Fields;
use crate::http::pages::{Page, at, form_shell, render};
use crate::http::parts::resources::{choices, reference};
use crate::http::parts::services::{service_address, service_page};
use crate::http::session::Posted;
use crate::http::submit::{Next, respond};

/// Rows for shared resources in the form of a new service.
const SHARED_PLACES: usize = 5;

/// Attributes of a service from its form; default values are omitted.
fn service_attributes(fields: &Fields) -> Result<AttributeChanges, AppError> {
    let max_restarts: Option<u32> = fields.number("max_restarts", "the number of restarts")?;
    let recovery = fields.optional("recovery").filter(|recovery| recovery != "restart");
    let needs: Vec<String> =
        fields.all("needs").iter().map(|name| ServiceName::parse(name).bare().to_owned()).collect();
    let list = |name: &str| Some(fields.all(name).join(", ")).filter(|names| !names.is_empty());
    let mut changes = AttributeChanges::from([
        ("autostart".to_owned(), (!fields.checked("autostart")).then(|| "0".to_owned())),
        ("exclusive".to_owned(), fields.checked("exclusive").then(|| "1".to_owned())),
        ("domain".to_owned(), fields.optional("domain")),
        ("recovery".to_owned(), recovery),
        ("max_restarts".to_owned(), max_restarts.map(|max| max.to_string())),
        ("restart_expire_time".to_owned(), fields.optional("restart_expire_time")),
        ("depend".to_owned(), list("depend")),
        ("after".to_owned(), list("after")),
        ("memory".to_owned(), fields.optional("memory")),
        ("cpus".to_owned(), fields.optional("cpus")),
        ("copies".to_owned(), fields.checked("copies").then(|| "all".to_owned())),
        ("needs".to_owned(), (!needs.is_empty()).then(|| needs.join(", "))),
    ]);
    // The field exists only in clusters with connectivity targets.
    if fields.checked("targets") {
        changes.insert("targets".to_owned(), fields.optional("targets"));
    }
    Ok(changes)
}

/// The submitted values, to show the form again.
fn sent_form(fields: &Fields, known: &WorkingConf) -> ServiceForm {
    let text = |name: &str| fields.text(name).to_owned();
    ServiceForm {
        name: text("name"),
        autostart: fields.checked("autostart"),
        exclusive: fields.checked("exclusive"),
        domain: text("domain"),
        recovery: text("recovery"),
        max_restarts: text("max_restarts"),
        restart_expire_time: text("restart_expire_time"),
        depend: fields.all("depend"),
        after: fields.all("after"),
        memory: text("memory"),
        cpus: text("cpus"),
        copies: fields.checked("copies"),
        needs: fields.all("needs"),
        targets: text("targets"),
        ..ServiceForm::empty(&known.conf)
    }
}

async fn new_page(
    app: &App,
    who: Who,
    known: WorkingConf,
    form: ServiceForm,
    mut chosen: Vec<String>,
    errors: FormErrors,
) -> Result<NewServicePage, PageError> {
    chosen.resize(chosen.len().max(SHARED_PLACES), String::new());
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let [databases, servers] = tiles();
    Ok(NewServicePage {
        shell,
        head,
        form,
        databases,
        servers,
        unit: None,
        shared: choices(&known.conf),
        chosen,
        base: known.base(),
        cluster: known.cluster.name,
        errors,
    })
}

#[derive(Debug, Deserialize)]
pub(crate) struct NewService {
    #[serde(default)]
    template: String,
    /// The running server that was chosen.
    unit: Option<String>,
    copies: Option<String>,
}

pub(crate) async fn create_form(
    State(app): State<App>,
    who: Who,
    cluster: Cluster,
    Query(new): Query<NewService>,
) -> Page {
    if !new.template.is_empty() {
        return crate::http::parts::templates::form(&app, who, &cluster, &new.template, new.unit.as_deref()).await;
    }
    let known = known(&app, &who, &cluster.name).await?;
    let form = ServiceForm::empty(&known.conf);
    // The form of a template, which usually follows, proposes the shared disks.
    app.follow_storage(&cluster).await?;
    let page = new_page(&app, who, known, form, Vec::new(), FormErrors::default()).await?;
    render(&NewServicePage { unit: new.copies.map(|_| String::new()), ..page })
}

/// Nests each shared resource in the previous one, if selected in the form.
fn nest(specs: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    let mut nested: Vec<ResourceSpec> = Vec::new();
    for mut spec in specs.into_iter().rev() {
        spec.children = std::mem::take(&mut nested);
        nested.push(spec);
    }
    nested
}

pub(crate) async fn create(State(app): State<App>, cluster: Cluster, Posted { who, fields }: Posted) -> Page {
    if fields.checked("template") {
        return Box::pin(crate::http::parts::templates::create(State(app), cluster, Posted { who, fields })).await;
    }
    let bare = fields.text("name").to_owned();
    let name = ServiceName::from(format!("service:{bare}"));
    let chosen = fields.all("shared");
    let result = async {
        check_service_name(&bare)?;
        let mut resources = chosen.iter().map(|text| reference(text)).collect::<Result<Vec<_>, _>>()?;
        if fields.checked("nested") {
            resources = nest(resources);
        }
        if fields.checked("unit") {
            let unit =
                fields.optional("unit").ok_or_else(|| AppError::field("unit", "enter the name of a systemd unit"))?;
            let attributes = [("name".to_owned(), bare.clone()), ("unit".to_owned(), unit)].into();
            let (kind, actions, children) = ("systemd".to_owned(), Vec::new(), Vec::new());
            resources.push(ResourceSpec { kind, reference: None, attributes, actions, children });
        }
        let changes = service_attributes(&fields)?;
        let attributes = changes.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        let mut service = ServiceSpec { name: name.clone(), attributes, resources: Vec::new() };
        let guard = shared::agents::servers::guard_for(&service, &resources);
        service.attributes.extend(guard.into_iter().filter_map(|(name, value)| Some((name, value?))));
        let edit = Edit::AddService { service: ServiceSpec { resources, ..service } };
        app.change_conf(&who, &cluster, fields.base()?, sentence!("{name} added", name), |_| Ok(vec![edit])).await
    };
    let to = service_address(&cluster, name.as_str());
    let next = result.await.map(|done| Next::version(to, sentence!("Service {bare} created", bare), done));
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        let form = sent_form(&fields, &known);
        let unit = fields.checked("unit").then(|| fields.text("unit").to_owned());
        Ok(NewServicePage { unit, ..new_page(&app, who, known, form, chosen, errors).await? })
    };
    respond(&app, who, next, form).await
}

pub(crate) async fn edit(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Posted { who, fields }: Posted,
) -> Page {
    let name = ServiceName::parse(&service);
    let result = async {
        let (base, attributes) = (fields.base()?, service_attributes(&fields)?);
        let edit = Edit::SetService { name: name.clone(), attributes, resources: None };
        let message = sentence!("properties of {name} changed", name);
        let done = app.change_placement(&who, &cluster, base, &message, |_| Ok(vec![edit.clone()])).await?;
        Ok(Next::placement(&cluster, service_address(&cluster, name.as_str()), "Properties changed", base, done))
    };
    let next = result.await;
    let form = async |who, errors| {
        let sent = sent_form(&fields, &known(&app, &who, &cluster.name).await?);
        let mut page = service_page(&app, who, &cluster.name, &service, errors).await?;
        page.entered = page.form.as_ref().map(|stored| stored.differing(&sent)).unwrap_or_default();
        Ok(page)
    };
    respond(&app, who, next, form).await
}

pub(crate) async fn delete_form(
    State(app): State<App>,
    who: Who,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let own = known.conf.service(&name).ok_or(AppError::NoSuch { what: "service", name: service })?;
    let data = shared::conf::check::data::left_behind(own);
    let back = service_address(&known.cluster, name.as_str());
    let heading = Text::from(sentence!("Delete {name}", name));
    let (mut paragraphs, commands) = match databases::edits::find(&known.conf, &name) {
        Ok(_) => (
            vec![
                "Removes the database from the cluster, with its addresses.".into(),
                "The primary restarts as a plain server. The other nodes keep their data, with the server stopped."
                    .into(),
            ],
            vec![management::formats::commands::line(["ccs", "--rmdatabase", name.bare()])],
        ),
        Err(_) => (
            vec![
                "Stops the service and removes it from the configuration with its own resources. Shared resources are \
                    kept."
                    .into(),
                "To undo this, restore the previous configuration version under Configure.".into(),
            ],
            known.commands_of(&[Edit::RemoveService { name: name.clone() }]),
        ),
    };
    paragraphs.extend(data.into_iter().map(|text| Text::from(sentence!("{^text}.", text))));
    render(&ConfirmPage {
        shell: form_shell(&app, who, &known.cluster, &heading, "services").await?,
        heading,
        paragraphs,
        action: format!("{back}/delete"),
        button: Text::from(sentence!("Delete {name}", name)),
        danger: true,
        type_name: None,
        base: Some(known.base()),
        hidden: Vec::new(),
        commands,
        back,
        error: None,
    })
}

pub(crate) async fn delete(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Posted { who, fields }: Posted,
) -> Page {
    let name = ServiceName::parse(&service);
    let edits = |current: &Current| {
        let of_database = current.loaded.conf.as_ref().and_then(|conf| databases::edits::remove(conf, &name).ok());
        Ok(of_database.unwrap_or_else(|| vec![Edit::RemoveService { name: name.clone() }]))
    };
    let done = app.change_conf(&who, &cluster, fields.base()?, sentence!("{name} deleted", name), edits).await?;
    changed(&app, &who, &at(&cluster, "/services"), sentence!("{name} deleted", name), &done).await
}
