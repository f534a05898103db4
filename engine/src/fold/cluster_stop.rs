//! The whole cluster stops, and forms again without some of its nodes.

use std::collections::BTreeSet;

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject};

use crate::fold::step::FoldEffects;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// All members begin to leave at the same point of the message stream, so no service finds another node.
    pub(crate) fn fold_cluster_stop(&mut self, at: Time, powers_off: bool, folded: &mut FoldEffects) {
        if self.members.values().any(|member| !member.leaving) {
            let text = match powers_off {
                true => sentence!("The cluster is stopping; all nodes will be powered off"),
                false => sentence!("The cluster is stopping on all nodes"),
            };
            folded.fact(at, Subject::Cluster, FactSeverity::Info, FactKind::NodeLeft, text, None);
        }
        self.members.values_mut().for_each(|member| member.leaving = true);
        // Every node sends the message, and the last one may have lost some members already.
        if powers_off && self.members.keys().any(|node| !self.power_off.ordered.contains(node)) {
            self.power_off.ordered.extend(self.members.keys());
            self.intents_changed += 1;
        }
    }

    /// The cluster has just been formed. `powered_off`: the members with which it was last powered off.
    pub(super) fn await_powered_off(
        &mut self,
        at: Time,
        conf: &Conf,
        powered_off: &BTreeSet<NodeId>,
        folded: &mut FoldEffects,
    ) {
        self.power_off.awaited = powered_off.iter().copied().filter(|node| self.lost.contains_key(node)).collect();
        for &node in &self.power_off.awaited {
            let Some(seconds) = self.join_delay_s(conf, node) else { continue };
            let name = node_name(conf, node);
            let text = sentence!(
                "{name} was powered off when the whole cluster was shut down; waiting up to {seconds} s for \
                     the node to rejoin",
                name,
                seconds
            );
            folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeLeft, text, None);
        }
    }

    /// From here on, the node is absent like one that has sent its goodbye in this history.
    pub(super) fn fold_clean_leave(&mut self, at: Time, conf: &Conf, node: NodeId, folded: &mut FoldEffects) {
        self.lost.remove(&node);
        self.forget_attributes(conf, node);
        let name = node_name(conf, node);
        let text = sentence!("{name} has left the cluster cleanly; no fencing needed", name);
        folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeForgiven, text, None);
    }
}
