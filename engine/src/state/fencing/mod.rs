//! Lost nodes in the shared state, and what can confirm that they are off: fence methods, watchdogs, hypervisors and
//! operators.

pub(crate) mod doubts;
pub(crate) mod fence_node;
pub(crate) mod guests;
pub(crate) mod losses;
pub(crate) mod watchdogs;
