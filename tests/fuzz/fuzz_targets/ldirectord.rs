//! Any bytes for the parser `ldirectord` (tests/parsers).
#![no_main]

fuzz::parser!("ldirectord");
