//! Any bytes for the parser `values` (tests/parsers).
#![no_main]

fuzz::parser!("values");
