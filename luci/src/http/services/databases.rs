//! The forms of a replicated database: add one, change its settings, and add a copy.

use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::configuration::conf::CurrentConf;
use backend::app::services::databases::{AcceptedReview, model};
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::setup::databases::edits::{self, SettingsChange};
use management::setup::databases::{NewDatabase, OFFERS, Offer};
use management::setup::review::Review;
use model::conf::services::databases::DatabaseKind;
use model::ids::ServiceName;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::services::databases::{
    DatabaseSettingsPage, NewCopyPage, NewDatabasePage, ReviewPart, new_fields, settings_fields,
};

use super::copies;
use crate::http::auth::{AccessRule, Route, get, post};
use crate::http::configuration::conf::{WorkingConf, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, form_errors, render, render_refused};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::resources::form::at_fields;
use crate::http::services::panels::{ServiceFormQuery, service_address};
use crate::http::session::PostedForm;

pub(in crate::http) fn routes() -> Vec<Route> {
    const ADMIN: AccessRule = AccessRule::Cluster(Role::Administrator);
    const OPERATOR: AccessRule = AccessRule::Service(Role::Operator);
    vec![
        get("/clusters/{cluster}/add-database", ADMIN, new_form),
        post("/clusters/{cluster}/add-database", ADMIN, create),
        get("/clusters/{cluster}/services/{service}/database", ADMIN, settings_form),
        post("/clusters/{cluster}/services/{service}/database", ADMIN, save_settings),
        get("/clusters/{cluster}/services/{service}/add-copy", ADMIN, copy_form),
        post("/clusters/{cluster}/services/{service}/add-copy", ADMIN, add_copy),
        get("/clusters/{cluster}/services/{service}/remove-copy", ADMIN, copies::remove_form),
        post("/clusters/{cluster}/services/{service}/remove-copy", ADMIN, copies::remove),
        get("/clusters/{cluster}/services/{service}/rolling-restart", ADMIN, copies::restart_form),
        post("/clusters/{cluster}/services/{service}/rolling-restart", ADMIN, copies::restart),
        get("/clusters/{cluster}/services/{service}/rebuild-copy", OPERATOR, copies::repair_form),
        post("/clusters/{cluster}/services/{service}/rebuild-copy", OPERATOR, copies::repair),
        get("/clusters/{cluster}/services/{service}/discard-data", ADMIN, copies::repair_form),
        post("/clusters/{cluster}/services/{service}/discard-data", ADMIN, copies::repair),
        get("/clusters/{cluster}/services/{service}/accept-loss", ADMIN, copies::repair_form),
        post("/clusters/{cluster}/services/{service}/accept-loss", ADMIN, copies::repair),
        get("/clusters/{cluster}/services/{service}/start-empty", ADMIN, copies::repair_form),
        post("/clusters/{cluster}/services/{service}/start-empty", ADMIN, copies::repair),
    ]
}

/// The first one if no type is named.
fn offer(kind: &str) -> Result<&'static Offer, AppError> {
    let found = if kind.is_empty() { OFFERS.first() } else { DatabaseKind::parse(kind).and_then(Offer::of) };
    found.ok_or_else(|| AppError::NoSuch { what: "template", name: kind.to_owned() })
}

async fn new_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    offer: &'static Offer,
    sent: Option<&Fields>,
) -> Result<NewDatabasePage, PageError> {
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let value = |name: &str| sent.map(|fields| fields.text(&format!("a-{name}")).to_owned()).unwrap_or_default();
    let is_chosen = |node: &str| sent.is_none_or(|fields| fields.all("node").iter().any(|name| name == node));
    Ok(NewDatabasePage {
        shell,
        head,
        offer,
        fields: new_fields(offer, &known.conf, value),
        nodes: known.conf.nodes.iter().map(|node| (node.name.clone(), is_chosen(node.name.as_str()))).collect(),
        cluster: known.cluster.name,
        review: None,
        errors: FormErrors::default(),
    })
}

async fn new_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(chosen): Query<ServiceFormQuery>,
) -> Page {
    render(&new_page(&app, who, known, offer(&chosen.kind)?, None).await?)
}

fn entries(fields: &Fields) -> Result<NewDatabase, AppError> {
    let text = |name: &str| fields.text(name).to_owned();
    fields.check_addresses()?;
    // Without a node, the option would mean all of them.
    if fields.all("node").is_empty() {
        return Err(AppError::field("nodes", sentence!("a replicated database needs at least two nodes")));
    }
    Ok(NewDatabase {
        name: text("a-name"),
        kind: text("type"),
        address: text("a-address"),
        probe_port: text("a-probe_port"),
        clients: text("a-clients"),
        nodes: fields.all("node").join(","),
        source: text("a-source"),
        read_address: text("a-read_address"),
        mode: text("a-mode"),
        replace: text("replace"),
        accept: false,
    })
}

fn is_usable(review: Option<&Review>) -> bool {
    review.is_some_and(|review| !review.has_errors())
}

async fn create(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    let offer = offer(fields.text("type"))?;
    let accepted = AcceptedReview::Shown(fields.text("accept"));
    let added = async { Box::pin(app.add_database(&who, &cluster, &entries(&fields)?, accepted)).await }.await;
    let (review, errors) = match added {
        Ok((_, Some(task))) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
        Ok((review, None)) => (Some(review), FormErrors::default()),
        Err(error) => (None, at_fields(form_errors(error)?)),
    };
    let known = known(&app, &who, &cluster.name).await?;
    let page = new_page(&app, who, known, offer, Some(&fields)).await?;
    let shown = review.as_ref().map(|review| ReviewPart::new(review, fields.text("replace")));
    let page = NewDatabasePage { review: shown, errors, ..page };
    if is_usable(review.as_ref()) { render(&page) } else { render_refused(&page) }
}

async fn settings_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    name: &ServiceName,
    (sent, errors): (Option<&Fields>, FormErrors),
) -> Result<DatabaseSettingsPage, PageError> {
    let missing = |_| AppError::NoSuch { what: "service", name: name.bare().to_owned() };
    let (_, database, offer) = edits::find(&known.conf, name).map_err(missing)?;
    let values = match sent {
        Some(fields) => ["a-clients", "a-mode", "a-settings", "a-access", "a-poolers", "a-pooler_user"]
            .map(|name| fields.text(name).to_owned()),
        None => [
            database.clients.join(", "),
            database.mode.name().to_owned(),
            edits::write_settings(&database.settings),
            edits::write_access(&database.access),
            Vec::from_iter(database.poolers.iter().map(ToString::to_string)).join(", "),
            // An empty field keeps different users.
            database
                .poolers
                .first()
                .map(|it| it.user.clone())
                .filter(|user| database.poolers.iter().all(|it| it.user == *user))
                .unwrap_or_default(),
        ],
    };
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    Ok(DatabaseSettingsPage {
        shell,
        head,
        service: name.bare().to_owned(),
        root: service_address(&known.cluster, name.as_str()),
        fields: settings_fields(offer, values),
        base: known.base(),
        errors: at_fields(errors),
    })
}

async fn settings_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    render(&settings_page(&app, who, known, &ServiceName::parse(&service), (None, FormErrors::default())).await?)
}

/// The form lists all settings, so those that it lacks are removed.
fn change_of(fields: &Fields, current: &CurrentConf, name: &ServiceName) -> Result<SettingsChange, AppError> {
    let (_, database, _) = edits::find(model(current)?, name)?;
    let password = Some(fields.text("a-pooler_password")).filter(|password| !password.is_empty());
    let removed = database.settings.keys().map(|name| (name.clone(), None));
    let kept = edits::read_settings(fields.text("a-settings"))?.into_iter().map(|(name, value)| (name, Some(value)));
    Ok(SettingsChange {
        clients: Some(fields.text("a-clients").to_owned()),
        mode: fields.optional("a-mode"),
        settings: removed.chain(kept).collect(),
        access: Some(fields.text("a-access").to_owned()),
        poolers: Some(edits::read_poolers(fields.text("a-poolers"), fields.text("a-pooler_user"), password)?),
        ..SettingsChange::default()
    })
}

async fn save_settings(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let message = sentence!("database settings of {name} changed", name = name.bare());
    let done = app.change_conf(&who, &cluster, fields.base()?, &message, |current| {
        let change = change_of(&fields, current, &name)?;
        Ok(vec![edits::change(&current.loaded.document, model(current)?, &name, &change)?])
    });
    let next = done.await.map(|done| NextPage::version(service_address(&cluster, name.as_str()), &message, done));
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        settings_page(&app, who, known, &name, (Some(&fields), errors)).await
    };
    respond(&app, who, next, form).await
}

/// Checks the node, and adds the copy or shows the review.
async fn copy_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    (service, node, replace): (&str, &str, &str),
    accepted: AcceptedReview<'_>,
) -> Page {
    let name = ServiceName::parse(service);
    let root = service_address(cluster, name.as_str());
    let (review, errors) = match Box::pin(app.add_copy(&who, cluster, (&name, node, replace), accepted)).await {
        Ok((_, Some(task))) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
        Ok((review, None)) => (Some(review), FormErrors::default()),
        Err(error) => (None, form_errors(error)?),
    };
    let (shell, head) = frame(app, who, cluster, "services").await?;
    let shown = review.as_ref().map(|review| ReviewPart::new(review, replace));
    let service = name.bare().to_owned();
    let node = node.to_owned();
    let page = NewCopyPage { shell, head, service, node, root, review: shown, errors };
    let is_refused = !is_usable(review.as_ref()) && !matches!(accepted, AcceptedReview::Nothing);
    if is_refused { render_refused(&page) } else { render(&page) }
}

async fn copy_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Query(chosen): Query<ServiceFormQuery>,
) -> Page {
    Box::pin(copy_page(&app, who, &cluster, (service.as_str(), chosen.node.as_str(), ""), AcceptedReview::Nothing))
        .await
}

async fn add_copy(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let asked = (service.as_str(), fields.text("node"), fields.text("replace"));
    Box::pin(copy_page(&app, who, &cluster, asked, AcceptedReview::Shown(fields.text("accept")))).await
}
