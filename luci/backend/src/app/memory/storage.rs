//! The storage that each node has reported last.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use management::setup::storage::NodeStorage;

use crate::ids::NodeRow;

/// The last report of each node.
#[derive(Debug, Default)]
pub(crate) struct KnownStorage(Mutex<HashMap<NodeRow, CachedStorage>>);

#[derive(Debug, Clone, Default)]
pub(in crate::app) struct CachedStorage {
    /// `None` before the first report.
    pub(in crate::app) storage: Option<Result<NodeStorage, String>>,
    pub(in crate::app) reported: Option<Instant>,
    /// When the page starts showing the running query as overdue.
    pub(in crate::app) overdue: Option<Instant>,
}

impl CachedStorage {
    /// Allows one query at a time, however many pages are open.
    pub(in crate::app) fn begin_query(&mut self, age: Duration, slow: Duration) -> bool {
        let is_due = self.overdue.is_none() && self.reported.is_none_or(|at| at.elapsed() >= age);
        if is_due {
            self.overdue = Some(Instant::now() + slow);
        }
        is_due
    }
}

impl KnownStorage {
    pub(in crate::app) fn change<T>(&self, node: NodeRow, change: impl FnOnce(&mut CachedStorage) -> T) -> T {
        change(self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(node).or_default())
    }
}
