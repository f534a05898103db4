//! Any bytes for the parser `witness-certificate` (tests/parsers).
#![no_main]

fuzz::parser!("witness-certificate");
