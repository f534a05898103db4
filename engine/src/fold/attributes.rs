//! The attributes of agents (`model::attributes`) in the shared state.

use model::attributes::{AttributeChange, Scope};
use model::conf::types::Conf;
use model::ids::NodeId;
use model::sentence;
use model::sentence::Sentence;

use crate::state::replicated::ReplicatedState;

impl ReplicatedState {
    pub(crate) fn fold_attribute(&mut self, conf: &Conf, change: &AttributeChange) -> Result<(), Sentence> {
        if let Scope::Boot(name) | Scope::Node(name) = &change.scope
            && conf.node(name).is_none()
        {
            return Err(sentence!("node {name} is not in cluster.conf", name));
        }
        if self.attributes.apply(change)? {
            self.intents_changed += u64::from(!matches!(change.scope, Scope::Boot(_)));
            self.note_attribute(conf, &change.name);
        }
        Ok(())
    }

    /// The node is off, or has stopped everything and left.
    pub(crate) fn forget_attributes(&mut self, conf: &Conf, node: NodeId) {
        if let Some(node) = conf.node_by_id(node) {
            self.attributes.of_boots.remove(&node.name);
        }
    }

    /// Makes the policy and the runner look at the services that read the attribute.
    fn note_attribute(&mut self, conf: &Conf, name: &str) {
        for service in conf.services.iter().filter(|service| service.reads_attribute(name)) {
            drop(self.services.get_mut(&service.name));
        }
    }
}
