//! Holds an operator's move until its targets have repeated their trials, and refuses it if it is certain to fail.
//! Without a result, the move goes ahead. The engine's own moves never pass here.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use engine::Event;
use model::control_socket::REPEATED_QUERY_LIMIT;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::{ResultCode, ServiceState, shell_word};
use model::sentence;
use model::status::{
    Answer, ClusterStatus, Command, FenceEvidence, FenceState, Refusal, Request, ServiceStatus, failed_trial, trial_key,
};
use tokio::sync::oneshot;

use super::Driver;
use super::evidence::Message;

/// With one look of `collect_evidence`, this stays below the 4 s for which ricci waits for an answer.
const MOVE_WAIT: Duration = Duration::from_millis(1500);
const TRY_WAIT: Duration = Duration::from_secs(90);

/// A client that waits for trials.
pub(super) struct WaitingClient {
    pub(super) id: String,
    pub(super) wanted: BTreeSet<(NodeName, ServiceName)>,
    until: Instant,
    client: Client,
}

enum Client {
    Move(Request, oneshot::Sender<Answer>),
    /// The owners come first, because they say what the standbys need.
    TryOwners(oneshot::Sender<bool>, Vec<FenceEvidence>),
    /// Learns whether all trials have ended, and these answers of fence devices have been renewed.
    TryStandbys(oneshot::Sender<bool>, Vec<FenceEvidence>),
    /// Learns when these answers of fence devices have been renewed.
    FenceQuery(oneshot::Sender<()>, Vec<FenceEvidence>),
}

fn is_renewed(answer: &FenceEvidence, old: &[FenceEvidence]) -> bool {
    answer.state != FenceState::Unknown && !old.contains(answer)
}

fn is_at_rest(service: &&ServiceStatus) -> bool {
    service.state == ServiceState::Started && service.owner.is_some() && !service.frozen && service.request.is_none()
}

impl Driver {
    /// The services that a command would move, each with its possible targets.
    fn moves<'a>(
        &'a self,
        status: &'a ClusterStatus,
        command: &'a Command,
    ) -> Vec<(&'a ServiceStatus, &'a [NodeName])> {
        let targets = |shown: &'a ServiceStatus| {
            let all = self.evidence.ledger.candidates(shown);
            let targets = match command {
                Command::Standby { node } if shown.owner.as_ref() == Some(node) => all,
                _ if command.service() != Some(&shown.name) => return None,
                Command::Relocate { to: None, .. } => all,
                Command::Relocate { to: Some(to), .. } if shown.owner.as_ref() != Some(to) => std::slice::from_ref(to),
                _ => return None,
            };
            Some((shown, targets))
        };
        status.services.iter().filter(is_at_rest).filter_map(targets).collect()
    }

    pub(super) fn take_request(&mut self, request: Request, reply: oneshot::Sender<Answer>) {
        let status = self.clients.feed.status();
        let moves = self.moves(&status, &request.command).into_iter();
        let wanted = moves.flat_map(|(service, nodes)| nodes.iter().map(|node| (node.clone(), service.name.clone())));
        let wanted = wanted.collect();
        self.hold(wanted, MOVE_WAIT, Client::Move(request, reply));
    }

    pub(super) fn try_all(&mut self, reply: oneshot::Sender<bool>) {
        let old = self.evidence.ledger.fence_answers().filter(|answer| answer.works()).cloned().collect();
        self.share(Message::Refresh);
        let status = self.clients.feed.status();
        let owners =
            status.services.iter().filter(is_at_rest).filter_map(|it| Some((it.owner.clone()?, it.name.clone())));
        self.hold(owners.collect(), TRY_WAIT, Client::TryOwners(reply, old));
    }

    pub(super) fn await_new_answers(&mut self, old: Vec<FenceEvidence>, reply: oneshot::Sender<()>) {
        self.hold(BTreeSet::new(), REPEATED_QUERY_LIMIT, Client::FenceQuery(reply, old));
    }

    fn all_standbys(&self) -> BTreeSet<(NodeName, ServiceName)> {
        let mut wanted = BTreeSet::new();
        for service in self.clients.feed.status().services.iter().filter(is_at_rest) {
            wanted.extend(self.evidence.ledger.standbys(service).map(|node| (node.clone(), service.name.clone())));
        }
        wanted
    }

    /// During a failure, no prediction is made and no device is queried.
    fn is_answered(&self, held: &WaitingClient) -> bool {
        let ledger = &self.evidence.ledger;
        let has_rest = || match &held.client {
            Client::Move(..) => true,
            Client::TryOwners(..) => {
                self.clients.feed.status().services.iter().filter(is_at_rest).all(|it| ledger.is_predicted(it))
            }
            Client::TryStandbys(_, old) => {
                ledger.fence_answers().all(|answer| is_renewed(answer, old)) && ledger.is_prediction_current()
            }
            Client::FenceQuery(_, old) => {
                let is_awaited =
                    |it: &&FenceEvidence| old.iter().any(|old| old.node == it.node && old.method == it.method);
                let is_done = ledger.fence_answers().filter(is_awaited).all(|answer| is_renewed(answer, old));
                old.is_empty() || (is_done && ledger.is_prediction_current())
            }
        };
        let status = self.clients.feed.status();
        let is_gone = |name| {
            status.service(name).is_none_or(|it| matches!(it.state, ServiceState::Disabled | ServiceState::Failed))
        };
        held.wanted.iter().all(|(_, name)| is_gone(name)) && (has_rest() || !self.is_undisturbed())
    }

    fn hold(&mut self, mut wanted: BTreeSet<(NodeName, ServiceName)>, wait: Duration, client: Client) {
        wanted.retain(|(node, _)| self.evidence.ledger.members.contains_key(node));
        let id = uuid::Uuid::new_v4().to_string();
        if !wanted.is_empty() {
            self.share(Message::Try { id: id.clone(), wanted: wanted.clone() });
        }
        self.evidence.held.push(WaitingClient { id, wanted, until: Instant::now() + wait, client });
        self.release_held();
    }

    pub(super) fn release_held(&mut self) {
        let now = Instant::now();
        let (ended, waiting): (Vec<_>, _) =
            std::mem::take(&mut self.evidence.held).into_iter().partition(|it| self.is_answered(it) || now >= it.until);
        self.evidence.held = waiting;
        for WaitingClient { until, client, .. } in ended {
            match client {
                Client::TryOwners(reply, old) => {
                    self.hold(
                        self.all_standbys(),
                        until.saturating_duration_since(now),
                        Client::TryStandbys(reply, old),
                    );
                }
                Client::TryStandbys(reply, _) => {
                    self.publish();
                    let _ = reply.send(now < until);
                }
                Client::FenceQuery(reply, _) => {
                    self.publish();
                    let _ = reply.send(());
                }
                Client::Move(request, reply) => {
                    // A request that is sent again keeps its first answer.
                    let is_new = self.engine.outcome(&request.id).is_none();
                    if let Some(refusal) = self.refuse_move(&request.command).filter(|_| is_new) {
                        tracing::warn!(
                            "request {} by {} was refused: {}",
                            request.command.verb(),
                            request.origin,
                            refusal.text
                        );
                        self.publish();
                        drop(reply.send(Answer::Refused(refusal)));
                    } else {
                        self.clients.waiting.for_answer(request.id.clone(), reply);
                        self.happen(Event::RequestReceived { request });
                    }
                }
            }
        }
    }

    pub(super) fn refuse_move(&self, command: &Command) -> Option<Refusal> {
        let status = self.clients.feed.status();
        let now = self.clock.now();
        if let Some(refusal) = crate::databases::versions::refuse_move(&status, command) {
            return Some(refusal);
        }
        // Scripts get the code of a move that has failed and returned.
        let code = if command.service().is_some() { ResultCode::OriginalOwner } else { ResultCode::Failure };
        if let Some(text) = status.slot_refusal(command) {
            return Some(Refusal { code, text: text.into() });
        }
        let accepted = &status.evidence.as_ref()?.accepted;
        self.moves(&status, command).into_iter().find_map(|(service, nodes)| {
            let fault = |node: &NodeName| {
                let is_open = |key: String| accepted.iter().all(|risk| risk.key != key);
                let mut found = self.evidence.ledger.judge(service, node, now).problems();
                let certain = found.find(|check| check.is_certain && is_open(check.key(&service.name)))?;
                is_open(trial_key(&service.name, node)).then(|| failed_trial(node, &certain.text))
            };
            let why = nodes.iter().map(fault).collect::<Option<Vec<_>>>()?.into_iter().next()?;
            let text = sentence!(
                "{name} was left running where it is, because {why}. Fix that problem, or disable the service \
                     first: clusvcadm -d {word}",
                name = service.name.bare(),
                why,
                word = shell_word(&service.name)
            );
            Some(Refusal { code, text: text.into() })
        })
    }
}
