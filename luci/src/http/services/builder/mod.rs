//! Builds a service group on one page, with its failover domain and its resources. `form` has the handlers.

pub(super) mod edits;
pub(super) mod outline;
pub(super) mod page;
