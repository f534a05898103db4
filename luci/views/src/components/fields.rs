//! Form fields for attributes of cluster.conf. An unknown attribute gets a generic row, so that it is never lost.

use std::borrow::Cow;
use std::collections::BTreeSet;

use management::formats::secret_marks::is_secret;
use model::conf::edit::Attributes;
use model::sentence::Text;

/// The widget of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Widget {
    #[default]
    Text,
    Number,
    /// Default, on or off.
    Switch,
    Secret,
    /// Multi-line text.
    Lines,
    Choice(&'static [(&'static str, &'static str)]),
    /// The field lists the options.
    Options,
}

/// Text from an agent, shown unchanged in its original language.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentText {
    /// The language tag, for screen readers.
    pub lang: &'static str,
    /// The part that is always visible.
    pub first: String,
    /// Paragraphs that are collapsed by default.
    pub rest: Vec<String>,
}

impl AgentText {
    /// Warnings from the agent; these are never collapsed.
    pub fn warnings(&self) -> Vec<&str> {
        let paragraphs = std::iter::once(&self.first).chain(&self.rest).map(String::as_str);
        paragraphs.filter(|paragraph| paragraph.to_uppercase().starts_with("WARNING")).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.first.is_empty() && self.rest.is_empty()
    }
}

/// A form field.
#[derive(Debug, Clone, Default)]
pub struct Field {
    /// Attribute name.
    pub name: String,
    pub label: String,
    /// Language of a label that comes from the agent or is an attribute name; `None` for labels from the catalogue.
    pub label_lang: Option<&'static str>,
    /// Do not show the attribute name next to the label.
    pub hides_name: bool,
    /// Help text from luci.
    pub help: Cow<'static, str>,
    /// Help text from the agent.
    pub words: AgentText,
    /// Notes about the value: limits, and the replacement of a deprecated name.
    pub notes: Vec<Text>,
    /// Unit of a number without a unit, such as `s`; empty if there is none.
    pub unit: &'static str,
    /// Deprecated; shown only for existing configurations.
    pub deprecated: bool,
    pub placeholder: Text,
    pub widget: Widget,
    /// Value and label: the options of [`Widget::Options`], or proposals for a text.
    pub choices: Vec<(String, Text)>,
    pub value: String,
    pub required: bool,
    /// The beginning of its ID, in a form with several resources.
    pub scope: String,
    pub has_focus: bool,
}

impl Field {
    /// Name and ID of the field in the form.
    pub fn id(&self) -> String {
        format!("{}a-{}", self.scope, self.name)
    }

    pub fn is_number(&self) -> bool {
        self.widget == Widget::Number
    }

    pub fn is_long(&self) -> bool {
        self.widget == Widget::Lines
    }

    pub fn is_secret(&self) -> bool {
        self.widget == Widget::Secret
    }

    /// Whether to show the attribute name next to the label.
    pub fn shows_name(&self) -> bool {
        !self.hides_name && self.label != self.name && !self.label.eq_ignore_ascii_case(&self.name)
    }

    /// Options of a select field: value, label and whether the option is selected.
    pub fn options(&self) -> Option<Vec<(&str, Text, bool)>> {
        let fixed =
            |options: &[(&'static str, &str)]| options.iter().map(|&(value, text)| (value, text.into())).collect();
        let mut options: Vec<(&str, Text)> = match self.widget {
            Widget::Switch => fixed(&[("", "default"), ("1", "on"), ("0", "off")]),
            Widget::Choice(options) => fixed(options),
            Widget::Options => self.choices.iter().map(|(value, text)| (value.as_str(), text.clone())).collect(),
            _ => return None,
        };
        let value = match (self.widget, self.value.to_ascii_lowercase().as_str()) {
            (Widget::Switch, "yes" | "on" | "true") => "1",
            (Widget::Switch, "no" | "off" | "false") => "0",
            _ => self.value.as_str(),
        };
        // Without a selected option, the browser sends the first one, which removes the attribute.
        if self.widget != Widget::Options && !value.is_empty() && options.iter().all(|(option, _)| *option != value) {
            options.push((value, Text::from(value)));
        }
        Some(options.into_iter().map(|(option, text)| (option, text, option == value)).collect())
    }

    /// The value as shown in the form; secrets are never sent to the browser.
    pub fn shown(&self) -> &str {
        if self.is_secret() { "" } else { &self.value }
    }

    pub fn has_secret(&self) -> bool {
        self.is_secret() && !self.value.is_empty()
    }
}

/// Fields with a common legend.
#[derive(Debug, Clone)]
pub struct Group {
    pub legend: &'static str,
    /// Name shown after the legend, for elements with names.
    pub of: String,
    pub fields: Vec<Field>,
}

impl Group {
    /// For templates, which pass a slice on.
    pub fn list(&self) -> &[Field] {
        &self.fields
    }
}

/// Attribute, label, help, placeholder, widget.
pub(crate) type FieldDefinition = (&'static str, &'static str, &'static str, &'static str, Widget);

pub(crate) fn field(known: &[FieldDefinition], name: &str, attributes: &Attributes, required: bool) -> Field {
    let (label, help, placeholder, widget) = match known.iter().find(|row| row.0 == name) {
        Some((_, label, help, placeholder, widget)) => ((*label).to_owned(), *help, *placeholder, *widget),
        None if is_secret(name) => (spoken(name), "", "", Widget::Secret),
        None => (spoken(name), "", "", Widget::Text),
    };
    let value = attributes.get(name).cloned().unwrap_or_default();
    Field {
        name: name.to_owned(),
        label,
        label_lang: known.iter().all(|row| row.0 != name).then_some("en"),
        help: help.into(),
        placeholder: placeholder.into(),
        widget,
        value,
        required,
        ..Field::default()
    }
}

fn spoken(name: &str) -> String {
    let text = name.trim_start_matches('_').replace(['_', '-'], " ");
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// An attribute without its own field.
#[derive(Debug, Clone)]
pub struct ExtraAttribute {
    pub name: String,
    pub value: String,
    pub secret: bool,
    /// The attribute exists in the configuration, so its name cannot be changed.
    pub fixed: bool,
}

/// Number of empty rows at the end of a form.
const FREE_ROWS: usize = 2;

pub(crate) fn extras<'f>(
    attributes: &Attributes,
    fields: impl IntoIterator<Item = &'f Field>,
    skip: &[&str],
) -> Vec<ExtraAttribute> {
    let known: BTreeSet<&str> = fields.into_iter().map(|field| field.name.as_str()).collect();
    let mut rows: Vec<ExtraAttribute> = attributes
        .iter()
        .filter(|(name, _)| !known.contains(name.as_str()) && !skip.contains(&name.as_str()))
        .map(|(name, value)| {
            let secret = is_secret(name);
            let value = if secret { String::new() } else { value.clone() };
            ExtraAttribute { name: name.clone(), value, secret, fixed: true }
        })
        .collect();
    let free = ExtraAttribute { name: String::new(), value: String::new(), secret: false, fixed: false };
    rows.extend(std::iter::repeat_n(free, FREE_ROWS));
    rows
}

/// Forms with at least this many fields get a filter.
const FILTER_FROM: usize = 10;

/// Fields, followed by rows for other attributes.
#[derive(Debug, Clone)]
pub struct AttributeForm {
    pub fields: Vec<Field>,
    /// Rarely used parameters, collapsed by default.
    pub advanced: Vec<Field>,
    /// Deprecated names without a value, also collapsed.
    pub older: Vec<Field>,
    pub extras: Vec<ExtraAttribute>,
}

impl AttributeForm {
    /// Whether the form has enough fields for a filter.
    pub fn wants_filter(&self) -> bool {
        self.fields.len() + self.advanced.len() + self.older.len() >= FILTER_FROM
    }

    /// All fields in all parts of the form.
    pub fn all(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().chain(&self.advanced).chain(&self.older)
    }
}
