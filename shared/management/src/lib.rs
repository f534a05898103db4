//! What luci, ricci and the commands share, in four folders. Each imports only from those before it: `formats`, `wire`,
//! `setup`, `health`.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod formats;
pub mod health;
pub mod setup;
pub mod wire;
