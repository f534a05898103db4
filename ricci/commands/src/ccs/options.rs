//! The options of one call of `ccs`, and the `key=value` words of its command.

use std::path::PathBuf;

use super::fault::CcsError;
use super::keys;

/// The parsed command line.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) host: Option<String>,
    pub(super) file: Option<PathBuf>,
    pub(super) password: Option<String>,
    pub(super) token: Option<String>,
    pub(super) ignore: bool,
    pub(super) despite_agents: bool,
    pub(super) backup: bool,
    /// Connect to the other nodes at their alternate address.
    pub(super) use_alt: bool,
    pub(super) debug: bool,
    pub(super) sync: bool,
    pub(super) activate: bool,
    /// Collect changes until `--activate`.
    pub(super) defer: bool,
    /// Only show what a change would do.
    pub(super) dry_run: bool,
    /// `-o json`.
    pub(super) json: bool,
    pub(super) nodeid: Option<u32>,
    pub(super) votes: Option<u32>,
    pub(super) nounfence: bool,
    /// `--noenable`, `--nodisable`: do not change whether the cluster starts at boot.
    pub(super) keep_boot: bool,
    pub(super) command: Option<&'static str>,
    /// The arguments after the command.
    pub(super) words: Vec<String>,
}

impl Options {
    pub(super) fn credentials(&self) -> Credentials {
        Credentials { password: self.password.clone(), token: self.token.clone(), debug: self.debug }
    }

    /// The error for words that do not fit the command.
    pub(super) fn misused(&self) -> CcsError {
        CcsError::usage(format!("invalid use of --{}", self.command.unwrap_or_default()))
    }
}

/// Credentials for pairing this user with a node.
#[derive(Clone, Default)]
pub(super) struct Credentials {
    pub(super) password: Option<String>,
    pub(super) token: Option<String>,
    pub(super) debug: bool,
}

/// `key=value` words as attributes, in the order typed.
pub(super) fn attributes(words: &[String]) -> Result<Vec<(String, String)>, CcsError> {
    let attribute = |word: &String| match word.split_once('=') {
        Some((name, value)) if is_name(name) => Ok((name.to_owned(), value.to_owned())),
        _ => Err(CcsError::new(format!("Invalid option: {word}"))),
    };
    words.iter().map(attribute).collect()
}

/// Takes the options that a command knows out of `NAME=VALUE` words.
pub(super) fn take<const N: usize>(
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

/// Whether the word is a valid XML name in cluster.conf.
pub(super) fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
}

/// Parses arguments as attributes.
pub(super) fn pairs(words: &[&str]) -> Result<Vec<(String, String)>, CcsError> {
    attributes(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
}
