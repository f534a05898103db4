//! The task that follows this node's connections, exchanges the lists with the other members, and wakes clients.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::links;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::capture::Capture;
use super::lists::{Lists, Report};
use super::{HardwareAddresses, OwnAddresses, Ownership, snapshot, wake};
use crate::membership::side_group::{self, GroupEvent, GroupSender};
use crate::resources::address::lingering;

const GROUP: &str = "rgmanager-connections";
/// Changes are gathered for this long. A connection that is younger at a failure is not woken.
const REPORT_AFTER: Duration = Duration::from_millis(40);
/// The connections in the reports of one such period. It keeps them below 2 MB a second, and usually below 300 kB.
const REPORT_MAX: usize = 2_000;
/// After a change, a snapshot removes the connections that never opened, or that only the server has closed.
const SNAPSHOT_AFTER: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Tracker {
    own: OwnAddresses,
    lists: Lists,
    capture: Capture,
    group: GroupSender<Vec<Report>>,
    report_due: Option<Instant>,
    snapshot_due: Option<Instant>,
    /// The addresses whose connections have changed since their last snapshot.
    changed: BTreeSet<IpAddr>,
    tasks: JoinSet<()>,
}

/// Runs until the driver ends.
pub(super) async fn run(own: watch::Receiver<OwnAddresses>, hardware: watch::Sender<HardwareAddresses>) {
    let (sender, events) = mpsc::channel(64);
    tokio::select! {
        () = side_group::stay_in(GROUP, sender, std::convert::identity) => {}
        _ = Tracker::default().run(events, own, hardware) => {}
    }
}

impl Tracker {
    async fn run(
        mut self,
        mut events: mpsc::Receiver<GroupEvent<Vec<Report>>>,
        mut own: watch::Receiver<OwnAddresses>,
        hardware: watch::Sender<HardwareAddresses>,
    ) -> Option<()> {
        loop {
            let now = Instant::now();
            tokio::select! {
                event = events.recv() => self.take_event(event?, &hardware),
                changed = own.changed() => {
                    changed.ok()?;
                    let own = own.borrow_and_update().clone();
                    self.follow(own).await;
                }
                () = self.capture.changed(), if self.report_due.is_none() => {
                    self.report_due = Some(Instant::now() + REPORT_AFTER);
                }
                () = sleep_until(self.report_due.unwrap_or(now)), if self.report_due.is_some() => self.report(),
                () = sleep_until(self.snapshot_due.unwrap_or(now)), if self.snapshot_due.is_some() => {
                    self.snapshot_due = None;
                    let mut addresses = Vec::from_iter(std::mem::take(&mut self.changed));
                    addresses.retain(|address| self.lists.has_live(*address));
                    self.take_snapshot(addresses).await;
                }
            }
            self.wake_clients();
            if self.lists.has_news() {
                self.report_due.get_or_insert_with(|| Instant::now() + REPORT_AFTER);
            }
        }
    }

    fn take_event(&mut self, event: GroupEvent<Vec<Report>>, hardware: &watch::Sender<HardwareAddresses>) {
        match event {
            GroupEvent::Joined(sender) => self.group = sender,
            GroupEvent::Members { left, has_newcomers, .. } => {
                self.lists.adopt(|node| left.iter().any(|member| member.node == node));
                if has_newcomers {
                    self.lists.report_anew();
                }
            }
            GroupEvent::Message { from, is_own: false, message } => {
                for report in message {
                    if let Report::Begun { address, hardware: Some(link) } = report {
                        hardware.send_modify(|all| _ = all.insert((address, from.node), link));
                    }
                    self.lists.take_report(from.node, report);
                }
            }
            GroupEvent::Message { .. } | GroupEvent::Unreadable { .. } => {}
            GroupEvent::Lost => {
                self.group = GroupSender::default();
                self.lists.adopt(|_| true);
            }
        }
    }

    async fn follow(&mut self, own: OwnAddresses) {
        self.take_packets();
        let before = std::mem::replace(&mut self.own, own);
        if !before.keys().eq(self.own.keys())
            && let Err(error) = self.capture.watch(&Vec::from_iter(self.own.keys().copied()))
        {
            tracing::warn!(
                "cannot follow the connections of this node, so their clients may hang after a failure: {error}"
            );
        }
        for &address in before.keys().filter(|address| !self.own.contains_key(address)) {
            self.lists.give_up(address);
        }
        let changed = BTreeSet::from_iter(before.keys().chain(self.own.keys()).copied());
        let mut unknown = Vec::new();
        for address in changed.into_iter().filter(|address| before.get(address) != self.own.get(address)) {
            let ownership = self.own.get(&address).copied();
            if ownership != Some(Ownership::Arriving) {
                lingering::end_forwarding(address).await;
            }
            if ownership.is_some_and(|it| it != Ownership::Leaving) {
                self.lists.note_link(address, links::locate(address, None).ok().flatten().and_then(|it| it.hardware));
                unknown.extend(before.get(&address).is_none_or(|it| *it == Ownership::Leaving).then_some(address));
            }
        }
        self.take_snapshot(unknown).await;
    }

    /// Returns whether more may be waiting.
    fn take_packets(&mut self) -> bool {
        self.capture.take(|(address, client, is_open)| {
            if self.own.contains_key(&address) {
                self.lists.note(address, client, is_open);
                self.changed.insert(address);
                self.snapshot_due.get_or_insert_with(|| Instant::now() + SNAPSHOT_AFTER);
            }
        })
    }

    /// The packets that arrive meanwhile are applied afterwards.
    async fn take_snapshot(&mut self, addresses: Vec<IpAddr>) {
        if !addresses.is_empty() {
            for (address, clients) in off_loop(move || snapshot::take(&addresses)).await {
                self.lists.replace_live(address, clients);
            }
        }
    }

    fn report(&mut self) {
        self.report_due = self.take_packets().then(|| Instant::now() + REPORT_AFTER);
        let reports = self.lists.take_news(REPORT_MAX);
        if !reports.is_empty() {
            self.group.send(&reports);
        }
    }

    fn wake_clients(&mut self) {
        while self.tasks.try_join_next().is_some() {}
        for (&address, _) in self.own.iter().filter(|(_, ownership)| **ownership == Ownership::Serving) {
            let dead = self.lists.take_dead(address);
            if !dead.is_empty() {
                tracing::info!("waking the clients of {} earlier connections to {address}", dead.len());
                self.group.send(&vec![Report::Woken { address }]);
                self.tasks.spawn(wake::run(address, dead));
            }
        }
    }
}
