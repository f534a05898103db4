//! Changes the shared state when a message or a membership change is delivered. Every member calls these functions
//! with the same arguments in the same order.
//!
//! Nothing here depends on the local node, quorum or a timer. `law` checks decisions before they are applied.

mod attributes;
mod cluster_stop;
mod conf;
mod conf_history;
mod databases;
mod decision;
mod fencing;
mod goals;
mod membership;
mod merging;
pub(crate) mod requests;
mod rules;
mod services;
mod standby;
pub(crate) mod step;
mod targets;
mod unheard;
mod voter;
mod without_fencing;
