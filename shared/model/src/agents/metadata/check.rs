//! Validates values against a schema: missing, invalid and unknown parameters.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AgentClass, AgentSchema, Parameter, ParameterScope, ParameterType};
use crate::conf::secrets::masking;
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// A problem with one parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Complaint")]
pub struct ParameterProblem {
    pub parameter: String,
    /// The agent would fail with it; otherwise it is a hint.
    pub is_fault: bool,
    /// Holds no secret value.
    #[serde(flatten)]
    pub text: Text,
}

/// All problems with these parameters, in schema order, then in input order. An empty value counts as unset.
pub fn check(schema: &AgentSchema, given: &[(String, String)]) -> Vec<ParameterProblem> {
    let value =
        |name: &str| given.iter().find(|(known, value)| known == name && !value.is_empty()).map(|(_, value)| value);
    let mut complaints = Vec::new();
    for parameter in schema.parameters.iter().filter(|parameter| parameter.given != ParameterScope::PerRun) {
        let complaint = |is_fault, text: Sentence| ParameterProblem {
            parameter: parameter.name.clone(),
            is_fault,
            text: text.into(),
        };
        match value(&parameter.name) {
            None if parameter.required && !older_names(schema, parameter).any(|older| value(&older.name).is_some()) => {
                complaints.push(complaint(true, sentence!("{parameter} is required", parameter = parameter.name)));
            }
            None => {}
            Some(own) => {
                if let Some(why) = value_fault(&parameter.kind, own) {
                    let shown = if parameter.secret { masking::MASK } else { own };
                    complaints.push(complaint(
                        true,
                        sentence!(
                            "{parameter}=\"{shown}\" is not valid: {why}",
                            parameter = parameter.name,
                            shown,
                            why
                        ),
                    ));
                }
                let newer = parameter.replaced_by.as_ref().filter(|_| parameter.deprecated);
                let told = newer.map(|newer| older_name(schema, parameter, newer, value(newer).is_some()));
                complaints.extend(told.map(|(is_fault, text)| complaint(is_fault, text)));
            }
        }
    }
    let unknown = given.iter().filter(|(name, _)| schema.parameter(name).is_none());
    complaints.extend(unknown.map(|(name, _)| ParameterProblem {
        parameter: name.clone(),
        is_fault: false,
        text: format!("{} does not know the parameter {name}", schema.name).into(),
    }));
    complaints
}

/// Checks a parameter given under a deprecated name. With both names, an agent picks either or fails, and the target of
/// a fence agent must never be ambiguous.
fn older_name(schema: &AgentSchema, parameter: &Parameter, newer: &str, both: bool) -> (bool, Sentence) {
    let older = &parameter.name;
    match (schema.class, both) {
        (AgentClass::Fence, true) => {
            (true, sentence!("{older} is the old name of {newer}: set only one of them", older, newer))
        }
        _ => (false, sentence!("{older} is an old name for this parameter; use {newer} instead", older, newer)),
    }
}

fn older_names<'s>(schema: &'s AgentSchema, parameter: &'s Parameter) -> impl Iterator<Item = &'s Parameter> {
    schema.parameters.iter().filter(|older| older.replaced_by.as_deref() == Some(&parameter.name))
}

/// Why a value is invalid; `None` if it is valid.
pub(super) fn value_fault(kind: &ParameterType, value: &str) -> Option<Sentence> {
    let value = value.trim();
    match kind {
        ParameterType::String => None,
        ParameterType::Boolean => (!is_boolean(value)).then(|| sentence!("enter true or false")),
        ParameterType::Seconds => (!is_seconds(value)).then(|| sentence!("enter a number of seconds, for example 30")),
        ParameterType::Select { options } => {
            let known = options.iter().any(|option| option == value);
            (!known).then(|| sentence!("choose one of {options}", options = options.join(", ")))
        }
        ParameterType::Integer { min, max } => match value.parse::<i64>() {
            Err(_) => Some(sentence!("enter a whole number")),
            Ok(number) if min.is_some_and(|min| number < min) => min.map(|min| sentence!("enter {min} or more", min)),
            Ok(number) if max.is_some_and(|max| number > max) => max.map(|max| sentence!("enter {max} or less", max)),
            Ok(_) => None,
        },
    }
}

/// Whether ocf-shellfuncs and the fence library accept the value as a boolean.
fn is_boolean(value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    ["1", "0", "true", "false", "yes", "no", "on", "off", "y", "n"].contains(&value.as_str())
}

fn is_seconds(value: &str) -> bool {
    let number = value.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit = value[number.len()..].to_ascii_lowercase();
    let fits = ["", "s", "sec", "ms", "m", "min", "h", "hr", "us"].contains(&unit.as_str());
    fits && number.parse::<f64>().is_ok_and(|number| number.is_finite())
}
