//! A node that misses a change can boot with its old cluster.conf, and start the services without fencing in it. Until
//! that node has joined, no service that needs fencing gets one of their addresses or servers.

use std::collections::BTreeSet;

use model::agents::footprint::FootprintItem;
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::feature::Feature;
use model::sentence;
use model::sentence::Sentence;

use crate::state::removed_resources::held;
use crate::state::replicated::ReplicatedState;

/// What a node with this configuration may start without fencing.
pub(crate) fn held_without_fencing(conf: &Conf) -> BTreeSet<FootprintItem> {
    conf.services_without_fencing().flat_map(start_order).flat_map(held).collect()
}

impl ReplicatedState {
    /// Why `next` must wait for an absent node, and what to do first.
    pub(crate) fn reuses_resource_of_absent_node(&self, now: &Conf, next: &Conf) -> Option<(Sentence, Sentence)> {
        if !self.supports(Feature::ConfHistory) {
            return None;
        }
        let mut absent =
            now.nodes.iter().filter(|node| !self.members.contains_key(&node.id) && next.node_by_id(node.id).is_some());
        absent.find_map(|node| {
            let mut risky =
                self.conf_history.outdated.get(&node.id).cloned().unwrap_or_else(|| held_without_fencing(now));
            // What is already so must not block other changes.
            for thing in now.services_that_wait_for_fencing().flat_map(start_order).flat_map(held) {
                risky.remove(&thing);
            }
            let (service, resource) = next.services_that_wait_for_fencing().find_map(|service| {
                let mut resources = start_order(service).into_iter();
                Some((&service.name, &resources.find(|it| held(it).iter().any(|thing| risky.contains(thing)))?.name))
            })?;
            let node = &node.name;
            Some((
                sentence!(
                    "{service} needs fencing and cannot use {resource} while {node} is offline, because the \
                     cluster.conf on {node} lets that node start it without fencing",
                    service,
                    resource,
                    node
                ),
                sentence!(
                    "let {node} join the cluster first, or remove it from the cluster and keep it switched off",
                    node
                ),
            ))
        })
    }
}
