//! Schedules and injects faults, operator actions and the final repair.

use std::collections::BTreeMap;

use engine::{DatabaseMessage, Decision, Event, Message};
use model::conf::cluster::watchdog;
use model::ids::{NodeId, ServiceName};
use model::status::Command;

use crate::rng::Rng;
use crate::sim::{Sim, Task};
use crate::world::cpg::Item;

/// A fault that hits a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeFaultKind {
    Power,
    Isolate,
    Kill,
    Corosync,
    Freeze,
    /// Its database server is killed.
    Server,
    /// All nodes lose power.
    Outage,
}

/// A fault that is triggered when a message of a given kind is ordered, to hit a critical moment.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TriggeredFault {
    pub moment: TriggerMessage,
    /// How many matching messages to skip.
    pub skip: u64,
    pub blow: NodeFaultKind,
    pub at: FaultTarget,
}

/// The node that a triggered fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FaultTarget {
    /// The node the message is about, else its sender.
    Subject,
    Sender,
    Node(NodeId),
}

/// Kinds of messages to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TriggerMessage {
    Hello,
    Found,
    Snapshot,
    Ready,
    Start,
    Stop,
    Migrate,
    Fence,
    Switch,
    Report,
    FenceReport,
    Request,
    Offer,
    Stored,
    Goodbye,
    /// The guarantors of a database change.
    Roster,
    RosterSaved,
    /// A copy of a database reports.
    Copy,
}

const MOMENTS: [TriggerMessage; 20] = [
    TriggerMessage::Hello,
    TriggerMessage::Found,
    TriggerMessage::Snapshot,
    TriggerMessage::Ready,
    TriggerMessage::Start,
    TriggerMessage::Start,
    TriggerMessage::Start,
    TriggerMessage::Stop,
    TriggerMessage::Migrate,
    TriggerMessage::Migrate,
    TriggerMessage::Fence,
    TriggerMessage::Fence,
    TriggerMessage::Switch,
    TriggerMessage::Report,
    TriggerMessage::Report,
    TriggerMessage::FenceReport,
    TriggerMessage::Request,
    TriggerMessage::Offer,
    TriggerMessage::Stored,
    TriggerMessage::Goodbye,
];

const BLOWS: [NodeFaultKind; 7] = [
    NodeFaultKind::Power,
    NodeFaultKind::Power,
    NodeFaultKind::Isolate,
    NodeFaultKind::Isolate,
    NodeFaultKind::Kill,
    NodeFaultKind::Corosync,
    NodeFaultKind::Freeze,
];

impl TriggeredFault {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        Self {
            moment: MOMENTS[rng.index(MOMENTS.len())],
            skip: rng.below(4),
            blow: BLOWS[rng.index(BLOWS.len())],
            at: if rng.chance(500) { FaultTarget::Subject } else { FaultTarget::Sender },
        }
    }
}

/// The kind of a message and the node it is about.
fn moment_of(message: &Message) -> Option<(TriggerMessage, Option<NodeId>)> {
    Some(match message {
        Message::Hello(_) => (TriggerMessage::Hello, None),
        Message::Found { .. } => (TriggerMessage::Found, None),
        Message::Snapshot { to, .. } | Message::SnapshotPiece { to, .. } => (TriggerMessage::Snapshot, Some(*to)),
        Message::Ready { .. } => (TriggerMessage::Ready, None),
        Message::Decide(decide) => match &decide.decision {
            Decision::Start { on, .. } => (TriggerMessage::Start, Some(*on)),
            Decision::Stop { .. } => (TriggerMessage::Stop, None),
            Decision::Roster { .. } => (TriggerMessage::Roster, None),
            Decision::Migrate { to, .. } | Decision::Prepare { on: Some(to), .. } => {
                (TriggerMessage::Migrate, Some(*to))
            }
            Decision::Fence { by, .. } => (TriggerMessage::Fence, Some(*by)),
            Decision::Switch { .. } => (TriggerMessage::Switch, None),
            _ => return None,
        },
        Message::Database { news, .. } if matches!(**news, DatabaseMessage::Copy(_)) => (TriggerMessage::Copy, None),
        Message::Database { .. } => (TriggerMessage::RosterSaved, None),
        Message::Report(_) => (TriggerMessage::Report, None),
        Message::FenceReport(_) => (TriggerMessage::FenceReport, None),
        Message::Request { .. } => (TriggerMessage::Request, None),
        Message::ConfOffer { .. } => (TriggerMessage::Offer, None),
        Message::ConfStored { .. } => (TriggerMessage::Stored, None),
        Message::Goodbye { .. } => (TriggerMessage::Goodbye, None),
        _ => return None,
    })
}

impl Sim {
    /// Called when items have just been ordered; at most their sender has received them.
    pub(crate) fn spring_ambush(&mut self, sender: NodeId, ordered: &[Item]) {
        for item in ordered {
            let Item::Message { message, .. } = item else { continue };
            let Some((moment, subject)) = moment_of(message) else { continue };
            let Some(ambush) = self.ambush.as_mut().filter(|ambush| ambush.moment == moment) else { continue };
            if ambush.skip > 0 {
                ambush.skip -= 1;
                continue;
            }
            let Some(ambush) = self.ambush.take() else { continue };
            let node = match ambush.at {
                FaultTarget::Subject => subject.unwrap_or(sender),
                FaultTarget::Sender => sender,
                FaultTarget::Node(node) => node,
            };
            self.tell(|| format!("world: at this moment ({moment:?}):"));
            self.effects.insert("ambush");
            self.strike(node, ambush.blow);
        }
    }

    /// Injects a fault and schedules its consequences.
    pub fn strike(&mut self, node: NodeId, blow: NodeFaultKind) {
        match blow {
            NodeFaultKind::Power => {
                self.power_off(node);
                if self.rng.chance(600) {
                    let delay = self.rng.between((500, 40_000));
                    self.later(delay, Task::Boot(node));
                }
            }
            NodeFaultKind::Isolate => {
                // The node alone, or together with some others.
                let mut sides: BTreeMap<NodeId, u32> = self.nodes.keys().map(|&id| (id, 0)).collect();
                let company = self.rng.chance(300);
                for (&id, side) in &mut sides {
                    if id == node || (company && self.rng.chance(400)) {
                        *side = 1;
                    } else if self.rng.chance(60) {
                        *side = 2;
                    }
                }
                self.tell(|| format!("world: network splits: {}", sides_text(&sides)));
                self.split(sides);
            }
            NodeFaultKind::Kill => {
                self.kill_daemon(node);
                let delay = self.rng.between((100, 15_000));
                self.later(delay, Task::StartDaemon(node));
            }
            NodeFaultKind::Corosync => {
                if self.rng.chance(400) {
                    self.shut_down_corosync(node);
                } else {
                    self.stop_corosync(node);
                }
                if self.daemon(node).is_none() {
                    let delay = self.rng.between((100, 10_000));
                    self.later(delay, Task::StartCorosync(node));
                }
            }
            NodeFaultKind::Server => self.crash_database(node),
            NodeFaultKind::Outage => self.total_outage(),
            NodeFaultKind::Freeze => {
                let for_ms = self.rng.between((500, 30_000));
                self.freeze(node, for_ms);
            }
        }
    }

    /// Ends all network partitions.
    pub fn heal_network(&mut self) {
        if self.sides.values().any(|side| *side != 0) {
            self.tell(|| "world: network heals".to_owned());
        }
        self.heal_ports();
        let sides: BTreeMap<NodeId, u32> = self.nodes.keys().map(|&id| (id, 0)).collect();
        for &id in sides.keys() {
            self.set_plugged(id, true);
        }
        self.split(sides);
    }

    /// The only network cable of a node is pulled out.
    pub fn unplug(&mut self, id: NodeId) {
        self.tell(|| format!("world: the cable of n{id} is pulled out"));
        self.set_plugged(id, false);
        let side = 1 + self.sides.values().max().copied().unwrap_or(0);
        self.split(BTreeMap::from([(id, side)]));
    }

    pub(crate) fn set_plugged(&mut self, id: NodeId, plugged: bool) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.plugged != plugged) else { return };
        node.plugged = plugged;
        if node.daemon.is_some() && !node.frozen {
            self.happen(id, Event::ServiceLinkChanged { works: plugged });
        }
    }

    /// A daemon is killed, and a second fault follows at once.
    pub(crate) fn strike_twice(&mut self, node: NodeId) {
        self.strike(node, NodeFaultKind::Kill);
        let (other, blow) = (self.some_node(), BLOWS[self.rng.index(BLOWS.len())]);
        self.strike(other, blow);
    }

    /// A node loses power, and the others learn that corosync is about to drop it without its timeouts.
    pub(crate) fn power_off_and_announce(&mut self, node: NodeId) {
        self.strike(node, NodeFaultKind::Power);
        let others = self.nodes.iter().filter(|(_, other)| !other.frozen).map(|(&id, _)| id);
        others.collect::<Vec<_>>().into_iter().for_each(|id| self.happen(id, Event::FailureAnnounced { node }));
    }

    pub(crate) fn break_fences(&mut self) {
        self.broken_fences.insert(None);
        self.tell(|| "world: fence devices stop working".to_owned());
    }

    /// The disk for cluster.conf and rosters.
    pub(crate) fn fill_or_free_disk(&mut self, node: NodeId) {
        let fills = !self.full_disks.remove(&node) && self.full_disks.insert(node);
        self.tell(|| format!("world: the disk of n{node} {}", if fills { "is full" } else { "has room again" }));
    }

    /// A service on the node stops answering its client check.
    pub(crate) fn fail_client_check(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get(&id).filter(|node| !node.frozen) else { return };
        let trees = node.started.values().flatten();
        let checks = Vec::from_iter(trees.filter_map(|it| Some((it.name.clone(), it.checks.first()?.resource_name()))));
        if let Some((service, check)) = self.rng.pick(&checks).cloned() {
            self.tell(|| format!("world: {service} does not answer on n{id}"));
            self.happen(id, Event::ClientCheckFailed { service, check, cause: "no answer".to_owned() });
        }
    }

    /// Makes a node leave cleanly and rejoin later.
    pub fn leave(&mut self, node: NodeId) {
        if self.daemon(node).is_some() && self.nodes.get(&node).is_some_and(|node| !node.frozen) {
            self.tell(|| format!("operator on n{node}: leave"));
            self.happen(node, Event::LeaveRequested);
            if self.rng.chance(700) {
                let delay = self.rng.between((5000, 30_000));
                self.later(delay, Task::StartDaemon(node));
            }
        }
    }

    /// A newer release is installed on a node and its daemon replaced.
    pub fn upgrade(&mut self, node: NodeId) {
        if self.daemon(node).is_some() && self.nodes.get(&node).is_some_and(|node| !node.frozen) {
            self.tell(|| format!("operator on n{node}: upgrade"));
            if let Some(node) = self.nodes.get_mut(&node) {
                node.speaks = engine::PROTOCOL;
            }
            self.happen(node, Event::RestartRequested);
        }
    }

    /// Makes a running resource die.
    pub fn lose_a_resource(&mut self) {
        let running: Vec<_> = self
            .nodes
            .iter()
            .flat_map(|(&id, node)| node.running.iter().map(move |(service, resource)| (id, service, resource)))
            .map(|(id, service, resource)| (id, service.clone(), resource.clone()))
            .collect();
        if let Some((id, service, resource)) = self.rng.pick(&running).cloned() {
            self.resource_dies(id, &service, &resource);
        }
    }

    /// A request drawn from the seed.
    pub fn draw_request(&mut self) {
        let Some(on) = self.some_daemon() else { return };
        let services = self.known_services();
        let Some(service) = self.rng.pick(&services).cloned() else { return };
        let node = model::ids::NodeName(format!("n{}", self.some_node()));
        let command = match self.rng.below(30) {
            0..=3 => Command::Enable { service, on: None, by_domain: true },
            4..=5 => Command::Enable { service, on: None, by_domain: false },
            6..=7 => Command::Enable { service, on: Some(node), by_domain: false },
            8..=10 => Command::Disable { service },
            11 => Command::Stop { service },
            12..=13 => Command::Restart { service },
            14..=15 => Command::Relocate { service, to: None },
            16..=17 => Command::Relocate { service, to: Some(node) },
            18 => Command::Freeze { service },
            19 => Command::Unfreeze { service },
            20 => Command::Lock,
            21 => Command::Unlock,
            22 => Command::Fence { node },
            23 => Command::Convalesce { service },
            24 => Command::Standby { node },
            25 => Command::Unstandby { node },
            26..=28 if service.as_str().starts_with("vm:") => Command::Migrate { service, to: node },
            _ => return self.draw_acknowledgement(on),
        };
        self.request(on, command);
    }

    /// An operator moves a service, or all services of a node.
    pub(crate) fn draw_move(&mut self) {
        let Some(on) = self.some_daemon() else { return };
        let services = self.known_services();
        let Some(service) = self.rng.pick(&services).cloned() else { return };
        let node = model::ids::NodeName(format!("n{}", self.some_node()));
        let command = match self.rng.below(10) {
            0..=1 => Command::Standby { node },
            2..=4 => Command::Unstandby { node },
            5 => Command::Relocate { service, to: None },
            _ => Command::Relocate { service, to: Some(node) },
        };
        self.request(on, command);
    }

    /// Operators acknowledge fencing only for nodes that are really off.
    fn draw_acknowledgement(&mut self, on: NodeId) {
        let off: Vec<NodeId> = self.nodes.iter().filter(|(_, node)| !node.power).map(|(&id, _)| id).collect();
        if let Some(&id) = self.rng.pick(&off) {
            self.request(on, Command::AcknowledgeFence { node: model::ids::NodeName(format!("n{id}")), force: false });
        }
    }

    /// Ends all faults and powers on all nodes.
    pub fn heal(&mut self) {
        self.tell(|| "world: everything is made to work again".to_owned());
        self.rates.clear();
        self.full_disks.clear();
        self.broken_fences.clear();
        self.behaviours.clear();
        self.ambush = None;
        self.early_exits = None;
        self.end_one_way_cut();
        let frozen: Vec<NodeId> = self.nodes.iter().filter(|(_, node)| node.frozen).map(|(&id, _)| id).collect();
        for id in frozen {
            self.thaw(id);
        }
        self.heal_network();
        self.heal_targets();
    }

    /// Periodic repair by an administrator until the cluster is healthy: powers on nodes and unblocks services.
    pub fn maintain(&mut self) {
        self.maintain_nodes();
        let Some((on, commands)) = self.wanted_commands() else { return };
        for command in commands {
            self.request(on, command);
        }
    }

    pub(crate) fn maintain_nodes(&mut self) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        for id in ids {
            let Some(node) = self.nodes.get(&id) else { continue };
            let pending = |wanted: &dyn Fn(&Task) -> bool| self.tasks.values().any(wanted);
            if !node.power {
                if !pending(&|task| *task == Task::Boot(id)) {
                    self.later(0, Task::Boot(id));
                }
            } else if node.daemon.is_none()
                && !pending(&|task| matches!(task, Task::StartCorosync(node) | Task::StartDaemon(node) if *node == id))
            {
                self.later(0, Task::StartCorosync(id));
            }
        }
    }

    fn wanted_commands(&mut self) -> Option<(NodeId, Vec<Command>)> {
        let working = self.nodes.iter().filter_map(|(&id, node)| {
            let engine = &node.daemon.as_ref()?.engine;
            let state = engine.replicated().filter(|_| engine.is_quorate())?;
            Some((state.members.get(&id).is_some_and(|member| member.leaving), id, state))
        });
        // A leaving node accepts little besides stop requests.
        let (_, on, state) = working.min_by_key(|(leaving, id, _)| (*leaving, *id))?;
        let state = state.clone();
        self.install_nodes(&state.conf);
        let is_unarmed = |lost: &engine::LostNode| {
            let tried = lost.last.iter().flat_map(|last| &last.devices);
            lost.boot.is_some() && tried.filter(|run| run.code != Some(0)).any(|run| run.agent == watchdog::AGENT)
        };
        let is_disproved = |id: &NodeId| {
            let mut engines = self.nodes.values().filter_map(|node| Some(&node.daemon.as_ref()?.engine));
            engines.any(|engine| !engine.believes_power_status(*id))
        };
        let waits = |(id, lost): &(&NodeId, &engine::LostNode)| {
            // A node that nobody has begun to fence must rejoin by itself.
            (lost.unfenceable && !state.is_spared(**id))
                || is_unarmed(lost)
                || (lost.attempt > 0 && lost.boot.is_some() && is_disproved(id))
        };
        let unfenceable: Vec<NodeId> = state.lost.iter().filter(waits).map(|(&id, _)| id).collect();
        for id in unfenceable {
            self.power_off(id);
            self.later(1000, Task::Boot(id));
        }
        let mut commands = Vec::new();
        if state.locked {
            commands.push(Command::Unlock);
        }
        let name = |id: &NodeId| model::ids::NodeName(format!("n{id}"));
        commands.extend(state.standby.iter().map(|id| Command::Unstandby { node: name(id) }));
        for (service, record) in &state.services {
            let service: ServiceName = service.clone();
            if record.order.is_some() {
                continue;
            }
            if record.frozen {
                commands.push(Command::Unfreeze { service });
                continue;
            }
            match record.state {
                model::rhel6_text::ServiceState::Failed => commands.push(Command::Disable { service }),
                // It has failed to stop, and may still have an address that now belongs to another service.
                model::rhel6_text::ServiceState::Disabled
                    if record.owner.is_some() && state.leftovers.contains_key(&service) =>
                {
                    commands.push(Command::Disable { service });
                }
                model::rhel6_text::ServiceState::Disabled if record.database.is_some() && self.rng.chance(700) => {
                    commands.push(Command::Enable { service, on: None, by_domain: true });
                }
                model::rhel6_text::ServiceState::Stopped if record.pause.parked => {
                    commands.push(Command::Enable { service, on: None, by_domain: true });
                }
                model::rhel6_text::ServiceState::Started if !record.stopped_parts.is_empty() => {
                    commands.push(Command::Convalesce { service });
                }
                _ => {}
            }
        }
        Some((on, commands))
    }
}

fn sides_text(sides: &BTreeMap<NodeId, u32>) -> String {
    let mut text = String::new();
    for side in 0..3 {
        let here: Vec<String> = sides.iter().filter(|(_, at)| **at == side).map(|(id, _)| format!("n{id}")).collect();
        if !here.is_empty() {
            text.push_str(if text.is_empty() { "" } else { " | " });
            text.push_str(&here.join(" "));
        }
    }
    text
}
