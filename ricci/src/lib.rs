//! The agent of a node. The `main` of every program of a node is in `bin`, so that `cargo install` installs them all.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod agent;
pub mod compose;
pub mod tree_copy;
