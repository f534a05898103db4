//! Simulated administrators: requests, configuration changes and final repairs.

use std::collections::{BTreeMap, BTreeSet};

use engine::{ConfText, Event, MethodAttempt, OfferId};
use model::ids::{NodeId, RequestId, ServiceName};
use model::status::{Command, Request};

use crate::conf::Spec;
use crate::rng::Rng;
use crate::sim::{DisabledService, Sim, Task, TrackedRequest};

impl Sim {
    /// Submits a request on a node.
    pub fn request(&mut self, node: NodeId, command: Command) -> Option<RequestId> {
        let pid = self.daemon(node)?.pid;
        if self.nodes.get(&node).is_some_and(|node| node.frozen) {
            return None;
        }
        let key = self.new_key();
        let id = RequestId(format!("request {key}"));
        match &command {
            Command::Enable { service, .. } => {
                self.disabled.remove(&self.instance_of(node, service));
            }
            Command::Disable { service } => {
                let disabled = DisabledService { request: id.clone(), known: BTreeMap::new() };
                self.disabled.insert(self.instance_of(node, service), disabled);
            }
            _ => {}
        }
        self.tell(|| format!("operator on n{node}: {id}: {}", describe(&command)));
        let instance = command.service().map(|service| self.instance_of(node, service));
        let asked = TrackedRequest {
            node,
            pid,
            command: command.clone(),
            accepted: None,
            finished: false,
            instance,
            was_attempted: false,
            may_fall_back: false,
        };
        self.asked.insert(id.clone(), asked);
        let request = Request { id: id.clone(), command, origin: "root".to_owned() };
        self.happen(node, Event::RequestReceived { request });
        Some(id)
    }

    /// `fence_node VICTIM` on a node, with the first fence method. `false`: it has no rgmanager.
    pub fn fence_by_hand(&mut self, by: NodeId, victim: NodeId) -> bool {
        let Some(pid) = self.daemon(by).map(|daemon| daemon.pid) else { return false };
        let conf = self.nodes.get(&by).map(|node| node.disk.conf.clone()).and_then(|text| self.conf(&text));
        let method = conf.and_then(|conf| Some(conf.node_by_id(victim)?.methods.first()?.name.clone()));
        self.tell(|| format!("operator on n{by}: fence_node n{victim}"));
        self.happen(by, Event::FencingByHand { victim });
        let is_among = |nodes: &BTreeSet<Option<NodeId>>| nodes.contains(&None) || nodes.contains(&Some(victim));
        let (fails, lies) = (is_among(&self.broken_fences), is_among(&self.lying_fences));
        let duration = self.params.fence_ms.0;
        if !fails && !lies {
            let boots = !self.fences_leave_off;
            self.later(duration / 2, Task::FenceEffect { victim, boots, waited_on: None });
        }
        let tried = method.map(|method| MethodAttempt { method, succeeded: !fails }).into_iter().collect();
        self.later(duration, Task::ByHandEnd { by, pid, victim, tried });
        true
    }

    pub(crate) fn draw_fencing_by_hand(&mut self, victim: NodeId) {
        if let Some(by) = self.some_daemon().filter(|by| *by != victim && !self.is_voter(*by)) {
            self.fence_by_hand(by, victim);
        }
    }

    pub(crate) fn by_hand_end(&mut self, by: NodeId, pid: u32, victim: NodeId, tried: Vec<MethodAttempt>) {
        if self.lives(by, pid) {
            self.happen(by, Event::FencedByHand { victim, tried });
        }
    }

    /// Submits a new configuration on a node.
    pub fn offer(&mut self, node: NodeId, conf: &ConfText) {
        let awake = self.nodes.get(&node).filter(|node| !node.frozen);
        let Some(pid) = awake.and_then(|node| Some(node.daemon.as_ref()?.pid)) else { return };
        let key = self.new_key();
        self.open_offers.insert(key, (node, pid));
        self.tell(|| format!("operator on n{node}: new configuration {}", conf.version));
        self.happen(
            node,
            Event::ConfOffered { offer: OfferId(key), text: conf.text.clone(), origin: "root".to_owned() },
        );
    }

    /// Changes cluster.conf and submits it on some node.
    pub(crate) fn change_conf(&mut self, spec: &mut Spec, change: fn(&mut Spec, &mut Rng)) {
        let Some(node) = self.some_daemon() else { return };
        let version = spec.version;
        change(spec, &mut self.rng);
        spec.version = version + 1;
        self.offer(node, &spec.render(false));
    }

    pub(crate) fn some_node(&mut self) -> NodeId {
        let index = self.rng.index(self.nodes.len());
        self.nodes.keys().copied().nth(index).unwrap_or(NodeId(1))
    }

    /// A node with a daemon that an operator could work on.
    pub fn some_daemon(&mut self) -> Option<NodeId> {
        let nodes: Vec<NodeId> =
            self.nodes.iter().filter(|(_, node)| node.daemon.is_some() && !node.frozen).map(|(&id, _)| id).collect();
        self.rng.pick(&nodes).copied()
    }

    /// Services of the newest active configuration.
    pub fn known_services(&mut self) -> Vec<ServiceName> {
        let newest = self.nodes.values().map(|node| &node.disk.conf).max_by_key(|conf| conf.version).cloned();
        let Some(conf) = newest.and_then(|text| self.conf(&text)) else { return Vec::new() };
        conf.services.iter().map(|service| service.name.clone()).collect()
    }
}

/// A command as an operator would type it.
pub(crate) fn describe(command: &Command) -> String {
    let mut words = vec![command.verb().to_owned()];
    words.extend(command.service().map(ToString::to_string));
    match command {
        Command::Enable { on: Some(node), .. } | Command::Relocate { to: Some(node), .. } => {
            words.push(format!("on {node}"));
        }
        Command::Migrate { to, .. } => words.push(format!("to {to}")),
        Command::Enable { by_domain: true, .. } => words.push("by domain".to_owned()),
        Command::Fence { node }
        | Command::RebuildCopy { node, .. }
        | Command::DiscardData { node, .. }
        | Command::AcknowledgeFence { node, .. }
        | Command::Standby { node }
        | Command::Unstandby { node } => words.push(node.0.clone()),
        _ => {}
    }
    words.join(" ")
}
