//! Any bytes for the parser `agent-metadata` (tests/parsers).
#![no_main]

fuzz::parser!("agent-metadata");
