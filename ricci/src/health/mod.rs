//! What this node reports about itself: health, usage, metrics, the diagnosis, logs and its part of a support bundle.

pub(crate) mod checks;
pub(crate) mod diagnosis;
pub(crate) mod metrics;
pub(crate) mod support;
pub(crate) mod usage;
