//! The agent of a `<replicated>`: a promotion needs its copy, and a running copy has a score.

use engine::{ChangeId, Event, Operation};
use model::attributes::{AttributeChange, Scope, score_name};
use model::conf::services::replicated::{copy_name, is_part};
use model::ids::{NodeId, ResourceName};

use crate::sim::{AgentRun, Node, Sim};

impl Node {
    /// Whether the resource is a promotion whose copy does not run.
    pub(crate) fn lacks_copy(&self, resource: &ResourceName) -> bool {
        let copy = copy_name(resource);
        is_part(resource) && *resource != copy && !self.running.iter().any(|(_, running)| *running == copy)
    }

    /// A promotion ends with its copy.
    pub(crate) fn end_lone_promotions(&mut self) {
        let lone = Vec::from_iter(self.running.iter().filter(|(_, resource)| self.lacks_copy(resource)).cloned());
        self.running.retain(|running| !lone.contains(running));
    }
}

impl Sim {
    /// Does what `crm_attribute --lifetime reboot` does.
    pub fn set_attribute(&mut self, id: NodeId, name: &str, value: Option<&str>) {
        let scope = Scope::Boot(format!("n{id}").into());
        let change = AttributeChange { scope, name: name.to_owned(), value: value.map(str::to_owned) };
        let key = ChangeId(self.new_key());
        self.happen(id, Event::SetAttribute { id: key, change });
    }

    /// Before it exits, the agent gives a running copy a score unless it has one, and deletes that of a stopped copy.
    pub(crate) fn update_score(&mut self, id: NodeId, run: &AgentRun) {
        let Some((_, instance)) = run.resource.as_str().split_once(':').filter(|_| is_part(&run.resource)) else {
            return;
        };
        let (Some(daemon), Some(0)) = (self.daemon(id), run.code) else { return };
        let name = score_name(instance);
        let has_score = daemon.engine.attributes().of_node(&format!("n{id}").into(), &name).is_some();
        match run.operation {
            Operation::Start | Operation::Monitor if !has_score => self.set_attribute(id, &name, Some("100")),
            Operation::Stop if run.resource == copy_name(&run.resource) => self.set_attribute(id, &name, None),
            _ => {}
        }
    }
}
