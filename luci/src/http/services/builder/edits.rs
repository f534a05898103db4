//! Checks the form of a new service, and turns it into the edits of one configuration version.

use backend::app::resources::{ResourceInput, tree};
use backend::app::{App, AppError, FieldError};
use model::agents::mapping;
use model::conf::edit::{DomainSpec, Edit, ResourceSpec, ServiceSpec};
use model::sentence;
use views::resources::fields::ISOLATION;
use views::services::builder::NEW_DOMAIN;

use super::outline::{Outline, Row};
use crate::http::configuration::conf::WorkingConf;
use crate::http::layout::forms::Fields;
use crate::http::placement::domain_fields::sent_domain;
use crate::http::resources::choice::{check_script, script_of};

/// The edits that add a new domain, the new shared resources and the service. Reports the errors of all rows at once.
pub(in crate::http::services) async fn edits(
    app: &App,
    known: &WorkingConf,
    form: &Fields,
    outline: &Outline,
    mut service: ServiceSpec,
) -> Result<Vec<Edit>, AppError> {
    let mut edits = Vec::new();
    let mut faults = Vec::new();
    if form.text("domain") == NEW_DOMAIN {
        let domain = new_domain(known, form)?;
        service.attributes.insert("domain".to_owned(), domain.name.to_string());
        edits.push(Edit::AddDomain { domain });
    }
    for row in &outline.rows {
        match Box::pin(check(app, known, row)).await {
            Err(AppError::Invalid { fields }) => {
                faults
                    .extend(fields.into_iter().map(|it| FieldError::new(format!("{}-{}", row.id, it.field), it.text)));
            }
            other => other?,
        }
    }
    if !faults.is_empty() {
        return Err(AppError::Invalid { fields: faults });
    }
    let mut resources = below(outline, "", &mut edits);
    resources.append(&mut service.resources);
    edits.push(Edit::AddService { service: ServiceSpec { resources, ..service } });
    Ok(edits)
}

/// Without a name of its own, it has that of the service.
fn new_domain(known: &WorkingConf, form: &Fields) -> Result<DomainSpec, AppError> {
    let mut domain = sent_domain(form)?;
    if let Some(name) = form.optional("domain-name") {
        domain.name = name.as_str().into();
    }
    let text = sentence!("{name} already exists; select it, or enter another name", name = domain.name);
    if known.conf.domain(&domain.name).is_some() { Err(AppError::field("domain-name", text)) } else { Ok(domain) }
}

async fn check(app: &App, known: &WorkingConf, row: &Row) -> Result<(), AppError> {
    let ResourceSpec { kind, attributes, reference, .. } = &row.spec;
    let sketch = ResourceInput { kind, attributes, actions: &[], is_reference: reference.is_some() };
    app.check_resource(&known.cluster, sketch).await?;
    let name = tree::name(&row.spec).unwrap_or_default();
    if reference.is_none() && known.conf.resources.iter().any(|it| it.kind == *kind && it.name == name) {
        let field = format!("a-{}", mapping::kind(kind).map_or("name", |it| it.primary));
        return Err(AppError::field(field, sentence!("{name} already exists; select it, or enter another name", name)));
    }
    let defined = row.defined(known);
    check_script(app, &known.cluster, script_of(kind, &defined.attributes), &row.fields).await
}

/// The children of a row. One that is to be shared becomes an edit and a reference.
fn below(outline: &Outline, parent: &str, edits: &mut Vec<Edit>) -> Vec<ResourceSpec> {
    let mut specs = Vec::new();
    for row in outline.rows.iter().filter(|row| row.parent == parent) {
        let mut spec = row.spec.clone();
        if spec.reference.is_none() && row.fields.checked("share") {
            spec.reference = tree::name(&row.spec).map(str::to_owned);
            let mut attributes = spec.attributes.clone();
            attributes.retain(|name, _| !ISOLATION.contains(&name.as_str()));
            spec.attributes.retain(|name, _| !attributes.contains_key(name));
            edits.push(Edit::AddResource { kind: spec.kind.clone(), attributes, actions: Vec::new() });
        }
        spec.children = below(outline, &row.id, edits);
        specs.push(spec);
    }
    specs
}
