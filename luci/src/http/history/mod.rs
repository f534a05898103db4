//! Pages for what has happened: events, availability, logs, notifications and the audit log.

pub(super) mod audit;
pub(super) mod availability;
pub(super) mod events;
mod export_limit;
pub(super) mod logs;
pub(super) mod logs_panel;
pub(super) mod notifications;
pub(super) mod notifications_panel;
