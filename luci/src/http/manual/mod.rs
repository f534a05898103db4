//! The manual of this release, served from the program itself, so that help needs no internet.

mod documents;
mod markdown;
pub(super) mod pages;
mod search;
pub(super) mod topics;
