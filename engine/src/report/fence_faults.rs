//! The faults of fence devices that a prediction assumes, and what they have caused so far.

use std::collections::BTreeSet;

use model::agents::fence_targets::switches_guests;
use model::conf::types::{Conf, FenceInstance, FenceMethod};
use model::detection::forecast::NodeFailure;
use model::ids::{NodeId, NodeName, Time};
use model::survival::Fault;

use crate::engine::Engine;

/// The fence methods whose devices have failed their queries, by node and name.
pub type SilentMethods = BTreeSet<(NodeName, String)>;

/// A failure and what it takes away.
pub(super) struct Trial {
    pub(super) fault: Fault,
    pub(super) lost: Vec<NodeId>,
}

/// What is wrong with the fence devices. By default, all of them work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FenceFaults {
    /// Methods whose agents fail, by node and position.
    pub(super) methods: BTreeSet<(NodeId, u32)>,
    /// Guests that their hypervisor does not report as gone.
    pub(super) unconfirmed_guests: BTreeSet<NodeId>,
}

/// The fencing of a prediction so far.
#[derive(Debug, Clone, Default)]
pub(super) struct FencingProgress {
    /// The methods that have failed, by node and position.
    pub(super) failed: BTreeSet<(NodeId, u32)>,
    /// When an agent first acted on a node.
    pub(super) first_effect: Option<Time>,
    /// An agent failed before that, which takes an unknown time.
    pub(super) is_late: bool,
}

impl Engine {
    /// A method that a new configuration changes is expected to work. A hypervisor that fails a query now would not
    /// report a lost guest as gone, either.
    pub(super) fn known_faults(&self, conf: &Conf, silent: &SilentMethods) -> FenceFaults {
        let mut faults = FenceFaults::default();
        for node in &conf.nodes {
            let active = self.conf().and_then(|active| active.node(&node.name));
            for (index, method) in (0..).zip(&node.methods) {
                let is_unchanged = active.is_some_and(|active| active.methods.contains(method));
                if is_unchanged && silent.contains(&(node.name.clone(), method.name.clone())) {
                    faults.methods.insert((node.id, index));
                    faults.unconfirmed_guests.extend(method.devices.iter().any(is_hypervisor).then_some(node.id));
                }
            }
        }
        faults
    }
}

/// The faults of fence devices when a node loses power.
pub(super) fn faults_after_loss(conf: &Conf, node: &NodeName, known: &FenceFaults) -> FenceFaults {
    let lost = Vec::from_iter(conf.node(node).map(|node| node.id));
    fence_faults(conf, &Trial { fault: Fault::Node { node: node.clone() }, lost }, known)
}

/// Adds the methods that use the failed device, and those that the failure itself defeats.
pub(super) fn fence_faults(conf: &Conf, trial: &Trial, known: &FenceFaults) -> FenceFaults {
    let is_broken = |name: &str| matches!(&trial.fault, Fault::FenceDevice { device, .. } if device == name);
    let failure =
        if matches!(trial.fault, Fault::PlugPulled { .. }) { NodeFailure::PlugPulled } else { NodeFailure::PowerOff };
    let is_host = matches!(&trial.fault, Fault::FenceDevice { guests, .. } if !guests.is_empty());
    let fails = |method: &FenceMethod| {
        failure.defeats(method)
            || method.devices.iter().any(|one| is_broken(&one.device) || (is_host && is_hypervisor(one)))
    };
    let mut faults = known.clone();
    // In a split, any node may be fenced.
    for node in conf.nodes.iter().filter(|node| trial.lost.is_empty() || trial.lost.contains(&node.id)) {
        faults.methods.extend((0..).zip(&node.methods).filter(|(_, it)| fails(it)).map(|(at, _)| (node.id, at)));
        // A guest that is only cut off is still on, and may be paused together with its watchdog.
        if matches!(trial.fault, Fault::Link { .. }) {
            faults.unconfirmed_guests.insert(node.id);
        }
        // vCenter can keep reporting the last state of a guest whose host is gone.
        if is_host && node.hypervisors().iter().any(|one| one.agent.starts_with("fence_vmware")) {
            faults.unconfirmed_guests.insert(node.id);
        }
    }
    faults
}

fn is_hypervisor(device: &FenceInstance) -> bool {
    switches_guests(&device.agent)
}
