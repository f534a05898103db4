//! Any bytes for the parser `secret-marks` (tests/parsers).
#![no_main]

fuzz::parser!("secret-marks");
