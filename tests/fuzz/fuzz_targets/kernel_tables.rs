//! Any bytes for the parser `kernel-tables` (tests/parsers).
#![no_main]

fuzz::parser!("kernel-tables");
