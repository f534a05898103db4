//! Passes the attributes that agents set on this node (`model::attributes`) to the group.
//!
//! Agents also set attributes while the daemon probes, before it has joined. These changes are answered at once and
//! sent before the node reports that it is ready.

use model::attributes::{AttributeChange, Attributes};
use model::ids::NodeId;

use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::Message;
use crate::types::{ChangeId, Incarnation};

impl Engine {
    /// The attributes as the agents of this node see them.
    pub fn attributes(&self) -> Attributes {
        let saved = || {
            let kept = self.intents.as_ref().map(|intents| intents.attributes.clone()).unwrap_or_default();
            Attributes { kept, ..Attributes::default() }
        };
        let mut attributes = self.replicated().map_or_else(saved, |state| state.attributes.clone());
        self.unsent_attributes.iter().for_each(|change| drop(attributes.apply(change)));
        attributes
    }

    pub(crate) fn handle_set_attribute(&mut self, id: ChangeId, change: AttributeChange, out: &mut EngineOutput) {
        let result = match (change.check(), self.replicated()) {
            (Ok(()), Some(_)) => {
                return out.multicast(Message::Attribute { incarnation: self.incarnation, id: Some(id), change });
            }
            (Ok(()), None) => self.attributes().apply(&change).map(|_| {
                self.unsent_attributes.retain(|known| (&known.scope, &known.name) != (&change.scope, &change.name));
                self.unsent_attributes.push(change);
            }),
            (refused, _) => refused,
        };
        out.actions.push(Action::AttributeSet { id, result });
    }

    pub(crate) fn send_attributes(&mut self, out: &mut EngineOutput) {
        if self.joined.is_none() {
            return;
        }
        for change in std::mem::take(&mut self.unsent_attributes) {
            out.multicast(Message::Attribute { incarnation: self.incarnation, id: None, change });
        }
    }

    pub(crate) fn handle_attribute(
        &mut self,
        (from, incarnation): (NodeId, Incarnation),
        id: Option<ChangeId>,
        change: &AttributeChange,
        out: &mut EngineOutput,
    ) {
        let mut result = None;
        self.fold(out, |state, conf, _| {
            if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                result = Some(state.fold_attribute(conf, change));
            }
        });
        if let Some((id, result)) = id.zip(result).filter(|_| (from, incarnation) == (self.me, self.incarnation)) {
            out.actions.push(Action::AttributeSet { id, result });
        }
    }
}
