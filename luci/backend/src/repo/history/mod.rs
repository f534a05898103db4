//! The tables of what has happened: events, incidents, availability, usage, notifications and the audit log, and how
//! long they are kept.

pub mod audit;
pub mod audit_files;
pub mod availability;
pub mod event_kinds;
pub mod events;
pub mod incidents;
pub mod notifications;
mod renames;
pub mod retention;
pub mod usage;
