//! luci, the management server: one console for any number of clusters, outside of them or on a node.
//!
//! The thin handlers in `http` call `app` of the crate `backend`, and render the structs of the crate `views`. A
//! subject, such as fencing, has a folder of the same name in `http`, `views` and `app`. Pages are rendered from luci's
//! own copy of each cluster's state; only "why" and "what if" query a member, because they need the engine.

// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod audit_files;
pub mod backup;
pub mod cleanup;
pub mod connections;
pub mod http;
pub mod metrics;
pub mod options;
pub mod server;
pub mod state_folder;
