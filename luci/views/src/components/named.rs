//! A user-defined name, or a catalogue text if there is none.

use std::fmt;

use backend::language;

/// Only catalogue texts are translated: a node or failover domain can have a name such as `lost`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum NameOrLabel {
    /// A user-defined name.
    Name(String),
    /// A catalogue text.
    Word(&'static str),
}

impl fmt::Display for NameOrLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::Word(word) => f.write_str(&language::plain(word)),
        }
    }
}

/// A service as people name it: `web` for `service:web`. Other names stay as they are.
pub fn bare(name: &(impl AsRef<str> + ?Sized)) -> &str {
    let name = name.as_ref();
    name.strip_prefix("service:").unwrap_or(name)
}

/// Such names, separated by commas.
pub fn bare_list(names: &[String]) -> String {
    names.iter().map(bare).collect::<Vec<_>>().join(", ")
}
