//! The form that adds, changes and removes a client check of a service.

use axum::extract::{Path, Query, State};
use backend::app::services::client_checks::{self, ClientCheckChange};
use backend::app::{App, AppError, FieldError, Principal, errors_of};
use backend::repo::clusters::Cluster;
use model::conf::Finding;
use model::conf::edit::Attributes;
use model::conf::services::client_checks::{CheckKind, ELEMENT, suggested_kind};
use model::ids::ServiceName;
use model::sentence;
use serde::Deserialize;
use views::components::form_errors::{FormErrors, explain};
use views::services::client_checks::{ClientCheckPage, form_fields};

use crate::http::configuration::conf::{WorkingConf, attribute_changes, frame, known, new_attributes};
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

/// An existing check, or the type of a new one.
#[derive(Debug, Deserialize)]
pub(crate) struct ClientCheckQuery {
    #[serde(default)]
    check: String,
    #[serde(default, rename = "type")]
    kind: String,
}

/// `entered`: the values of a refused form.
async fn page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    (service, chosen): (&ServiceName, ClientCheckQuery),
    (entered, errors): (Attributes, FormErrors),
) -> Result<ClientCheckPage, PageError> {
    let (_, checks) = client_checks::split(&known.document, service)?;
    let mut attributes = match chosen.check.as_str() {
        "" => Attributes::from([("type".to_owned(), chosen.kind)]),
        name => checks[client_checks::position(&checks, name)?].attributes.clone(),
    };
    attributes.extend(entered);
    let tree = known.conf.service(service).map(|service| service.tree.as_slice()).unwrap_or_default();
    let kind = attributes.get("type").and_then(|kind| CheckKind::parse(kind)).or_else(|| suggested_kind(tree));
    let kind = kind.unwrap_or(CheckKind::Tcp);
    let (fields, advanced) = form_fields(kind, &attributes, tree);
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    Ok(ClientCheckPage {
        shell,
        head,
        service: service.bare().to_owned(),
        root: service_address(&known.cluster, service.as_str()),
        check: chosen.check,
        kind: kind.name(),
        has_password: attributes.contains_key("password"),
        fields,
        advanced,
        base: known.base(),
        errors,
    })
}

pub(crate) async fn form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
    Query(chosen): Query<ClientCheckQuery>,
) -> Page {
    render(&page(&app, who, known, (&ServiceName::parse(&service), chosen), Default::default()).await?)
}

/// Puts the findings about attributes of a check beside their fields.
fn at_fields(error: AppError) -> AppError {
    let AppError::Findings(findings) = error else { return error };
    let field = |finding: &Finding| match finding.place.path.rsplit_once("/@") {
        Some((element, attribute)) if element.contains(ELEMENT) => format!("a-{attribute}"),
        _ => "form".to_owned(),
    };
    let fields = errors_of(&findings).map(|finding| FieldError::new(field(finding), explain(finding)));
    AppError::Invalid { fields: fields.collect() }
}

pub(crate) async fn save(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let mut attributes = attribute_changes(&fields);
    if fields.checked("forget") {
        attributes.entry("password".to_owned()).or_default();
    }
    let (change, what) = match fields.optional("client-check") {
        None => (ClientCheckChange::Add { attributes: new_attributes(&fields) }, "Client check added"),
        Some(name) if fields.checked("remove") => (ClientCheckChange::Remove { name }, "Client check removed"),
        Some(name) => (ClientCheckChange::Set { name, attributes: attributes.clone() }, "Client check changed"),
    };
    let message = sentence!("client checks of {name} changed", name);
    let done = app
        .change_conf(&who, &cluster, fields.base()?, message, |current| {
            Ok(vec![client_checks::edit(&current.loaded.document, &name, &[change])?])
        })
        .await;
    let to = format!("{}#client-checks", service_address(&cluster, name.as_str()));
    let next = done.map(|done| NextPage::version(to, what, done)).map_err(at_fields);
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        let chosen = ClientCheckQuery { check: fields.text("client-check").to_owned(), kind: String::new() };
        // A password is never sent back to the browser.
        attributes.remove("password");
        let entered: Attributes =
            attributes.into_iter().map(|(name, value)| (name, value.unwrap_or_default())).collect();
        page(&app, who, known, (&name, chosen), (entered, errors)).await
    };
    respond(&app, who, next, form).await
}
