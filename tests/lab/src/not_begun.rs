//! The only reason for which `cargo xtask test` repeats a test. xtask includes this file, so both use the same text.

/// Part of the error if the hosts or the browser did not start in time. The test has checked nothing by then.
pub(crate) const NOT_BEGUN: &str = "the test has not begun";
