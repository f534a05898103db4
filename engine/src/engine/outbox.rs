//! Reports about a lasting condition of this node, such as the state of a copy. Their senders remember nothing: they
//! offer a report whenever they compare the node with the shared state. It is sent if the state lacks it, unless it is
//! on its way. The state may therefore forget any of them.

use std::collections::BTreeMap;

use model::conf::changes::renames::{self, Renames};
use model::ids::{ServiceName, Time};

use crate::message::{DatabaseMessage, Message, ReportOutcome};

/// The pause before a report that the members have ignored is repeated. It doubles each time.
const PAUSE_MS: u64 = 1_000;
const PAUSE_MAX_MS: u64 = 60_000;

/// The reports that are on their way, or were ignored. Empty at rest.
#[derive(Debug, Clone, Default)]
pub(super) struct Outbox(BTreeMap<Topic, SentReport>);

/// A report replaces the previous one with the same topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Ready,
    Service(ServiceName, Aspect),
    Database(String, Aspect),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Aspect {
    Addresses,
    Copy,
    Guest,
    Preparation,
    Parts,
    Resources,
    Leftovers,
    Lingering,
    Disk,
    Roster,
}

#[derive(Debug, Clone)]
struct SentReport {
    last: Message,
    in_flight: u32,
    pause_ms: u64,
    repeat_at: Option<Time>,
}

impl Outbox {
    /// Whether to send the report now. `is_known`: the state has it, which a report on its way may change.
    pub(super) fn offer(&mut self, now: Time, message: &Message, is_known: bool) -> bool {
        if is_known && self.0.is_empty() {
            return false;
        }
        let Some(topic) = topic(message) else { return true };
        let (in_flight, pause_ms) = match self.0.get_mut(&topic) {
            Some(sent) if sent.in_flight > 0 && is_same(&sent.last, message) => return false,
            Some(sent) if sent.in_flight > 0 => (sent.in_flight + 1, PAUSE_MS),
            _ if is_known => return false,
            Some(sent) if is_same(&sent.last, message) => {
                if *sent.repeat_at.get_or_insert(now.plus_ms(sent.pause_ms)) > now {
                    return false;
                }
                (1, (2 * sent.pause_ms).min(PAUSE_MAX_MS))
            }
            _ => (1, PAUSE_MS),
        };
        self.0.insert(topic, SentReport { last: message.clone(), in_flight, pause_ms, repeat_at: None });
        true
    }

    /// A message of this node was delivered.
    pub(super) fn note_delivery(&mut self, message: &Message) {
        if let Some(sent) = topic(message).and_then(|topic| self.0.get_mut(&topic)) {
            sent.in_flight = sent.in_flight.saturating_sub(1);
        }
    }

    /// The services to compare with the state now: a report was delivered, or its pause is over.
    pub(super) fn due(&self, now: Time) -> impl Iterator<Item = &ServiceName> {
        self.0.iter().filter_map(move |(topic, sent)| match topic {
            Topic::Service(service, _) if sent.is_due(now) => Some(service),
            _ => None,
        })
    }

    /// Forgets the reports that were due, and were not offered again.
    pub(super) fn sweep(&mut self, now: Time) {
        self.0.retain(|_, sent| !sent.is_due(now));
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.0.values().filter_map(|sent| sent.repeat_at).min()
    }

    pub(super) fn rename(&mut self, renames: &Renames) {
        for (mut topic, sent) in std::mem::take(&mut self.0) {
            if let Topic::Service(service, _) = &mut topic {
                renames::follow(renames, service);
            }
            self.0.insert(topic, sent);
        }
    }
}

impl SentReport {
    fn is_due(&self, now: Time) -> bool {
        self.in_flight == 0 && self.repeat_at.is_none_or(|at| at <= now)
    }
}

fn topic(message: &Message) -> Option<Topic> {
    Some(match message {
        Message::Ready { .. } => Topic::Ready,
        Message::Copy { service, .. } => Topic::Service(service.clone(), Aspect::Copy),
        Message::Addresses { service, .. } => Topic::Service(service.clone(), Aspect::Addresses),
        Message::Progress { service, .. } => Topic::Service(service.clone(), Aspect::Resources),
        Message::Cleared { service, .. } => Topic::Service(service.clone(), Aspect::Leftovers),
        Message::LingeringEnded { service } => Topic::Service(service.clone(), Aspect::Lingering),
        Message::GuestExpected { service, .. } => Topic::Service(service.clone(), Aspect::Guest),
        Message::Report(report) => match report.outcome {
            ReportOutcome::Started | ReportOutcome::StartFailed { .. } => {
                Topic::Service(report.service.clone(), Aspect::Preparation)
            }
            ReportOutcome::PartsStopped { .. } => Topic::Service(report.service.clone(), Aspect::Parts),
            _ => return None,
        },
        Message::Database { database, news, .. } => match **news {
            DatabaseMessage::Disk(_) => Topic::Database(database.clone(), Aspect::Disk),
            DatabaseMessage::Saved { .. } => Topic::Database(database.clone(), Aspect::Roster),
            DatabaseMessage::Copy(_) => Topic::Database(database.clone(), Aspect::Copy),
        },
        _ => return None,
    })
}

/// Whether two reports with one topic differ only in their time.
fn is_same(one: &Message, other: &Message) -> bool {
    match (one, other) {
        (Message::Ready { clean: one, .. }, Message::Ready { clean: other, .. }) => one == other,
        (Message::Copy { copy: one, .. }, Message::Copy { copy: other, .. }) => one == other,
        (Message::Database { news: one, .. }, Message::Database { news: other, .. }) => one == other,
        (Message::Report(one), Message::Report(other)) => (one.epoch, &one.outcome) == (other.epoch, &other.outcome),
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Incarnation;

    fn ready(clean: bool) -> Message {
        Message::Ready { at: Time(0), incarnation: Incarnation(1), clean }
    }

    #[test]
    fn known_report_is_sent_only_behind_a_different_one() {
        let mut outbox = Outbox::default();
        let sent = [true, false, false, true, true].map(|clean| outbox.offer(Time(0), &ready(clean), clean));
        assert_eq!(sent, [false, true, false, true, false]);
    }

    #[test]
    fn ignored_report_is_repeated_after_growing_pauses_and_a_forgotten_one_at_once() {
        let (mut outbox, mut now) = (Outbox::default(), Time(0));
        for pause_s in [1, 2, 4, 8, 16, 32, 60, 60] {
            assert!(outbox.offer(now, &ready(true), false));
            outbox.note_delivery(&ready(true));
            assert!(!outbox.offer(now, &ready(true), false));
            outbox.sweep(now);
            now = now.plus_ms(pause_s * 1000);
            assert_eq!(outbox.next_timeout(), Some(now));
        }
        for _ in 0..2 {
            assert!(outbox.offer(now, &ready(true), false));
            outbox.note_delivery(&ready(true));
            outbox.sweep(now);
        }
    }
}
