//! Tests of health, checks, predictions and metrics.

pub(crate) mod checks;
mod detection;
mod diagnosis;
mod finders;
mod metrics;
mod predictions;
pub(crate) mod problems;
pub(crate) mod survival;
