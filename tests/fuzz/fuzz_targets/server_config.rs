//! Any bytes for the parser `server-config` (tests/parsers).
#![no_main]

fuzz::parser!("server-config");
