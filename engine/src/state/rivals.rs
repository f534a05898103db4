//! Services that need the same address, disk or server files (`model::agents::footprint`). RHEL 6 ignored the second
//! use of a disk. Here, the service that is second in cluster.conf does not start while the first one may run.

use model::agents::footprint::ServiceConflict;
use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::state::record::ActiveRequest;
use crate::state::removed_resources;
use crate::state::replicated::ReplicatedState;

/// The service that prevents this one from running on any node.
pub(crate) fn precedes(state: &ReplicatedState, conf: &Conf, service: &ServiceName) -> Option<ServiceConflict> {
    let mut rivals = conf.rivals.get(service).into_iter().flatten().filter(|rival| rival.anywhere);
    let known =
        rivals.find(|rival| runs(state, &rival.service) || (rival.is_first && may_start(state, &rival.service)));
    known.cloned().or_else(|| removed_resources::rival(&state.leftovers, conf, service))
}

/// Why a running service could not start again if it stopped.
pub(crate) fn prevents_next_start(state: &ReplicatedState, conf: &Conf, service: &ServiceName) -> Option<Reason> {
    let record = state.services.get(service)?;
    if record.state != ServiceState::Started || record.owner.is_none() {
        return None;
    }
    precedes(state, conf, service).map(|rival| Reason::ExclusiveConflict { rival: Some(rival) })
}

/// The service that is first and runs on another node: both were started by a release that did not compare them.
pub(crate) fn runs_elsewhere<'c>(
    state: &ReplicatedState,
    conf: &'c Conf,
    service: &ServiceName,
    owner: NodeId,
) -> Option<&'c ServiceConflict> {
    let mut rivals = conf.rivals.get(service)?.iter().filter(|rival| rival.anywhere && rival.is_first);
    rivals.find(|rival| {
        let other = state.services.get(&rival.service).filter(|other| other.state == ServiceState::Started);
        other.and_then(|other| other.owner).is_some_and(|it| it != owner && state.members.contains_key(&it))
    })
}

/// It has an owner, or a node has not stopped it yet or still finishes its connections.
fn runs(state: &ReplicatedState, service: &ServiceName) -> bool {
    state.services.get(service).is_some_and(|record| record.owner.is_some() || record.copies.lingering.is_some())
        || state.members.values().any(|member| member.claims.contains_key(service))
}

fn may_start(state: &ReplicatedState, service: &ServiceName) -> bool {
    state.services.get(service).is_some_and(|record| {
        record.state != ServiceState::Disabled
            || record.order.as_ref().is_some_and(|order| !ActiveRequest::wants_down(order))
    })
}
