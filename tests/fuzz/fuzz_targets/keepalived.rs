//! Any bytes for the parser `keepalived` (tests/parsers).
#![no_main]

fuzz::parser!("keepalived");
