//! The `key=value` words of a command: which ones it has, and whether the typed ones are among them. Pure.

use model::agents::mapping;
use model::conf::elements::{self, CLIENT_CHECK, Element, Values};
use model::conf::services::client_checks;

use super::options::is_name;
use crate::ccs::fault::CcsError;
use crate::command_line::definition::{Key, Keys, OptionDefinition, key};
use crate::command_line::similar_names::suggestion;

/// `words`: the arguments of the command, which can name a type of resource.
pub fn keys_of(option: &OptionDefinition, words: &[String]) -> Vec<Key> {
    match option.keys {
        Keys::Only(lists) => lists.concat(),
        Keys::Open(keys) => keys.to_vec(),
        Keys::Element(path) => {
            let is_an_argument = |key: &Key| key.name == "name" && option.value.is_some();
            elements::find(path).into_iter().flat_map(of_element).filter(|key| !is_an_argument(key)).collect()
        }
        Keys::OfType(place) => match words.get(place).and_then(|path| path.rsplit(':').next()) {
            Some(client_checks::ELEMENT) => of_element(&CLIENT_CHECK).collect(),
            kind => {
                let attributes = kind.and_then(mapping::kind).into_iter().flat_map(|kind| kind.attributes);
                attributes
                    .map(|one| Key { is_required: one.required, ..typed(one.name, one.values, one.effect) })
                    .collect()
            }
        },
    }
}

fn of_element(element: &Element) -> impl Iterator<Item = Key> {
    let used = element.attributes.iter().filter(|attribute| attribute.unused.is_none());
    used.map(|one| Key { is_required: one.required, default: one.default, ..typed(one.name, one.values, one.effect) })
}

fn typed(name: &'static str, values: Values, effect: &'static str) -> Key {
    let value = match values {
        Values::Path => "PATH",
        Values::Switch | Values::OnOff("1", _) => "1|0",
        Values::OnOff("yes", _) => "yes|no",
        Values::OnOff(..) => "on|off",
        Values::Number { .. } => "NUMBER",
        Values::Milliseconds => "MILLISECONDS",
        Values::Seconds => "SECONDS",
        Values::Duration => "TIME",
        Values::Text | Values::Lines | Values::Words(_) | Values::WordsOrNode(_) => "TEXT",
    };
    Key { words: values.words(), ..key(name, value, effect) }
}

/// Refuses a key that the command does not have, and spells the others as it does: `Read-Address` is `read_address`.
pub(in crate::ccs) fn check(option: &OptionDefinition, words: &mut [String]) -> Result<(), CcsError> {
    let Keys::Only(lists) = option.keys else { return Ok(()) };
    let names = Vec::from_iter(lists.iter().copied().flatten().map(|key| key.name));
    for word in words.iter_mut().skip(usize::from(option.value.is_some())) {
        let Some((typed, value)) = word.split_once('=').filter(|(typed, _)| is_name(typed)) else { continue };
        let name = typed.replace('-', "_").to_ascii_lowercase();
        if !names.contains(&name.as_str()) {
            return Err(unknown(option.long.unwrap_or_default(), typed, &names));
        }
        *word = format!("{name}={value}");
    }
    Ok(())
}

pub(in crate::ccs) fn unknown(command: &str, typed: &str, names: &[&str]) -> CcsError {
    let advice = match suggestion(typed, names.iter().copied()) {
        Some(name) => format!("did you mean {name}=?"),
        None => format!("use {}", names.join(", ")),
    };
    CcsError::usage(format!("{typed}= is not an option of --{command}; {advice}"))
}
