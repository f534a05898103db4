//! `cargo xtask check` and `tidy`: formatting, lints, licences, and the project's own conventions.

pub(crate) mod all;
mod boundaries;
mod citations;
mod layers;
pub(crate) mod licences;
mod own_texts;
mod shell;
mod sources;
mod statements;
mod stories;
mod templates;
pub(crate) mod tidy;
