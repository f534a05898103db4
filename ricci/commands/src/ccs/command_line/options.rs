//! The options of one call of `ccs`, and the `key=value` words of its command.

use std::collections::BTreeSet;
use std::path::PathBuf;

use management::setup::review::Loss;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::keys;
use crate::ccs::fault::CcsError;

/// The parsed command line.
#[derive(Debug, Default)]
pub(in crate::ccs) struct Options {
    pub(in crate::ccs) host: Option<String>,
    pub(in crate::ccs) file: Option<PathBuf>,
    pub(in crate::ccs) password: Option<String>,
    pub(in crate::ccs) token: Option<String>,
    pub(in crate::ccs) ignore: bool,
    pub(in crate::ccs) despite_agents: bool,
    pub(in crate::ccs) backup: bool,
    /// Connect to the other nodes at their alternate address.
    pub(in crate::ccs) use_alt: bool,
    pub(in crate::ccs) debug: bool,
    pub(in crate::ccs) sync: bool,
    pub(in crate::ccs) activate: bool,
    /// Collect changes until `--activate`.
    pub(in crate::ccs) defer: bool,
    /// Only show what a change would do.
    pub(in crate::ccs) dry_run: bool,
    /// `accept=`.
    pub(in crate::ccs) accepted: BTreeSet<Loss>,
    /// `-o json`.
    pub(in crate::ccs) json: bool,
    pub(in crate::ccs) nodeid: Option<u32>,
    pub(in crate::ccs) votes: Option<u32>,
    pub(in crate::ccs) nounfence: bool,
    /// `--noenable`, `--nodisable`: do not change whether the cluster starts at boot.
    pub(in crate::ccs) keep_boot: bool,
    pub(in crate::ccs) command: Option<&'static str>,
    /// The arguments after the command.
    pub(in crate::ccs) words: Vec<String>,
}

impl Options {
    pub(in crate::ccs) fn credentials(&self) -> Credentials {
        Credentials { password: self.password.clone(), token: self.token.clone(), debug: self.debug }
    }

    /// The error for words that do not fit the command.
    pub(in crate::ccs) fn misused(&self) -> CcsError {
        CcsError::usage(format!("invalid use of --{}", self.command.unwrap_or_default()))
    }
}

/// Credentials for pairing this user with a node.
#[derive(Clone, Default)]
pub(in crate::ccs) struct Credentials {
    pub(in crate::ccs) password: Option<String>,
    pub(in crate::ccs) token: Option<String>,
    pub(in crate::ccs) debug: bool,
}

/// `key=value` words as attributes, in the order typed.
pub(in crate::ccs) fn attributes(words: &[String]) -> Result<Vec<(String, String)>, CcsError> {
    let attribute = |word: &String| match word.split_once('=') {
        Some((name, value)) if is_name(name) => Ok((name.to_owned(), value.to_owned())),
        _ => Err(CcsError::new(format!("Invalid option: {word}"))),
    };
    words.iter().map(attribute).collect()
}

/// Takes the options that a command knows out of `NAME=VALUE` words.
pub(in crate::ccs) fn take<const N: usize>(
    command: &str,
    words: &[String],
    names: [&str; N],
) -> Result<[Option<String>; N], CcsError> {
    let mut values: [Option<String>; N] = [const { None }; N];
    for (name, value) in attributes(words)? {
        let Some(place) = names.iter().position(|known| name == *known) else {
            return Err(keys::unknown(command, &name, &names));
        };
        if values[place].replace(value).is_some() {
            return Err(CcsError::usage(format!("{name}= is given twice")));
        }
    }
    Ok(values)
}

/// Reads the input of a procedure from `NAME=VALUE` words. Its fields have the names of the command's keys, and
/// `keys::check` has refused all other names. `initial` has the fields that are no keys, or that have no default.
pub(in crate::ccs) fn procedure_input<T: DeserializeOwned>(
    words: &[String],
    mut initial: Value,
) -> Result<T, CcsError> {
    let mut given = BTreeSet::new();
    for (name, value) in attributes(words)? {
        if !given.insert(name.clone()) {
            return Err(CcsError::usage(format!("{name}= is given twice")));
        }
        initial[name] = value.into();
    }
    serde_json::from_value(initial).map_err(|error| CcsError::usage(error.to_string()))
}

/// Whether the word is a valid XML name in cluster.conf.
pub(in crate::ccs) fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
}

/// Parses arguments as attributes.
pub(in crate::ccs) fn pairs(words: &[&str]) -> Result<Vec<(String, String)>, CcsError> {
    attributes(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use management::setup::applications::NewApplication;
    use management::setup::databases::NewDatabase;
    use management::setup::folders::NewFolder;
    use procedures::service_files::FileChoice;
    use serde_json::json;

    use super::super::definition::TOPICS;
    use super::*;

    fn assert_takes_all_keys<T: DeserializeOwned + std::fmt::Debug>(command: &str, initial: Value) {
        let option = TOPICS.iter().flat_map(|topic| topic.options).find(|it| it.long == Some(command)).unwrap();
        let names =
            Vec::from_iter(keys::keys_of(option, &[]).into_iter().map(|key| key.name).filter(|name| *name != "accept"));
        let words = Vec::from_iter(names.iter().map(|name| format!("{name}=<{name}>")));
        let input: T = procedure_input(&words, initial).unwrap_or_else(|error| panic!("{command}: {}", error.text));
        assert!(!names.is_empty());
        assert!(names.iter().all(|name| format!("{input:?}").contains(&format!("<{name}>"))), "{input:?}");
    }

    #[test]
    fn every_key_of_a_command_reaches_its_procedure() {
        assert_takes_all_keys::<NewApplication>("addapp", json!({}));
        assert_takes_all_keys::<NewDatabase>("adddatabase", json!({ "name": "shop" }));
        assert_takes_all_keys::<NewFolder>("addfolder", json!({}));
        assert_takes_all_keys::<FileChoice>("syncfiles", json!({}));
    }
}
