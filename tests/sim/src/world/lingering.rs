//! Connections that finish on the old node after a planned move.

use engine::{Operation, Run};
use model::ids::{NodeId, ServiceName};

use crate::sim::{Sim, Task};

impl Sim {
    /// While connections continue on a node, its servers must keep running, and it must not start the service again.
    pub(super) fn note_lingering(&mut self, id: NodeId, run: &Run) {
        let Some(daemon) = self.daemon_mut(id) else { return };
        if run.lingering_ms.is_some() {
            daemon.lingering.insert(run.instance.clone());
            if run.resource.isolation.overlaps && run.resource.kind != "ip" {
                self.violate(|| format!("n{id} stops {} before its connections have ended", run.resource.name));
            }
        } else if run.operation != Operation::Monitor && daemon.lingering.contains(&run.instance) {
            let operation = run.operation.name();
            self.violate(|| format!("n{id} runs {operation} of {} while it finishes connections", run.resource.name));
        }
    }

    pub(super) fn finish_connections(&mut self, id: NodeId, instance: &ServiceName) {
        let duration = self.rng.between(self.params.connections_ms);
        self.later(duration, Task::ConnectionsFinished(id, instance.clone()));
    }

    pub(super) fn end_lingering(&mut self, id: NodeId, instance: &ServiceName) {
        let has_lingered = self.daemon_mut(id).is_some_and(|daemon| daemon.lingering.remove(instance));
        if has_lingered && self.trace.as_ref().is_some_and(|trace| trace.agents) {
            self.tell(|| format!("n{id}: the connections of {instance} end"));
        }
    }

    /// A node that still finishes connections, or that the state expects to.
    pub(crate) fn unfinished_lingering(&self) -> Option<String> {
        self.nodes.iter().find_map(|(id, node)| {
            let daemon = node.daemon.as_ref()?;
            let mut records = daemon.engine.replicated().into_iter().flat_map(|state| state.services.iter());
            let recorded = records.find(|(_, record)| record.copies.lingering.is_some()).map(|(name, _)| name);
            Some(format!("n{id} still waits for connections of {}", daemon.lingering.first().or(recorded)?))
        })
    }
}
