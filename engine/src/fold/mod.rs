//! Changes the shared state when a message or a membership change is delivered. Every member calls these functions
//! with the same arguments in the same order.
//!
//! Nothing here depends on the local node, quorum or a timer. `law` checks decisions before they are applied.

mod attributes;
mod by_hand;
mod conf;
mod copies;
mod databases;
mod decision;
mod doubts;
mod fencing;
mod goals;
mod membership;
mod merging;
mod migration;
mod parts;
mod preparation;
mod proof;
mod renames;
pub(crate) mod requests;
mod retry;
mod rules;
mod service;
mod standby;
pub(crate) mod step;
mod targets;
mod unheard;
mod watchdogs;
