//! Keeps changes of one cluster apart.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use calls::claims::Leases;

use crate::ids::ClusterId;

/// Allows one change at a time per cluster.
#[derive(Debug, Default)]
pub(crate) struct ConfLocks(Mutex<HashMap<ClusterId, Arc<tokio::sync::Mutex<()>>>>);

impl ConfLocks {
    pub(in crate::app) fn of(&self, cluster: ClusterId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        Arc::clone(locks.entry(cluster).or_default())
    }
}

/// The leases of luci's own tasks, by cluster.
#[derive(Debug)]
pub(crate) struct OwnLeases {
    pub(in crate::app) tables: Mutex<HashMap<ClusterId, Leases>>,
    pub(in crate::app) started: Instant,
}

impl Default for OwnLeases {
    fn default() -> Self {
        Self { tables: Mutex::default(), started: Instant::now() }
    }
}
