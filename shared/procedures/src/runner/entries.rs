//! What an administrator has entered for a resource, and the errors that can be found in it without a node.

use management::formats::addresses;
use model::agents::kinds::ResourceKind;
use model::agents::mapping::{self, MappedResource, MappingError};
use model::agents::metadata::{AgentSchema, check};
use model::conf::duration::is_duration;
use model::conf::edit::Attributes;
use model::conf::types::{Conf, Isolation, Node, Resource};
use model::ids::{NodeName, ResourceName, ServiceName};
use model::placement::is_allowed;
use model::sentence;
use model::sentence::Text;

/// Tree attributes with whole numbers.
const NUMBERS: &[&str] = &["__max_restarts", "__max_failures"];
/// Tree attributes with durations.
const TIMES: &[&str] = &["__restart_expire_time", "__failure_expire_time"];

/// An error of one form field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// Field name.
    pub field: String,
    pub text: Text,
}

impl FieldError {
    pub fn new(field: impl Into<String>, text: impl Into<Text>) -> Self {
        Self { field: field.into(), text: text.into() }
    }
}

/// A resource from a form or from the API.
#[derive(Debug, Clone, Copy)]
pub struct ResourceInput<'a> {
    pub kind: &'a str,
    pub attributes: &'a Attributes,
    /// Attributes of its `<action>` elements.
    pub actions: &'a [Attributes],
    /// The resource refers to a shared resource, which has the parameters.
    pub is_reference: bool,
}

/// Nodes that can run one of these services; all nodes if there is none.
pub fn nodes_of(conf: &Conf, services: &[ServiceName]) -> Vec<NodeName> {
    let allows = |name: &ServiceName, node| conf.service(name).is_none_or(|service| is_allowed(conf, service, node));
    let can_run = |node: &&Node| services.is_empty() || services.iter().any(|name| allows(name, node.id));
    conf.nodes.iter().filter(can_run).map(|node| node.name.clone()).collect()
}

impl ResourceInput<'_> {
    fn missing(&self, name: &str) -> bool {
        self.attributes.get(name).is_none_or(String::is_empty)
    }

    /// Converts attributes to agent parameters; `Ok(None)` if they cannot be checked: references, and values inherited
    /// from a parent.
    pub fn mapped(&self) -> Result<Option<MappedResource>, MappingError> {
        let inherits = |row: &model::agents::kinds::Attribute| row.inherits.is_some() && self.missing(row.name);
        let inherited = mapping::kind(self.kind)
            .is_some_and(|kind| kind.attributes.iter().any(|row| row.required && inherits(row)));
        if self.is_reference || inherited || mapping::kind(self.kind).is_none() {
            return Ok(None);
        }
        let primary = mapping::primary_value(self.kind, |name| self.attributes.get(name).map(String::as_str));
        let resource = Resource {
            name: ResourceName(format!("{}:{}", self.kind, primary.unwrap_or_default())),
            kind: self.kind.to_owned(),
            attributes: self.attributes.iter().filter(|(name, _)| !name.starts_with("__")).map(own).collect(),
            isolation: Isolation::default(),
            actions: Vec::new(),
            children: Vec::new(),
        };
        mapping::map(&resource).map(Some)
    }

    /// All errors that can be found without a node, by form field (`a-NAME`, `action-N-NAME`).
    pub fn faults(&self, schema: Option<&AgentSchema>) -> Vec<FieldError> {
        let mut faults = self.timing_faults();
        let Some(kind) = mapping::kind(self.kind).filter(|_| !self.is_reference) else { return faults };
        let value = |name: &str| self.attributes.get(name).map(String::as_str);
        if let Some((attribute, _)) = mapping::relative_mount_point(self.kind, value) {
            faults.push(FieldError::new(at(attribute), "enter the full path, for example /srv/data"));
        }
        let required = kind.attributes.iter().filter(|row| row.required && row.inherits.is_none());
        let named = |row: &&model::agents::kinds::Attribute| {
            row.name == kind.primary && kind.primary_instead.is_some_and(|instead| !self.missing(instead))
        };
        let missing = required.filter(|row| self.missing(row.name) && !named(row));
        let missing: Vec<FieldError> = missing
            .map(|row| FieldError::new(at(row.name), sentence!("{parameter} is required", parameter = row.name)))
            .collect();
        if !missing.is_empty() {
            faults.extend(missing);
            return faults;
        }
        if let Some(fault) = value("address").filter(|_| self.kind == "ip").map(str::trim).and_then(addresses::fault) {
            faults.push(FieldError::new(at("address"), fault));
            return faults;
        }
        match self.mapped() {
            Ok(Some(mapped)) => {
                faults.extend(schema.map(|schema| held_against(kind, schema, &mapped)).unwrap_or_default())
            }
            Ok(None) => {}
            Err(error) => {
                let field = match &error {
                    MappingError::AttributeMissing { attribute, .. }
                    | MappingError::AttributeInvalid { attribute, .. } => at(attribute),
                    MappingError::UnknownKind { .. } | MappingError::NoSuccessor { .. } => "form".to_owned(),
                };
                faults.push(FieldError::new(field, error.sentence()));
            }
        }
        faults
    }

    fn timing_faults(&self) -> Vec<FieldError> {
        let mut faults = Vec::new();
        for (name, value) in self.attributes.iter().filter(|(_, value)| !value.is_empty()) {
            if NUMBERS.contains(&name.as_str()) && value.parse::<u32>().is_err() {
                faults.push(FieldError::new(at(name), "enter a whole number"));
            }
            if TIMES.contains(&name.as_str()) && !is_duration(value) {
                faults.push(FieldError::new(at(name), NO_TIME));
            }
        }
        for (row, action) in self.actions.iter().enumerate() {
            for name in ["interval", "timeout"] {
                if action.get(name).is_some_and(|value| !value.is_empty() && !is_duration(value)) {
                    faults.push(FieldError::new(format!("action-{row}-{name}"), NO_TIME));
                }
            }
            let depth = action.get("depth").filter(|depth| !depth.is_empty() && *depth != "*");
            if depth.is_some_and(|depth| depth.parse::<u32>().is_err()) {
                faults.push(FieldError::new(
                    format!("action-{row}-depth"),
                    "enter the depth (thoroughness level) of the status check as a whole number, or * for all \
                         depths",
                ));
            }
            if action.get("name").is_none_or(String::is_empty) {
                faults.push(FieldError::new(format!("action-{row}-name"), "choose an action"));
            }
        }
        faults
    }
}

const NO_TIME: &str = "enter a duration, for example 30 (seconds), 2m or 1h";

fn own((name, value): (&String, &String)) -> (String, String) {
    (name.clone(), value.clone())
}

fn at(attribute: &str) -> String {
    format!("a-{attribute}")
}

/// Errors of the agent's metadata check, assigned to the attributes that set the parameters.
fn held_against(kind: &ResourceKind, schema: &AgentSchema, mapped: &MappedResource) -> Vec<FieldError> {
    let given: Vec<(String, String)> = mapped.parameters.iter().map(own).collect();
    let faults = check(schema, &given).into_iter().filter(|complaint| complaint.is_fault);
    faults
        .map(|complaint| {
            let field = mapping::attribute_for(kind, &complaint.parameter).map_or("form".to_owned(), |name| at(&name));
            FieldError::new(field, complaint.text)
        })
        .collect()
}
