//! Any bytes for the parser `pacemaker` (tests/parsers).
#![no_main]

fuzz::parser!("pacemaker");
