//! Incidents: which services were down although they should have run, since when, and what the time was spent on. An
//! incident begins with the last sign of life and ends when everything has recovered.
//!
//! This file has incidents as they are stored. `scan` follows the events, `clients` adds the times of client checks,
//! `unwitnessed` adds the outages that no member has reported, `assembly` joins failures to incidents, and `progress`
//! decides when an incident is final. Pure functions.

mod assembly;
mod clients;
mod missed;
mod progress;
mod scan;
mod unwitnessed;

use std::collections::BTreeSet;

use model::sentence;
use model::sentence::{Sentence, Text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::clock;
use crate::repo::history::events::Event;
pub use crate::repo::history::events::Timing;
pub use clients::has_no_failing_checks;
pub use missed::StreamGap;
pub use progress::{BATCH, Progress, ScanResult};
pub use unwitnessed::stuck_services;

/// A service that fails again within this time after its recovery is treated as down in between.
const RELAPSE_MS: i64 = 10_000;

/// What a part of an outage was spent on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutagePhase")]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The members noticed the failure.
    Noticed,
    /// A delay, or another node that had to be fenced first.
    Waited,
    Fenced,
    /// The node no longer served the addresses of a service that needs no fencing.
    Probed,
    /// The node returned without being fenced.
    Returned,
    /// Quorum was regained.
    Quorum,
    /// The remaining resources of the service were stopped.
    Stopped,
    /// A start that failed.
    Failed,
    Started,
    /// A client check got a good answer again.
    Answered,
    /// An operator stopped or disabled the service.
    Disabled,
    /// Not over yet.
    Ongoing,
}

impl Phase {
    /// Its name on pages and in notifications.
    pub fn word(self) -> &'static str {
        match self {
            Self::Noticed => "noticed",
            Self::Waited => "waited",
            Self::Fenced => "fenced",
            Self::Probed => "address probed",
            Self::Returned => "node returned",
            Self::Quorum => "quorum regained",
            Self::Stopped => "stopped",
            Self::Failed => "start failed",
            Self::Started => "started",
            Self::Answered => "answered",
            Self::Disabled => "stayed down until an operator stopped the service",
            Self::Ongoing => "still down",
        }
    }
}

/// A part of an outage; the phase completed at its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutagePart {
    pub phase: Phase,
    pub from: i64,
    pub until: i64,
}

/// A node that failed, or the cluster without quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IncidentLoss")]
pub struct Loss {
    /// Empty for a loss of quorum.
    pub node: String,
    /// The last sign of life.
    pub from: i64,
    pub until: Option<i64>,
    pub ended_by: Phase,
    /// Absent for a loss of quorum, for a node that did not fail, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected: Option<DetectionMethod>,
    /// How the node was fenced, or why its services have moved without that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced: Option<Text>,
    /// An operator or a drill had the node fenced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requested: bool,
    /// Set if all nodes went down, so that nobody saw the beginning. It lies between `from` and this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_by: Option<i64>,
}

/// What revealed the failure of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LossDetected")]
#[serde(rename_all = "kebab-case")]
pub enum DetectionMethod {
    /// The timeouts of corosync ended.
    Timeout,
    /// The fence device reported that the silent node was off.
    PowerOff,
    /// The node reported that its corosync had died.
    CorosyncDied,
    /// rgmanager ended and did not return, while corosync ran.
    RgmanagerDied,
}

impl Loss {
    /// How the failure was detected and the node was fenced, as far as that is known.
    pub fn course(&self) -> Vec<Text> {
        let node = &self.node;
        let detected = self.detected.map(|detected| match detected {
            DetectionMethod::Timeout => sentence!("The failure of {node} was detected by corosync's timeout", node),
            DetectionMethod::PowerOff => sentence!("The fence device reported that {node} was off", node),
            DetectionMethod::CorosyncDied => sentence!("{node} reported that its corosync had died", node),
            DetectionMethod::RgmanagerDied => sentence!("rgmanager on {node} exited and did not restart in time", node),
        });
        detected.or_else(|| self.uncertain_begin()).map(Text::from).into_iter().chain(self.fenced.clone()).collect()
    }

    /// When a blackout can have begun.
    pub fn uncertain_begin(&self) -> Option<Sentence> {
        let earliest = clock::text(self.from);
        let latest = clock::text(self.began_by?);
        Some(sentence!("No node could report the failure. It began between {earliest} and {latest}", earliest, latest))
    }
}

/// A service that was down although it should have run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    pub service: String,
    pub from: i64,
    pub until: Option<i64>,
    pub parts: Vec<OutagePart>,
    /// The first failure of a resource or client check during the outage, with its cause.
    pub failure: Option<Text>,
    /// Whether client checks gave the times.
    pub by_clients: bool,
    /// The times according to the events of the cluster; absent if only client checks failed.
    pub reported: Option<Span>,
}

/// A period; without an end while it lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutageSpan")]
pub struct Span {
    pub from: i64,
    pub until: Option<i64>,
}

/// Failures with a common cause, until everything has recovered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    pub from: i64,
    /// Absent while something is still down.
    pub until: Option<i64>,
    /// Nodes and quorum, in order.
    pub losses: Vec<Loss>,
    /// Services, the longest outage first.
    pub outages: Vec<Outage>,
    /// The IDs of its events.
    events: BTreeSet<i64>,
    /// A drill has caused it. That follows from the stored drills.
    #[serde(skip)]
    pub is_drill: bool,
}

impl Incident {
    /// Whether the event belongs to this incident.
    pub fn has(&self, event: &Event) -> bool {
        self.events.contains(&event.id)
    }

    /// The ID of its first event.
    pub fn id(&self) -> i64 {
        self.events.first().copied().unwrap_or_default()
    }

    pub fn last_event(&self) -> i64 {
        self.events.last().copied().unwrap_or_default()
    }

    /// Whether all nodes went down.
    pub fn is_blackout(&self) -> bool {
        self.losses.iter().any(|loss| loss.began_by.is_some())
    }

    /// Whether only client checks failed, and the cluster did nothing.
    pub fn is_only_of_clients(&self) -> bool {
        self.losses.is_empty() && self.outages.iter().all(|outage| outage.reported.is_none())
    }

    /// From when an incident that is over cannot continue with another failure of its service.
    pub fn over_for_good_at(&self) -> Option<i64> {
        let has_restarted = self.losses.is_empty() && !self.is_only_of_clients();
        self.until.map(|until| if has_restarted { until + RELAPSE_MS } else { until })
    }

    /// The incident for display. As stored, the last part of an ongoing outage has no end.
    pub fn as_of(mut self, now: i64) -> Self {
        for outage in self.outages.iter_mut().filter(|outage| outage.until.is_none()) {
            outage.parts.retain(|part| part.from < now);
            outage.parts.iter_mut().for_each(|part| part.until = part.until.min(now));
        }
        self
    }
}

impl Outage {
    pub fn duration_ms(&self, now: i64) -> i64 {
        (self.until.unwrap_or(now) - self.from).max(0)
    }
}

/// All incidents in these events, newest first, for tests here and in `views`. `timing` applies to events that have
/// none stored.
pub fn incidents(
    newest_first: &[Event],
    timing: Timing,
    live: Option<&model::status::ClusterStatus>,
    now: i64,
) -> Vec<Incident> {
    let mut scan = scan::Scan::default();
    for mut event in newest_first.iter().rev().cloned() {
        event.data.timing.get_or_insert(timing);
        scan.read(&event);
    }
    if let Some(status) = live {
        scan.compare(status);
    }
    scan.incidents().into_iter().map(|incident| incident.as_of(now)).collect()
}

#[cfg(test)]
mod tests;
