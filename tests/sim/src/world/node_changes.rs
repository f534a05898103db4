//! An operator adds a node to the cluster, or removes one. Machines are installed and taken away as cluster.conf says,
//! and each corosync expects the votes of the nodes in its own cluster.conf.
//!
//! The cluster always has three nodes or more, so `two_node` and the quorum device never change.

use std::collections::BTreeMap;

use engine::{ConfText, Event};
use model::ids::NodeId;

use crate::conf::Spec;
use crate::sim::{Disk, Node, Sim, Task};

const NODES_MIN: u32 = 3;

/// See the module documentation.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeChanges {
    /// An operator has begun a change. Without `machines follow`, scenarios add and remove nodes only in cluster.conf.
    pub(crate) has_begun: bool,
    /// The machines that have been removed. They are off.
    removed: BTreeMap<NodeId, Node>,
}

impl Sim {
    /// Adds a node once. Returns the time until the next call.
    pub(crate) fn draw_added_node(&mut self, spec: &mut Spec) -> u64 {
        if self.may_change_nodes(spec, "added-node") && spec.nodes >= NODES_MIN {
            spec.grow(&mut self.rng);
        }
        self.continue_node_change(spec)
    }

    /// Removes the last node once. Returns the time until the next call.
    pub(crate) fn draw_removed_node(&mut self, spec: &mut Spec) -> u64 {
        if self.may_change_nodes(spec, "removed-node") && spec.nodes > NODES_MIN {
            spec.shrink(spec.nodes - 1);
        }
        self.continue_node_change(spec)
    }

    fn may_change_nodes(&mut self, spec: &Spec, row: &str) -> bool {
        !spec.has_voter
            && spec.nodes as usize == self.nodes.len()
            && !self.effects.contains(row)
            && self.rng.chance(300)
    }

    /// The operator stops a node that is to be removed, and offers the configuration until it is active.
    fn continue_node_change(&mut self, spec: &mut Spec) -> u64 {
        let (lines, surplus) = (self.lines, NodeId(spec.nodes + 1));
        if spec.machines() as usize != self.nodes.len() {
            self.node_changes.has_begun = true;
            if self.daemon(surplus).is_none() {
                self.power_off(surplus);
                self.change_conf(spec, |_, _| {});
            } else if self.nodes.get(&surplus).is_some_and(|node| !node.frozen) {
                self.tell(|| format!("operator on n{surplus}: leave, to be removed"));
                self.happen(surplus, Event::LeaveRequested);
            }
        }
        // The change takes effect only in `install_nodes`.
        self.lines = lines;
        self.rng.between((1_000, 12_000))
    }

    /// A node has activated a configuration, and its corosync reloads the list of nodes.
    pub(crate) fn follow_node_changes(&mut self, id: NodeId, before: &ConfText) {
        let Some(conf) = self.nodes.get(&id).map(|node| node.disk.conf.clone()) else { return };
        if !self.node_changes.has_begun || self.count_nodes(before) == self.count_nodes(&conf) {
            return;
        }
        if self.activations.keys().all(|(version, _)| *version <= conf.version) {
            self.install_nodes(&conf);
        }
        if let Some(members) = self.cpg.ring(id).map(|(_, members)| members.to_vec()) {
            self.count_votes(&members);
        }
    }

    /// Makes the machines match an active configuration.
    pub(crate) fn install_nodes(&mut self, conf: &ConfText) {
        if !self.node_changes.has_begun {
            return;
        }
        let last = NodeId(u32::try_from(self.nodes.len()).unwrap_or(0));
        match self.count_nodes(conf).cmp(&self.nodes.len()) {
            std::cmp::Ordering::Less => self.take_machine_away(last),
            std::cmp::Ordering::Greater => self.install_machine(NodeId(last.0 + 1), conf),
            std::cmp::Ordering::Equal => {}
        }
    }

    fn take_machine_away(&mut self, id: NodeId) {
        self.tell(|| format!("world: n{id} is taken away"));
        self.effects.insert("removed-node");
        self.power_off(id);
        self.sides.remove(&id);
        self.node_changes.removed.extend(self.nodes.remove_entry(&id));
    }

    /// A machine that returns keeps its data, and the count from which its boot IDs are made.
    fn install_machine(&mut self, id: NodeId, conf: &ConfText) {
        self.tell(|| format!("world: n{id} is installed"));
        self.effects.insert("added-node");
        let pauses = self.nodes.values().any(|node| node.watchdog.pauses);
        self.add_node(id, conf);
        self.nodes.extend(self.node_changes.removed.remove_entry(&id));
        if let Some(node) = self.nodes.get_mut(&id) {
            node.disk = Disk { conf: conf.clone(), stored: None, intents: None, history: None };
            (node.plugged, node.watchdog.pauses) = (true, pauses);
        }
        let delay = self.rng.between((500, 15_000));
        self.later(delay, Task::Boot(id));
    }

    /// The nodes whose votes a ring expects: the highest number that one of its members has.
    pub(crate) fn expected_nodes(&mut self, members: &[NodeId]) -> usize {
        let disks = members.iter().filter_map(|id| self.nodes.get(id)).filter(|_| self.node_changes.has_begun);
        let confs = Vec::from_iter(disks.map(|node| node.disk.conf.clone()));
        confs.iter().map(|conf| self.count_nodes(conf)).max().unwrap_or(self.nodes.len())
    }

    fn count_nodes(&mut self, conf: &ConfText) -> usize {
        self.conf(conf).map_or(0, |conf| conf.machines().count())
    }
}
