//! Shared by all programs: cluster.conf, agent parameters, API and socket types, status, and texts.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod admission;
pub mod adoption;
pub mod agents;
pub mod attributes;
pub mod conf;
pub mod control_socket;
pub mod detection;
mod error_chain;
pub mod feature;
pub mod floating_ips;
pub mod ids;
pub mod placement;
pub mod rhel6_text;
pub mod sentence;
pub mod spelling;
pub mod status;
pub mod survival;

pub use error_chain::chain;
