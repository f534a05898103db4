//! Forms for resources. Types from cluster.conf use the table of kinds: labels from RHEL 6, and widgets, defaults and
//! help of the current agent. Other agents use their own metadata. Also contains the timeouts and intervals of a
//! resource's actions. Pure functions from type, schema and attributes to fields.

use model::agents::kinds::{Attribute, AttributeMapping, Inheritance, ResourceKind, Runs};
use model::agents::mapping;
use model::agents::metadata::{AgentSchema, Parameter, ParameterType};
use model::conf::edit::Attributes;
use model::sentence;

use super::fields::{ISOLATION, has_label, resource_field};
use crate::components::fields::{self, AttributeForm, Field, FieldDefinition, Widget, extras, field};
use crate::components::schema_form::{FormSection, SchemaFormInput, language_of_agents};

/// Attributes that are not passed to the agent: rgmanager or the engine uses them, or child resources inherit them.
const OURS: &[&str] = &["monitor_link", "self_fence", "fsid", "path", "device", "name"];
/// The rarely used subset of those attributes.
const RARE: &[&str] = &["fsid", "path", "device"];
/// Forms for agents with at most this many parameters show all of them.
const FEW: usize = 8;

/// The name field of a type that is not in the table.
const NAME: &[FieldDefinition] = &[("name", "Name", "", "", Widget::Text)];

/// The form for a resource of this type.
pub fn resource(kind: &str, schema: Option<&AgentSchema>, attributes: &Attributes) -> AttributeForm {
    let Some(row) = mapping::kind(kind) else {
        let fields = vec![field(NAME, "name", attributes, true)];
        return with_extras(fields, Vec::new(), Vec::new(), attributes, &[]);
    };
    let mut form = of_table(row, schema, attributes);
    if let (Runs::OcfByAttributes | Runs::OcfByName, Some(schema)) = (row.runs, schema) {
        let drawn = of_agent(row, schema, attributes);
        form.fields.retain(|field| row.attribute(&field.name).is_some() && !AGENT.contains(&field.name.as_str()));
        form.fields.extend(drawn.fields);
        form.advanced = drawn.advanced;
        form.older = drawn.older;
        form.extras = drawn.extras;
    }
    form
}

/// Attributes that identify the agent; the page shows them elsewhere.
pub const AGENT: &[&str] = &["provider", "type"];

/// All parameters of an agent, as attributes of `<ocf>`.
fn of_agent(row: &ResourceKind, schema: &AgentSchema, attributes: &Attributes) -> AttributeForm {
    let elsewhere: Vec<&str> =
        ISOLATION.iter().chain(&["ref"]).copied().chain(row.attributes.iter().map(|it| it.name)).collect();
    let drawing =
        SchemaFormInput { schema, attributes, elsewhere: &elsewhere, language: language_of_agents(), kind: Some(row) };
    let few = schema.parameters.iter().filter(|parameter| !parameter.deprecated).count() <= FEW;
    drawing.form(|parameter| match parameter.unique_group {
        Some(_) => FormSection::Common,
        None if few => FormSection::Common,
        None => FormSection::Advanced,
    })
}

/// The attributes from the table, in its order.
fn of_table(row: &'static ResourceKind, schema: Option<&AgentSchema>, attributes: &Attributes) -> AttributeForm {
    let mut fields = Vec::new();
    let mut advanced = Vec::new();
    let mut older = Vec::new();
    let primary = row.attribute(row.primary).into_iter();
    let others = row.attributes.iter().filter(|one| one.name != row.primary);
    for one in primary.chain(others) {
        let set = attributes.get(one.name).is_some_and(|value| !value.is_empty());
        let drawn = drawn(row, one, schema, attributes);
        match one.becomes {
            AttributeMapping::Ignored(_) if !set => older.push(drawn),
            AttributeMapping::Known if !set && !OURS.contains(&one.name) => {}
            AttributeMapping::Known if !set && one.name == "name" && row.primary != "name" => {}
            _ if drawn.required || set || one.name == row.primary => fields.push(drawn),
            _ if RARE.contains(&one.name) || !has_label(one.name) => advanced.push(drawn),
            _ => fields.push(drawn),
        }
    }
    with_extras(fields, advanced, older, attributes, ISOLATION)
}

fn with_extras(
    fields: Vec<Field>,
    advanced: Vec<Field>,
    older: Vec<Field>,
    attributes: &Attributes,
    elsewhere: &[&str],
) -> AttributeForm {
    let elsewhere: Vec<&str> = elsewhere.iter().chain(&["ref"]).copied().collect();
    let extras = extras(attributes, fields.iter().chain(&advanced).chain(&older), &elsewhere);
    AttributeForm { fields, advanced, older, extras }
}

/// One attribute from the table, with the widget, default and help of the agent's parameter.
fn drawn(
    row: &'static ResourceKind,
    one: &'static Attribute,
    schema: Option<&AgentSchema>,
    attributes: &Attributes,
) -> Field {
    let needed = one.required && one.inherits.is_none() && !(row.primary == one.name && row.primary_instead.is_some());
    let ours = resource_field(one, attributes, needed);
    let parameter = mapping::parameter_of(row, one.name).and_then(|name| schema?.parameter(name));
    let mut drawn = match parameter.zip(schema) {
        Some((parameter, schema)) => by_agent(row, one, (schema, parameter), attributes, ours),
        None => ours,
    };
    if let Some(Inheritance { kind, attribute }) = one.inherits {
        drawn.notes.push(match kind {
            Some(kind) => sentence!("Leave empty to use {attribute} of the parent {kind}.", attribute, kind).into(),
            None => sentence!("Leave empty to use {attribute} of the parent resource.", attribute).into(),
        });
    }
    if let AttributeMapping::Ignored(why) = one.becomes {
        drawn.deprecated = true;
        drawn.notes.push("No longer has any effect.".into());
        drawn.notes.push(why.into());
    }
    drawn
}

fn by_agent(
    row: &ResourceKind,
    one: &Attribute,
    (schema, parameter): (&AgentSchema, &Parameter),
    attributes: &Attributes,
    ours: Field,
) -> Field {
    // A value from the table overrides the agent's default.
    let mut parameter = parameter.clone();
    if let Some((_, value)) = row.fixed.iter().find(|(name, _)| *name == parameter.name) {
        parameter.default = Some((*value).to_owned());
    }
    let truth = matches!(one.becomes, AttributeMapping::Truth(_));
    if truth {
        parameter.kind = ParameterType::Boolean;
    }
    let drawing = SchemaFormInput { schema, attributes, elsewhere: &[], language: language_of_agents(), kind: None };
    let agents = drawing.field(&parameter, one.name);
    let named = ours.label_lang.is_none();
    // Many agents declare every parameter as text.
    let knows_more = agents.widget == Widget::Text;
    Field {
        label: if named { ours.label } else { agents.label },
        label_lang: if named { None } else { agents.label_lang },
        // The shorter help text from luci replaces the agent's.
        words: if ours.help.is_empty() { agents.words } else { fields::AgentText::default() },
        help: ours.help,
        placeholder: if agents.placeholder.is_empty() { ours.placeholder } else { agents.placeholder },
        required: ours.required,
        widget: if knows_more { ours.widget } else { agents.widget },
        choices: if knows_more { ours.choices } else { agents.choices },
        ..agents
    }
}

/// Timeout and interval of one action, as in `<action>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionRow {
    /// `start`, `stop`, `status`, …; empty in a new row.
    pub name: String,
    /// Depth of a check; `*` for all depths.
    pub depth: String,
    pub interval: String,
    pub timeout: String,
    /// Defaults from the agent.
    pub advised_interval: String,
    pub advised_timeout: String,
    /// Name and depth are fixed.
    pub fixed: bool,
}

impl ActionRow {
    /// Whether the row is for this action.
    pub fn is(&self, name: &str) -> bool {
        self.name == name
    }

    /// Label for screen readers.
    pub fn title(&self) -> String {
        if self.depth.is_empty() { self.name.clone() } else { format!("{} {}", self.name, self.depth) }
    }

    /// Only checks have an interval.
    pub fn repeats(&self) -> bool {
        matches!(self.name.as_str(), "status" | "monitor" | "")
    }
}

/// Actions with configurable timeouts, and their names in the agent.
const ACTIONS: &[(&str, &str)] = &[("start", "start"), ("stop", "stop"), ("status", "monitor")];

fn seconds(ms: Option<u64>) -> String {
    ms.map_or_else(String::new, |ms| (ms / 1000).to_string())
}

/// Rows for actions from the configuration and from the agent, and one new row.
pub fn actions(schema: Option<&AgentSchema>, given: &[Attributes]) -> Vec<ActionRow> {
    let text = |action: &Attributes, name: &str| action.get(name).cloned().unwrap_or_default();
    let mut rows: Vec<ActionRow> = given
        .iter()
        .map(|action| ActionRow {
            name: text(action, "name"),
            depth: text(action, "depth"),
            interval: text(action, "interval"),
            timeout: text(action, "timeout"),
            advised_interval: String::new(),
            advised_timeout: String::new(),
            fixed: !text(action, "name").is_empty(),
        })
        .collect();
    for (name, agents) in ACTIONS {
        let mut advised: Vec<(u32, Option<u64>, Option<u64>)> = schema
            .iter()
            .flat_map(|schema| &schema.actions)
            .filter(|action| action.name == *agents && action.role.as_deref().is_none_or(|role| role != "Promoted"))
            .map(|action| (action.depth, action.interval_ms, action.timeout_ms))
            .collect();
        advised.dedup_by_key(|(depth, ..)| *depth);
        if advised.is_empty() {
            advised.push((0, None, None));
        }
        for (depth, interval, timeout) in advised {
            let is_this = |row: &ActionRow| {
                let same = row.name == *name || (row.name == *agents && *name == "status");
                same && (*name != "status" || row.depth.parse() == Ok(depth) || (row.depth.is_empty() && depth == 0))
            };
            let interval = if *name == "status" { seconds(interval) } else { String::new() };
            match rows.iter_mut().find(|row| is_this(row)) {
                Some(row) => {
                    row.advised_interval = interval;
                    row.advised_timeout = seconds(timeout);
                }
                None => rows.push(ActionRow {
                    name: (*name).to_owned(),
                    depth: if *name == "status" { depth.to_string() } else { String::new() },
                    interval: String::new(),
                    timeout: String::new(),
                    advised_interval: interval,
                    advised_timeout: seconds(timeout),
                    fixed: true,
                }),
            }
        }
    }
    rows.push(ActionRow {
        name: String::new(),
        depth: String::new(),
        interval: String::new(),
        timeout: String::new(),
        advised_interval: String::new(),
        advised_timeout: String::new(),
        fixed: false,
    });
    rows
}
