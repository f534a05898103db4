//! The predictions that each cluster has made last: its weak points, and where services start after a pending fencing.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::ids::{NodeName, ServiceName};
use model::sentence::Text;
use model::survival::Survival;
use tokio::time::Instant;

use crate::ids::ClusterId;

/// An answer, or why it is unknown.
pub type PredictionResult<T = Survival> = Result<Arc<T>, Text>;

/// The node on which each waiting service will start.
pub type PredictedStarts = BTreeMap<ServiceName, NodeName>;

#[derive(Debug, Default)]
pub(crate) struct SurvivalCache {
    pub(in crate::app) weak_points: Arc<PredictionCache<Survival>>,
    pub(in crate::app) starts: Arc<PredictionCache<PredictedStarts>>,
}

/// The last answer to one question for each cluster.
#[derive(Debug, Default)]
pub(in crate::app) struct PredictionCache<T>(Mutex<HashMap<ClusterId, Entry<T>>>);

#[derive(Debug, Default)]
pub(in crate::app) struct Entry<T> {
    /// The `fingerprint` at the time of the query, the time of the answer, and the answer.
    pub(in crate::app) answer: Option<(u64, Instant, PredictionResult<T>)>,
    pub(in crate::app) is_asking: bool,
}

impl<T> PredictionCache<T> {
    pub(in crate::app) fn lock(&self) -> MutexGuard<'_, HashMap<ClusterId, Entry<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
