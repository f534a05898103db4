//! Follows a cluster through one member's status stream. Switches to another member when the stream breaks or the
//! member is outside the quorate partition.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use management::wire::api::ProblemCode;
use model::ids::{ConfDigest, NodeName};
use model::status::{ClusterStatus, Fact, Phase, StreamItem, StreamPosition};
use tokio::time::Instant;

use super::{StreamState, Watcher};
use crate::clock;
use crate::incidents::StreamGap;
use crate::repo::clusters::StoredStatus;
use crate::repo::history::events::ReceivedEvents;
use crate::repo::nodes::{NewNode, Node};
use crate::ricci_client::{Ricci, RicciError, StatusStream};

/// Delay before the next member is tried in parallel.
const STAGGER: Duration = Duration::from_millis(400);
/// How long to wait for a quorate member after an inquorate one has responded.
const BETTER_WAIT: Duration = Duration::from_millis(1500);
/// How long to follow an inquorate member before trying the others again.
const POOR_VIEW: Duration = Duration::from_secs(10);
/// Timeout for the first item of a stream; a resumed stream can be idle for five seconds.
const FIRST_ITEM: Duration = Duration::from_secs(7);
/// Retry delay after no member responded.
const RETRY: Duration = Duration::from_secs(2);
/// The status is written to the disk at most this often.
const STORE_EVERY: Duration = Duration::from_secs(1);

/// A stream with its first item.
struct OpenStream {
    ricci: Ricci,
    stream: StatusStream,
    first: StreamItem,
}

pub(super) async fn run(watcher: Arc<Watcher>) {
    // The first stream after startup requests the full status; a resumed stream sends only changes.
    let mut follower = StreamFollower {
        watcher,
        position: None,
        last: None,
        learned: HashSet::new(),
        nodes_learned_from: None,
        told: ReceivedEvents::default(),
        unstored: false,
        interrupted: None,
    };
    loop {
        follower.begin_gap();
        match follower.open().await {
            Ok(opened) => {
                let why = follower.read(opened).await;
                follower.store().await;
                tracing::info!(cluster = %follower.watcher.cluster, why, "the status stream ended; looking for another");
            }
            Err(link) => {
                if matches!(link, StreamState::NotRunning { .. }) {
                    follower.store_blackout_of_stopped().await;
                }
                follower.lost(link);
                tokio::select! {
                    () = tokio::time::sleep(RETRY) => {}
                    () = follower.watcher.nudge.notified() => {}
                }
            }
        }
    }
}

struct StreamFollower {
    watcher: Arc<Watcher>,
    position: Option<StreamPosition>,
    /// The member followed last; tried first.
    last: Option<NodeName>,
    /// Configurations that are already stored.
    learned: HashSet<ConfDigest>,
    /// The configuration whose nodes are all stored.
    nodes_learned_from: Option<ConfDigest>,
    /// Events of the current stream.
    told: ReceivedEvents,
    unstored: bool,
    /// Until the member that is followed can run services.
    interrupted: Option<StreamGap>,
}

impl StreamFollower {
    fn begin_gap(&mut self) {
        if self.interrupted.is_none() {
            let snapshot = self.watcher.snapshot.borrow();
            let before = snapshot.status.as_deref().filter(|status| is_serving(status)).zip(snapshot.status_at);
            let was_watched = self.last.is_some();
            self.interrupted = before.map(|(status, at)| StreamGap::new(status.clone(), clock::time(at), was_watched));
        }
    }

    /// Opens the best available stream, or returns why there is none.
    async fn open(&mut self) -> Result<OpenStream, StreamState> {
        let now = clock::now_ms();
        let mut nodes = self.watcher.repo.nodes_of(self.watcher.cluster).await.map_err(|error| {
            tracing::error!(error = model::chain(&error), "the nodes cannot be read");
            StreamState::Lost { since: now, why: "luci cannot read its database".into() }
        })?;
        nodes.retain(|node| node.paired_at.is_some());
        if nodes.is_empty() {
            return Err(StreamState::Lost { since: now, why: "no node of this cluster is paired with luci".into() });
        }
        nodes.sort_by_key(|node| Some(&node.name) != self.last.as_ref());
        let known = self.watcher.snapshot.borrow().status.is_some();
        let since = self.position.clone().filter(|_| known);
        let follower: &Self = self;
        let mut attempts: FuturesUnordered<_> = nodes
            .iter()
            .zip(0u32..)
            .map(|(node, place)| {
                let since = since.clone();
                async move {
                    tokio::time::sleep(STAGGER * place).await;
                    follower.try_open(node, since.as_ref()).await
                }
            })
            .collect();
        let mut fallback: Option<OpenStream> = None;
        let mut silent = Vec::new();
        let mut not_running = 0;
        let mut deadline = Instant::now() + Duration::from_secs(3600);
        loop {
            let next = tokio::select! {
                next = attempts.next() => next,
                () = tokio::time::sleep_until(deadline), if fallback.is_some() => None,
            };
            match next {
                Some(Ok(opened)) if self.is_good(&opened.first) && !self.lacks_events(&opened.first) => {
                    return Ok(opened);
                }
                Some(Ok(opened)) => {
                    // A node that has just booted sees only itself.
                    let rank = |it: &OpenStream| (self.is_good(&it.first), self.last.as_ref() == Some(it.ricci.node()));
                    if fallback.as_ref().is_none_or(|other| rank(&opened) > rank(other)) {
                        fallback = Some(opened);
                    }
                    deadline = Instant::now() + BETTER_WAIT;
                }
                Some(Err(error))
                    if error.problem().is_some_and(|problem| problem.code == ProblemCode::ClusterNotRunning) =>
                {
                    not_running += 1;
                }
                Some(Err(error)) => silent.push(error.to_string()),
                None => break,
            }
        }
        silent.sort();
        match fallback {
            Some(opened) => Ok(opened),
            None if silent.is_empty() && not_running > 0 => Err(StreamState::NotRunning { since: now }),
            None => Err(StreamState::Lost { since: now, why: silent.join("; ") }),
        }
    }

    async fn try_open(&self, node: &Node, since: Option<&StreamPosition>) -> Result<OpenStream, RicciError> {
        let ricci = self.watcher.clients.paired(node)?;
        let mut stream = ricci.status_stream(since).await?;
        let first = tokio::time::timeout(FIRST_ITEM, stream.next())
            .await
            .map_err(|_| RicciError::silent(&node.name, "no status data received"))??;
        Ok(OpenStream { ricci, stream, first })
    }

    /// A luci on a node fails with that node, and learns what happened from the others.
    fn lacks_events(&self, item: &StreamItem) -> bool {
        let StreamItem::Whole { status, .. } = item else { return false };
        self.interrupted.as_ref().is_some_and(|gap| gap.has_rebooted(status))
    }

    /// Whether this member is in the quorate partition.
    fn is_good(&self, item: &StreamItem) -> bool {
        match item {
            StreamItem::Whole { status, .. } => is_good_view(status),
            StreamItem::Change { head, .. } => is_good_view(head),
            StreamItem::Alive { .. } => self.watcher.snapshot.borrow().status.as_deref().is_some_and(is_good_view),
        }
    }

    /// Reads until the stream ends or another member may have a better view; returns the reason.
    async fn read(&mut self, opened: OpenStream) -> String {
        let OpenStream { ricci, mut stream, first } = opened;
        let node = ricci.node().clone();
        tracing::info!(cluster = %self.watcher.cluster, member = %node, "following");
        self.last = Some(node.clone());
        let mut item = first;
        let mut next_store = Instant::now() + STORE_EVERY;
        let mut poor_until = Instant::now() + POOR_VIEW;
        loop {
            self.take(&ricci, &node, item).await;
            if self.unstored && Instant::now() >= next_store {
                self.store().await;
                next_store = Instant::now() + STORE_EVERY;
            }
            let good = self.watcher.snapshot.borrow().status.as_deref().is_some_and(is_good_view);
            if good {
                poor_until = Instant::now() + POOR_VIEW;
            } else if Instant::now() >= poor_until {
                self.store_missed(&[], true).await;
                return "searching for a node with quorum".into();
            }
            item = loop {
                tokio::select! {
                    next = stream.next() => match next {
                        Ok(item) => break item,
                        Err(error) => return error.to_string(),
                    },
                    () = tokio::time::sleep_until(next_store), if self.unstored => {
                        self.store().await;
                        next_store = Instant::now() + STORE_EVERY;
                    }
                }
            };
        }
    }

    async fn take(&mut self, ricci: &Ricci, from: &NodeName, item: StreamItem) {
        let now = clock::now_ms();
        let (position, facts) = match &item {
            StreamItem::Whole { position, facts, .. } | StreamItem::Change { position, facts, .. } => {
                (position.clone(), facts.clone())
            }
            StreamItem::Alive { position } => (position.clone(), Vec::new()),
        };
        self.position = Some(position);
        let quiet = matches!(item, StreamItem::Alive { .. }) && self.is_live_from(from);
        if quiet {
            self.watcher.snapshot.send_if_modified(|snapshot| {
                snapshot.status_at = Some(now);
                false
            });
            return;
        }
        if matches!(item, StreamItem::Whole { .. }) {
            self.told.begin_anew();
        }
        if !facts.is_empty()
            && let Err(error) = self.watcher.repo.store_facts(self.watcher.cluster, &facts, &mut self.told).await
        {
            tracing::error!(error = model::chain(&error), "events cannot be stored");
        }
        self.watcher.update(|snapshot| {
            let status = match (snapshot.status.take(), &item) {
                (_, StreamItem::Whole { status, .. }) => Some(Arc::new((**status).clone())),
                (Some(mut status), item) => {
                    Arc::make_mut(&mut status).apply(item);
                    Some(status)
                }
                (None, _) => None,
            };
            snapshot.status = status;
            snapshot.status_at = Some(now);
            snapshot.link = StreamState::Live { from: from.clone() };
        });
        self.unstored = true;
        self.store_missed(&facts, false).await;
        self.learn_nodes().await;
        self.learn_conf(ricci).await;
    }

    /// `facts`: those that the member has just reported. `has_waited`: it has had time to find other members.
    async fn store_missed(&mut self, facts: &[Fact], has_waited: bool) {
        let status = self.watcher.snapshot.borrow().status.clone();
        let Some((gap, status)) = self.interrupted.as_mut().zip(status) else { return };
        gap.read(facts);
        let mut missed = Vec::from_iter(gap.blackout_in(&status, has_waited));
        missed.extend(self.interrupted.take_if(|_| is_serving(&status)).into_iter().flat_map(|gap| gap.end(&status)));
        self.store_own(&missed).await;
    }

    async fn store_blackout_of_stopped(&mut self) {
        let nodes = Arc::clone(&self.watcher.snapshot.borrow().nodes);
        let boots = nodes.iter().filter_map(|(name, seen)| Some((name, &seen.report.as_ref()?.boot_id))).collect();
        let now = clock::time(clock::now_ms());
        let blackout = self.interrupted.as_mut().and_then(|gap| gap.blackout_of_stopped(&boots, now));
        self.store_own(blackout.as_slice()).await;
    }

    /// Stores events that luci has derived.
    async fn store_own(&self, missed: &[Fact]) {
        if missed.is_empty() {
            return;
        }
        // The member may have reported some of them.
        match self.watcher.repo.store_facts(self.watcher.cluster, missed, &mut ReceivedEvents::default()).await {
            Ok(_) => self.watcher.update(|_| {}),
            Err(error) => tracing::error!(error = model::chain(&error), "events cannot be stored"),
        }
    }

    fn is_live_from(&self, from: &NodeName) -> bool {
        matches!(&self.watcher.snapshot.borrow().link, StreamState::Live { from: now } if now == from)
    }

    /// Stores the nodes that were added outside luci, so that they can be paired, fenced and deleted.
    async fn learn_nodes(&mut self) {
        let status = self.watcher.snapshot.borrow().status.clone();
        let Some(status) = status.filter(|status| is_good_view(status)) else { return };
        let digest = status.conf.as_ref().map(|conf| conf.digest.clone());
        if digest == self.nodes_learned_from {
            return;
        }
        let repo = &self.watcher.repo;
        for node in status.machines().filter(|node| node.configured) {
            let stored = async {
                repo.add_node(Some(self.watcher.cluster), &NewNode::named(&node.name)).await?;
                repo.set_voter(self.watcher.cluster, &node.name, status.voter.as_deref() == Some(node)).await
            };
            if let Err(error) = stored.await {
                tracing::error!(error = model::chain(&error), "a node cannot be stored");
                return;
            }
        }
        self.nodes_learned_from = digest;
    }

    /// Stores the active configuration if it was created outside luci.
    async fn learn_conf(&mut self, ricci: &Ricci) {
        let conf = self.watcher.snapshot.borrow().status.as_ref().and_then(|status| status.conf.clone());
        let Some(in_force) = conf.filter(|conf| !self.learned.contains(&conf.digest)) else { return };
        let repo = &self.watcher.repo;
        let known = match repo.conf_by_digest(self.watcher.cluster, &in_force.digest).await {
            Ok(Some(_)) => repo.accept_conf(self.watcher.cluster, &in_force.digest).await.map(|()| true),
            Ok(None) => Ok(false),
            Err(error) => Err(error),
        };
        let stored = match known {
            Ok(true) => Ok(true),
            Ok(false) => match ricci.call(calls::CONF, &()).await {
                Ok(document) => {
                    let matches = document.digest == in_force.digest;
                    repo.store_found_conf(self.watcher.cluster, document, ricci.node()).await.map(|_| matches)
                }
                Err(error) => {
                    tracing::warn!(error = model::chain(&error), "cannot read the current configuration");
                    Ok(false)
                }
            },
            Err(error) => Err(error),
        };
        match stored {
            Ok(true) => {
                self.learned.insert(in_force.digest);
                self.watcher.update(|_| {});
            }
            // Retried with the next item.
            Ok(false) => {}
            Err(error) => tracing::error!(error = model::chain(&error), "a configuration cannot be stored"),
        }
    }

    async fn store(&mut self) {
        let stored = {
            let snapshot = self.watcher.snapshot.borrow();
            match (&snapshot.status, snapshot.status_at, &self.last) {
                (Some(status), Some(at), Some(from)) => {
                    Some(StoredStatus { status: (**status).clone(), at, from: from.clone() })
                }
                _ => None,
            }
        };
        if let Some(stored) = stored
            && let Err(error) = self.watcher.repo.store_status(self.watcher.cluster, &stored).await
        {
            tracing::error!(error = model::chain(&error), "the status cannot be stored");
        }
        self.unstored = false;
    }

    /// Marks the status as stale, keeping the time of the first loss.
    fn lost(&self, link: StreamState) {
        let before = self.watcher.snapshot.borrow().clone();
        let link = match (link, before.link) {
            (StreamState::NotRunning { .. }, StreamState::NotRunning { since }) => StreamState::NotRunning { since },
            (StreamState::Lost { why, .. }, StreamState::Lost { since, .. }) => StreamState::Lost { since, why },
            (StreamState::Lost { why, since }, _) => {
                StreamState::Lost { since: before.status_at.unwrap_or(since), why }
            }
            (other, _) => other,
        };
        let same = self.watcher.snapshot.borrow().link == link;
        if !same {
            self.watcher.update(|snapshot| snapshot.link = link);
        }
    }
}

fn is_good_view(status: &ClusterStatus) -> bool {
    status.quorum.quorate && status.phase == Phase::Member
}

fn is_serving(status: &ClusterStatus) -> bool {
    is_good_view(status) || status.has_started_alone()
}
