//! Whether the probes of the members let a node start a service with `require_fencing="0"` beside a lost one (law 2).

use std::collections::{BTreeMap, BTreeSet};

use model::conf::types::{Conf, Resource};
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Sentence;
use model::status::{AddressReason, Reason};

use crate::state::address_record::OutsideHolder;
use crate::state::placement::eligible_nodes;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

/// Why a service does not start on a node, and the node that the reason concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressObstacle {
    pub node: NodeId,
    pub why: AddressReason,
}

impl AddressObstacle {
    pub(crate) fn reason(self, conf: &Conf) -> Reason {
        Reason::WithoutFencing { node: node_name(conf, self.node), why: self.why }
    }
}

impl ServiceRecord {
    /// Whether a link of the addresses is down or dead on the member.
    pub(crate) fn lacks_link(&self, node: NodeId) -> bool {
        self.addresses.lacks_carrier(node) || self.addresses.is_cut_off(node, self.owner)
    }

    /// Whether the member has reported that its links work.
    pub(crate) fn has_link(&self, node: NodeId) -> bool {
        self.addresses.has_carrier(node) && !self.lacks_link(node)
    }
}

impl ReplicatedState {
    /// Law 2: whether the service must not start, because a node that may run services is not fenced.
    pub(crate) fn awaits_fencing(&self, conf: &Conf, name: &ServiceName) -> bool {
        (self.is_alone || !self.lost.is_empty()) && !conf.starts_without_fencing(name)
    }

    /// The nodes outside of this partition that may hold the addresses.
    pub(crate) fn possible_holders(&self, record: &ServiceRecord) -> BTreeSet<NodeId> {
        let winner = record.addresses.yielded_to.filter(|node| !self.members.contains_key(node));
        self.lost.keys().copied().chain(winner).collect()
    }

    /// Whether the members must probe the addresses before the service can start.
    pub(crate) fn needs_verdicts(&self, record: &ServiceRecord) -> bool {
        let is_off = record.state == ServiceState::Disabled && record.order.is_none();
        let is_on_member = record.owner.is_some_and(|owner| self.members.contains_key(&owner));
        !is_off && !is_on_member && !self.possible_holders(record).is_empty()
    }

    /// The lost owner of a service, unless a member has found that it still holds the addresses.
    pub(crate) fn silent_owner(&self, record: &ServiceRecord) -> Option<NodeId> {
        let owner = record.owner.filter(|owner| self.lost.contains_key(owner))?;
        record.addresses.verdicts.values().all(|it| it.holder != OutsideHolder::Answers(owner)).then_some(owner)
    }

    /// Why a service without fencing cannot start on this member now.
    pub(crate) fn address_obstacle(&self, record: &ServiceRecord, on: NodeId) -> Option<AddressObstacle> {
        let holders = self.possible_holders(record);
        let suspect = record.owner.filter(|owner| holders.contains(owner)).or(holders.first().copied())?;
        let addresses = &record.addresses;
        let Some(verdict) = addresses.verdicts.get(&on) else {
            return Some(AddressObstacle { node: suspect, why: AddressReason::Probing });
        };
        if let OutsideHolder::Answers(node) = verdict.holder {
            return Some(AddressObstacle { node, why: AddressReason::StillAnswers });
        }
        // An owner that is cut off may be the only server, so it can restart the service.
        let is_restart = record.owner.is_none() && record.last_owner == Some(on) && addresses.yielded_to.is_none();
        // A new state does not know the last owner. It may be this node, and then there is no other server.
        let was_elsewhere = record.owner.is_some() || record.last_owner.is_some() || addresses.yielded_to.is_some();
        let why = if is_restart {
            return None;
        } else if addresses.lacks_carrier(on) {
            AddressReason::NoCarrier
        } else if !verdict.is_ready && was_elsewhere {
            AddressReason::NoTargets
        } else if addresses.links.get(&on).is_some_and(|link| link.hears_owner == Some(false)) {
            AddressReason::OwnerNotHeard
        } else {
            return None;
        };
        Some(AddressObstacle { node: on, why })
    }

    /// Those of the nodes on which the service can start. `Err`: none can, or a member has not probed yet.
    pub(crate) fn cleared_nodes(
        &self,
        record: &ServiceRecord,
        nodes: &[NodeId],
    ) -> Result<Vec<NodeId>, AddressObstacle> {
        let obstacle_on = |node: &NodeId| self.address_obstacle(record, *node);
        let all: Vec<AddressObstacle> = eligible_nodes(self).iter().filter_map(obstacle_on).collect();
        // One member that hears the holder is enough: the others may be the ones that are cut off from it.
        let decisive = [AddressReason::StillAnswers, AddressReason::Probing];
        if let Some(obstacle) = decisive.iter().find_map(|why| all.iter().find(|obstacle| obstacle.why == *why)) {
            return Err(*obstacle);
        }
        let cleared: Vec<NodeId> = nodes.iter().copied().filter(|node| obstacle_on(node).is_none()).collect();
        match nodes.first().and_then(obstacle_on).filter(|_| cleared.is_empty()) {
            Some(obstacle) => Err(obstacle),
            None => Ok(cleared),
        }
    }

    /// Why the services without fencing must not change like this now, and what to do first.
    pub(crate) fn refuse_change_without_fencing(&self, now: &Conf, next: &Conf) -> Option<(Sentence, Sentence)> {
        self.requires_fencing_beside_absent_node(now, next, &BTreeSet::new())
            .or_else(|| self.changes_unfenced_service(now, next))
    }

    /// An absent node that has not saved `next` can boot alone and start the service, even if it was fenced.
    pub(crate) fn requires_fencing_beside_absent_node(
        &self,
        now: &Conf,
        next: &Conf,
        saved_by: &BTreeSet<NodeId>,
    ) -> Option<(Sentence, Sentence)> {
        let mut staying =
            now.nodes.iter().filter(|node| next.nodes.iter().any(|it| it.id == node.id || it.name == node.name));
        let node = &staying.find(|node| !self.members.contains_key(&node.id) && !saved_by.contains(&node.id))?.name;
        let unfenced: BTreeSet<&ServiceName> = now.services_without_fencing().map(|it| it.instance()).collect();
        let service = &next.services.iter().find(|it| !it.skips_fencing && unfenced.contains(it.instance()))?.name;
        Some((
            sentence!(
                "{service} cannot require fencing while {node} is offline, because that node would miss the change",
                service,
                node
            ),
            sentence!(
                "let {node} join the cluster first, or remove it from the cluster and keep it switched off",
                node
            ),
        ))
    }

    /// A lost node runs these services by the configuration that it has. Returns the reason and what to do first.
    pub(crate) fn changes_unfenced_service(&self, now: &Conf, next: &Conf) -> Option<(Sentence, Sentence)> {
        let node = node_name(now, *self.lost.keys().next()?);
        let trees = |conf: &Conf| -> BTreeMap<ServiceName, Vec<Resource>> {
            conf.services_without_fencing().map(|it| (it.instance().clone(), it.tree.clone())).collect()
        };
        let before = trees(now);
        let after = trees(next);
        let service = before.keys().chain(after.keys()).find(|name| before.get(*name) != after.get(*name))?;
        Some((
            sentence!(
                "cannot change the resources or the require_fencing setting of {service} while {node} is \
                     unreachable, because that node may still be running",
                service,
                node
            ),
            sentence!("wait until {node} is back, or make sure that it is off and run fence_ack_manual {node}", node),
        ))
    }

    /// The owner of a service when the nodes that are lost now were still members.
    pub(crate) fn owner_before_loss(&self, record: &ServiceRecord) -> Option<NodeId> {
        let replaced = record.addresses.taken_from.map(|owner| owner.node);
        replaced.filter(|node| self.lost.contains_key(node)).or(record.owner)
    }
}
