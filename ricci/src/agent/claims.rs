//! The leases of procedures on this node (`calls::claims`). ricci only keeps them: it refuses no other call for one.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use calls::claims::{Lease, LeaseRequest, Leases};

use super::problem::ApiError;

#[derive(Debug)]
pub(super) struct Claims {
    leases: Mutex<Leases>,
    started: Instant,
}

impl Default for Claims {
    fn default() -> Self {
        Self { leases: Mutex::default(), started: Instant::now() }
    }
}

impl Claims {
    pub(super) fn handle(&self, request: &LeaseRequest) -> Result<Vec<Lease>, ApiError> {
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let ahead = self.leases.lock().unwrap_or_else(PoisonError::into_inner).handle(request, now_ms);
        ahead.ok_or_else(|| ApiError::refused("too many tasks are waiting; cancel some of them"))
    }
}
