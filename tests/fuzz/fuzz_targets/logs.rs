//! Any bytes for the parser `logs` (tests/parsers).
#![no_main]

fuzz::parser!("logs");
