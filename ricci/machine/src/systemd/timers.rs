//! The jobs that the timers of a server start.

use super::Server;

impl Server {
    /// The units whose last run by a timer has failed.
    pub fn failed_jobs(&self) -> impl Iterator<Item = &String> {
        let jobs = self.units.iter().filter(|unit| unit.triggered_by.iter().any(|name| name.ends_with(".timer")));
        jobs.filter(|unit| unit.is_failed()).map(|unit| &unit.id)
    }
}
