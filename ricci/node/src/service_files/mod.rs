//! What ricci and rgmanager both need of the files that follow a service: the `store` with each `version`, and the
//! `change` that ricci applies, and that either of them undoes. `replace` opens a path without following a link.
//! A file has `attributes`, such as an `acl`, and gets its SELinux `labels` on each node.

pub mod accounts;
pub mod acl;
pub mod attributes;
pub mod change;
mod labels;
pub mod messages;
pub mod replace;
pub mod store;
pub mod version;

use model::sentence;
use model::sentence::Sentence;

/// The error is a clause for administrators. It has no contents and no hashes.
pub type Result<T> = std::result::Result<T, Sentence>;

pub fn cannot_read(path: &str, error: impl std::fmt::Display) -> Sentence {
    sentence!("cannot read {path}: {error}", path = path.replace(char::is_control, "?"), error = error.to_string())
}

pub fn cannot_write(path: &str, error: impl std::fmt::Display) -> Sentence {
    sentence!("cannot write {path}: {error}", path = path.replace(char::is_control, "?"), error = error.to_string())
}

pub fn random() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().1
}

pub fn is_changing(path: &str) -> Sentence {
    sentence!("{path} is being changed", path = path.replace(char::is_control, "?"))
}
