//! The API of what has happened: incidents, availability, logs, notifications and the audit log.

pub(super) mod audit;
pub(super) mod availability;
pub(super) mod incidents;
pub(super) mod logs;
pub(super) mod notifications;
