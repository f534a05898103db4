//! Any bytes for the parser `kernel-tables` (tests/parsers).
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| parsers::check("kernel-tables", bytes));
