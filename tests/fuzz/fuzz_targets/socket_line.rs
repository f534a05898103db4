//! Any bytes for the parser `socket-line` (tests/parsers).
#![no_main]

fuzz::parser!("socket-line");
