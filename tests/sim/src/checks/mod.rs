//! What must hold in a simulation: after every step, for every request, and when the faults have stopped.

mod copies;
pub mod excuses;
pub mod goal;
mod invariants;
pub(crate) mod outcomes;
pub(crate) mod placement;
mod progress;
mod status_output;
pub mod survival;
pub(crate) mod versions;
mod voter;
