//! Views of what has happened: events, incidents, requests, availability, logs, notifications and the audit log.

pub mod audit;
pub mod availability;
pub mod event_filter;
pub mod events;
pub mod incidents;
pub mod logs;
pub mod notifications;
pub mod requests;
