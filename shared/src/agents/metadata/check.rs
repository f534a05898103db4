//! Validates values against a schema: missing, invalid and unknown parameters.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AgentClass, AgentSchema, Given, Parameter, ParameterType};

/// A problem with one parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Complaint {
    pub parameter: String,
    /// The agent would fail with it; otherwise it is a hint.
    pub is_fault: bool,
    /// Holds no secret value.
    pub text: String,
}

/// All problems with these parameters, in schema order, then in input order. An empty value counts as unset.
pub fn check(schema: &AgentSchema, given: &[(String, String)]) -> Vec<Complaint> {
    let value =
        |name: &str| given.iter().find(|(known, value)| known == name && !value.is_empty()).map(|(_, value)| value);
    let mut complaints = Vec::new();
    for parameter in schema.parameters.iter().filter(|parameter| parameter.given != Given::PerRun) {
        let complaint = |is_fault, text| Complaint { parameter: parameter.name.clone(), is_fault, text };
        match value(&parameter.name) {
            None if parameter.required && !older_names(schema, parameter).any(|older| value(&older.name).is_some()) => {
                complaints.push(complaint(true, format!("{} is required", parameter.name)));
            }
            None => {}
            Some(own) => {
                if let Some(why) = value_fault(&parameter.kind, own) {
                    let shown = if parameter.secret { crate::conf::secret::MASK } else { own };
                    complaints.push(complaint(true, format!("{}=\"{shown}\" is not valid: {why}", parameter.name)));
                }
                let newer = parameter.replaced_by.as_ref().filter(|_| parameter.deprecated);
                let told = newer.map(|newer| older_name(schema, parameter, newer, value(newer).is_some()));
                complaints.extend(told.map(|(is_fault, text)| complaint(is_fault, text)));
            }
        }
    }
    let unknown = given.iter().filter(|(name, _)| schema.parameter(name).is_none());
    complaints.extend(unknown.map(|(name, _)| Complaint {
        parameter: name.clone(),
        is_fault: false,
        text: format!("{} does not know the parameter {name}", schema.name),
    }));
    complaints
}

/// Checks a parameter given under a deprecated name. With both names, an agent picks either or fails, and the target of
/// a fence agent must never be ambiguous.
fn older_name(schema: &AgentSchema, parameter: &Parameter, newer: &str, both: bool) -> (bool, String) {
    let older = &parameter.name;
    match (schema.class, both) {
        (AgentClass::Fence, true) => (true, format!("{older} is the old name of {newer}: set only one of them")),
        _ => (false, format!("{older} is an older name; give {newer} instead")),
    }
}

fn older_names<'s>(schema: &'s AgentSchema, parameter: &'s Parameter) -> impl Iterator<Item = &'s Parameter> {
    schema.parameters.iter().filter(|older| older.replaced_by.as_deref() == Some(&parameter.name))
}

/// Why a value is invalid; `None` if it is valid.
pub(super) fn value_fault(kind: &ParameterType, value: &str) -> Option<String> {
    let value = value.trim();
    match kind {
        ParameterType::String => None,
        ParameterType::Boolean => (!is_boolean(value)).then(|| "enter true or false".to_owned()),
        ParameterType::Seconds => (!is_seconds(value)).then(|| "enter a number of seconds, for example 30".to_owned()),
        ParameterType::Select { options } => {
            let known = options.iter().any(|option| option == value);
            (!known).then(|| format!("choose one of {}", options.join(", ")))
        }
        ParameterType::Integer { min, max } => match value.parse::<i64>() {
            Err(_) => Some("enter a whole number".to_owned()),
            Ok(number) if min.is_some_and(|min| number < min) => min.map(|min| format!("enter {min} or more")),
            Ok(number) if max.is_some_and(|max| number > max) => max.map(|max| format!("enter {max} or less")),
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
