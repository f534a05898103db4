//! The whole suite on a lab: hosts with ricci, luci on a separate machine, and a client of luci's pages that needs no
//! browser. Used by `cargo xtask demo` and by the browser tests. All user actions go through luci's pages; nothing is
//! written to disk directly.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod cluster;
pub mod console;
pub mod polling;
pub mod suite;
