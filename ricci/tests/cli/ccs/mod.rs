//! Tests of `ccs`.

mod editing;
pub(crate) mod help;
mod host;
mod root;
