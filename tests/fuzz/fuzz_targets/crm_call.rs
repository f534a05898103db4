//! Any bytes for the parser `crm-call` (tests/parsers).
#![no_main]

fuzz::parser!("crm-call");
