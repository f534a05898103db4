//! Any bytes for the parser `cluster-archive` (tests/parsers).
#![no_main]

fuzz::parser!("cluster-archive");
