//! Any bytes for the parser `program-output` (tests/parsers).
#![no_main]

fuzz::parser!("program-output");
