//! Conditions that affect every service, as of the last event.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{ConfVersion, NodeId, ServiceName};

use crate::runner::assignment::LocalQuorum;
use crate::state::removed_resources::Leftovers;
use crate::state::replicated::{Member, ReplicatedState};
use crate::types::{Claim, Incarnation};

/// Conditions that affect every service. As long as they stay the same, an event affects only the services it changed.
#[derive(Debug, Clone)]
pub(super) struct Conditions {
    quorum: LocalQuorum,
    conf: ConfVersion,
    members: BTreeMap<NodeId, Member>,
    lost: BTreeSet<NodeId>,
    standby: BTreeSet<NodeId>,
    locked: bool,
    leftovers: Leftovers,
    /// Connectivity targets, as seen by the members.
    reachability: u64,
}

impl Conditions {
    pub(super) fn of(state: &ReplicatedState, quorum: LocalQuorum, reachability: u64) -> Self {
        Self {
            quorum,
            conf: state.conf.version,
            members: state.members.clone(),
            lost: state.lost.keys().copied().collect(),
            standby: state.standby.clone(),
            locked: state.locked,
            leftovers: state.leftovers.clone(),
            reachability,
        }
    }

    pub(super) fn are_those_of(&self, state: &ReplicatedState, quorum: LocalQuorum, reachability: u64) -> bool {
        (self.quorum, self.conf, self.locked, self.reachability)
            == (quorum, state.conf.version, state.locked, reachability)
            && self.lost.iter().eq(state.lost.keys())
            && self.standby == state.standby
            && self.leftovers == state.leftovers
            && self.members.iter().map(standing).eq(state.members.iter().map(standing))
    }
}

/// The relevant properties of a member: whether it accepts services, which decisions it supports, and which services it
/// runs without owning them.
type MemberConditions<'a> = (NodeId, Incarnation, u8, [bool; 5], &'a BTreeMap<ServiceName, Claim>);

fn standing<'a>((id, member): (&NodeId, &'a Member)) -> MemberConditions<'a> {
    let marks = [member.has_state, member.clean, member.leaving, member.restarting, member.goodbye];
    (*id, member.incarnation, member.protocol, marks, &member.claims)
}
