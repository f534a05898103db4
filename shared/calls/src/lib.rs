//! The calls of ricci. Each is one constant with its method, path, types and time limit. ricci builds its route from
//! the constant, and the client its request, so they always match.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

mod call;
pub mod claims;
mod error;
pub mod rebuild;
pub mod receipts;
mod table;
pub mod tasks;

pub use call::{Call, Exchange, Spec, Verb, Wait};
pub use error::RicciError;
pub use table::*;
