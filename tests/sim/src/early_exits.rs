//! A server that exits a moment after each start, on every node. Its recovery must slow down.

use engine::Event;
use model::ids::{NodeId, ResourceName, ServiceName};

use crate::checks::excuses::Excuse;
use crate::sim::{Sim, Task};

/// The shortest pause of a recovery, with room for the drift of clocks.
const PAUSE_MS: u64 = 9_000;

/// The service may fail six times and then once on each of nine nodes, each time after two restarts of a part.
const QUICK_EXITS_MAX: u32 = 3 * (6 + 9) + 3;

/// Long enough for more than `QUICK_EXITS_MAX` exits without a pause.
const WATCH_MS: u64 = 120_000;

/// The resource that exits, and how often it has.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct EarlyExits {
    resource: ResourceName,
    last_at: u64,
    /// Since the last pause.
    quick: u32,
    /// The value of `quick` at the last event that ends a pause.
    before_event: u32,
}

impl Sim {
    /// Breaks a running script.
    pub(crate) fn draw_early_exits(&mut self) {
        let scripts = self.nodes.values().flat_map(|node| &node.running).map(|(_, resource)| resource.clone());
        let scripts: Vec<ResourceName> = scripts.filter(|name| name.as_str().starts_with("script:")).collect();
        if let Some(resource) = self.rng.pick(&scripts).cloned() {
            self.begin_early_exits(&resource);
        }
    }

    /// Called at rest. Within a seed, other faults and requests end most series of exits too soon, so this lets a server
    /// exit in a copy of the world, undisturbed.
    pub(crate) fn check_recovery_pauses(&mut self) {
        let mut world = self.calm_copy();
        world.draw_early_exits();
        let until = world.now + WATCH_MS;
        while world.early_exits.is_some() && world.violation.is_none() && world.now < until {
            world.step();
        }
        if world.violation.is_some() {
            self.trace = world.trace;
            self.violation = world.violation;
        }
    }

    /// The resource exits now, and after each start from now on.
    pub(crate) fn begin_early_exits(&mut self, resource: &ResourceName) {
        self.tell(|| format!("world: {resource} exits after each start"));
        self.early_exits = Some(EarlyExits { resource: resource.clone(), last_at: 0, quick: 0, before_event: 0 });
        let running = self.nodes.iter().flat_map(|(&id, node)| node.running.iter().map(move |it| (id, it.clone())));
        for (id, (service, _)) in running.filter(|(_, it)| it.1 == *resource).collect::<Vec<_>>() {
            self.exit_early(id, &service, resource);
        }
    }

    /// The start of a resource has ended.
    pub(crate) fn plan_early_exit(&mut self, node: NodeId, service: &ServiceName, resource: &ResourceName) {
        if self.early_exits.as_ref().is_some_and(|exits| exits.resource == *resource) {
            let delay = self.rng.between((500, 1500));
            self.later(delay, Task::EarlyExit { node, service: service.clone(), resource: resource.clone() });
        }
    }

    pub(crate) fn exit_early(&mut self, node: NodeId, service: &ServiceName, resource: &ResourceName) {
        let is_owner = self
            .daemon(node)
            .and_then(|daemon| daemon.engine.replicated())
            .is_some_and(|state| state.services.get(service).is_some_and(|record| record.owner == Some(node)));
        let now = self.now;
        let Some(exits) = self.early_exits.as_mut().filter(|exits| exits.resource == *resource) else { return };
        // Each copy has pauses of its own.
        if is_owner {
            exits.quick = if now - exits.last_at < PAUSE_MS { exits.quick + 1 } else { 0 };
            exits.before_event = exits.before_event.min(exits.quick);
            exits.last_at = now;
        }
        let (quick, since_event) = (exits.quick, exits.quick - exits.before_event);
        if quick > QUICK_EXITS_MAX && !self.excuse(Excuse::PauseEnded, since_event <= QUICK_EXITS_MAX) {
            self.violate(|| format!("{resource} was started {QUICK_EXITS_MAX} times without a pause"));
        }
        self.resource_dies(node, service, resource);
    }

    /// These events end a pause on purpose.
    pub(crate) fn note_end_of_pause(&mut self, event: &Event) {
        let ends_pause = matches!(
            event,
            Event::MembershipChanged { .. } | Event::RequestReceived { .. } | Event::ConfOffered { .. }
        );
        self.early_exits.iter_mut().filter(|_| ends_pause).for_each(|exits| exits.before_event = exits.quick);
    }
}
