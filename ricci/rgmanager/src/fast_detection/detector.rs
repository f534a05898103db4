//! Decides when a failure is certain and corosync may skip its timeouts. Pure: inputs and a time in, outputs out.
//!
//! Each member is watched by one other: the one with the lowest ID, which would also fence it. Silence only starts a
//! query of the fence devices. A certain failure is announced to all other nodes of the ring, and the forced gather
//! begins when all of them have confirmed the same announcement. There is at most one forced gather per ring.
//!
//! A node that is being fenced sends its heartbeats to all others, because any member may switch it off. That member
//! announces the failure if the heartbeats have ended by the time its agent reports success.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::conf::types::{Conf, FenceInstance};
use model::detection::fast_detection::{Evidence, SILENCE_MS, power_devices};
use model::ids::{NodeId, Time};

use super::packet::{Message, Packet};

/// Interval of heartbeats, and of [`Detector::tick`].
pub(super) const BEAT_MS: u64 = 50;
/// Confirmations count for this long after their announcement.
pub(super) const ROUND_MS: u64 = 200;
/// A device can report the change a little later than the node stops.
const QUERIES_PER_SILENCE: u32 = 3;
const QUERY_PAUSE_MS: u64 = 200;
/// On a busy machine, silence is frequent. Queries are limited to a burst, and then to one per interval.
const QUERY_BURST: u64 = 4;
const QUERY_INTERVAL_MS: u64 = 10_000;
/// The first query of a device waits for the starts that follow a membership change.
const FIRST_QUERY_MS: u64 = 1000;
/// Delay after a failed first query. It doubles up to a day, because failed logins can lock an account.
const RETRY_MS: u64 = 60_000;
const RETRY_MS_MAX: u64 = 86_400_000;
const UNHEARD_MS: u64 = 10_000;

/// The cluster as this member sees it.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) me: NodeId,
    pub(crate) conf: Arc<Conf>,
    pub(crate) ring_seq: u64,
    /// The nodes of corosync.
    pub(crate) ring: Vec<NodeId>,
    /// The members of rgmanager, sorted by ID.
    pub(crate) members: Vec<NodeId>,
    /// A node is to be fenced. Some devices accept only one session.
    pub(crate) is_fencing: bool,
    /// This node is to be fenced.
    pub(crate) is_victim: bool,
    /// Nodes whose first fence method is not believed.
    pub(crate) disproved: Vec<NodeId>,
}

impl View {
    pub(crate) fn watcher_of(&self, node: NodeId) -> Option<NodeId> {
        self.members.iter().copied().find(|member| *member != node).filter(|_| self.members.contains(&node))
    }

    fn may_announce(&self, member: NodeId, node: NodeId) -> bool {
        self.watcher_of(node) == Some(member) || (self.is_fencing && self.members.contains(&member))
    }

    fn devices(&self, node: NodeId) -> Option<&[FenceInstance]> {
        power_devices(self.conf.node_by_id(node)?).filter(|_| !self.disproved.contains(&node))
    }
}

/// What the fence devices of a node report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Power {
    On,
    Off,
    Unknown,
}

/// A failure that is certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) node: NodeId,
    pub(crate) evidence: Evidence,
    pub(crate) at: Time,
}

#[derive(Debug)]
pub(crate) enum Input {
    /// `None`: fast detection is off, or this node is not a member.
    View(Option<View>),
    /// The answer to [`Output::Query`].
    Power(Power),
    /// The answer to [`Output::Check`].
    Checked { is_steady: bool },
    /// The power devices of a node have switched it off, on an order that this node gave at `ordered`.
    SwitchedOff { node: NodeId, ordered: Time },
    /// [`Output::ForceGather`] came too late, and corosync is unchanged.
    Delayed,
}

/// What the driver is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    /// Query the fence devices of a node.
    Query { node: NodeId },
    /// This node has found a failure.
    Found(Failure),
    /// Another member has found a failure: prepare the engine, and check the local corosync.
    Check(Failure),
    /// Make corosync drop the node, unless it is later than `latest`.
    ForceGather { node: NodeId, latest: Time },
    /// A power failure of this node will be detected.
    Ready { node: NodeId },
    /// The devices of this node do not report it as on, although it runs.
    NotReady { node: NodeId },
    /// No heartbeat of this member has arrived for a long time.
    Unheard { node: NodeId },
    /// The heartbeats of such a member arrive again.
    Heard { node: NodeId },
}

/// The results of the inputs so far.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DetectorOutput {
    pub(super) sends: Vec<(NodeId, Packet)>,
    pub(super) outputs: Vec<Output>,
}

/// A member that this node watches.
#[derive(Debug)]
struct WatchedMember {
    since: Time,
    heard: Option<Time>,
    /// Queries since the last heartbeat.
    queries: u32,
    /// `Ready` or `Unheard` has been reported.
    is_ready: bool,
    is_unheard: bool,
}

/// What the devices of a node reported while it was running.
#[derive(Debug)]
struct Baseline {
    devices: Vec<FenceInstance>,
    was_on: bool,
    retry_at: Time,
    retry_ms: u64,
}

#[derive(Debug, Clone, Copy)]
struct Query {
    node: NodeId,
    /// The last heartbeat before a query that silence has started.
    silent_since: Option<Time>,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Watching,
    /// The time of an announcement also names its round.
    Announced { failure: Failure, at: Time, missing: BTreeSet<NodeId> },
    /// Until the next ring.
    Done(Failure),
}

#[derive(Debug, Default)]
pub(super) struct Detector {
    view: Option<View>,
    stage: Stage,
    watched: BTreeMap<NodeId, WatchedMember>,
    /// The last heartbeat of each node of the ring, watched or not.
    heard: BTreeMap<NodeId, Time>,
    /// The node that this one has switched off, until it is heard again.
    switched_off: Option<NodeId>,
    baselines: BTreeMap<NodeId, Baseline>,
    /// The last serial number of each sender.
    serials: BTreeMap<NodeId, u64>,
    serial: u64,
    query: Option<Query>,
    query_ended: Time,
    /// When a whole burst of queries is allowed again.
    budget_full_at: Time,
    /// The sender and the round of the announcement that is being checked.
    check: Option<(NodeId, u64)>,
    ticked: Time,
    /// After a pause of this node, the others get time to be heard.
    awake_at: Time,
    pub(super) out: DetectorOutput,
}

impl Detector {
    pub(super) fn take(&mut self, now: Time, input: Input) {
        match input {
            Input::View(view) => self.take_view(now, view),
            Input::Power(power) => self.take_power(now, power),
            Input::SwitchedOff { node, ordered } => {
                // Silence means nothing from a node that sent no heartbeats before.
                let was_heard = self.heard.get(&node).is_some_and(|at| at.plus_ms(SILENCE_MS) >= ordered);
                self.switched_off = was_heard.then_some(node);
            }
            Input::Delayed => {
                // The next tick announces it again.
                if let Stage::Done(failure) = self.stage {
                    self.stage = Stage::Announced { failure, at: Time(0), missing: BTreeSet::new() };
                }
            }
            Input::Checked { is_steady } => {
                if let Some((to, round)) = self.check.take().filter(|_| is_steady) {
                    self.send(now, to, Message::Confirm { round });
                }
            }
        }
    }

    fn take_view(&mut self, now: Time, view: Option<View>) {
        let ring_seq = |view: &Option<View>| view.as_ref().map(|view| view.ring_seq);
        if ring_seq(&view) != ring_seq(&self.view) {
            self.stage = Stage::Watching;
            self.watched.clear();
            self.heard = BTreeMap::new();
            self.switched_off = None;
        }
        self.view = view;
        let Some(view) = &self.view else { return };
        let is_watched = |node: &NodeId| view.watcher_of(*node) == Some(view.me) && view.ring.contains(node);
        self.serials.retain(|node, _| view.members.contains(node));
        self.watched.retain(|node, _| is_watched(node));
        for node in view.members.iter().copied().filter(is_watched) {
            let new = WatchedMember { since: now, heard: None, queries: 0, is_ready: false, is_unheard: false };
            self.watched.entry(node).or_insert(new);
        }
        self.baselines.retain(|node, baseline| view.devices(*node) == Some(&baseline.devices[..]));
        let is_own = |node: NodeId| is_watched(&node) || self.switched_off == Some(node);
        if matches!(&self.stage, Stage::Announced { failure, .. } if !is_own(failure.node)) {
            self.stage = Stage::Watching;
        }
    }

    /// Copies of a packet arrive on every link.
    pub(super) fn is_old(&self, packet: &Packet) -> bool {
        self.serials.get(&packet.from).is_some_and(|last| packet.serial <= *last)
    }

    pub(super) fn receive(&mut self, now: Time, packet: Packet) {
        let Packet { from, ring_seq, serial, message } = packet;
        let Some(view) = self.view.as_ref().filter(|view| view.ring_seq == ring_seq && view.ring.contains(&from))
        else {
            return;
        };
        if from == view.me || self.is_old(&packet) {
            return;
        }
        self.serials.insert(from, serial);
        match message {
            Message::Alive => self.hear(now, from),
            Message::Died if self.watched.contains_key(&from) => {
                self.find(now, Failure { node: from, evidence: Evidence::CorosyncDied, at: now });
            }
            Message::Announce { round, node, evidence, after_ms } if view.may_announce(from, node) => {
                if self.check.is_none() && node != view.me {
                    self.check = Some((from, round));
                    let at = Time(now.0.saturating_sub(after_ms.into()));
                    self.out.outputs.push(Output::Check(Failure { node, evidence, at }));
                }
            }
            Message::Confirm { round } => {
                if let Stage::Announced { at, missing, .. } = &mut self.stage
                    && at.0 == round
                {
                    missing.remove(&from);
                }
                self.force_gather_if_confirmed(now);
            }
            Message::Died | Message::Announce { .. } => {}
        }
    }

    fn hear(&mut self, now: Time, node: NodeId) {
        self.heard.insert(node, now);
        self.switched_off.take_if(|off| *off == node);
        if let Some(watched) = self.watched.get_mut(&node) {
            watched.heard = Some(now);
            watched.queries = 0;
        }
        if let Stage::Announced { failure, .. } = &self.stage
            && (failure.node, failure.evidence) == (node, Evidence::PowerOff)
        {
            // The devices were wrong.
            self.stage = Stage::Watching;
            self.baselines.remove(&node);
        }
    }

    /// Called every [`BEAT_MS`], after the packets that have arrived.
    pub(super) fn tick(&mut self, now: Time) {
        if now.since_ms(self.ticked) > 2 * BEAT_MS {
            self.awake_at = now.plus_ms(BEAT_MS);
        }
        self.ticked = now;
        match self.view.as_ref().filter(|view| view.is_victim) {
            Some(view) => {
                let others: Vec<NodeId> = view.ring.iter().copied().filter(|node| *node != view.me).collect();
                others.into_iter().for_each(|to| self.send(now, to, Message::Alive));
            }
            None => self.report(now, Message::Alive),
        }
        let Some(token_ms) = self.view.as_ref().map(|view| view.conf.totem.token_ms) else { return };
        match self.stage {
            Stage::Announced { failure, .. } if now.since_ms(failure.at) >= token_ms => {
                self.stage = Stage::Done(failure)
            }
            Stage::Announced { failure, at, .. } if now.since_ms(at) >= ROUND_MS => self.announce(now, failure),
            Stage::Watching => {
                self.note_readiness(now);
                self.find_switched_off(now);
                self.query_if_due(now);
            }
            Stage::Announced { .. } | Stage::Done(_) => {}
        }
    }

    /// When to call [`Detector::find_switched_off`] and [`Detector::query_if_due`] between two ticks.
    pub(super) fn next_silence(&self, now: Time) -> Option<Time> {
        let switched_off = self.switched_off.and_then(|node| self.heard.get(&node).copied());
        let heard = self.watched.values().filter_map(|watched| watched.heard).chain(switched_off);
        heard.map(|at| at.plus_ms(SILENCE_MS)).filter(|at| *at > now).min()
    }

    /// Sends a message to the member that watches this one.
    pub(super) fn report(&mut self, now: Time, message: Message) {
        if let Some(watcher) = self.view.as_ref().and_then(|view| view.watcher_of(view.me)) {
            self.send(now, watcher, message);
        }
    }

    fn send(&mut self, now: Time, to: NodeId, message: Message) {
        let Some(view) = &self.view else { return };
        // Follows the time, so that a restarted daemon continues above its predecessor.
        self.serial = self.serial.saturating_add(1).max(now.0.saturating_mul(1000));
        self.out.sends.push((to, Packet { from: view.me, ring_seq: view.ring_seq, serial: self.serial, message }));
    }

    fn note_readiness(&mut self, now: Time) {
        for (&node, watched) in &mut self.watched {
            let is_settled = watched.heard.is_some() && now.since_ms(watched.since) >= FIRST_QUERY_MS;
            let is_ready = is_settled && self.baselines.get(&node).is_some_and(|it| it.was_on);
            if is_ready && !watched.is_ready {
                self.out.outputs.push(Output::Ready { node });
            }
            watched.is_ready = is_ready;
            let is_unheard = now.since_ms(watched.heard.unwrap_or(watched.since)) >= UNHEARD_MS;
            if std::mem::replace(&mut watched.is_unheard, is_unheard) != is_unheard {
                self.out.outputs.push(if is_unheard { Output::Unheard { node } } else { Output::Heard { node } });
            }
        }
    }

    fn is_awake(&self, now: Time) -> bool {
        now >= self.awake_at && now.since_ms(self.ticked) <= 2 * BEAT_MS
    }

    pub(super) fn query_if_due(&mut self, now: Time) {
        if !self.is_awake(now) || self.query.is_some() || !matches!(self.stage, Stage::Watching) {
            return;
        }
        let Some(view) = self.view.clone().filter(|view| !view.is_fencing) else { return };
        let heard = self.watched.iter().filter_map(|(&node, watched)| Some((node, watched.heard?)));
        let silent: Vec<_> = heard.filter(|(_, heard)| now.since_ms(*heard) >= SILENCE_MS).collect();
        self.query = match silent[..] {
            [] => self.first_query(now, &view),
            [(node, heard)] if now.since_ms(heard) < view.conf.totem.token_ms => self.silence_query(now, node),
            // This node may be the one that is cut off.
            _ => None,
        };
        self.out.outputs.extend(self.query.map(|query| Output::Query { node: query.node }));
    }

    /// "Off" means something only from devices that have reported the running node as on.
    fn first_query(&mut self, now: Time, view: &View) -> Option<Query> {
        for (&node, watched) in self.watched.iter().filter(|(_, watched)| watched.heard.is_some()) {
            let Some(devices) = view.devices(node) else { continue };
            let new = || Baseline { devices: devices.to_vec(), was_on: false, retry_at: now, retry_ms: RETRY_MS };
            let baseline = self.baselines.entry(node).or_insert_with(new);
            if !baseline.was_on && now >= baseline.retry_at && now.since_ms(watched.since) >= FIRST_QUERY_MS {
                return Some(Query { node, silent_since: None });
            }
        }
        None
    }

    fn silence_query(&mut self, now: Time, node: NodeId) -> Option<Query> {
        self.baselines.get(&node).filter(|baseline| baseline.was_on)?;
        let watched = self.watched.get_mut(&node).filter(|watched| watched.queries < QUERIES_PER_SILENCE)?;
        let spent = self.budget_full_at.since_ms(now).div_ceil(QUERY_INTERVAL_MS);
        // A repeated query leaves one for the next silence.
        let is_repeated = watched.queries > 0;
        let is_early = is_repeated && now.since_ms(self.query_ended) < QUERY_PAUSE_MS;
        if is_early || spent + u64::from(is_repeated) >= QUERY_BURST {
            return None;
        }
        watched.queries += 1;
        self.budget_full_at = self.budget_full_at.max(now).plus_ms(QUERY_INTERVAL_MS);
        Some(Query { node, silent_since: watched.heard })
    }

    fn take_power(&mut self, now: Time, power: Power) {
        let Some(Query { node, silent_since }) = self.query.take() else { return };
        self.query_ended = now;
        // The membership or the devices may have changed during the query.
        let (Some(watched), Some(baseline)) = (self.watched.get(&node), self.baselines.get_mut(&node)) else { return };
        let is_running = watched.heard.is_some_and(|heard| now.since_ms(heard) < SILENCE_MS);
        match (silent_since, power) {
            (None, Power::On) => baseline.was_on = true,
            (None, Power::Off | Power::Unknown) => {
                baseline.retry_at = now.plus_ms(baseline.retry_ms);
                baseline.retry_ms = (2 * baseline.retry_ms).min(RETRY_MS_MAX);
                self.out.outputs.extend(is_running.then_some(Output::NotReady { node }));
            }
            (Some(at), Power::Off) if baseline.was_on && watched.heard == Some(at) => {
                self.find(now, Failure { node, evidence: Evidence::PowerOff, at });
            }
            // The node has been heard since, so the devices are wrong or it has just failed.
            (Some(_), Power::Off) => baseline.was_on = false,
            (Some(_), Power::On | Power::Unknown) => {}
        }
    }

    /// Called after the packets that have arrived.
    pub(super) fn find_switched_off(&mut self, now: Time) {
        let last = self.switched_off.and_then(|node| Some((node, *self.heard.get(&node)?)));
        if let Some((node, at)) = last.filter(|(_, at)| self.is_awake(now) && now.since_ms(*at) >= SILENCE_MS) {
            self.find(now, Failure { node, evidence: Evidence::PowerOff, at });
        }
    }

    fn find(&mut self, now: Time, failure: Failure) {
        if matches!(self.stage, Stage::Watching) {
            self.out.outputs.push(Output::Found(failure));
            self.announce(now, failure);
        }
    }

    /// A node of the ring that cannot confirm prevents the forced gather: one of an earlier release, or without
    /// rgmanager.
    fn announce(&mut self, now: Time, failure: Failure) {
        let Some(view) = &self.view else { return };
        let Failure { node, evidence, at } = failure;
        let missing: BTreeSet<NodeId> = view.ring.iter().copied().filter(|id| ![view.me, node].contains(id)).collect();
        let after_ms = u32::try_from(now.since_ms(at)).unwrap_or(u32::MAX);
        for &to in &missing {
            self.send(now, to, Message::Announce { round: now.0, node, evidence, after_ms });
        }
        self.stage = Stage::Announced { failure, at: now, missing };
        self.force_gather_if_confirmed(now);
    }

    fn force_gather_if_confirmed(&mut self, now: Time) {
        if let Stage::Announced { failure, at, missing } = &self.stage
            && missing.is_empty()
            && now.since_ms(*at) < ROUND_MS
        {
            self.out.outputs.push(Output::ForceGather { node: failure.node, latest: at.plus_ms(2 * ROUND_MS) });
            self.stage = Stage::Done(*failure);
        }
    }
}
