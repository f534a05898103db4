//! Clients of the control socket that wait for a response, a result or a configuration.
//!
//! Kept by the driver, one entry per open request, in limited numbers. Entries whose client has disconnected are
//! removed.

use std::collections::{BTreeMap, VecDeque};

use engine::OfferId;
use model::conf::{ConfLocation, Finding, Severity};
use model::control_socket::PutConfResult;
use model::ids::{ConfDigest, ConfVersion, RequestId};
use model::status::{Answer, Outcome};
use tokio::sync::oneshot;

/// Maximum pending requests of one kind. The socket allows fewer connections, each with one request at a time.
const OPEN_MAX: usize = 1024;

/// Maximum outcomes kept for clients that query after completion.
const OUTCOMES_MAX: usize = 1024;

/// An activated configuration whose response is still pending.
#[derive(Debug)]
pub(crate) struct ActivatedConf {
    version: ConfVersion,
    digest: ConfDigest,
    findings: Vec<Finding>,
    reply: oneshot::Sender<PutConfResult>,
}

impl ActivatedConf {
    /// `fault`: why corosync did not apply it.
    pub(crate) fn answer(mut self, fault: Option<&str>) {
        if let Some(fault) = fault {
            self.findings.push(Finding {
                rule: "corosync-reload".to_owned(),
                severity: Severity::Warning,
                place: ConfLocation { line: 1, column: 1, path: "/cluster".to_owned() },
                text: fault.into(),
                hint: "the new configuration version still applies, and services are not affected".into(),
            });
        }
        let Self { version, digest, findings, reply } = self;
        // The client may have disconnected. The configuration applies anyway.
        drop(reply.send(PutConfResult::Accepted { version, digest, findings }));
    }
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct PendingReplies {
    answers: BTreeMap<RequestId, Vec<oneshot::Sender<Answer>>>,
    outcomes: BTreeMap<RequestId, Vec<oneshot::Sender<Outcome>>>,
    /// Includes the agents' findings.
    offers: BTreeMap<OfferId, (oneshot::Sender<PutConfResult>, Vec<Finding>)>,
    /// Accepted offers, answered once corosync has applied the configuration or failed to.
    accepted: Vec<ActivatedConf>,
    ended: BTreeMap<RequestId, Outcome>,
    /// Ids of `ended`, oldest first.
    order: VecDeque<RequestId>,
    offered: u64,
}

impl PendingReplies {
    /// Registers a client that waits for the response to a request. Over the limit, the client gets no response.
    pub(crate) fn for_answer(&mut self, id: RequestId, reply: oneshot::Sender<Answer>) {
        wait(&mut self.answers, id, reply);
    }

    /// Sends the response to the waiting clients.
    pub(crate) fn answer(&mut self, id: &RequestId, answer: &Answer) {
        tell(&mut self.answers, id, answer);
    }

    /// Registers a client that waits for a request to finish. Replies immediately if it already has.
    pub(crate) fn for_outcome(&mut self, id: RequestId, reply: oneshot::Sender<Outcome>) {
        match self.ended.get(&id) {
            // The client may have disconnected.
            Some(outcome) => drop(reply.send(outcome.clone())),
            None => wait(&mut self.outcomes, id, reply),
        }
    }

    /// Whether a client is waiting for this request to finish.
    pub(crate) fn is_awaited(&self, id: &RequestId) -> bool {
        self.outcomes.contains_key(id)
    }

    /// A request has ended.
    pub(crate) fn finish(&mut self, id: RequestId, outcome: Outcome) {
        tell(&mut self.outcomes, &id, &outcome);
        if self.ended.insert(id.clone(), outcome).is_none() {
            self.order.push_back(id);
        }
        while self.order.len() > OUTCOMES_MAX {
            if let Some(oldest) = self.order.pop_front() {
                self.ended.remove(&oldest);
            }
        }
    }

    /// Registers an offered configuration and returns the ID for the engine's response. `findings` are added to that
    /// response.
    pub(crate) fn for_offer(&mut self, reply: oneshot::Sender<PutConfResult>, findings: Vec<Finding>) -> OfferId {
        self.offers.retain(|_, (open, _)| !open.is_closed());
        self.offered += 1;
        let id = OfferId(self.offered);
        if self.offers.len() < OPEN_MAX {
            self.offers.insert(id, (reply, findings));
        }
        id
    }

    /// Answers a refused offer; the answer to an accepted one waits for `take_accepted`.
    pub(crate) fn answer_offer(&mut self, id: OfferId, result: PutConfResult) {
        let Some((reply, findings)) = self.offers.remove(&id) else { return };
        match result {
            PutConfResult::Accepted { version, digest, .. } => {
                self.accepted.push(ActivatedConf { version, digest, findings, reply });
            }
            // The client may have disconnected.
            refused @ PutConfResult::Refused { .. } => drop(reply.send(refused)),
        }
    }

    /// Takes the clients that wait for this version, or an earlier one, to reach this node's disk and corosync.
    pub(crate) fn take_accepted(&mut self, version: ConfVersion) -> Vec<ActivatedConf> {
        self.accepted.extract_if(.., |accepted| accepted.version <= version).collect()
    }
}

fn wait<T>(open: &mut BTreeMap<RequestId, Vec<oneshot::Sender<T>>>, id: RequestId, reply: oneshot::Sender<T>) {
    if open.len() >= OPEN_MAX {
        for replies in open.values_mut() {
            replies.retain(|reply| !reply.is_closed());
        }
        open.retain(|_, replies| !replies.is_empty());
    }
    if open.len() < OPEN_MAX {
        let replies = open.entry(id).or_default();
        replies.retain(|reply| !reply.is_closed());
        replies.push(reply);
    }
}

fn tell<T: Clone>(open: &mut BTreeMap<RequestId, Vec<oneshot::Sender<T>>>, id: &RequestId, what: &T) {
    for reply in open.remove(id).into_iter().flatten() {
        // The client may have disconnected.
        drop(reply.send(what.clone()));
    }
}

#[cfg(test)]
mod tests {
    use model::rhel6_text::ResultCode;

    use super::*;

    fn outcome(text: &str) -> Outcome {
        Outcome { code: ResultCode::Success, owner: None, text: text.into() }
    }

    #[test]
    fn outcome_reaches_clients_that_ask_before_or_after_completion() {
        let mut waiting = PendingReplies::default();
        let (give, mut before) = oneshot::channel();
        waiting.for_outcome(RequestId::from("1"), give);
        waiting.finish(RequestId::from("1"), outcome("done"));
        assert_eq!(before.try_recv().unwrap().text, "done");
        let (give, mut after) = oneshot::channel();
        waiting.for_outcome(RequestId::from("1"), give);
        assert_eq!(after.try_recv().unwrap().text, "done");
    }

    #[test]
    fn waiting_clients_and_outcomes_are_bounded() {
        let mut waiting = PendingReplies::default();
        for number in 0..5_000 {
            waiting.finish(RequestId(number.to_string()), outcome(""));
            let (give, gone) = oneshot::channel();
            drop(gone);
            waiting.for_outcome(RequestId(format!("never-{number}")), give);
        }
        assert!(waiting.ended.len() <= OUTCOMES_MAX && waiting.outcomes.len() <= OPEN_MAX);
        // Disconnected clients free their slots.
        let (give, mut stays) = oneshot::channel();
        waiting.for_outcome(RequestId::from("late"), give);
        waiting.finish(RequestId::from("late"), outcome("x"));
        assert!(stays.try_recv().is_ok());
    }
}
