//! Exclusive services as priorities (rhel6.md#service-attributes, #exclusive-services-as-priorities): with
//! `central_processing="1"`, an exclusive service without a node replaces an exclusive service with a higher number.
//! Otherwise the number only means that the service is exclusive.

use model::conf::types::{Conf, Service};
use model::ids::NodeId;
use model::placement::rules::Veto;
use model::placement::{RatingLevel, level};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::next::{NextStep, Wait};
use crate::state::dependency;
use crate::state::placement::{Load, situation};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::types::AfterStop;

/// Looks for a service to evict.
pub(crate) fn evict(
    state: &ReplicatedState,
    conf: &Conf,
    service: &Service,
    record: &ServiceRecord,
    eligible_nodes: &[NodeId],
    load: &Load<'_>,
) -> Option<NextStep> {
    if !conf.rm.central_processing || service.exclusive == 0 {
        return None;
    }
    // The service could not start without these, so an evicted one would return at once.
    let needed = dependency::reachable(&service.name, |name| {
        conf.service(name).into_iter().flat_map(|it| it.depend.iter().chain(&it.needs))
    });
    let situation = situation(record, eligible_nodes);
    let legal = |node: &NodeId| level(conf, service, *node, situation);
    let mut nodes: Vec<NodeId> =
        eligible_nodes.iter().copied().filter(|node| legal(node) > RatingLevel::Illegal).collect();
    nodes.sort_by_key(|node| (std::cmp::Reverse(legal(node)), *node));
    nodes.into_iter().filter(|node| !record.round.tried.contains(node)).find_map(|node| {
        // Stopping the other service must be enough.
        if load.vetoes(node, service).any(|veto| !matches!(veto, Veto::Exclusive | Veto::SameFiles(_))) {
            return None;
        }
        let name = load.only_other(node, &service.name)?;
        let other = conf.service(name)?;
        let runs = state.services.get(name)?;
        let reason = Reason::Evicted { by: service.name.clone() };
        if other.exclusive <= service.exclusive || runs.frozen || runs.order.is_some() || needed.contains(name) {
            return None;
        }
        match runs.state {
            ServiceState::Started => {
                let after = AfterStop::Recover;
                let stop = Decision::Stop { service: name.clone(), epoch: runs.epoch, after };
                Some(NextStep::Do(stop, reason))
            }
            ServiceState::Stopping if runs.reason == reason => Some(NextStep::Wait(Wait::Move(name.clone()))),
            _ => None,
        }
    })
}
