//! Requests to a running cluster: stored, sent to any responding member under one ID, and tracked until they finish. A
//! restart of luci does not lose a request.

use std::time::Duration;

use model::ids::{NodeName, RequestId};
use model::sentence;
use model::sentence::Text;
use model::status::{Command, Outcome, Refusal, Request, legacy_texts};
use tokio::sync::oneshot;

use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::ids::ClusterId;
use crate::repo::clusters::Cluster;
use crate::repo::history::audit::NewAudit;
use crate::repo::requests::{RequestState, StoredRequest};
use crate::ricci_client::{Ricci, RicciError};
use crate::watcher::StreamState;

/// How long a page waits for a request to be accepted or rejected; later results appear through live updates.
const ANSWER_WAIT: Duration = Duration::from_millis(1500);
/// How long a request is offered to the members. An operator does not expect a request to run much later.
const OFFER_MS: i64 = 60_000;
/// Maximum time to track a request.
const FOLLOW_MS: i64 = 3600 * 1000;
/// Delay between two rounds of querying the members.
const ROUND: Duration = Duration::from_secs(2);

/// How a request ended. The cluster reports a success if the service runs, even if it failed on the requested node.
fn result(command: &Command, outcome: &Outcome) -> (RequestState, Text) {
    let wanted = match command {
        Command::Relocate { to: node, .. } | Command::Enable { on: node, .. } => node.as_ref(),
        _ => None,
    };
    let missed = wanted.filter(|&node| !outcome.text.is_empty() && outcome.owner.as_ref() != Some(node));
    let (state, mut text) = match (outcome.code.exit_status(), missed) {
        (0, None) => (RequestState::Done, Text::from(outcome.code.text())),
        (0, Some(node)) => (RequestState::Failed, sentence!("Failed to start on {node}", node).into()),
        _ => (RequestState::Failed, outcome.code.text().into()),
    };
    if let Some(owner) = &outcome.owner {
        text = sentence!("{result}; running on {owner}", result = text, owner).into();
    }
    if !outcome.text.is_empty() && outcome.text != outcome.code.text() {
        let detail = legacy_texts::failure_of_outcome(&outcome.text)
            .map_or_else(|| Text::from(&outcome.text), |it| it.with_node().into());
        text = sentence!("{subject}: {detail}", subject = text, detail).into();
    }
    (state, text)
}

impl App {
    /// Sends a request to the cluster. Returns the stored request, which is updated until it finishes.
    pub async fn request(
        &self,
        who: &Principal,
        cluster: &Cluster,
        command: Command,
    ) -> Result<StoredRequest, AppError> {
        self.check_request(who, cluster, &command).await?;
        let request = StoredRequest {
            id: RequestId(uuid::Uuid::new_v4().to_string()),
            cluster: cluster.id,
            user: who.name.clone(),
            at: clock::now_ms(),
            state: RequestState::Sending,
            member: None,
            text: None,
            ended_at: None,
            command,
        };
        // Write the audit entry first: once stored, a request will be executed, even if luci restarts.
        let object = object(&request.command);
        self.audit(who, Some(&cluster.name), request.command.verb(), &object, detail(&request.command), "requested")
            .await?;
        // Stored before sending, so that an accepted request is not lost if luci crashes.
        self.repo.add_request(&request).await?;
        let answered = self.carry_on(request.clone());
        let _ = tokio::time::timeout(ANSWER_WAIT, answered).await;
        Ok(self.repo.request(&request.id).await?.unwrap_or(request))
    }

    /// Sends the request of a task, unless one with its ID is stored.
    pub(crate) async fn request_once(&self, request: StoredRequest) -> Result<(), AppError> {
        if self.repo.request(&request.id).await?.is_none() {
            self.repo.add_request(&request).await?;
            let _ = tokio::time::timeout(ANSWER_WAIT, self.carry_on(request)).await;
        }
        Ok(())
    }

    /// Sends a request and tracks it in the background. Returns after the first response.
    pub(crate) fn carry_on(&self, request: StoredRequest) -> oneshot::Receiver<()> {
        let (told, answered) = oneshot::channel();
        let app = self.clone();
        self.background.spawn("request", async move {
            let id = request.id.clone();
            if let Err(error) = app.carry(request, told).await {
                tracing::error!(request = %id, error = model::chain(&error), "a request cannot be followed");
            }
        });
        answered
    }

    async fn carry(&self, request: StoredRequest, told: oneshot::Sender<()>) -> Result<(), AppError> {
        let member = match (request.state, &request.member) {
            (RequestState::Accepted, member) => member.clone(),
            _ => match self.offer(&request).await? {
                Some(member) => Some(member),
                None => return Ok(()),
            },
        };
        let _ = told.send(());
        self.follow(&request, member).await
    }

    /// Offers the request to the members until one accepts or rejects it; returns that member.
    async fn offer(&self, request: &StoredRequest) -> Result<Option<NodeName>, AppError> {
        // After a long stop of luci, a node must not lose its power unexpectedly.
        if matches!(request.command, Command::Fence { .. }) && clock::now_ms() - request.at > OFFER_MS {
            let text = "luci was stopped before any node confirmed the request; the request will not be sent again";
            self.end(request, RequestState::Lost, &text.into()).await?;
            return Ok(None);
        }
        let body = Request {
            id: request.id.clone(),
            command: request.command.clone(),
            origin: format!("{} via luci", request.user),
        };
        loop {
            let mut why = Text::from("no node of this cluster is paired with luci");
            for ricci in self.members(request.cluster).await? {
                match ricci.call(calls::REQUEST.unread(), &body).await {
                    Ok(()) => {
                        let state = RequestState::Accepted;
                        self.repo.set_request(&request.id, state, Some(ricci.node()), None, None).await?;
                        self.touch(request.cluster);
                        return Ok(Some(ricci.node().clone()));
                    }
                    Err(error) if error.is_about_the_node() => why = error.text(),
                    Err(error) => {
                        self.end(request, RequestState::Refused, &refusal_text(&error)).await?;
                        return Ok(None);
                    }
                }
            }
            if clock::now_ms() - request.at > OFFER_MS {
                let text = sentence!("no cluster member accepted the request: {why}", why).into();
                self.end(request, RequestState::Lost, &text).await?;
                return Ok(None);
            }
            tokio::time::sleep(ROUND).await;
        }
    }

    async fn follow(&self, request: &StoredRequest, member: Option<NodeName>) -> Result<(), AppError> {
        loop {
            let mut members = self.members(request.cluster).await?;
            members.sort_by_key(|ricci| Some(ricci.node()) != member.as_ref());
            let mut unknown = 0;
            let count = members.len();
            for ricci in members {
                match ricci.call(calls::OUTCOME.of(request.id.as_str()).optional(), &()).await {
                    Ok(Some(outcome)) => {
                        let (state, text) = result(&request.command, &outcome);
                        return self.end(request, state, &text).await;
                    }
                    Ok(None) => break,
                    Err(error) => {
                        let not_found =
                            error.problem().is_some_and(|p| p.code == management::wire::api::ProblemCode::NotFound);
                        unknown += usize::from(not_found);
                    }
                }
            }
            if (count > 0 && unknown == count) || clock::now_ms() - request.at > FOLLOW_MS {
                let text = "the result is unknown; check the state of the service";
                return self.end(request, RequestState::Lost, &text.into()).await;
            }
            tokio::time::sleep(ROUND).await;
        }
    }

    async fn end(&self, request: &StoredRequest, state: RequestState, text: &Text) -> Result<(), AppError> {
        self.repo.set_request(&request.id, state, None, Some(text), Some(clock::now_ms())).await?;
        let result = match state {
            RequestState::Refused => sentence!("refused: {text}", text),
            RequestState::Failed => sentence!("failed: {text}", text),
            RequestState::Lost => sentence!("outcome unknown: {text}", text),
            RequestState::Sending | RequestState::Accepted | RequestState::Done => sentence!("done"),
        };
        self.audit_end(request, result.into()).await?;
        self.touch(request.cluster);
        Ok(())
    }

    /// The first entry only records that the request was sent. Entries are immutable, so the result gets its own.
    async fn audit_end(&self, request: &StoredRequest, result: Text) -> Result<(), AppError> {
        let cluster = self.repo.cluster(request.cluster).await?.map(|cluster| cluster.name);
        let entry = NewAudit {
            user: &request.user,
            address: "",
            cluster: cluster.as_deref(),
            action: request.command.verb(),
            object: &object(&request.command),
            detail: detail(&request.command),
            result,
        };
        Ok(self.repo.add_audit(entry).await?)
    }

    /// Clients for the paired nodes: first the source of the current status, last those that do not respond.
    pub(crate) async fn members(&self, cluster: ClusterId) -> Result<Vec<Ricci>, AppError> {
        let nodes = self.repo.nodes_of(cluster).await?;
        let snapshot = self.watchers.snapshot(cluster);
        let mut members: Vec<(u8, Ricci)> = nodes
            .iter()
            .filter_map(|node| {
                let ricci = self.clients.paired(node).ok()?;
                let rank = match &snapshot {
                    Some(snapshot) if matches!(&snapshot.link, StreamState::Live { from } if *from == node.name) => 0,
                    Some(snapshot)
                        if snapshot.nodes.get(&node.name).is_some_and(|seen| seen.silent_since.is_some()) =>
                    {
                        2
                    }
                    _ => 1,
                };
                Some((rank, ricci))
            })
            .collect();
        members.sort_by_key(|(rank, _)| *rank);
        Ok(members.into_iter().map(|(_, ricci)| ricci).collect())
    }
}

/// The subject of a request: a service, a node or all services.
pub fn object(command: &Command) -> String {
    match command {
        Command::Fence { node }
        | Command::AcknowledgeFence { node, .. }
        | Command::Standby { node }
        | Command::Unstandby { node } => node.to_string(),
        other => other.service().map_or_else(|| "all services".into(), ToString::to_string),
    }
}

fn detail(command: &Command) -> Text {
    match command {
        Command::Enable { on: Some(node), .. }
        | Command::RebuildCopy { node, .. }
        | Command::DiscardData { node, .. } => sentence!("on {node}", node).into(),
        Command::Enable { by_domain: true, .. } => "automatic (failover domain)".into(),
        Command::Relocate { to: Some(node), .. } | Command::Migrate { to: node, .. } => {
            sentence!("to {node}", node).into()
        }
        _ => Text::default(),
    }
}

fn refusal_text(error: &RicciError) -> Text {
    match error.problem().and_then(|problem| problem.refusal.as_ref()) {
        Some(Refusal { code, text }) if text.is_empty() || **text == *code.text() => code.text().into(),
        Some(Refusal { code, text }) => sentence!("{subject}: {detail}", subject = code.text(), detail = text).into(),
        None => error.text(),
    }
}

#[cfg(test)]
mod tests {
    use model::rhel6_text::ResultCode;

    use super::*;
    use crate::language::{Language, Translatable as _};

    #[test]
    fn failure_in_a_result_is_translated_and_keeps_its_english_text() {
        let command = Command::Relocate { service: "service:web".into(), to: Some("node2".into()) };
        for (detail, chinese) in [
            (
                "start on systemd \"www\" returned 1 (generic error) on node2: port 80 is in use by apache2",
                "端口 80 已被 apache2 占用",
            ),
            ("start on ip \"fd00::1\" timed out or could not be run on node2", "node2 上：fd00::1"),
            ("waits on the \"other\" service on node2", "waits on the"),
        ] {
            let outcome = Outcome { code: ResultCode::Success, owner: Some("node1".into()), text: detail.to_owned() };
            let (_, text) = result(&command, &outcome);
            assert_eq!(text.as_str(), format!("Failed to start on node2; running on node1: {detail}"));
            let translated = text.translated(Language::Simplified).unwrap();
            assert!(translated.contains(chinese) && !translated.contains("start on"), "{translated}");
        }
    }
}
