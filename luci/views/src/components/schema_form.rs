//! Builds a form from an agent's metadata: a widget for each parameter type, defaults as placeholders and descriptions
//! as help. Used for fence devices, their use by nodes, and resources. Pure functions from schema and attributes to
//! fields.

use backend::app::resources::agents::listed_spelling;
use backend::language::{Language, spoken};
use management::formats::secret_marks::is_secret;
use model::agents::kinds::ResourceKind;
use model::agents::mapping;
use model::agents::metadata::{AgentSchema, Parameter, ParameterType, in_language};
use model::conf::edit::Attributes;
use model::sentence;
use model::sentence::Text;

use super::fields::{AgentText, AttributeForm, Field, Widget, extras};

/// Where a parameter appears in the form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FormSection {
    /// At the top, in the order of the schema, with required parameters first.
    Common,
    /// Collapsed, unless it has a value.
    Advanced,
    /// Not in the form; an existing value gets a generic row, so that it is not lost.
    Absent,
}

/// The input for a form.
#[derive(Debug, Clone, Copy)]
pub struct SchemaFormInput<'a> {
    pub schema: &'a AgentSchema,
    /// Attributes from the configuration.
    pub attributes: &'a Attributes,
    /// Attributes that the page shows elsewhere.
    pub elsewhere: &'a [&'a str],
    /// Language of the agent's texts: `en`, `zh_CN` or `zh_TW`.
    pub language: &'a str,
    /// The element type, if some of its attributes have the same names as parameters of the agent.
    pub kind: Option<&'a ResourceKind>,
}

impl SchemaFormInput<'_> {
    /// Builds the form; `place` decides where each parameter appears.
    pub fn form(self, place: impl Fn(&Parameter) -> FormSection) -> AttributeForm {
        let mut required = Vec::new();
        let mut common = Vec::new();
        let mut advanced = Vec::new();
        let mut older = Vec::new();
        for parameter in &self.schema.parameters {
            let set = self.is_set(&parameter.name);
            let place = match place(parameter) {
                FormSection::Absent => continue,
                // If the configuration uses a deprecated name, the form edits that attribute.
                _ if self.has_older_name(parameter) => continue,
                place => place,
            };
            let field = self.field(parameter, &self.attribute(&parameter.name));
            match place {
                _ if parameter.deprecated && !set => older.push(field),
                _ if parameter.required => required.push(field),
                FormSection::Advanced if !set => advanced.push(field),
                _ => common.push(field),
            }
        }
        required.append(&mut common);
        let fields = required.iter().chain(&advanced).chain(&older);
        let extras = extras(self.attributes, fields, self.elsewhere);
        AttributeForm { fields: required, advanced, older, extras }
    }

    /// The attribute that sets a parameter.
    fn attribute(self, parameter: &str) -> String {
        self.kind.and_then(|kind| mapping::attribute_for(kind, parameter)).unwrap_or_else(|| parameter.to_owned())
    }

    /// The field for a parameter, named after the attribute in cluster.conf.
    pub fn field(self, parameter: &Parameter, attribute: &str) -> Field {
        let written = self.attributes.get(attribute).map_or("", String::as_str);
        let value = listed_spelling(self.schema, &parameter.name, written);
        let (widget, choices) = widget(parameter, &value);
        let value = match (&parameter.kind, widget) {
            (ParameterType::Boolean, Widget::Options) => choices_value(&choices, &value),
            _ => value,
        };
        let (label, words) = self.words(parameter);
        Field {
            name: attribute.to_owned(),
            label,
            label_lang: Some("en"),
            words,
            notes: notes(parameter),
            unit: if widget == Widget::Text && parameter.kind == ParameterType::Seconds { "s" } else { "" },
            deprecated: parameter.deprecated,
            placeholder: placeholder(parameter),
            widget,
            choices,
            value,
            required: parameter.required,
            ..Field::default()
        }
    }

    fn is_set(self, name: &str) -> bool {
        self.attributes.get(&self.attribute(name)).is_some_and(|value| !value.is_empty())
    }

    fn has_older_name(self, parameter: &Parameter) -> bool {
        let older = |one: &&Parameter| one.replaced_by.as_deref() == Some(&parameter.name);
        !self.is_set(&parameter.name)
            && self.schema.parameters.iter().filter(older).any(|older| self.is_set(&older.name))
    }

    /// Label and help: the agent's short description is the label if it is short enough, the long description is the
    /// help.
    fn words(self, parameter: &Parameter) -> (String, AgentText) {
        let short = in_language(&parameter.short, self.language);
        let long = in_language(&parameter.long, self.language);
        let lang = if parameter.long.contains_key(self.language) { tag(self.language) } else { "en" };
        let short = one_line(short);
        let short = short.trim_end_matches('.');
        let is_label = !short.is_empty() && short.chars().count() <= LABEL_CHARS_MAX;
        let label = if is_label { short } else { &parameter.name };
        let help = match is_label {
            true if one_line(long).trim_end_matches('.') == short => String::new(),
            true => long.to_owned(),
            false if one_line(long).contains(short) => long.to_owned(),
            false => format!("{short}. {long}"),
        };
        (label.to_owned(), folded(lang, &help))
    }
}

/// Longer descriptions are used as help.
const LABEL_CHARS_MAX: usize = 48;
/// Shorter help is shown in full.
const HELP_CHARS_MAX: usize = 200;

/// The user's language as a locale name of agent metadata.
pub fn language_of_agents() -> &'static str {
    spoken().locale()
}

/// The language as a tag for pages.
fn tag(locale: &str) -> &'static str {
    Language::ALL.into_iter().find(|language| language.locale() == locale).unwrap_or(Language::English).tag()
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Help text; everything after the first sentence of a long text is collapsed.
pub fn folded(lang: &'static str, text: &str) -> AgentText {
    let text = text.replace("\r\n", "\n");
    let mut paragraphs: Vec<String> =
        text.split("\n\n").map(one_line).filter(|paragraph| !paragraph.is_empty()).collect();
    if paragraphs.is_empty() {
        return AgentText::default();
    }
    let first = paragraphs.remove(0);
    let length = |text: &str| text.chars().count();
    if length(&first) + paragraphs.iter().map(|one| length(one)).sum::<usize>() <= HELP_CHARS_MAX {
        let first = std::iter::once(first).chain(paragraphs).collect::<Vec<_>>().join(" ");
        return AgentText { lang, first, rest: Vec::new() };
    }
    match first.split_once(". ") {
        Some((sentence, rest)) if length(sentence) <= HELP_CHARS_MAX => {
            paragraphs.insert(0, rest.to_owned());
            AgentText { lang, first: format!("{sentence}."), rest: paragraphs }
        }
        _ if length(&first) <= HELP_CHARS_MAX => AgentText { lang, first, rest: paragraphs },
        _ => {
            paragraphs.insert(0, first);
            AgentText { lang, first: String::new(), rest: paragraphs }
        }
    }
}

/// Limits of the value, and the replacement of a deprecated name.
fn notes(parameter: &Parameter) -> Vec<Text> {
    let bounds = match &parameter.kind {
        ParameterType::Integer { min: Some(min), max: Some(max) } => Some(sentence!("{min} to {max}.", min, max)),
        ParameterType::Integer { min: Some(min), max: None } => Some(sentence!("{min} or more.", min)),
        ParameterType::Integer { min: None, max: Some(max) } => Some(sentence!("{max} or less.", max)),
        ParameterType::Seconds => Some(sentence!("Seconds, or a value with a unit: 30, 2m.")),
        _ => None,
    };
    let older = match (&parameter.replaced_by, parameter.deprecated) {
        (Some(newer), _) => Some(sentence!("Deprecated; use {newer}.", newer)),
        (None, true) => Some(sentence!("Deprecated.")),
        (None, false) => None,
    };
    [bounds, older].into_iter().flatten().map(Text::from).collect()
}

fn placeholder(parameter: &Parameter) -> Text {
    match &parameter.default {
        // Never show the default of a secret in the form.
        Some(default) if !default.is_empty() && !parameter.secret => sentence!("default: {default}", default).into(),
        _ => Text::default(),
    }
}

fn widget(parameter: &Parameter, value: &str) -> (Widget, Vec<(String, Text)>) {
    let sounds_secret = parameter.kind == ParameterType::String && is_secret(&parameter.name);
    if parameter.secret || sounds_secret {
        return (Widget::Secret, Vec::new());
    }
    let none = match &parameter.default {
        Some(default) if parameter.kind == ParameterType::Boolean && truth(default).is_some() => {
            if truth(default) == Some(true) { "default (on)".into() } else { "default (off)".into() }
        }
        Some(default) if !default.is_empty() => sentence!("default ({default})", default).into(),
        _ => Text::from("default"),
    };
    let mut choices = vec![(String::new(), none)];
    match &parameter.kind {
        ParameterType::String | ParameterType::Seconds => return (Widget::Text, Vec::new()),
        ParameterType::Integer { .. } => return (Widget::Number, Vec::new()),
        ParameterType::Boolean => {
            let (on, off) = spelling(parameter.default.as_deref());
            choices.extend([(on.to_owned(), "on".into()), (off.to_owned(), "off".into())]);
        }
        ParameterType::Select { options } => {
            choices.extend(options.iter().map(|option| (option.clone(), option.into())));
        }
    }
    // Keep a value that the agent does not list; otherwise submitting the form would remove it.
    let known = choices.iter().any(|(option, _)| option == value) || truth(value).is_some();
    if !known {
        choices.push((value.to_owned(), sentence!("{value} (not supported by the agent)", value).into()));
    }
    (Widget::Options, choices)
}

/// The agent's spelling of true and false: some agents accept only their own spelling.
fn spelling(default: Option<&str>) -> (&'static str, &'static str) {
    match default.map(str::to_ascii_lowercase).as_deref() {
        Some("true" | "false") => ("true", "false"),
        Some("yes" | "no") => ("yes", "no"),
        Some("on" | "off") => ("on", "off"),
        _ => ("1", "0"),
    }
}

fn truth(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "on" | "y" => Some(true),
        "0" | "false" | "no" | "off" | "n" => Some(false),
        _ => None,
    }
}

/// The option that is equivalent to the value.
fn choices_value(choices: &[(String, Text)], value: &str) -> String {
    let same = |option: &str| option == value || truth(option).is_some() && truth(option) == truth(value);
    choices.iter().find(|(option, _)| same(option)).map_or_else(|| value.to_owned(), |(option, _)| option.clone())
}
