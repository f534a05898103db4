//! Tests of cluster.conf (findings, edits, views, imports) and of agent metadata.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod edits;
mod findings;
mod heartbeat;
mod heartbeat_losses;
mod kinds;
mod metadata;
mod misread;
mod reference;
mod rhel6_schema;
mod round_trip;
mod samples;
mod size;
mod stack;
mod view;
