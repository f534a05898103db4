//! Any bytes for the parser `ricci-message` (tests/parsers).
#![no_main]

fuzz::parser!("ricci-message");
