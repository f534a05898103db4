//! What the browser tests stand on: Chromium, a user's actions in it, and a cluster with luci from the crate `demo`.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod chromium;
pub mod illustrations;
pub mod person;
pub mod stage;
