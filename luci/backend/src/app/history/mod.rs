//! What has happened in a cluster: incidents, availability, logs, support bundles and notifications.

pub mod availability;
pub mod bundle;
pub mod incidents;
pub mod logs;
pub mod notifications;
mod renames;
