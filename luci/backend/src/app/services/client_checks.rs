//! Changes to the client checks of a service, as used by pages and the API. Pure functions.

use model::conf::Document;
use model::conf::edit::{AttributeChanges, Attributes, Edit, ResourceSpec, ServiceSpec};
use model::conf::services::client_checks::{CheckKind, ELEMENT};
use model::conf::services::databases;
use model::conf::view::{Names, unique_name};
use model::ids::ServiceName;
use serde::Deserialize;

use crate::app::AppError;

/// A change of the client checks of a service.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(tag = "change", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientCheckChange {
    Add {
        attributes: Attributes,
    },
    /// Changes only the given attributes; `null` removes one.
    Set {
        name: String,
        attributes: AttributeChanges,
    },
    Remove {
        name: String,
    },
}

/// The resources of a service, and its other children: the client checks, followed by the database if it has one.
pub fn split(document: &Document, service: &ServiceName) -> Result<(Vec<ResourceSpec>, Vec<ResourceSpec>), AppError> {
    let spec = ServiceSpec::read(document, service);
    let spec = spec.ok_or_else(|| AppError::NoSuch { what: "service", name: service.to_string() })?;
    let is_resource = |child: &ResourceSpec| !matches!(child.kind.as_str(), ELEMENT | databases::ELEMENT);
    let (resources, mut others): (Vec<_>, Vec<_>) = spec.resources.into_iter().partition(is_resource);
    others.sort_by_key(|child| child.kind != ELEMENT);
    Ok((resources, others))
}

/// The names of the checks, as in the status.
pub fn names(checks: &[ResourceSpec]) -> Vec<String> {
    let mut used = Names::new();
    let name = |check: &ResourceSpec| {
        let given = |name: &str| check.attributes.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
        let kind = given("type").and_then(CheckKind::parse).map_or(ELEMENT, CheckKind::name);
        unique_name(given("name").unwrap_or(kind).to_owned(), &mut used)
    };
    checks.iter().filter(|child| child.kind == ELEMENT).map(name).collect()
}

/// The index of the check with this name.
pub fn position(checks: &[ResourceSpec], name: &str) -> Result<usize, AppError> {
    let index = names(checks).iter().position(|known| known == name);
    index.ok_or_else(|| AppError::NoSuch { what: "client check", name: name.to_owned() })
}

/// The edit that applies the changes in order.
pub fn edit(document: &Document, service: &ServiceName, changes: &[ClientCheckChange]) -> Result<Edit, AppError> {
    let (mut resources, mut checks) = split(document, service)?;
    for change in changes {
        match change {
            ClientCheckChange::Add { attributes } => checks.insert(
                names(&checks).len(),
                ResourceSpec {
                    kind: ELEMENT.to_owned(),
                    reference: None,
                    attributes: attributes.clone(),
                    actions: Vec::new(),
                    children: Vec::new(),
                },
            ),
            ClientCheckChange::Set { name, attributes } => {
                let index = position(&checks, name)?;
                // An empty value is not written.
                let values = attributes.iter().map(|(name, value)| (name.clone(), value.clone().unwrap_or_default()));
                checks[index].attributes.extend(values);
            }
            ClientCheckChange::Remove { name } => drop(checks.remove(position(&checks, name)?)),
        }
    }
    resources.append(&mut checks);
    Ok(Edit::SetService { name: service.clone(), attributes: AttributeChanges::new(), resources: Some(resources) })
}
