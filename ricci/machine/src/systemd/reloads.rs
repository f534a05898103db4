//! When the running units of a service have read their settings, and which of them has refused new ones.

use std::time::SystemTime;

use super::bus::{Bus, BusError};
use super::server::Server;

/// When a running server has read its files.
#[derive(Debug, Clone, Copy)]
pub struct LoadTimes {
    pub started: SystemTime,
    /// If its last reload has succeeded.
    pub reloaded: Option<SystemTime>,
}

#[derive(Debug, Default)]
pub struct Reloads {
    pub times: Vec<LoadTimes>,
    /// A unit whose last reload has failed. It still runs with its former settings.
    pub failed: Option<String>,
}

impl Reloads {
    /// With the parts of these units.
    pub async fn read(units: &[String]) -> Result<Self, BusError> {
        let mut bus = Bus::default();
        let mut reloads = Self::default();
        for name in units {
            let server = Box::pin(Server::read(&mut bus, name)).await?;
            for unit in server.permanent_units().filter(|unit| unit.is_service() && unit.is_active()) {
                let reloaded = unit.reloaded_at.filter(|_| !unit.has_failed_reload);
                reloads.times.extend(unit.active_since().map(|started| LoadTimes { started, reloaded }));
                if unit.has_failed_reload {
                    reloads.failed = Some(unit.id.clone());
                }
            }
        }
        Ok(reloads)
    }
}
