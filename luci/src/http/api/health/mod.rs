//! The API of a cluster's health: checks, detection times, the diagnosis, weak points and drills.

pub(super) mod checks;
pub(super) mod detection;
pub(super) mod diagnosis;
pub(super) mod survival;
