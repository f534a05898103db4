//! Views of a cluster's health: checks, the diagnosis, predictions, weak points, accepted risks and drills.

pub mod checks;
pub mod detection;
pub mod diagnosis;
pub mod drills;
pub mod predictions;
pub mod readiness;
pub mod risks;
pub mod survival;
