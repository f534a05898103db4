//! The health of a cluster: its checks, the diagnosis, predictions, weak points and drills.

pub mod checks;
pub mod diagnosis;
pub mod drills;
mod planned_work;
pub mod predictions;
pub mod snapshot;
pub mod survival;
