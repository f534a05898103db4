//! Where a service that moved away because of standby returns to.

use model::conf::types::{Conf, Service};
use model::ids::NodeId;

use crate::policy::obstacles::obstacle;
use crate::state::placement::{Load, is_no_worse};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

/// The node to which a service returns after standby: it takes services again, and is at least as good as the current
/// one.
pub(crate) fn home(
    state: &ReplicatedState,
    conf: &Conf,
    service: &Service,
    record: &ServiceRecord,
    eligible_nodes: &[NodeId],
    load: &Load<'_>,
) -> Option<NodeId> {
    let home = record.moves.home?;
    let owner = record.owner?;
    let returns = home != owner && eligible_nodes.contains(&home) && eligible_nodes.contains(&owner);
    if !returns || load.veto(home, service).is_some() || obstacle(state, conf, &service.name, record).is_some() {
        return None;
    }
    is_no_worse(conf, service, home, owner, eligible_nodes).then_some(home)
}
