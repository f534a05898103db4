//! The forms of Compose applications, replicated folders and the files of a service, and the log of a container. Each
//! form shows a review, and starts its task when that review is accepted.

use std::collections::BTreeSet;

use axum::extract::{Path, Query, State};
use axum::http::Uri;
use axum::response::{IntoResponse, Redirect};
use backend::app::services::applications::ReviewedChange;
use backend::app::services::databases::AcceptedReview;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::setup::applications::ImageSource;
use management::wire::service_files::Programs;
use model::conf::services::service_files::is_within;
use model::conf::types::Service;
use model::ids::ServiceName;
use model::sentence;
use procedures::service_files::{FileChoice, NONE, PROPOSED};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use views::components::form_errors::FormErrors;
use views::services::containers::ContainerLogPage;
use views::services::databases::ReviewPart;
use views::services::reviewed::{Form, FormSubject, ReviewedPage};

use crate::http::auth::{AccessRule, Route, get, post};
use crate::http::configuration::conf::{frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, form_errors, render, render_refused};
use crate::http::resources::form::at_fields;
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

pub(in crate::http) fn routes() -> Vec<Route> {
    const ADMIN: AccessRule = AccessRule::Cluster(Role::Administrator);
    vec![
        get("/clusters/{cluster}/add-application", ADMIN, show),
        post("/clusters/{cluster}/add-application", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/update-application", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/update-application", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/remove-application", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/remove-application", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/add-folder", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/add-folder", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/grow-folder", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/grow-folder", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/remove-folder", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/remove-folder", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/sync-files", ADMIN, show),
        post("/clusters/{cluster}/services/{service}/sync-files", ADMIN, submit),
        get("/clusters/{cluster}/services/{service}/container-log", AccessRule::Service(Role::Operator), log),
    ]
}

/// The parts of a path, or of a query.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RouteParameters {
    service: String,
    folder: String,
    container: String,
    version: String,
    from: String,
    paths: String,
    also: String,
}

fn subject(uri: &Uri, service: &str, folder: &str) -> Result<FormSubject, AppError> {
    let name = uri.path().rsplit('/').next().unwrap_or_default();
    let form = Form::parse(name).ok_or_else(|| AppError::NoSuch { what: "request", name: name.to_owned() })?;
    Ok(FormSubject { form, service: ServiceName::parse(service), folder: folder.to_owned() })
}

/// Reads the input of a procedure, whose fields have the names of the form's entries. `others`: its further fields.
fn procedure_input<T: DeserializeOwned>(form: Form, fields: &Fields, mut others: Value) -> Result<T, AppError> {
    for name in form.entries().concat() {
        others[name] = fields.text(&format!("a-{name}")).into();
    }
    serde_json::from_value(others).map_err(|error| AppError::field("form", error.to_string()))
}

fn change(FormSubject { form, service, folder }: &FormSubject, fields: &Fields) -> Result<ReviewedChange, AppError> {
    let text = |name: &str| fields.text(&format!("a-{name}")).to_owned();
    fields.check_addresses()?;
    let nodes = fields.all("node").join(",");
    Ok(match form {
        Form::AddApplication => {
            ReviewedChange::AddApplication(procedure_input(*form, fields, json!({ "nodes": nodes }))?)
        }
        Form::UpdateApplication => {
            ReviewedChange::UpdateApplication(service.clone(), text("project"), ImageSource::parse(&text("images"))?)
        }
        Form::RemoveApplication => ReviewedChange::RemoveApplication(service.clone(), text("project")),
        Form::AddFolder => {
            let others = json!({ "service": service.to_string(), "nodes": nodes });
            ReviewedChange::AddFolder(procedure_input(*form, fields, others)?)
        }
        Form::GrowFolder => ReviewedChange::GrowFolder { name: folder.clone(), size: text("size") },
        Form::SyncFiles => {
            let mut choice: FileChoice = procedure_input(*form, fields, json!({}))?;
            let ticked = fields.all("path").into_iter().chain(fields.optional("a-paths"));
            choice.paths = Vec::from_iter(ticked).join(",");
            if choice.paths.is_empty() && fields.checked("lists-paths") {
                choice.paths = NONE.to_owned();
            }
            // The form shows the declared exceptions, so an empty field removes them.
            if choice.except.is_empty() {
                choice.except = NONE.to_owned();
            }
            ReviewedChange::SyncFiles(service.clone(), choice)
        }
        Form::RemoveFolder => ReviewedChange::RemoveFolder { name: folder.clone() },
    })
}

/// The declared and the proposed paths of a service, and whether each is ticked.
async fn offered_paths(
    app: &App,
    cluster: &Cluster,
    service: &Service,
    sent: Option<&Fields>,
) -> Result<Vec<(String, bool)>, AppError> {
    let mut proposed = Box::pin(app.proposed_files(cluster, &service.name, &Programs::of(service))).await?;
    proposed.retain(|path| !service.files.paths.iter().any(|root| is_within(path, root)));
    let declared = Vec::from_iter(service.files.paths.iter().cloned());
    let usual = if declared.is_empty() { &proposed } else { &declared };
    let ticked = sent.map_or_else(|| usual.clone(), |sent| sent.all("path"));
    let all = BTreeSet::from_iter(declared.iter().chain(&proposed).chain(&ticked));
    Ok(all.into_iter().map(|path| (path.clone(), ticked.contains(path))).collect())
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    subject: FormSubject,
    sent: Option<&Fields>,
) -> Result<ReviewedPage, PageError> {
    let conf = known(app, &who, &cluster.name).await?.conf;
    let (root, back) = match subject.form {
        Form::AddApplication => (at(cluster, ""), at(cluster, "/add-service")),
        _ if conf.service(&subject.service).is_none() => {
            return Err(AppError::NoSuch { what: "service", name: subject.service.bare().to_owned() }.into());
        }
        _ => (service_address(cluster, subject.service.as_str()), service_address(cluster, subject.service.as_str())),
    };
    let (shell, head) = frame(app, who, cluster, "services").await?;
    let [fields, more] = subject.fields(&conf, |name| Some(sent?.text(&format!("a-{name}")).to_owned()));
    let chosen = sent.map(|fields| fields.all("node")).unwrap_or_default();
    let nodes = subject.nodes(&conf).into_iter().map(|node| (chosen.iter().any(|name| name == node.as_str()), node));
    let paths = match conf.service(&subject.service).filter(|_| subject.form == Form::SyncFiles) {
        Some(service) => offered_paths(app, cluster, service, sent).await?,
        None => Vec::new(),
    };
    Ok(ReviewedPage {
        paths,
        version: sent.and_then(|sent| sent.optional("a-version")).unwrap_or_default(),
        shell,
        head,
        action: format!("{root}/{}", subject.form.name()),
        back,
        fields,
        more,
        nodes: nodes.collect(),
        subject,
        review: None,
        errors: FormErrors::default(),
    })
}

/// Reviews the entries, and starts the task if that review was accepted.
async fn check(app: &App, who: Principal, cluster: &Cluster, subject: FormSubject, fields: &Fields) -> Page {
    let is_accepted = !fields.text("accept").is_empty();
    let unconfirmed = fields.name_error(&subject.folder).filter(|_| is_accepted && subject.form == Form::RemoveFolder);
    let accepted =
        if unconfirmed.is_some() { AcceptedReview::Nothing } else { AcceptedReview::Shown(fields.text("accept")) };
    let started = async { Box::pin(app.start_reviewed(&who, cluster, &change(&subject, fields)?, accepted)).await };
    let (review, refused) = match started.await {
        Ok((_, Some(task))) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
        Ok((review, None)) => (Some(review), unconfirmed.map(|text| AppError::field("form", text))),
        Err(error) => (None, Some(error)),
    };
    let is_usable = refused.is_none() && review.as_ref().is_some_and(|review| !review.has_errors());
    let errors = refused.map(form_errors).transpose()?.map(at_fields).unwrap_or_default();
    let review = review.map(|review| ReviewPart { all_clear: "The nodes are ready.", ..ReviewPart::new(&review, "") });
    let page = ReviewedPage { review, errors, ..page(app, who, cluster, subject, Some(fields)).await? };
    if is_usable { render(&page) } else { render_refused(&page) }
}

async fn show(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    uri: Uri,
    Path(path): Path<RouteParameters>,
    Query(query): Query<RouteParameters>,
) -> Page {
    let mut page = page(&app, who, &cluster, subject(&uri, &path.service, &query.folder)?, None).await?;
    page.version = query.version;
    // The button of a problem chooses the node and the paths.
    let (proposed, further): (Vec<&str>, Vec<&str>) = query.paths.split(',').partition(|path| *path == PROPOSED);
    for (_, is_ticked) in &mut page.paths {
        *is_ticked |= !proposed.is_empty();
    }
    let given = [("from", query.from), ("paths", further.join(",")), ("also", query.also)];
    for field in page.fields.iter_mut().chain(&mut page.more) {
        if let Some((_, value)) = given.iter().find(|(name, value)| field.name == *name && !value.is_empty()) {
            field.value.clone_from(value);
        }
    }
    render(&page)
}

async fn submit(
    State(app): State<App>,
    cluster: Cluster,
    uri: Uri,
    Path(path): Path<RouteParameters>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    Box::pin(check(&app, who, &cluster, subject(&uri, &path.service, fields.text("folder"))?, &fields)).await
}

async fn log(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path(path): Path<RouteParameters>,
    Query(query): Query<RouteParameters>,
) -> Page {
    let service = ServiceName::parse(&path.service);
    let (node, container) = app.container_log(&cluster, &service, &query.container).await?;
    let (shell, head) = frame(&app, who, &cluster, "services").await?;
    let heading = sentence!("Log of {name} on {node}", name = container.name, node).into();
    let back = service_address(&cluster, service.as_str());
    render(&ContainerLogPage { shell, head, heading, log: container.log.unwrap_or_default(), back })
}
