//! Sends the connectivity targets of this node to the other members.

use shared::ids::Time;
use shared::status::TargetStatus;

use crate::engine::{Engine, Out};
use crate::message::Message;
use crate::types::ViewTag;

impl Engine {
    /// Whether clients can reach this node, as far as it knows.
    pub(crate) fn serves_clients(&self) -> bool {
        self.service_link_works && !self.outlook.silent
    }

    /// Sends changes to the other members. After a membership change, sends everything, because new members have no
    /// data.
    pub(crate) fn say_targets(&mut self, now: Time, out: &mut Out) {
        let Some(state) = self.replicated() else { return };
        let holds_state = state.members.get(&self.me).is_some_and(|member| member.has_state);
        if !holds_state || state.protocol() < 4 || (self.outlook.own.is_empty() && self.outlook.said.is_none()) {
            return;
        }
        let is_said = |(view, said): &(ViewTag, Vec<TargetStatus>)| *view == self.view_tag && *said == self.outlook.own;
        if self.outlook.said.as_ref().is_some_and(is_said) {
            return;
        }
        let (targets, changed) = (self.outlook.own.clone(), self.outlook.changed());
        self.outlook.said = Some((self.view_tag, targets.clone()));
        out.multicast(Message::Sees { at: now, incarnation: self.incarnation, targets, changed });
    }
}
