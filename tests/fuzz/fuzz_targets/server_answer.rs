//! Any bytes for the parser `server-answer` (tests/parsers).
#![no_main]

fuzz::parser!("server-answer");
