//! Takes turns with other lucis that watch the same cluster, through the receipts on its nodes (`calls::receipts`). A
//! node that does not respond is left out, so the message is then sent in any case.

use std::collections::BTreeSet;
use std::time::Duration;

use calls::receipts::{RESERVATION_MS, ReceiptAction, ReceiptRequest, Topic};
use futures_util::future::join_all;
use lettre::message::Mailbox;
use tokio::time::{Instant, sleep, timeout};

use crate::app::{App, AppError};
use crate::repo::history::notifications::{Notice, Target};
use crate::ricci_client::Ricci;
use crate::{machine, tls, tokens};

/// ricci does not report the end of a reservation.
const POLL: Duration = Duration::from_millis(500);
/// For asking all nodes once.
const ROUND_MAX: Duration = Duration::from_secs(10);

/// The turn of this luci to send one message.
pub(super) struct Turn {
    /// In the same order in every luci, so that the first node that two of them reach decides.
    nodes: Vec<Ricci>,
    request: ReceiptRequest,
    /// The digests of the recipients that have the news from another luci.
    informed: BTreeSet<String>,
}

/// The recipients of a channel as `Notice::delivered` names them, with their digests. A webhook is one recipient.
fn recipients(target: &Target) -> Vec<(&str, String)> {
    let of_mailbox = |to: &str| to.parse::<Mailbox>().map_or_else(|_| to.to_owned(), |it| it.email.to_string());
    match target {
        Target::Mail(mail) => {
            mail.to.iter().map(|to| (to.as_str(), tokens::hash(&of_mailbox(to).to_lowercase()))).collect()
        }
        // Some services have one URL, and select the recipient by the token.
        Target::Webhook(webhook) => vec![("", tokens::hash(&format!("{} {}", webhook.url, webhook.token)))],
    }
}

async fn responding_nodes(app: &App, cluster: &str) -> Result<Vec<Ricci>, AppError> {
    let clusters = app.repo.clusters().await?;
    let Some(cluster) = clusters.iter().find(|one| one.name == cluster) else { return Ok(Vec::new()) };
    let mut nodes = app.repo.nodes_of(cluster.id).await?;
    nodes.retain(|node| node.silent_since.is_none());
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(nodes.iter().filter_map(|node| app.clients.paired(node).ok()).collect())
}

impl Turn {
    /// Waits while another luci sends to one of the recipients.
    pub(super) async fn take(app: &App, target: &Target, notice: &Notice) -> Result<Self, AppError> {
        let topics: Vec<Topic> = serde_json::from_str(&notice.topics).unwrap_or_default();
        let nodes = if topics.is_empty() { Vec::new() } else { responding_nodes(app, &notice.cluster).await? };
        // A luci from the backup of another one has the same certificate.
        let sender = format!("{} on {}", tls::fingerprint(&app.clients.identity().certificate), machine::name());
        let request = ReceiptRequest {
            action: ReceiptAction::Reserve,
            sender,
            message: notice.id.0,
            recipients: recipients(target).into_iter().map(|(_, digest)| digest).collect(),
            topics,
        };
        let mut turn = Self { nodes, request, informed: BTreeSet::new() };
        let deadline = Instant::now() + Duration::from_millis(RESERVATION_MS);
        while timeout(ROUND_MAX, turn.reserve()).await == Ok(false) && Instant::now() < deadline {
            sleep(POLL).await;
        }
        Ok(turn)
    }

    /// False if another luci is ahead.
    async fn reserve(&mut self) -> bool {
        for node in &self.nodes {
            let Ok(response) = node.call(calls::RECEIPTS, &self.request).await else { continue };
            if response.is_busy {
                return false;
            }
            self.informed.extend(response.informed);
        }
        true
    }

    /// Whether no recipient needs the message.
    pub(super) fn is_needless(&self) -> bool {
        !self.informed.is_empty() && self.request.recipients.iter().all(|digest| self.informed.contains(digest))
    }

    pub(super) fn informed_mailboxes(&self, target: &Target) -> Vec<String> {
        let informed = recipients(target).into_iter().filter(|(_, digest)| self.informed.contains(digest));
        informed.map(|(name, _)| name.to_owned()).collect()
    }

    /// Leaves receipts for the recipients that this luci has reached.
    pub(super) async fn end(self, target: &Target, is_reached: impl Fn(&str) -> bool) {
        let reached =
            recipients(target).into_iter().filter(|(name, it)| is_reached(name) && !self.informed.contains(it));
        let recipients = reached.map(|(_, digest)| digest).collect();
        let request = ReceiptRequest { action: ReceiptAction::Record, recipients, ..self.request };
        join_all(self.nodes.iter().map(|node| node.call(calls::RECEIPTS, &request))).await;
    }
}
