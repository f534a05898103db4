//! The weak points that each cluster has reported last.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use shared::sentence::Text;
use shared::survival::Survival;
use tokio::time::Instant;

use crate::ids::ClusterId;

/// The weak points for single failures, or why they are unknown.
pub type Found = Result<Arc<Survival>, Text>;

/// The last answer for each cluster.
#[derive(Debug, Default)]
pub(crate) struct SurvivalCache(Mutex<HashMap<ClusterId, Entry>>);

#[derive(Debug, Default)]
pub(in crate::app) struct Entry {
    /// The `fingerprint` at the time of the query, the time of the answer, and the answer.
    pub(in crate::app) answer: Option<(u64, Instant, Found)>,
    pub(in crate::app) is_asking: bool,
}

impl SurvivalCache {
    pub(in crate::app) fn lock(&self) -> MutexGuard<'_, HashMap<ClusterId, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
