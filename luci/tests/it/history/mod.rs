//! Tests of events, incidents, availability, logs, notifications and the audit log.

mod audit;
mod availability;
mod incidents;
pub(crate) mod logs;
mod notifications;
mod on_nodes;
mod timeline;
