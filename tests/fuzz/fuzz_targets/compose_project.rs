//! Any bytes for the parser `compose-project` (tests/parsers).
#![no_main]

fuzz::parser!("compose-project");
