//! Sends the connectivity targets of this node to the other members.

use model::ids::Time;
use model::status::TargetStatus;

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::types::ViewTag;

impl Engine {
    /// Whether clients can reach this node, as far as it knows.
    pub(crate) fn serves_clients(&self) -> bool {
        self.service_link_works && !self.connectivity.silent
    }

    /// A link that works again may be what a service lacked when it could start nowhere.
    pub(crate) fn handle_service_link(&mut self, now: Time, works: bool, out: &mut EngineOutput) {
        let is_restored = !std::mem::replace(&mut self.service_link_works, works) && works;
        if is_restored && self.joined.is_some() {
            out.multicast(Message::LinkRestored { at: now });
        }
    }

    /// Sends changes to the other members. After a membership change, sends everything, because new members have no
    /// data.
    pub(crate) fn send_targets(&mut self, now: Time, out: &mut EngineOutput) {
        let Some(state) = self.replicated() else { return };
        let holds_state = state.members.get(&self.me).is_some_and(|member| member.has_state);
        if !holds_state || (self.connectivity.own.is_empty() && self.connectivity.sent.is_none()) {
            return;
        }
        let is_sent =
            |(view, sent): &(ViewTag, Vec<TargetStatus>)| *view == self.view_tag && *sent == self.connectivity.own;
        if self.connectivity.sent.as_ref().is_some_and(is_sent) {
            return;
        }
        let targets = self.connectivity.own.clone();
        let changed = self.connectivity.changed();
        self.connectivity.sent = Some((self.view_tag, targets.clone()));
        out.multicast(Message::Sees { at: now, incarnation: self.incarnation, targets, changed });
    }
}
