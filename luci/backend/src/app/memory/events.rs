//! The latest events, incidents and availability.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use crate::availability::Month;
use crate::ids::ClusterId;
use crate::incidents::Incident;
use crate::repo::history::events::Event;

/// The latest events and incidents of each cluster, because every open page needs them.
#[derive(Debug, Default)]
pub(crate) struct RecentEvents(Mutex<HashMap<ClusterId, Arc<RecentHistory>>>);

#[derive(Debug, Default)]
pub(in crate::app) struct RecentHistory {
    /// The highest event ID, and the events. Empty for a cluster without events.
    pub(in crate::app) events: tokio::sync::Mutex<(i64, Arc<Vec<Event>>)>,
    /// `None` after a change.
    pub(in crate::app) incidents: tokio::sync::Mutex<Option<Vec<Incident>>>,
    /// `None` after a change.
    pub(in crate::app) month: tokio::sync::Mutex<Option<Arc<Month>>>,
}

impl RecentEvents {
    /// For stored events that have changed.
    pub(in crate::app) fn forget(&self, cluster: ClusterId) {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner).remove(&cluster);
    }

    pub(in crate::app) fn of(&self, cluster: ClusterId) -> Arc<RecentHistory> {
        let mut all = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        Arc::clone(all.entry(cluster).or_default())
    }
}
