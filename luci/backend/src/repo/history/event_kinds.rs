//! The kinds of events by their names in the database: the group of each in the timeline's filter, and whether it
//! tells of outages.

/// luci creates these three from the results of client checks; the members report all others.
pub const CLIENTS_UNSERVED: &str = "clients-unserved";
pub const CLIENTS_SERVED: &str = "clients-served";
pub const CLIENTS_UNCHECKED: &str = "clients-unchecked";
/// luci creates this one if the status shows an outage that no event has begun.
pub const SERVICE_DOWN: &str = "service-down";

/// Kinds that belong together.
#[derive(Debug, Clone, Copy)]
pub struct Kinds {
    /// Incidents and downtimes are recorded from these.
    of_outages: &'static [&'static str],
    others: &'static [&'static str],
}

pub const MEMBERSHIP: Kinds = Kinds {
    of_outages: &[
        "cluster-formed",
        "quorum-lost",
        "quorum-regained",
        "node-joined",
        "node-left",
        "node-lost",
        "node-forgiven",
    ],
    others: &["coordinator-changed", "node-standby"],
};

pub const FENCING: Kinds = Kinds {
    of_outages: &["fence-decided", "fence-failed", "fenced"],
    others: &["fence-unwitnessed", "fence-disproved"],
};

pub const SERVICES: Kinds = Kinds {
    of_outages: &[
        "service-starting",
        "service-started",
        "service-stopping",
        "service-stopped",
        "service-recovering",
        "service-failed",
        "service-disabled",
        "resource-failed",
        SERVICE_DOWN,
        CLIENTS_UNSERVED,
        CLIENTS_SERVED,
        CLIENTS_UNCHECKED,
    ],
    others: &[
        "service-migrating",
        "service-frozen",
        "service-unfrozen",
        "service-waits",
        "service-partial",
        "part-restarted",
        "database-changed",
        "decision-ignored",
        "stopped-foreign",
        "intent-unheard",
    ],
};

pub const REQUESTS: Kinds = Kinds { of_outages: &["request-accepted"], others: &["request-refused", "request-done"] };

pub const CONFIGURATION: Kinds = Kinds { of_outages: &[], others: &["conf-stored", "conf-in-force", "conf-refused"] };

impl Kinds {
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.of_outages.iter().chain(self.others).copied()
    }
}

/// The kinds that incidents and downtimes are recorded from.
pub fn of_outages() -> impl Iterator<Item = &'static str> {
    [MEMBERSHIP, FENCING, SERVICES, REQUESTS, CONFIGURATION].into_iter().flat_map(|kinds| kinds.of_outages).copied()
}

pub fn tells_of_outages(kind: &str) -> bool {
    of_outages().any(|one| one == kind)
}
