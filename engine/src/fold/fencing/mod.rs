//! How messages about fencing change the shared state: attempts, their proof, doubts about methods, and watchdogs.

mod attempts;
mod doubts;
mod fence_node;
mod proof;
mod watchdogs;
