//! The receipts of notifications, with which several lucis avoid sending the same news to the same recipient. Each
//! ricci keeps them in memory. A lost receipt causes a second message, never a missing one.

use std::collections::BTreeMap;

use model::ids::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A luci that dies while it sends a message delays the other one this long.
pub const RESERVATION_MS: u64 = 30_000;
/// The receipts with the oldest news are dropped first.
const RECEIPTS_MAX: usize = 20_000;

/// One piece of news in a message. The texts of two lucis differ, but their topics match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Topic {
    /// What has begun or ended.
    pub subject: String,
    /// When the incident or problem began. Earlier news with this subject is about another one.
    pub since: Time,
    /// The time of the news.
    pub at: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum ReceiptAction {
    /// Keep other senders from these recipients.
    Reserve,
    /// The message has reached these recipients. Ends all reservations of the sender for the message.
    Record,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptRequest {
    pub action: ReceiptAction,
    /// Identifies a luci.
    pub sender: String,
    /// The number of the message in that luci.
    pub message: i64,
    /// Digests, because the URL of a webhook is secret.
    pub recipients: Vec<String>,
    pub topics: Vec<Topic>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptResponse {
    /// Another luci is sending to one of the recipients, so nothing was reserved.
    pub is_busy: bool,
    /// The recipients that have got all topics from other lucis.
    pub informed: Vec<String>,
}

#[derive(Debug, Clone)]
struct Reservation {
    sender: String,
    message: i64,
    ends: Time,
}

/// The receipts that one node has.
#[derive(Debug, Clone, Default)]
pub struct Receipts {
    /// By recipient.
    reservations: BTreeMap<String, Reservation>,
    /// The time of the latest news, by recipient, subject and sender.
    sent: BTreeMap<(String, String, String), Time>,
}

impl Receipts {
    pub fn handle(&mut self, request: &ReceiptRequest, now: Time) -> ReceiptResponse {
        self.reservations.retain(|_, reservation| {
            let is_own = reservation.sender == request.sender && reservation.message == request.message;
            // The clock may have been set back.
            !is_own && (1..=RESERVATION_MS).contains(&reservation.ends.since_ms(now))
        });
        match request.action {
            ReceiptAction::Reserve => self.reserve(request, now),
            ReceiptAction::Record => {
                self.record(request, now);
                ReceiptResponse::default()
            }
        }
    }

    fn reserve(&mut self, request: &ReceiptRequest, now: Time) -> ReceiptResponse {
        let ReceiptRequest { sender, message, recipients, topics, .. } = request;
        let is_taken = |recipient: &String| self.reservations.get(recipient).is_some_and(|it| it.sender != *sender);
        if recipients.iter().any(is_taken) {
            return ReceiptResponse { is_busy: true, informed: Vec::new() };
        }
        let reservation = Reservation { sender: sender.clone(), message: *message, ends: now.plus_ms(RESERVATION_MS) };
        self.reservations.extend(recipients.iter().map(|recipient| (recipient.clone(), reservation.clone())));
        let is_informed = |recipient: &&String| {
            !topics.is_empty() && topics.iter().all(|topic| self.was_sent_by_other(sender, recipient, topic))
        };
        ReceiptResponse { is_busy: false, informed: recipients.iter().filter(is_informed).cloned().collect() }
    }

    fn was_sent_by_other(&self, own: &str, recipient: &str, topic: &Topic) -> bool {
        let from_first = self.sent.range((recipient.to_owned(), topic.subject.clone(), String::new())..);
        let mut same = from_first.take_while(|((to, subject, _), _)| to == recipient && *subject == topic.subject);
        same.any(|((_, _, sender), at)| sender != own && *at >= topic.since)
    }

    fn record(&mut self, request: &ReceiptRequest, now: Time) {
        for recipient in &request.recipients {
            for topic in &request.topics {
                let key = (recipient.clone(), topic.subject.clone(), request.sender.clone());
                let latest = self.sent.entry(key).or_insert(Time(0));
                // News from a clock that is ahead must not stand for failures that have yet to happen.
                *latest = topic.at.min(now).max(*latest);
            }
        }
        if self.sent.len() > RECEIPTS_MAX {
            let mut all = Vec::from_iter(std::mem::take(&mut self.sent));
            all.sort_by_key(|(_, at)| std::cmp::Reverse(*at));
            self.sent = all.into_iter().take(RECEIPTS_MAX).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ReceiptAction::{Record, Reserve};
    use super::*;

    /// Each topic has begun at `since`, and is reported 20 ms later.
    fn request(action: ReceiptAction, sender: &str, to: &[&str], subjects: &[&str], since: u64) -> ReceiptRequest {
        let topic = |subject: &&str| Topic { subject: (*subject).into(), since: Time(since), at: Time(since + 20) };
        let recipients = to.iter().map(|name| (*name).into()).collect();
        ReceiptRequest {
            action,
            sender: sender.into(),
            message: 1,
            recipients,
            topics: subjects.iter().map(topic).collect(),
        }
    }

    #[test]
    fn receipt_stands_only_for_the_same_news_from_another_luci_to_the_same_recipient() {
        let mut known = Receipts::default();
        known.handle(&request(Record, "a", &["anna"], &["node1", "web"], 100), Time(130));
        for (sender, subjects, since, informed) in [
            ("b", &["node1", "web"][..], 103, &["anna"][..]),
            ("b", &["web"], 90, &["anna"]),
            ("b", &["node1", "db"], 100, &[]),
            ("b", &["web"], 121, &[]),
            ("b", &[], 100, &[]),
            ("a", &["web"], 100, &[]),
        ] {
            let response =
                known.clone().handle(&request(Reserve, sender, &["anna", "bob"], subjects, since), Time(140));
            assert_eq!(response.informed, informed, "{sender} {subjects:?} {since}");
        }
    }

    #[test]
    fn reservation_ends_with_the_attempt_or_after_its_time() {
        let mut known = Receipts::default();
        known.handle(&request(Reserve, "a", &["anna"], &["web"], 0), Time(50));
        let is_busy = |known: &Receipts, to, now| {
            known.clone().handle(&request(Reserve, "b", &[to], &["web"], 0), Time(now)).is_busy
        };
        assert!(is_busy(&known, "anna", 60));
        assert!(!is_busy(&known, "bob", 60));
        assert!(!is_busy(&known, "anna", 50 + RESERVATION_MS));
        known.handle(&request(Record, "a", &[], &["web"], 0), Time(55));
        assert_eq!(known.handle(&request(Reserve, "b", &["anna"], &["web"], 0), Time(60)), ReceiptResponse::default());
    }

    #[test]
    fn receipt_from_a_clock_that_is_ahead_hides_no_later_failure() {
        let mut known = Receipts::default();
        known.handle(&request(Record, "a", &["anna"], &["web"], 9_000), Time(100));
        assert!(known.handle(&request(Reserve, "b", &["anna"], &["web"], 200), Time(220)).informed.is_empty());
    }
}
