//! Requests that a rejoining node accepted while it was separated from this side of the cluster.
//!
//! The newest quorate history wins (architecture.md#quorum), so these requests have no effect. The operators saw them
//! accepted, so an event reports each of them. Called for every hello of a joining node; does not change the state.

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject};

use crate::fold::step::FoldEffects;
use crate::message::Hello;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// Reports requests that a node accepted after it was separated from the members of this history.
    pub(crate) fn tell_unheard(&self, at: Time, conf: &Conf, from: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        let Some(theirs) = &hello.intents else { return };
        let parted = theirs.history < self.history && (theirs.history, theirs.change) > self.inherited;
        if !parted && !hello.rejoin.is_some_and(|rejoin| rejoin.has_new_intents) {
            return;
        }
        let node = node_name(conf, from);
        for (service, intent) in &theirs.services {
            let Some(record) = self.services.get(service) else { continue };
            let disabled = intent.disabled && record.state != ServiceState::Disabled;
            let frozen = intent.frozen && !record.frozen;
            let (word, verb) = match (disabled, frozen) {
                (true, _) => ("disabled", "disable"),
                (false, true) => ("frozen", "freeze"),
                (false, false) => continue,
            };
            let text = sentence!(
                "{service} was {intent} on {node} during a network split, but is now {state}; if you want the \
                     service to be {intent}, {verb} it again",
                service,
                intent = word,
                node,
                state = record.state.name(),
                verb
            );
            let subject = Subject::Service(service.clone());
            folded.fact(at, subject, FactSeverity::Warning, FactKind::IntentUnheard, text, None);
        }
    }
}
