//! The watchdog of each node and the driver that feeds it, and clocks that run at different speeds.
//!
//! The device keeps running while its node stands still, except in a guest. As in Linux, a daemon that ends without
//! disarming it feeds it once more, unless systemd keeps the device open.

use engine::{Event, GuestPower, ReplicatedState, WatchdogDevice};
use model::conf::cluster::watchdog::CorosyncTimes;
use model::ids::{NodeId, Time};

use crate::sim::{Sim, Task};

/// The fastest clock is this much faster than the slowest, which is also that of the watchdogs.
pub(crate) const DRIFT_PERMILLE_MAX: u64 = 45;

const FEED_MS: u64 = 1000;

/// The actual state of a watchdog.
#[derive(Debug, Clone, Default)]
pub struct Watchdog {
    /// The node has no such device.
    pub is_missing: bool,
    /// The device is of a type that often has no effect.
    pub needs_test: bool,
    /// The device expires this much later than it reports.
    pub late_ms: u64,
    /// The device stands still with its node.
    pub pauses: bool,
    /// Whether systemd keeps it open.
    pub copy: SystemdCopy,
    timeout_ms: u64,
    /// The last keepalive; `None` while the device is stopped.
    fed: Option<u64>,
    /// The running daemon has opened it.
    pub(crate) is_open: bool,
    /// The running daemon reports a copy.
    stays_open: bool,
    /// The end of the lease, on the clock of the node.
    until: Option<Time>,
    /// The node has ended its promise, and has been alone since. Nobody knows of a later one.
    has_withdrawn: bool,
    /// When its next task is due. Other tasks are outdated.
    due: u64,
}

/// The copy of the watchdog's descriptor in systemd, which is closed only while the lease runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SystemdCopy {
    #[default]
    Kept,
    Missing,
    /// A defect: the driver reports a copy that does not exist.
    Pretended,
}

impl Watchdog {
    pub(crate) fn power_off(&mut self) {
        (self.fed, self.is_open, self.until) = (None, false, None);
    }
}

impl Sim {
    /// Arms or disarms the watchdog as cluster.conf requires, and informs the daemon.
    pub(crate) fn follow_watchdog(&mut self, id: NodeId, is_new_daemon: bool) {
        let Some(text) = self.nodes.get(&id).map(|node| node.disk.conf.clone()) else { return };
        let settings = self.conf(&text).and_then(|conf| conf.node_by_id(id)?.watchdog());
        let Some(watchdog) = self.nodes.get_mut(&id).map(|node| &mut node.watchdog) else { return };
        if is_new_daemon {
            watchdog.stays_open = watchdog.copy != SystemdCopy::Missing;
        }
        let settings = settings.filter(|_| !watchdog.is_missing);
        let inherited = watchdog.until.filter(|_| is_new_daemon);
        if settings.is_none() && watchdog.until.is_none() {
            return watchdog.power_off();
        }
        watchdog.timeout_ms = settings.map_or(watchdog.timeout_ms, |settings| settings.timeout_s * 1000);
        let device = WatchdogDevice {
            path: "/dev/watchdog0".into(),
            driver: "sim".into(),
            timeout_ms: watchdog.timeout_ms,
            needs_test: watchdog.needs_test,
            stays_open: watchdog.stays_open,
        };
        self.feed_watchdog(id);
        self.happen(id, Event::WatchdogChanged { device: Some(device), inherited });
    }

    pub(crate) fn lease_watchdog(&mut self, id: NodeId, until: Option<Time>) {
        let is_alone = self.cpg.ring(id).is_some_and(|(_, members)| members.len() == 1);
        if let Some(node) = self.nodes.get_mut(&id) {
            node.watchdog.until = until;
            node.watchdog.has_withdrawn = is_alone && (until.is_none() || node.watchdog.has_withdrawn);
        }
        self.feed_watchdog(id);
    }

    /// The daemon has ended. `is_orderly`: it was not killed.
    pub(crate) fn close_watchdog(&mut self, id: NodeId, is_orderly: bool) {
        let now = self.now;
        let time = self.time_on(id);
        let Some(watchdog) = self.nodes.get_mut(&id).map(|node| &mut node.watchdog) else { return };
        let has_ended = watchdog.until.is_some_and(|until| until <= time);
        let stays_open = has_ended && watchdog.stays_open && watchdog.copy == SystemdCopy::Kept;
        if std::mem::take(&mut watchdog.is_open) && !stays_open {
            watchdog.fed = (!is_orderly || watchdog.until.is_some()).then_some(now);
        }
    }

    /// Feeds the device if the daemon may, and schedules the next look at it.
    fn feed_watchdog(&mut self, id: NodeId) {
        let (now, time) = (self.now, self.time_on(id));
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let left_ms = node.watchdog.until.map_or(u64::MAX, |until| until.since_ms(time));
        let watchdog = &mut node.watchdog;
        if node.daemon.is_some() && !node.frozen && left_ms > 0 {
            (watchdog.fed, watchdog.is_open) = (Some(now), true);
        }
        if node.frozen && watchdog.pauses {
            watchdog.fed = watchdog.fed.map(|_| now);
        }
        let Some(fed) = watchdog.fed else { return };
        let expires = fed + watchdog.timeout_ms + watchdog.late_ms;
        // The last keepalive comes just before the lease ends.
        let last_ms = Some(left_ms.saturating_sub(50)).filter(|ms| *ms > 0).unwrap_or(FEED_MS);
        let due = expires.clamp(now, now + last_ms.min(FEED_MS));
        if watchdog.due <= now || due < watchdog.due {
            watchdog.due = due;
            self.later(due - now, Task::Watchdog(id, due));
        }
    }

    pub(crate) fn look_at_watchdog(&mut self, id: NodeId, due: u64) {
        let Some(watchdog) = self.nodes.get(&id).map(|node| &node.watchdog).filter(|it| it.due == due) else { return };
        let Some(fed) = watchdog.fed else { return };
        if self.now < fed + watchdog.timeout_ms + watchdog.late_ms {
            return self.feed_watchdog(id);
        }
        if watchdog.is_open && self.nodes.get(&id).is_some_and(|node| !node.frozen) && self.suffers("late-kill") {
            self.kill_daemon(id);
            return self.feed_watchdog(id);
        }
        self.tell(|| format!("world: the watchdog of n{id} expires"));
        self.power_off(id);
        let delay = self.rng.between(self.params.reboot_ms);
        self.later(delay, Task::Boot(id));
    }

    /// A guest is paused for a backup, whose lock keeps the fence devices from stopping it.
    pub(crate) fn pause_and_lock(&mut self, id: NodeId) {
        let for_ms = self.rng.between((20_000, 90_000));
        self.broken_fences.insert(Some(id));
        self.freeze(id, for_ms);
    }

    pub(crate) fn answer_for_guest(&mut self, by: NodeId, pid: u32, victim: NodeId) {
        let power = match self.guest_answers.get(&by).copied() {
            Some(power) => power,
            None if self.suffers("refused-queries") => GuestPower::Refused,
            None if self.nodes.get(&victim).is_some_and(|node| node.power) => GuestPower::On,
            None => GuestPower::Gone,
        };
        if self.lives(by, pid) {
            self.happen(by, Event::GuestQueried { victim, power });
        }
    }

    /// An administrator edits the token timeout in corosync.conf of a node.
    pub(crate) fn edit_token(&mut self, id: NodeId, token_ms: u64) {
        if self.nodes.get(&id).is_some_and(|node| !node.frozen) {
            self.tell(|| format!("world: corosync of n{id} runs with a token timeout of {token_ms} ms"));
            self.happen(id, Event::CorosyncTimesSeen { times: CorosyncTimes::new(token_ms, token_ms * 6 / 5, None) });
        }
    }

    pub(crate) fn draw_token(&mut self, id: NodeId) {
        let token_ms = self.rng.between((1_000, 12_000));
        self.edit_token(id, token_ms);
    }

    /// Why a lost node must not count as reset now. A node that has ended its promise is not reset, but runs nothing.
    pub(crate) fn not_reset(&self, state: &ReplicatedState, victim: NodeId) -> Option<String> {
        let node = self.nodes.get(&victim).filter(|node| node.power)?;
        let is_same_boot = state.lost.get(&victim)?.boot.as_ref()?.0 == format!("boot-{victim}-{}", node.boots);
        let is_retired = (node.watchdog.until.is_none() || node.watchdog.has_withdrawn) && node.running.is_empty();
        (is_same_boot && !is_retired).then(|| format!("n{victim} counts as fenced, but its watchdog has not reset it"))
    }
}
