//! Any bytes for the parser `cluster-conf` (tests/parsers).
#![no_main]

fuzz::parser!("cluster-conf");
