//! What members of a cluster can do, by name. Members report a protocol number; this is the only table that says
//! which features it stands for. The cluster uses a feature only while every member supports it.
//!
//! A release works together with the one before it, so the table has only the features that its predecessor lacks.

use crate::conf::types::Conf;
use crate::status::ClusterStatus;

/// The protocol of this release.
pub const PROTOCOL: u8 = 13;

/// The protocol of the previous release. A node with a lower one is *unsupported*, and never shares a state with this
/// release.
pub const OLDEST_PROTOCOL: u8 = 12;

/// The release that has `OLDEST_PROTOCOL`.
pub const OLDEST_RELEASE: &str = "0.6.0";

/// A message, or a meaning of the shared state, that members of the previous release lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// The members turn away a node whose protocol is below `OLDEST_PROTOCOL`.
    UnsupportedNodes,
    /// Until the first promotion, the roster of an accepted loss replaces the one that it has overruled.
    LateSuccessors,
    /// A service no longer returns after standby to a node that has been deleted.
    DeletedHomes,
    /// The members compare their contact with other machines on the networks of a service without fencing.
    NetworkContact,
    /// A version that removes a node is dropped if that node is lost before the version is active.
    LateLosses,
    /// After a planned move, the old node finishes its connections.
    Lingering,
    /// A switchover waits for the replica while the primary still serves, and pauses the poolers.
    PreparedSwitchovers,
    /// The attribute `overlap` of a service.
    ServiceOverlap,
    /// The members record the earlier versions of cluster.conf, and what absent nodes may start from theirs.
    ConfHistory,
    /// `role="voter"` of a `<clusternode>`.
    Voter,
}

impl Feature {
    /// The first protocol that has it.
    pub fn since(self) -> u8 {
        match self {
            Self::UnsupportedNodes
            | Self::LateSuccessors
            | Self::DeletedHomes
            | Self::NetworkContact
            | Self::LateLosses
            | Self::Lingering
            | Self::PreparedSwitchovers
            | Self::ServiceOverlap
            | Self::ConfHistory
            | Self::Voter => 13,
        }
    }

    /// Whether a member with this protocol has it.
    pub fn is_in(self, protocol: u8) -> bool {
        protocol >= self.since()
    }
}

impl ClusterStatus {
    /// Whether the node that reports this status has the shared state.
    pub fn has_state(&self) -> bool {
        self.protocol.is_some()
    }

    /// Whether every member is known to support the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        self.protocol.is_some_and(|protocol| feature.is_in(protocol))
    }
}

/// An attribute of cluster.conf that members of the previous release would ignore, with wrong results.
#[derive(Debug, Clone, Copy)]
pub struct Requirement {
    pub attribute: &'static str,
    pub feature: Feature,
    is_used: fn(&Conf) -> bool,
}

const REQUIREMENTS: &[Requirement] = &[
    Requirement {
        attribute: "pooler",
        feature: Feature::PreparedSwitchovers,
        is_used: |conf| conf.services.iter().filter_map(|it| it.database.as_ref()).any(|it| !it.poolers.is_empty()),
    },
    Requirement {
        attribute: "overlap",
        feature: Feature::ServiceOverlap,
        is_used: |conf| conf.services.iter().any(|service| service.overlap.is_some()),
    },
    Requirement { attribute: "role", feature: Feature::Voter, is_used: |conf| conf.voter.is_some() },
];

/// The first attribute of a configuration that a member with this protocol lacks.
pub fn missing(conf: &Conf, protocol: u8) -> Option<Requirement> {
    REQUIREMENTS.iter().copied().find(|it| !it.feature.is_in(protocol) && (it.is_used)(conf))
}

/// Whether a node with this protocol can run the configuration together with this release.
pub fn can_run(conf: &Conf, protocol: u8) -> bool {
    protocol >= OLDEST_PROTOCOL && missing(conf, protocol).is_none()
}
