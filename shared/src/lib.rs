//! Shared by all programs: cluster.conf, agent parameters, API and socket types, status, and texts.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod admission;
pub mod adoption;
pub mod agents;
pub mod attributes;
pub mod conf;
pub mod delays;
mod error_chain;
pub mod fast_detection;
pub mod feature;
pub mod forecast;
pub mod ids;
pub mod pauses;
pub mod placement;
pub mod risks;
pub mod sentence;
pub mod socket;
pub mod spelling;
pub mod status;
pub mod survival;
pub mod task_marks;
pub mod text;
pub mod tree;
pub mod watch;
pub mod why;

pub use error_chain::chain;
