//! Command lines: the definition of options, the parser, and suggestions for mistyped names.

pub mod definition;
pub mod getopt;
pub mod similar_names;
