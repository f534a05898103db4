//! The effects of agents on a node: which resources actually run, regardless of the engines' state.

use engine::{Event, Operation, Run, RunId};
use model::conf::services::overlap::overlapping;
use model::conf::services::start_order;
use model::conf::types::Service;
use model::ids::{NodeId, ResourceName, ServiceName};

use crate::sim::{AgentRun, Behaviour, Sim, Task};

impl Sim {
    /// What this execution will do.
    pub(crate) fn behaviour(&mut self, id: NodeId, run: &Run) -> Behaviour {
        for node in [Some(id), None] {
            if let Some(&said) = self.behaviours.get(&(node, run.resource.name.clone(), run.operation)) {
                return said;
            }
        }
        if run.still_used_by.is_some() {
            return Behaviour::Works;
        }
        let fault = match run.operation {
            Operation::Start | Operation::MigrateTo | Operation::MigrateFrom => "failed-starts",
            Operation::Stop => "failed-stops",
            Operation::Monitor => "failed-checks",
        };
        if !self.suffers(fault) {
            return Behaviour::Works;
        }
        [Behaviour::Fails, Behaviour::Fails, Behaviour::FailsAfterEffect, Behaviour::Hangs][self.rng.index(4)]
    }

    pub(crate) fn begin_run(&mut self, id: NodeId, run_id: RunId, run: &Run, behaviour: Behaviour) -> AgentRun {
        let pid = self.daemon(id).map_or(0, |daemon| daemon.pid);
        let hang_has_effect = self.rng.chance(500);
        AgentRun {
            service: run.instance.clone(),
            resource: run.resource.name.clone(),
            operation: run.operation,
            peer: run.peer.clone(),
            asked_by: Some((pid, run_id)),
            only_released: run.still_used_by.is_some(),
            takes_effect: match behaviour {
                Behaviour::Works | Behaviour::Slow | Behaviour::Late | Behaviour::FailsAfterEffect => true,
                Behaviour::Fails | Behaviour::Says(_) => false,
                Behaviour::Hangs => hang_has_effect,
            },
            code: match behaviour {
                Behaviour::Works | Behaviour::Slow | Behaviour::Late => Some(0),
                Behaviour::Fails | Behaviour::FailsAfterEffect => Some(1),
                Behaviour::Says(code) => Some(code),
                Behaviour::Hangs => None,
            },
        }
    }

    pub(crate) fn run_effect(&mut self, id: NodeId, key: u64) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let lacks_copy = node.runs.get(&key).is_some_and(|run| node.lacks_copy(&run.resource));
        let Some(run) = node.runs.get_mut(&key) else { return };
        if !std::mem::take(&mut run.takes_effect) {
            return;
        }
        let what = (run.service.clone(), run.resource.clone());
        match run.operation {
            Operation::Start if lacks_copy => run.code = run.code.map(|_| 7),
            Operation::Start => {
                let resource = what.1.clone();
                node.running.insert(what);
                self.announce_started(id, &resource);
            }
            // Resources with the same name are shared on a node: a stop affects every service that uses one.
            Operation::Stop if !run.only_released => {
                node.running.retain(|(_, resource)| *resource != what.1);
                node.end_lone_promotions();
            }
            Operation::Stop => {
                node.running.remove(&what);
            }
            Operation::MigrateTo => {
                let peer = run.peer.clone();
                let works = node.running.contains(&what);
                self.guest_moves(id, key, what, works, peer);
            }
            Operation::Monitor | Operation::MigrateFrom => {
                if run.code == Some(0) && !node.running.contains(&what) {
                    run.code = Some(7);
                }
            }
        }
    }

    /// Moves a guest atomically to the other node, if that node is available.
    fn guest_moves(
        &mut self,
        id: NodeId,
        key: u64,
        what: (ServiceName, ResourceName),
        works: bool,
        peer: Option<model::ids::NodeName>,
    ) {
        let peer = peer.and_then(|name| name.0.strip_prefix('n')?.parse().ok()).map(NodeId);
        let reaches = |peer: &NodeId| {
            let side = |node: &NodeId| self.sides.get(node).copied().unwrap_or(0);
            side(peer) == side(&id) && self.nodes.get(peer).is_some_and(|node| node.power && !node.frozen)
        };
        let target = peer.filter(|peer| works && reaches(peer));
        let Some(target) = target else {
            if let Some(run) = self.nodes.get_mut(&id).and_then(|node| node.runs.get_mut(&key)) {
                run.code = run.code.map(|code| if code == 0 { if works { 1 } else { 7 } } else { code });
            }
            return;
        };
        if let Some(node) = self.nodes.get_mut(&id) {
            node.running.remove(&what);
        }
        if let Some(other) = self.nodes.keys().copied().find(|other| *other != id && self.is_busy(*other, &what.0)) {
            self.violate(|| format!("{} migrates to n{target} while it runs on n{other}", what.0));
        }
        if let Some(node) = self.nodes.get_mut(&target) {
            node.running.insert(what);
        }
    }

    pub(crate) fn run_end(&mut self, id: NodeId, key: u64) {
        self.run_effect(id, key);
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let Some(run) = node.runs.remove(&key) else { return };
        let Some((pid, run_id)) = run.asked_by else { return };
        if let Some(daemon) = node.daemon.as_mut().filter(|daemon| daemon.pid == pid) {
            daemon.runs.remove(&run_id);
            let output = if run.code == Some(0) { String::new() } else { "it did not work".to_owned() };
            self.update_score(id, &run);
            if run.operation == Operation::Start {
                self.plan_early_exit(id, &run.service, &run.resource);
            }
            self.happen(id, Event::RunFinished { id: run_id, code: run.code, output });
        }
    }

    /// Makes a resource die.
    pub fn resource_dies(&mut self, id: NodeId, service: &ServiceName, resource: &ResourceName) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        if !node.running.remove(&(service.clone(), resource.clone())) {
            return;
        }
        node.end_lone_promotions();
        self.tell(|| format!("world: {resource} of {service} dies on n{id}"));
        if let Some(pid) = self.daemon(id).map(|daemon| daemon.pid).filter(|_| self.params.notices) {
            let delay = self.rng.between(self.params.take_ms);
            let (service, resource) = (service.clone(), resource.clone());
            self.later(delay, Task::Notice { node: id, pid, service, resource });
        }
    }

    /// The kernel's conclusive report of a dead resource: only for addresses and mounts that have not come back.
    pub(crate) fn evidence(&self, id: NodeId, service: &ServiceName, resource: &ResourceName) -> Option<String> {
        let known = ["ip:", "fs:"].iter().any(|kind| resource.as_str().starts_with(kind));
        let runs = self.nodes.get(&id)?.running.contains(&(service.clone(), resource.clone()));
        (self.params.notices_certain && known && !runs).then(|| format!("the kernel says that {resource} is gone"))
    }

    /// Whether any resource of the service is running or starting on the node.
    pub fn is_busy(&self, id: NodeId, service: &ServiceName) -> bool {
        let Some(node) = self.nodes.get(&id).filter(|node| node.power) else { return false };
        let starts = |run: &AgentRun| run.operation == Operation::Start && run.service == *service && run.takes_effect;
        let mut running = node.running.range((service.clone(), ResourceName::default())..);
        running.next().is_some_and(|(name, _)| name == service) || node.runs.values().any(starts)
    }

    /// Like `is_busy`, ignoring resources that can run on two nodes.
    pub(crate) fn is_busy_alone(&self, id: NodeId, service: &ServiceName) -> bool {
        let Some(node) = self.nodes.get(&id).filter(|_| self.is_busy(id, service)) else { return false };
        let starting = node.runs.values().filter(|run| run.operation == Operation::Start && run.takes_effect);
        let starting = starting.map(|run| (&run.service, &run.resource));
        let running = node.running.iter().map(|(service, resource)| (service, resource));
        running.chain(starting).any(|(name, resource)| name == service && !self.overlaps(id, service, resource))
    }

    /// Whether the resource can run on two nodes, as the daemon of the node has started it.
    pub(crate) fn overlaps(&self, id: NodeId, service: &ServiceName, resource: &ResourceName) -> bool {
        let Some(started) = self.nodes.get(&id).map(|node| &node.started) else { return false };
        let renamed = || started.values().find(|trees| trees.iter().any(|tree| tree.instance() == service));
        let trees = started.get(service).or_else(renamed).into_iter().flatten();
        let has = |tree: &Service| start_order::start_order(tree).iter().any(|one| one.name == *resource);
        let mut trees = trees.filter(|tree| has(tree)).peekable();
        trees.peek().is_some() && trees.all(|tree| has(&overlapping(tree)))
    }
}
