//! The tables of checks, drills and problems.

pub mod checks;
pub mod drills;
pub mod problems;
