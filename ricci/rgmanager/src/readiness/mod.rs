//! Evidence for "Is it ready?": trials of starts, and how the last real runs ended.

pub(crate) mod evidence;
pub(crate) mod failed_runs;
pub(crate) mod last_served;
pub(crate) mod trials;
