//! Notices that a server of a service with declared files has failed at its start, or right after it. Pure.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::Operation;
use model::agents::footprint::{FootprintItem, things};
use model::conf::types::Resource;
use model::ids::{ResourceName, ServiceName};

use crate::resources::run::{OCF_SUCCESS, RunResult};

/// Includes the first check of an agent. ricci ignores the failure if the files have served meanwhile.
const RIGHT_AFTER: Duration = Duration::from_secs(90);

/// When the start of each server has ended; `None` while it runs.
#[derive(Debug, Default)]
pub(crate) struct ServerStarts(BTreeMap<(ServiceName, ResourceName), Option<Instant>>);

impl ServerStarts {
    /// Addresses and disks do not read the files.
    pub(crate) fn note_run(&mut self, service: &ServiceName, resource: &Resource, operation: Operation) {
        let key = (service.clone(), resource.name.clone());
        let is_server = things(resource).into_iter().all(|item| matches!(item, FootprintItem::Server { .. }));
        if operation == Operation::Start && is_server {
            self.0.insert(key, None);
        } else {
            self.0.remove(&key);
        }
    }

    pub(crate) fn is_failed_start(&mut self, result: &RunResult, now: Instant) -> bool {
        let key = (result.service.clone(), result.resource.clone());
        let Some(ended) = self.0.get_mut(&key) else { return false };
        let is_canceled = result.code.is_none() && !result.timed_out;
        let has_failed = result.code != Some(OCF_SUCCESS) && !is_canceled;
        let is_early = match result.operation {
            Operation::Start => ended.replace(now).is_none(),
            Operation::Monitor => ended.is_some_and(|at| now < at + RIGHT_AFTER),
            Operation::Stop | Operation::MigrateTo | Operation::MigrateFrom => false,
        };
        if has_failed {
            self.0.remove(&key);
        }
        has_failed && is_early
    }
}
