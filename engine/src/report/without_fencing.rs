//! What a service with `require_fencing="0"` waits for, as the policy sees it.

use model::conf::types::Conf;
use model::ids::ServiceName;
use model::status::Reason;

use crate::policy::next::Wait;
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, eligible_nodes};
use crate::state::replicated::ReplicatedState;

/// Why the service is not taken from its lost owner, or does not start beside a lost node.
pub(super) fn address_wait(state: &ReplicatedState, conf: &Conf, name: &ServiceName) -> Option<Reason> {
    let service = conf.service(name).filter(|service| service.skips_fencing)?;
    let record = state.services.get(name).filter(|record| state.needs_verdicts(record))?;
    let eligible_nodes = eligible_nodes(state);
    let view = ServiceView::new(state, conf, name, record, &eligible_nodes);
    if record.owner.is_none() {
        let mut ranked = view.ranked(service, &Load::of(state, conf));
        return view.keep_cleared(service, &mut ranked).err().map(|obstacle| obstacle.reason(conf));
    }
    match view.successor(service).err()? {
        Wait::Addresses(obstacle) => Some(obstacle.reason(conf)),
        Wait::Obstacle(reason) => Some(reason),
        _ => None,
    }
}
