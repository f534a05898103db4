//! Create, change and delete a service. For its resources see `resources::tree`.

use axum::extract::{Path, Query, State};
use backend::app::configuration::conf::CurrentConf;
use backend::app::configuration::forms::adds_double_runs;
use backend::app::services::rename_and_copy::check_name as check_service_name;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::setup::databases;
use model::conf::check::services::data;
use model::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec, apply_all};
use model::conf::services::overlap::{OVERLAP, Overlap};
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use serde::Deserialize;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::services::form::{EveryNodePage, ServiceForm};

use super::builder::edits::edits;
use super::builder::outline::Outline;
use super::builder::page::{SubmittedForm, page};
use crate::http::configuration::conf::{WorkingConf, changed, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, form_errors, form_shell, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::services::panels::{service_address, service_page};
use crate::http::session::PostedForm;

/// Attributes of a service from its form; default values are omitted.
fn service_attributes(fields: &Fields) -> Result<AttributeChanges, AppError> {
    let max_restarts: Option<u32> = fields.number("max_restarts", "the number of restarts")?;
    let recovery = fields.optional("recovery").filter(|recovery| recovery != "restart");
    let needs: Vec<String> =
        fields.all("needs").iter().map(|name| ServiceName::parse(name).bare().to_owned()).collect();
    let list = |name: &str| Some(fields.all(name).join(", ")).filter(|names| !names.is_empty());
    let overlap = Overlap::usual(fields.checked("skips_fencing"));
    let mut changes = AttributeChanges::from([
        ("autostart".to_owned(), (!fields.checked("autostart")).then(|| "0".to_owned())),
        ("exclusive".to_owned(), fields.checked("exclusive").then(|| "1".to_owned())),
        (REQUIRE_FENCING.to_owned(), fields.checked("skips_fencing").then(|| "0".to_owned())),
        (OVERLAP.to_owned(), fields.checked(OVERLAP).then(|| overlap.name().to_owned())),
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
fn sent_form(fields: &Fields, shown: ServiceForm) -> ServiceForm {
    let text = |name: &str| fields.text(name).to_owned();
    ServiceForm {
        name: text("name"),
        autostart: fields.checked("autostart"),
        exclusive: fields.checked("exclusive"),
        skips_fencing: fields.checked("skips_fencing"),
        overlaps: fields.checked(OVERLAP),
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
        ..shown
    }
}

async fn every_node_page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    fields: &Fields,
    errors: FormErrors,
) -> Result<EveryNodePage, PageError> {
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let name = fields.text("name").to_owned();
    let unit = fields.text("unit").to_owned();
    Ok(EveryNodePage { shell, head, name, unit, base: known.base(), errors })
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
    who: Principal,
    cluster: Cluster,
    Query(new): Query<NewService>,
) -> Page {
    if !new.template.is_empty() {
        return crate::http::services::templates_panel::form(&app, who, &cluster, &new.template, new.unit.as_deref())
            .await;
    }
    let known = known(&app, &who, &cluster.name).await?;
    let fields = Fields::default();
    let outline = Outline::default();
    let errors = FormErrors::default();
    if new.copies.is_some() {
        return render(&every_node_page(&app, who, &known, &fields, errors).await?);
    }
    // A template or a file system, which usually follows, proposes the shared disks.
    app.follow_storage(&cluster).await?;
    let entered = SubmittedForm { form: ServiceForm::empty(&known.conf), fields: &fields, outline: &outline };
    render(&Box::pin(page(&app, who, &known, entered, errors)).await?)
}

pub(crate) async fn create(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    if fields.checked("template") {
        return Box::pin(crate::http::services::templates_panel::create(
            State(app),
            cluster,
            PostedForm { who, fields },
        ))
        .await;
    }
    let known = known(&app, &who, &cluster.name).await?;
    let mut outline = Outline::read(&fields)?;
    let stepped = fields.checked("step").then(|| outline.step(&fields, &known));
    let entered =
        SubmittedForm { form: sent_form(&fields, ServiceForm::empty(&known.conf)), fields: &fields, outline: &outline };
    if let Some(stepped) = stepped {
        let errors = stepped.err().map(form_errors).transpose()?.unwrap_or_default();
        return render(&Box::pin(page(&app, who, &known, entered, errors)).await?);
    }
    let next = match Box::pin(save(&app, &who, &known, &fields, &outline)).await {
        // A page with only the error would lose the resources that were entered.
        Err(error @ (AppError::Unreachable(_) | AppError::Ricci(_))) if fields.checked("row") => {
            Err(AppError::Conflict(error.text()))
        }
        next => next,
    };
    if fields.checked("unit") {
        return respond(&app, who, next, |who, errors| every_node_page(&app, who, &known, &fields, errors)).await;
    }
    respond(&app, who, next, |who, errors| page(&app, who, &known, entered, errors)).await
}

async fn save(
    app: &App,
    who: &Principal,
    known: &WorkingConf,
    fields: &Fields,
    outline: &Outline,
) -> Result<NextPage, AppError> {
    let bare = fields.text("name");
    let cluster = &known.cluster;
    check_service_name(bare)?;
    let name = ServiceName::from(format!("service:{bare}"));
    let attributes = service_attributes(fields)?.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    let mut service = ServiceSpec { name: name.clone(), attributes, resources: Vec::new() };
    if fields.checked("unit") {
        let unit =
            fields.optional("unit").ok_or_else(|| AppError::field("unit", "enter the name of a systemd unit"))?;
        app.check_program(cluster, "unit", &unit).await?;
        let attributes = [("name".to_owned(), bare.to_owned()), ("unit".to_owned(), unit)].into();
        let kind = "systemd".to_owned();
        let actions = Vec::new();
        let children = Vec::new();
        service.resources.push(ResourceSpec { kind, reference: None, attributes, actions, children });
    }
    let all = edits(app, known, fields, outline, service).await?;
    let asked = fields.base()?;
    let mut base = asked;
    if fields.checked("skips_fencing") {
        let mut document = known.document.clone();
        base.to_draft |=
            apply_all(&mut document, &all).is_ok() && adds_double_runs(&known.document.print(), &document.print());
    }
    let done = app.change_conf(who, cluster, base, sentence!("{name} added", name), |_| Ok(all)).await?;
    let address = service_address(cluster, name.as_str());
    Ok(NextPage::placement(cluster, address, sentence!("Service {bare} created", bare), (fields, asked), done))
}

pub(crate) async fn edit(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let result = async {
        let base = fields.base()?;
        let attributes = service_attributes(&fields)?;
        let make = |current: &CurrentConf| {
            let mut attributes = attributes.clone();
            let stored = current.loaded.conf.as_ref().and_then(|conf| conf.service(&name));
            // The checkbox cannot show a priority.
            if fields.checked("exclusive") && stored.is_some_and(|it| it.exclusive > 1) {
                attributes.remove("exclusive");
            }
            // Nor can the checkbox for overlap show the difference between move and always.
            if stored.and_then(|it| it.overlap).is_some_and(|it| (it != Overlap::No) == fields.checked(OVERLAP)) {
                attributes.remove(OVERLAP);
            }
            Ok(vec![Edit::SetService { name: name.clone(), attributes, resources: None }])
        };
        let message = sentence!("properties of {name} changed", name);
        let done = app.change_placement(&who, &cluster, base, &message, make).await?;
        Ok(NextPage::placement(
            &cluster,
            service_address(&cluster, name.as_str()),
            "Properties changed",
            (&fields, base),
            done,
        ))
    };
    let next = result.await;
    let form = async |who, errors| {
        let mut page = service_page(&app, who, &cluster.name, &service, errors).await?;
        page.form = page.form.map(|stored| ServiceForm { name: stored.name.clone(), ..sent_form(&fields, stored) });
        Ok(page)
    };
    respond(&app, who, next, form).await
}

pub(crate) async fn delete_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let own = known.conf.service(&name).ok_or(AppError::NoSuch { what: "service", name: service })?;
    let data = data::left_behind(own);
    let back = service_address(&known.cluster, name.as_str());
    let heading = Text::from(sentence!("Delete {name}", name));
    let (mut paragraphs, commands) = match databases::edits::find(&known.conf, &name) {
        Ok(_) => (
            vec![
                "Removes the database and its IP addresses from the cluster.".into(),
                "The primary restarts as a standalone database server. On the other nodes, the server is \
                     stopped and its data is kept."
                    .into(),
            ],
            vec![management::formats::commands::line(["ccs", "--rmdatabase", name.bare()])],
        ),
        Err(_) => (
            vec![
                "Stops the service and removes it from the configuration, together with the resources defined \
                     in it. Shared resources are kept."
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
        way_on: None,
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
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let edits = |current: &CurrentConf| {
        let of_database = current.loaded.conf.as_ref().and_then(|conf| databases::edits::remove(conf, &name).ok());
        Ok(of_database.unwrap_or_else(|| vec![Edit::RemoveService { name: name.clone() }]))
    };
    let done = app.change_conf(&who, &cluster, fields.base()?, sentence!("{name} deleted", name), edits).await?;
    changed(&app, &who, &at(&cluster, "/services"), sentence!("{name} deleted", name), &done).await
}
