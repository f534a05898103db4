//! Reports for users and programs: status, explanations, predictions. Read only.

pub(crate) mod adoption;
mod databases;
mod drill;
pub(crate) mod fence_faults;
mod fencing;
pub(crate) mod predict;
mod prerequisites;
mod split;
mod status;
pub(crate) mod survival;
pub mod why;
mod without_fencing;
