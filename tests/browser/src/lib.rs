//! The whole suite on a lab: hosts with ricci, luci on a separate machine, and clients of luci's pages. Used by the
//! browser tests and by `cargo xtask demo`. All user actions go through luci's pages; nothing is written to disk
//! directly.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod chromium;
pub mod console;
pub mod demo;
pub mod illustrations;
pub mod person;
pub mod stage;
pub mod suite;
