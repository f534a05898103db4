//! Tests of single views. Beside their code, they would make cargo compile all templates a second time.
#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

mod availability;
mod csv;
mod event_filter;
mod events;
mod factors;
mod incidents;
mod last_change;
mod logs;
mod moves;
mod named;
mod resource_form;
mod resource_kinds;
mod resource_state;
mod resource_tree;
mod schema_form;
mod search;
mod service_state;
mod service_type;
mod storage;
mod usage;
