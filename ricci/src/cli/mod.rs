//! The command line of `ricci`, and its subcommands.

pub mod arguments;
pub mod commands;
