//! `cargo xtask test` and the longer searches for faults: which tests run, how they are built, and their results.

pub(crate) mod axe;
pub(crate) mod coverage;
pub(crate) mod fuzz;
pub(crate) mod load;
pub(crate) mod long_run;
pub(crate) mod programs;
pub(crate) mod scratch;
pub(crate) mod selection;
pub(crate) mod tally;
pub(crate) mod test;
