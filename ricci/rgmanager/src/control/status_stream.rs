//! Publishes changes of the status and events as a numbered stream that clients can resume.
//!
//! The driver writes it; `socket` reads it for any number of clients. Items are stored as text in a ring buffer of
//! limited size: a client that is too slow gets the whole status again. Each event is also logged.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::status::{ClusterStatus, Fact, FactSeverity, StreamItem, StreamPosition};
use tokio::sync::watch;

/// Items kept. A reader that reconnects within this many changes misses nothing.
const ITEMS_KEPT: usize = 1024;
/// Bytes kept, because one change of a large cluster can be long.
const BYTES_KEPT: usize = 4 * 1024 * 1024;
/// Number of recent events that a new reader gets with the full status.
const FACTS_KEPT: usize = 200;

/// The stream. Clones share the same stream.
#[derive(Debug, Clone)]
pub struct Feed {
    shared: Arc<FeedState>,
}

#[derive(Debug)]
struct FeedState {
    state: Mutex<State>,
    /// Sequence of the newest item.
    newest: watch::Sender<u64>,
}

#[derive(Debug)]
struct State {
    /// Identifies this run of the daemon.
    stream: String,
    status: Arc<ClusterStatus>,
    /// The cached status response, built on the first request after a change.
    answer: Option<Arc<[u8]>>,
    /// Events not yet sent with a change.
    fresh: Vec<Fact>,
    facts: VecDeque<Fact>,
    sequence: u64,
    /// `(sequence, item as JSON)`, without gaps, the newest last.
    items: VecDeque<(u64, Arc<str>)>,
    bytes: usize,
}

/// A borrowed version of `Reply::Status`.
#[derive(serde::Serialize)]
struct StatusReply<'a> {
    reply: &'static str,
    status: &'a ClusterStatus,
}

/// The next items for a reader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Items as JSON, in order.
    pub items: Vec<Arc<str>>,
    /// The reader's position after these items.
    pub sequence: u64,
}

impl Feed {
    /// `stream` must be unique to each run of the daemon.
    pub fn new(stream: String, status: ClusterStatus) -> Self {
        let state = State {
            stream,
            status: Arc::new(status),
            answer: None,
            fresh: Vec::new(),
            facts: VecDeque::new(),
            sequence: 0,
            items: VecDeque::new(),
            bytes: 0,
        };
        Self { shared: Arc::new(FeedState { state: Mutex::new(state), newest: watch::channel(0).0 }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Only a panic while holding the lock could poison it, and nothing in here panics.
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last published status.
    pub fn status(&self) -> Arc<ClusterStatus> {
        Arc::clone(&self.state().status)
    }

    /// The status response as one newline-terminated line. Built once per change, because every command and page
    /// requests it and it is long in a large cluster.
    pub fn status_answer(&self) -> Result<Arc<[u8]>, serde_json::Error> {
        let status = {
            let state = self.state();
            if let Some(answer) = &state.answer {
                return Ok(Arc::clone(answer));
            }
            Arc::clone(&state.status)
        };
        let mut line = serde_json::to_vec(&StatusReply { reply: "status", status: &status })?;
        line.push(b'\n');
        let answer: Arc<[u8]> = line.into();
        let mut state = self.state();
        if Arc::ptr_eq(&state.status, &status) {
            state.answer = Some(Arc::clone(&answer));
        }
        Ok(answer)
    }

    /// Logs an event and queues it for the next [`Feed::publish`].
    pub fn tell(&self, fact: Fact) {
        log(&fact);
        self.state().fresh.push(fact);
    }

    /// Publishes the changes since the previous status, with the queued events. Does nothing if there are no changes.
    pub fn publish(&self, status: ClusterStatus) {
        let mut state = self.state();
        let Some(item) = state.change_to(&status) else { return };
        // A status is plain data with string keys, which JSON can always represent.
        let Ok(text) = serde_json::to_string(&item) else {
            tracing::error!("cannot create JSON output");
            return;
        };
        state.status = Arc::new(status);
        state.answer = None;
        state.keep(text.into());
        let newest = state.sequence;
        drop(state);
        self.shared.newest.send_replace(newest);
    }

    /// Subscribes to notifications of new items.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.shared.newest.subscribe()
    }

    /// A reader's first batch: the items it missed, or the full status if they are no longer buffered.
    pub fn resume(&self, since: Option<&StreamPosition>) -> Batch {
        let state = self.state();
        match since {
            Some(position) if position.stream == state.stream && position.sequence <= state.sequence => {
                state.after(position.sequence)
            }
            _ => state.whole(),
        }
    }

    /// A reader's next batch.
    pub fn after(&self, sequence: u64) -> Batch {
        self.state().after(sequence)
    }

    /// The keep-alive message for an idle stream.
    pub fn alive(&self, sequence: u64) -> StreamItem {
        StreamItem::Alive { position: self.state().position(sequence) }
    }
}

impl State {
    fn position(&self, sequence: u64) -> StreamPosition {
        StreamPosition { stream: self.stream.clone(), sequence }
    }

    fn change_to(&mut self, status: &ClusterStatus) -> Option<StreamItem> {
        let old = Arc::clone(&self.status);
        let (nodes, nodes_removed) = difference(&old.nodes, &status.nodes, |node| node.id);
        let (services, services_removed) = difference(&old.services, &status.services, |service| service.name.clone());
        let head = head_of(status);
        // A new timestamp alone does not count as a change.
        let mut same_time = head_of(&old);
        same_time.at = head.at;
        let quiet = nodes.is_empty()
            && nodes_removed.is_empty()
            && services.is_empty()
            && services_removed.is_empty()
            && self.fresh.is_empty()
            && same_time == head;
        if quiet {
            return None;
        }
        let facts = std::mem::take(&mut self.fresh);
        self.facts.extend(facts.iter().cloned());
        while self.facts.len() > FACTS_KEPT {
            self.facts.pop_front();
        }
        let position = self.position(self.sequence + 1);
        Some(StreamItem::Change {
            position,
            head: Box::new(head),
            nodes,
            nodes_removed,
            services,
            services_removed,
            facts,
        })
    }

    fn keep(&mut self, text: Arc<str>) {
        self.sequence += 1;
        self.bytes += text.len();
        self.items.push_back((self.sequence, text));
        while self.items.len() > ITEMS_KEPT || self.bytes > BYTES_KEPT {
            let Some((_, old)) = self.items.pop_front() else { break };
            self.bytes -= old.len();
        }
    }

    fn after(&self, sequence: u64) -> Batch {
        let oldest = self.items.front().map_or(self.sequence + 1, |(sequence, _)| *sequence);
        if sequence + 1 < oldest {
            return self.whole();
        }
        let items = self.items.iter().filter(|(number, _)| *number > sequence).map(|(_, text)| Arc::clone(text));
        Batch { items: items.collect(), sequence: self.sequence }
    }

    fn whole(&self) -> Batch {
        let item = StreamItem::Whole {
            position: self.position(self.sequence),
            status: Box::new((*self.status).clone()),
            facts: self.facts.iter().cloned().collect(),
        };
        let items = serde_json::to_string(&item).map(|text| vec![Arc::from(text)]).unwrap_or_default();
        Batch { items, sequence: self.sequence }
    }
}

fn head_of(status: &ClusterStatus) -> ClusterStatus {
    ClusterStatus {
        nodes: Vec::new(),
        services: Vec::new(),
        cluster: status.cluster.clone(),
        conf: status.conf.clone(),
        waits_for_fencing_of: status.waits_for_fencing_of.clone(),
        evidence: status.evidence.clone(),
        voter: status.voter.clone(),
        ..*status
    }
}

/// The entries added or changed in `new`, and those removed from `old`. Both are sorted by key.
fn difference<T: Clone + PartialEq, K: Ord>(old: &[T], new: &[T], key: impl Fn(&T) -> K) -> (Vec<T>, Vec<K>) {
    let before: std::collections::BTreeMap<K, &T> = old.iter().map(|entry| (key(entry), entry)).collect();
    let now: std::collections::BTreeSet<K> = new.iter().map(&key).collect();
    let changed = new.iter().filter(|entry| before.get(&key(entry)) != Some(entry)).cloned().collect();
    let removed = before.into_keys().filter(|key| !now.contains(key)).collect();
    (changed, removed)
}

fn log(fact: &Fact) {
    let text = fact.text.to_string();
    let line = match fact.reason.as_ref().map(|reason| reason.text()) {
        Some(reason) if !text.ends_with(&format!(": {reason}")) => format!("{text} ({reason})"),
        _ => text,
    };
    match fact.severity {
        FactSeverity::Info => tracing::info!("{line}"),
        FactSeverity::Warning => tracing::warn!("{line}"),
        FactSeverity::Error => tracing::error!("{line}"),
    }
}

#[cfg(test)]
mod tests {
    use model::ids::{NodeId, ServiceName, Time};
    use model::rhel6_text::ServiceState;
    use model::status::{FactKind, Phase, Quorum, Reason, ServiceStatus, Subject};

    use super::*;

    fn status(services: &[(&str, ServiceState)]) -> ClusterStatus {
        ClusterStatus {
            cluster: "c".into(),
            protocol: Some(11),
            at: Time(1),
            local: NodeId(1),
            phase: Phase::Member,
            conf: None,
            quorum: Quorum::default(),
            coordinator: None,
            locked: false,
            nodes: Vec::new(),
            services: services
                .iter()
                .map(|(name, state)| ServiceStatus {
                    name: ServiceName::parse(name),
                    state: *state,
                    frozen: false,
                    partial: false,
                    owner: None,
                    last_owner: None,
                    unstopped_on: None,
                    lingers_on: None,
                    address_fault: None,
                    restarts: 0,
                    last_transition: None,
                    reason: Reason::New,
                    waits_for: None,
                    request: None,
                    failure: None,
                    ready: Vec::new(),
                    next_attempt: None,
                    keeps_failing: false,
                    database: None,
                    folders: Vec::new(),
                    applications: Vec::new(),
                    evidence: None,
                    checks: Vec::new(),
                    copies: false,
                    resources: Vec::new(),
                })
                .collect(),
            voter: None,
            waits_for_fencing_of: Vec::new(),
            evidence: None,
        }
    }

    fn fact(text: &str) -> Fact {
        let (subject, severity, kind) = (Subject::Cluster, FactSeverity::Info, FactKind::ClusterFormed);
        Fact { at: Time(1), subject, severity, kind, text: text.into(), reason: None, detail: None }
    }

    fn read(batch: &Batch) -> Vec<StreamItem> {
        batch.items.iter().map(|text| serde_json::from_str(text).unwrap()).collect()
    }

    use ServiceState::{Disabled, Started, Stopped};

    #[test]
    fn a_reader_that_applies_every_item_has_the_same_status() {
        let feed = Feed::new("s".into(), status(&[]));
        let first = feed.resume(None);
        let mut copy = status(&[("wrong", Stopped)]);
        for services in [
            &[("a", Stopped), ("b", Stopped)][..],
            &[("a", Started), ("b", Stopped)],
            &[("b", Stopped), ("c", Disabled)],
            &[],
        ] {
            feed.publish(status(services));
        }
        for item in read(&first).iter().chain(&read(&feed.after(first.sequence))) {
            copy.apply(item);
        }
        assert_eq!(&copy, &*feed.status());
    }

    #[test]
    fn a_change_carries_only_what_changed_and_the_facts_since() {
        let feed = Feed::new("s".into(), status(&[("a", Stopped), ("b", Stopped)]));
        feed.tell(fact("it happened"));
        feed.publish(status(&[("a", Started), ("b", Stopped)]));
        let items = read(&feed.after(0));
        let [StreamItem::Change { services, services_removed, facts, .. }] = &items[..] else { panic!("{items:?}") };
        assert_eq!(services.iter().map(|service| service.name.bare()).collect::<Vec<_>>(), ["a"]);
        assert!(services_removed.is_empty());
        assert_eq!(facts.len(), 1);
    }

    #[test]
    fn the_answer_is_the_status_of_the_moment_and_made_once() {
        let feed = Feed::new("s".into(), status(&[("a", Stopped)]));
        let read = |answer: &[u8]| match serde_json::from_slice(answer).unwrap() {
            model::control_socket::Reply::Status { status } => *status,
            other => panic!("{other:?}"),
        };
        let first = feed.status_answer().unwrap();
        assert_eq!((read(&first), first.last()), (status(&[("a", Stopped)]), Some(&b'\n')));
        assert!(Arc::ptr_eq(&first, &feed.status_answer().unwrap()));
        feed.publish(status(&[("a", Started)]));
        assert_eq!(read(&feed.status_answer().unwrap()), status(&[("a", Started)]));
    }

    #[test]
    fn nothing_is_sent_when_only_the_time_differs() {
        let feed = Feed::new("s".into(), status(&[]));
        feed.publish(ClusterStatus { at: Time(2), ..status(&[]) });
        assert_eq!(feed.after(0), Batch { items: Vec::new(), sequence: 0 });
    }

    #[test]
    fn a_reader_of_this_stream_resumes_and_any_other_gets_everything() {
        let feed = Feed::new("s".into(), status(&[]));
        for _ in 0..3 {
            feed.tell(fact("x"));
            feed.publish(status(&[]));
        }
        let at = |stream: &str, sequence| StreamPosition { stream: stream.into(), sequence };
        assert_eq!(feed.resume(Some(&at("s", 2))).items.len(), 1);
        assert!(feed.resume(Some(&at("s", 3))).items.is_empty());
        for position in [None, Some(at("t", 2)), Some(at("s", 4))] {
            let items = read(&feed.resume(position.as_ref()));
            let [StreamItem::Whole { facts, .. }] = &items[..] else { panic!("{items:?}") };
            assert_eq!(facts.len(), 3);
        }
    }

    #[test]
    fn a_reader_that_fell_behind_the_ring_gets_everything_and_the_ring_stays_bounded() {
        let feed = Feed::new("s".into(), status(&[]));
        for _ in 0..ITEMS_KEPT + 5 {
            feed.tell(fact("x"));
            feed.publish(status(&[]));
        }
        assert_eq!(feed.state().items.len(), ITEMS_KEPT);
        assert!(matches!(read(&feed.after(3))[..], [StreamItem::Whole { .. }]));
        assert_eq!(feed.after(5).items.len(), ITEMS_KEPT);
    }
}
