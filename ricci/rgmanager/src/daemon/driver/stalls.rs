//! How the driver notices that the cluster makes no progress, or has lost a reserve: a membership that corosync does not
//! complete, a node that cannot join, a configuration that waits for a member, and dead links.

use std::time::{Duration, Instant};

use machine::{systemd, ticks};
use model::conf::cluster::corosync::consensus_ms;
use model::conf::types::Conf;
use model::ids::{ConfVersion, NodeId, NodeName, Time};
use model::sentence;
use model::status::{Alarm, AlarmKind, ClusterStatus, Phase};
use node::corosync::monitor;
use node::corosync::query::{self, NodeLinks};

use super::fast_detection::QDEVICE_MS;
use super::{BackgroundResult, COROSYNC_DEADLINE, Driver};
use crate::alarms::{AlarmReport, AlarmSource, DeadLinks};
use crate::membership::self_exclusion::{self, Withdrawal};
use crate::options::Options;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Members save a configuration within this time.
const CHANGE_MS: u64 = 5000;

/// What the driver has seen so far.
#[derive(Default)]
pub(super) struct Stalls {
    /// `None` while the links are being queried.
    pub(super) due: Option<Instant>,
    /// When the last ring was reported, and whether it has the nodes of the one before.
    ring: Option<(Instant, bool)>,
    /// Since when a node outside the ring has been reachable.
    outsider_since: Option<Instant>,
    /// The membership was overdue at the last look.
    was_overdue: bool,
    stuck: Option<Alarm>,
    offer: Option<(ConfVersion, Time)>,
    waits: Vec<(NodeId, Alarm)>,
    dead_links: DeadLinks,
    pub(super) withdrawal: Option<Withdrawal>,
}

impl Stalls {
    pub(super) fn ring_changed(&mut self, has_same_nodes: bool) {
        self.ring = Some((Instant::now(), has_same_nodes));
        self.was_overdue = false;
        self.stuck = None;
    }

    /// Adds the alarms to a status. Without a membership, the node shows no state, as before it has joined.
    pub(super) fn complete(&self, status: &mut ClusterStatus) {
        for node in &mut status.nodes {
            node.alarms.extend(self.waits.iter().filter(|(id, _)| *id == node.id).map(|(_, alarm)| alarm.clone()));
        }
        let Some(alarm) = &self.stuck else { return };
        status.phase = Phase::Joining;
        status.quorum.quorate = false;
        status.coordinator = None;
        status.services.clear();
        for node in &mut status.nodes {
            node.online = node.local;
            node.alarms.extend(node.local.then(|| alarm.clone()));
        }
    }
}

impl Driver {
    pub(super) fn ask_links(&mut self) {
        self.stalls.due = None;
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            // Only knet reports links.
            let _ = done
                .send(BackgroundResult::Links(monitor::link_status(COROSYNC_DEADLINE).await.unwrap_or_default()))
                .await;
        });
    }

    pub(super) fn take_links(&mut self, nodes: &[NodeLinks]) {
        self.stalls.due = Some(ticks::after(LOOK_EVERY));
        self.retry_addresses();
        if self.client_checks.take_links(nodes) {
            self.status_changes();
        }
        let (Some(conf), Some((_, ring))) = (self.conf.model.clone(), self.detection.ring.clone()) else { return };
        let now = self.clock.now();
        let local = self.name_of(self.replication.me);
        let alarms = self.stalls.dead_links.alarms(now, &local, nodes);
        let is_news = self.alarms.take(AlarmReport::Found(AlarmSource::Links, alarms), &self.clients.feed.status());
        let stuck = self.stuck_alarm(&conf, &local, (nodes, &ring));
        let waits = self.waits(now);
        let is_known = |alarm: &&Alarm| {
            self.stalls.stuck.iter().chain(self.stalls.waits.iter().map(|(_, it)| it)).any(|it| it == *alarm)
        };
        for alarm in stuck.iter().chain(waits.iter().map(|(_, alarm)| alarm)).filter(|alarm| !is_known(alarm)) {
            tracing::error!("{}. {}", alarm.cause, alarm.remedy);
        }
        if is_news || (&stuck, &waits) != (&self.stalls.stuck, &self.stalls.waits) {
            self.stalls.stuck = stuck;
            self.stalls.waits = waits;
            self.status_changes();
        }
        self.withdraw_if_due(&conf, &local, (nodes, &ring));
    }

    fn stuck_alarm(&mut self, conf: &Conf, node: &NodeName, (nodes, ring): (&[NodeLinks], &[NodeId])) -> Option<Alarm> {
        let vote_ms = if conf.qdevice.is_some() { QDEVICE_MS } else { 0 };
        let usual_ms = conf.totem.token_ms.saturating_add(consensus_ms(conf));
        let limit =
            Duration::from_millis(usual_ms.max(self.reported.times_seen.membership_ms()).saturating_add(vote_ms));
        let last = self.last_token().zip(self.stalls.ring).map(|(token_at, (ring_at, _))| token_at.max(ring_at));
        let is_overdue = self.connection.handle.is_some() && last.is_some_and(|last| last.elapsed() > limit);
        // The first look may follow a pause of this node, or come just before the end of a usual change.
        if !(std::mem::replace(&mut self.stalls.was_overdue, is_overdue) && is_overdue) {
            return None;
        }
        let lost: Vec<_> = nodes.iter().filter(|it| ring.contains(&it.node) && !it.reachable && !it.is_local).collect();
        let (cause, remedy) = match lost.first().and_then(|first| first.name.as_ref()) {
            Some(host) => (
                sentence!(
                    "corosync on {node} cannot form a cluster membership, and cannot reach {others}",
                    node,
                    others = self_exclusion::names(lost.iter().copied())
                ),
                Alarm::remedy_with(
                    sentence!(
                        "Repair the network. If {host} is up and does not leave the cluster by itself, run on {host}:",
                        host
                    ),
                    "systemctl stop corosync".to_owned(),
                ),
            ),
            None => (
                sentence!("corosync on {node} cannot form a cluster membership", node),
                sentence!("The network may pass packets in only one direction, or only between some of the nodes.")
                    .with_command(sentence!("Find the cause with:"), "clustat --diagnose"),
            ),
        };
        let since = self.stalls.stuck.as_ref().map_or(self.clock.now(), |known| known.since);
        Some(Alarm::new(AlarmKind::MembershipStuck, cause, remedy, since))
    }

    /// Each member finds this out itself, because the member that it waits for may hang.
    fn waits(&mut self, now: Time) -> Vec<(NodeId, Alarm)> {
        let Some((state, offer)) = self.engine.replicated().and_then(|state| Some((state, state.offer.as_ref()?)))
        else {
            self.stalls.offer = None;
            return Vec::new();
        };
        let version = offer.conf.version;
        self.stalls.offer.take_if(|(known, _)| *known != version);
        let (_, since) = *self.stalls.offer.get_or_insert((version, now));
        let late =
            state.members.iter().filter(|(id, _)| !offer.stored_by.contains(id) && now.since_ms(since) >= CHANGE_MS);
        let alarms = late.map(|(&id, member)| {
            let node = self.name_of(id);
            let cause = match member.has_state {
                true => {
                    sentence!(
                        "Configuration version {version} is not active yet, because {node} has not saved it",
                        version,
                        node
                    )
                }
                false => {
                    sentence!(
                        "Configuration version {version} is not active yet, because {node} is still joining the \
                         cluster",
                        version,
                        node
                    )
                }
            };
            let remedy =
                sentence!("Check {node}.", node).with_command(sentence!("Find the cause with:"), "clustat --diagnose");
            (id, Alarm::new(AlarmKind::ChangeWaits, cause, remedy, since))
        });
        alarms.collect()
    }

    /// A ring that forms again with the same nodes, long after another node became reachable, is a failed merge. The
    /// side without quorum runs no services and gives way.
    fn withdraw_if_due(&mut self, conf: &Conf, local: &NodeName, (nodes, ring): (&[NodeLinks], &[NodeId])) {
        if self.engine.should_stay_away(self.clock.now()) {
            return self.withdraw(|_, now| Withdrawal::of_voter(local, nodes, now));
        }
        if self.engine.expects_quorum() {
            self.stalls.outsider_since = None;
            return self_exclusion::reset(&self.options);
        }
        if !nodes.iter().any(|node| node.reachable && !ring.contains(&node.node)) {
            self.stalls.outsider_since = None;
            return;
        }
        let since = *self.stalls.outsider_since.get_or_insert_with(Instant::now);
        let merge = Duration::from_millis(consensus_ms(conf) / 2);
        let has_failed = matches!(self.stalls.ring, Some((at, true)) if at.saturating_duration_since(since) >= merge);
        if has_failed {
            self.withdraw(|options, now| Withdrawal::new(options, local, (nodes, ring), now));
        }
    }

    fn withdraw(&mut self, withdrawal: impl FnOnce(&Options, Time) -> Option<Withdrawal>) {
        // Only systemd would start corosync again.
        let may_withdraw = self.options.root == std::path::Path::new("/") && systemd::is_running();
        if !may_withdraw || self.shutdown.leaving.is_some() {
            return;
        }
        if self.stalls.withdrawal.is_none() {
            self.stalls.withdrawal = withdrawal(&self.options, self.clock.now());
            self.stalls.withdrawal.iter().for_each(|it| tracing::error!("{}. {}", it.alarm.cause, it.alarm.remedy));
        }
        self.tasks.spawn(async {
            // The next look repeats it.
            if let Err(error) = query::shut_down(COROSYNC_DEADLINE).await {
                tracing::debug!("{}", model::chain(&error));
            }
        });
    }
}
