//! The context of a change of the shared state, and its results: events, answers, finished requests.

use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, RequestId, ServiceName, Time};
use model::rhel6_text::ResultCode;
use model::sentence::Sentence;
use model::status::{Answer, Fact, FactDetail, FactKind, FactSeverity, Outcome, Reason, Subject};

use crate::state::replicated::node_name;
use crate::types::ConfText;

/// The results of a change, identical on every member.
#[derive(Debug, Default)]
pub(crate) struct FoldEffects {
    pub(crate) facts: Vec<Fact>,
    pub(crate) answers: Vec<(RequestId, Answer)>,
    pub(crate) finished: Vec<(RequestId, Outcome)>,
    /// When a new configuration became active.
    pub(crate) switched: Option<Time>,
    /// The history of cluster.conf, or its conflict, must be saved.
    pub(crate) saves_conf_history: bool,
    pub(crate) offer_dropped: Option<(ConfText, String)>,
    /// Requests that have finished, until `note_steps` has recorded them.
    pub(crate) ended: Vec<(RequestId, Outcome)>,
    /// Services that no longer have an owner.
    pub(crate) released: Vec<ServiceName>,
    /// How often an intent of a service has changed.
    pub(crate) intents_changed: u64,
}

impl FoldEffects {
    pub(crate) fn fact(
        &mut self,
        at: Time,
        subject: Subject,
        severity: FactSeverity,
        kind: FactKind,
        text: Sentence,
        reason: Option<Reason>,
    ) {
        self.facts.push(Fact { at, subject, severity, kind, text: text.into(), reason, detail: None });
    }

    /// Adds a detail to the last event.
    pub(crate) fn detail(&mut self, detail: FactDetail) {
        if let Some(fact) = self.facts.last_mut() {
            fact.detail = Some(detail);
        }
    }
}

/// One change of one service: its time, its configuration, and where its events go.
pub(crate) struct Step<'a> {
    pub(crate) at: Time,
    pub(crate) conf: &'a Conf,
    pub(crate) service: &'a ServiceName,
    pub(crate) folded: &'a mut FoldEffects,
}

impl Step<'_> {
    /// Publishes an event of the service.
    pub(crate) fn fact(&mut self, severity: FactSeverity, kind: FactKind, text: Sentence, reason: Option<Reason>) {
        self.folded.fact(self.at, Subject::Service(self.service.clone()), severity, kind, text, reason);
    }

    pub(crate) fn name_of(&self, node: NodeId) -> NodeName {
        node_name(self.conf, node)
    }
}

/// The outcome of a successful request, with the node involved, if any.
pub(crate) fn done(owner: Option<NodeName>) -> Outcome {
    Outcome { code: ResultCode::Success, owner, text: String::new() }
}

/// Failed fencing is retried indefinitely. The status shows every attempt; the log shows only these, so that it stays
/// readable.
pub(crate) fn is_told(attempt: u32) -> bool {
    attempt <= 8 || attempt.is_power_of_two()
}
