//! Carries the results of client checks to the driver and between members, in a corosync group of their own.
//!
//! News is passed on at once. Times of requests that change nothing follow periodically, because each update costs
//! every member a new status. A member sends all its results when another joins; they end when it leaves the group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::ids::NodeId;
use node::corosync::{Corosync, Event, Handle};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::Key;
use super::tracker::CheckReport;

const GROUP: &str = "rgmanager-checks";
/// Delay before joining again.
const RETRY: Duration = Duration::from_secs(1);
/// How long news waits for further news.
const GATHERING: Duration = Duration::from_millis(30);
/// The period of updates without news, and what each check of the cluster adds to it.
const REFRESH: Duration = Duration::from_secs(5);
const REFRESH_PER_CHECK: Duration = Duration::from_millis(25);
/// Short messages do not delay the engine's.
const REPORTS_PER_MESSAGE: usize = 100;

/// New reports; `None` for a check that no longer exists.
pub(crate) type Changes = Vec<(Key, Option<CheckReport>)>;

/// For the driver.
#[derive(Debug)]
pub(crate) enum Update {
    Own(Changes),
    Member(NodeId, Changes),
    Left(NodeId),
    /// The connection to corosync has ended.
    Alone,
}

type Connection = (Handle, mpsc::Receiver<Event>);

struct Exchange {
    updates: mpsc::Sender<Update>,
    own: BTreeMap<Key, CheckReport>,
    news: BTreeSet<Key>,
    /// Reports that have changed since they were sent.
    stale: BTreeSet<Key>,
    group: Option<Connection>,
}

/// Runs until the driver ends. `checks`: how many the cluster has. A cluster without checks has no group.
pub(super) async fn run(
    mut notes: mpsc::Receiver<(Key, Option<CheckReport>)>,
    updates: mpsc::Sender<Update>,
    mut checks: watch::Receiver<u32>,
) -> Option<()> {
    checks.wait_for(|count| *count > 0).await.map(drop).ok()?;
    let (own, news, stale) = Default::default();
    let mut exchange = Exchange { updates, own, news, stale, group: None };
    let mut joining: JoinSet<Option<Connection>> = JoinSet::new();
    joining.spawn(join(Duration::ZERO));
    let mut news_due = Instant::now();
    let mut refresh_due = Instant::now() + REFRESH;
    loop {
        tokio::select! {
            note = notes.recv() => {
                if exchange.news.is_empty() {
                    news_due = Instant::now() + GATHERING;
                }
                exchange.note(note?);
            }
            () = sleep_until(news_due), if !exchange.news.is_empty() => {
                let keys = std::mem::take(&mut exchange.news);
                exchange.pass_on(keys).await?;
            }
            () = sleep_until(refresh_due) => {
                refresh_due = Instant::now() + REFRESH + REFRESH_PER_CHECK * *checks.borrow();
                let keys = std::mem::take(&mut exchange.stale);
                exchange.pass_on(keys).await?;
            }
            event = next(&mut exchange.group) => exchange.take(event).await?,
            Some(joined) = joining.join_next() => exchange.group = joined.ok().flatten(),
        }
        if exchange.group.is_none() && joining.is_empty() {
            exchange.updates.send(Update::Alone).await.ok()?;
            joining.spawn(join(RETRY));
        }
    }
}

/// The driver reports the loss of corosync.
async fn join(delay: Duration) -> Option<Connection> {
    sleep(delay).await;
    tokio::task::spawn_blocking(|| Corosync::spawn(GROUP)).await.ok()?.ok()
}

async fn next(group: &mut Option<Connection>) -> Option<Event> {
    match group {
        Some((_, events)) => events.recv().await,
        None => std::future::pending().await,
    }
}

impl Exchange {
    fn note(&mut self, (key, report): (Key, Option<CheckReport>)) {
        match (self.own.get(&key), &report) {
            (Some(before), Some(report)) if before == report => return,
            (Some(before), Some(report)) if !report.is_news(before) => self.stale.insert(key.clone()),
            _ => self.news.insert(key.clone()),
        };
        match report {
            Some(report) => self.own.insert(key, report),
            None => self.own.remove(&key),
        };
    }

    async fn pass_on(&mut self, keys: BTreeSet<Key>) -> Option<()> {
        if keys.is_empty() {
            return Some(());
        }
        let changes: Changes = keys.into_iter().map(|key| (key.clone(), self.own.get(&key).cloned())).collect();
        self.multicast(&changes);
        self.updates.send(Update::Own(changes)).await.ok()
    }

    /// If corosync does not accept a message, joining again sends everything.
    fn multicast(&mut self, changes: &[(Key, Option<CheckReport>)]) {
        let is_sent = |(group, _): &Connection| {
            let mut messages = changes.chunks(REPORTS_PER_MESSAGE).map(serde_json::to_vec);
            messages.all(|message| message.is_ok_and(|message| group.multicast(message).is_ok()))
        };
        self.group = self.group.take().filter(is_sent);
    }

    async fn take(&mut self, event: Option<Event>) -> Option<()> {
        let local = self.group.as_ref().map(|(group, _)| group.local().node);
        match event {
            None => self.group = None,
            Some(Event::MembershipChanged { members, left, joined }) => {
                // The new daemon of a node can join before the old one has left.
                for (gone, _) in left {
                    if members.iter().all(|member| member.node != gone.node) {
                        self.updates.send(Update::Left(gone.node)).await.ok()?;
                    }
                }
                if !joined.is_empty() {
                    let all: Changes = self.own.iter().map(|(key, it)| (key.clone(), Some(it.clone()))).collect();
                    self.multicast(&all);
                }
            }
            Some(Event::Delivered { from, payload }) if Some(from.node) != local => {
                // Any process of root can send to the group.
                let changes = serde_json::from_slice(&payload).unwrap_or_default();
                self.updates.send(Update::Member(from.node, changes)).await.ok()?;
            }
            Some(_) => {}
        }
        Some(())
    }
}
