//! Any bytes for the parser `server-certificate` (tests/parsers).
#![no_main]

fuzz::parser!("server-certificate");
