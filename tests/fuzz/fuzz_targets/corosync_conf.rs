//! Any bytes for the parser `corosync-conf` (tests/parsers).
#![no_main]

fuzz::parser!("corosync-conf");
