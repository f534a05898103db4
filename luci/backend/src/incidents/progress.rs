//! How far the events of a cluster are recorded as incidents.
//!
//! Events arrive late and out of order when luci changes the member that it follows. New events are therefore read
//! again at each pass until the cluster is quiet. Then the incidents that are over become final, and neither their
//! events nor any configuration is read for them again.

use model::status::ClusterStatus;
use serde::{Deserialize, Serialize};

use super::Incident;
use super::scan::Scan;
use crate::repo::history::events::Event;

/// Events that are read at once. If there are as many, the cluster is never quiet, or its history is being converted.
pub const BATCH: usize = 2_000;
/// After this time without events, no earlier event is expected.
pub(super) const QUIET_MS: i64 = 60_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// `scan` has read the events up to this ID.
    last_event: i64,
    scan: Scan,
    /// The highest ID of an event, and since when it has been, by luci's clock.
    newest_event: i64,
    newest_since: i64,
}

/// The result of one pass.
#[derive(Debug, Default)]
pub struct ScanResult {
    /// Incidents that never change again. Each is found once.
    pub settled: Vec<Incident>,
    /// All other incidents; they replace those of the pass before.
    pub provisional: Vec<Incident>,
    /// Events to store before the next pass.
    pub events: Vec<Event>,
}

impl Progress {
    /// `advance` needs the events after this ID.
    pub fn last_event(&self) -> i64 {
        self.last_event
    }

    /// `events`: the next by ID, at most `BATCH`. `live`: the status, if a member confirms it; it ends what no event
    /// ended, for example because luci followed a node that was cut off.
    pub fn advance(&mut self, events: &[Event], live: Option<&ClusterStatus>, now: i64) -> ScanResult {
        let newest = events.iter().map(|event| event.id).max().unwrap_or(self.last_event);
        if newest != self.newest_event {
            self.newest_event = newest;
            self.newest_since = now;
        }
        let mut in_order: Vec<&Event> = events.iter().collect();
        in_order.sort_by_key(|event| (event.at, event.id));
        let mut scan = self.scan.clone();
        in_order.iter().for_each(|event| scan.read(event));
        let mut found = ScanResult::default();
        let mut horizon = in_order.last().filter(|_| events.len() >= BATCH).map(|last| last.at - QUIET_MS);
        if let Some(status) = live.filter(|status| horizon.is_none() && status.knows_services()) {
            scan.compare(status);
            found.events = scan.client_events(status);
            found.events.extend(scan.down_events(status, events, now));
            if status.quorum.quorate && found.events.is_empty() && (now - self.newest_since).abs() >= QUIET_MS {
                scan.adopt(status);
                horizon = Some(i64::MAX);
            }
        }
        if let Some(horizon) = horizon {
            found.settled = scan.settle(horizon);
            self.last_event = newest;
            self.scan = scan.clone();
        }
        ScanResult { provisional: scan.incidents(), ..found }
    }
}
