//! The command line of `ccs`: its definition, the parser, the help and the shell completion.

mod addresses;
mod completion;
pub(super) mod definition;
pub mod help;
pub(super) mod keys;
pub(super) mod options;
pub(super) mod parse;
