//! What luci, ricci and the commands share and the engine never needs: the types of ricci's API, storage, load
//! balancers, scheduled checks, health and metrics.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod agent_differences;
pub mod api;
pub mod balancer;
pub mod bundle;
pub mod checks;
pub mod commands;
pub mod databases;
pub mod diagnosis;
pub mod health;
pub mod logs;
pub mod masking;
pub mod openmetrics;
pub mod packages;
pub mod period;
pub mod servers;
pub mod storage;
pub mod usage;
pub mod witness;
