//! Forms for fence devices and for their use by a node. The fields come from the agent's metadata, or from a built-in
//! list if no node has reported the metadata yet.

use model::agents::metadata::{AgentSchema, Parameter, ParameterScope};
use model::conf::edit::Attributes;

use super::agents::{FENCE_FIELDS, PLUG, fence_agent};
use crate::components::fields::{AttributeForm, Field, extras, field};
use crate::components::schema_form::{FormSection, SchemaFormInput, language_of_agents};

/// Parameters that nearly every device needs, in the order of the form. All others are collapsed.
const FIRST: &[&str] = &[
    "ip",
    "ipaddr",
    "username",
    "login",
    "password",
    "passwd",
    "lanplus",
    "ssl_insecure",
    "community",
    "key_file",
    "multicast_address",
    "region",
    "devices",
];

/// Fields of a device that several nodes share.
pub fn device(agent: &str, schema: Option<&AgentSchema>, attributes: &Attributes) -> AttributeForm {
    let Some(schema) = schema else { return AttributeForm::device(agent, attributes) };
    let rank = |name: &str| FIRST.iter().position(|first| *first == name);
    let mut form = drawn(schema, attributes, &["name", "agent"], |parameter| match parameter.given {
        ParameterScope::Once if rank(&parameter.name).is_some() => FormSection::Common,
        ParameterScope::Once => FormSection::Advanced,
        ParameterScope::PerNode | ParameterScope::PerRun => FormSection::Absent,
    });
    form.fields.sort_by_key(|field| rank(&field.name).unwrap_or(FIRST.len()));
    form
}

/// Fields for one node's fence instance.
pub fn instance(agent: &str, schema: Option<&AgentSchema>, attributes: &Attributes) -> AttributeForm {
    let Some(schema) = schema else { return AttributeForm::instance(agent, attributes) };
    drawn(schema, attributes, &[], |parameter| match parameter.given {
        ParameterScope::PerNode => FormSection::Common,
        // In a two-node cluster, a delay on one device prevents both nodes from fencing each other.
        ParameterScope::Once if parameter.name == "delay" => FormSection::Common,
        ParameterScope::Once | ParameterScope::PerRun => FormSection::Absent,
    })
}

fn drawn(
    schema: &AgentSchema,
    attributes: &Attributes,
    elsewhere: &[&str],
    place: impl Fn(&Parameter) -> FormSection,
) -> AttributeForm {
    let mut form =
        SchemaFormInput { schema, attributes, elsewhere, language: language_of_agents(), kind: None }.form(place);
    for field in form.fields.iter_mut().chain(&mut form.advanced).chain(&mut form.older) {
        give_label(schema, field);
    }
    form
}

/// The label from RHEL 6, if there was one.
fn give_label(schema: &AgentSchema, field: &mut Field) {
    let known = names(schema, &field.name).find_map(|name| FENCE_FIELDS.iter().find(|row| row.0 == name));
    if let Some((_, label, ..)) = known {
        (*label).clone_into(&mut field.label);
        field.label_lang = None;
    }
}

/// The name of a parameter and its deprecated names.
fn names<'s>(schema: &'s AgentSchema, name: &'s str) -> impl Iterator<Item = &'s str> {
    let older = schema.parameters.iter().filter(move |older| older.replaced_by.as_deref() == Some(name));
    std::iter::once(name).chain(older.map(|older| older.name.as_str()))
}

impl AttributeForm {
    /// The form for a fence device with this agent.
    pub fn device(agent: &str, attributes: &Attributes) -> Self {
        let names = fence_agent(agent).map_or(&["ipaddr", "login", "passwd"][..], |known| known.device);
        let fields: Vec<Field> = names.iter().map(|name| field(FENCE_FIELDS, name, attributes, false)).collect();
        Self {
            extras: extras(attributes, &fields, &["name", "agent"]),
            advanced: Vec::new(),
            older: Vec::new(),
            fields,
        }
    }

    /// The form for a node's fence instance.
    pub fn instance(agent: &str, attributes: &Attributes) -> Self {
        let names = fence_agent(agent).map_or(PLUG, |known| known.instance);
        let fields: Vec<Field> = names.iter().map(|name| field(FENCE_FIELDS, name, attributes, false)).collect();
        Self { extras: extras(attributes, &fields, &[]), advanced: Vec::new(), older: Vec::new(), fields }
    }
}
