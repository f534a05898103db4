//! Any bytes for the parser `heartbeat` (tests/parsers).
#![no_main]

fuzz::parser!("heartbeat");
