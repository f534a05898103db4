//! Carries the results of client checks to the driver and between members, in a corosync group of their own.
//!
//! News is passed on at once. Times of requests that change nothing follow periodically, because each update costs
//! every member a new status. A member sends all its results when another joins; they end when it leaves the group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::ids::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::Key;
use super::tracker::CheckReport;
use crate::membership::side_group::{self, GroupEvent, GroupSender};

const GROUP: &str = "rgmanager-checks";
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

struct Exchange {
    updates: mpsc::Sender<Update>,
    own: BTreeMap<Key, CheckReport>,
    news: BTreeSet<Key>,
    /// Reports that have changed since they were sent.
    stale: BTreeSet<Key>,
    group: GroupSender<Changes>,
}

/// Runs until the driver ends. `checks`: how many the cluster has. A cluster without checks has no group.
pub(super) async fn run(
    mut notes: mpsc::Receiver<(Key, Option<CheckReport>)>,
    updates: mpsc::Sender<Update>,
    mut checks: watch::Receiver<u32>,
) -> Option<()> {
    checks.wait_for(|count| *count > 0).await.map(drop).ok()?;
    let mut exchange = Exchange {
        updates,
        own: BTreeMap::new(),
        news: BTreeSet::new(),
        stale: BTreeSet::new(),
        group: GroupSender::default(),
    };
    let (sender, mut events) = mpsc::channel(1);
    // The task ends with this function.
    let mut membership = JoinSet::new();
    membership.spawn(side_group::stay_in(GROUP, sender, std::convert::identity));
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
            event = events.recv() => exchange.take(event?).await?,
        }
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

    fn multicast(&mut self, changes: &[(Key, Option<CheckReport>)]) {
        for some in changes.chunks(REPORTS_PER_MESSAGE) {
            self.group.send(&some.to_vec());
        }
    }

    async fn take(&mut self, event: GroupEvent<Changes>) -> Option<()> {
        match event {
            GroupEvent::Joined(sender) => self.group = sender,
            GroupEvent::Members { members, left, has_newcomers } => {
                // The new daemon of a node can join before the old one has left.
                for gone in left {
                    if members.iter().all(|member| member.node != gone.node) {
                        self.updates.send(Update::Left(gone.node)).await.ok()?;
                    }
                }
                if has_newcomers {
                    let all: Changes = self.own.iter().map(|(key, it)| (key.clone(), Some(it.clone()))).collect();
                    self.multicast(&all);
                }
            }
            GroupEvent::Message { is_own: true, .. } | GroupEvent::Unreadable { .. } => {}
            GroupEvent::Message { from, message, .. } => {
                self.updates.send(Update::Member(from.node, message)).await.ok()?;
            }
            GroupEvent::Lost => {
                self.group = GroupSender::default();
                self.updates.send(Update::Alone).await.ok()?;
            }
        }
        Some(())
    }
}
