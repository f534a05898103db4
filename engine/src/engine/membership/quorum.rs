//! Quorum as seen by this node, and how the node protects the others after it has lost quorum.

use model::ids::Time;
use model::sentence;
use model::status::{FactKind, Subject};

use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::event::{Action, RebootReason};
use crate::runner::assignment::LocalQuorum;

impl Engine {
    pub(crate) fn quorum_here(&self) -> LocalQuorum {
        match &self.quorum {
            Some(report) if !self.ring.stale && report.ring_seq == self.ring.seq => {
                if report.quorate {
                    LocalQuorum::Yes
                } else {
                    LocalQuorum::No
                }
            }
            // The membership change of this ring has not been delivered yet. It is already certain that the ring is
            // not quorate.
            Some(report) if !report.quorate && report.ring_seq > self.ring.seq => LocalQuorum::No,
            _ => LocalQuorum::Unknown,
        }
    }

    /// Whether the ring that a membership change ends was quorate. The report of the next ring can arrive before that
    /// change (corosync-events.md, observation 11), and a ring that is replaced at once gets no report.
    pub(crate) fn had_quorum_in_ring(&self) -> bool {
        let is_report_early = self.quorum.is_some_and(|report| report.ring_seq > self.ring.seq);
        let was_quorate_before = self.quorate.reported == Some(true) && self.quorate.last_ring == self.ring.seq;
        // Only corosync knows for which side a witness has voted.
        let is_countable = self.conf().is_some_and(|conf| conf.qdevice.is_none());
        self.is_quorate() || (is_report_early && was_quorate_before) || (is_countable && self.expects_quorum())
    }

    /// Whether this node has quorum, or will keep it: corosync reports the quorum of a new ring only after it has
    /// synchronized, which a failed merge delays for seconds.
    pub fn expects_quorum(&self) -> bool {
        match self.quorum_here() {
            LocalQuorum::Yes => true,
            LocalQuorum::No => false,
            LocalQuorum::Unknown => {
                self.quorate.reported == Some(true)
                    && self.conf().is_some_and(|conf| self.count_votes(conf, &self.ring.members).is_quorate())
            }
        }
    }

    pub(crate) fn tell_quorum(&mut self, now: Time, out: &mut EngineOutput) {
        let quorate = match self.quorum_here() {
            LocalQuorum::Yes => true,
            LocalQuorum::No => false,
            LocalQuorum::Unknown => return,
        };
        // The ring in which two histories meet counts only for the one that continues.
        if quorate && self.joined.is_some() && !self.awaits_histories(now) {
            // Kept without quorum: members that were quorate later made decisions that this node has not received.
            self.quorate.last_ring = self.ring.seq;
        }
        let before = self.quorate.reported.replace(quorate);
        match (before, quorate) {
            (Some(true), false) => {
                let text = sentence!("Quorum Dissolved: stopping services on this node");
                self.publish(now, out, Subject::Cluster, FactKind::QuorumLost, text);
            }
            (Some(false), true) => {
                self.quorate.regained_at = Some(now);
                for loss in self.losses.values_mut() {
                    loss.quorum_back.get_or_insert(now);
                }
                self.publish(now, out, Subject::Cluster, FactKind::QuorumRegained, sentence!("Quorum Regained"));
            }
            // The daemon starts without quorum: services that the previous daemon left running had to be stopped.
            (None, false) if self.runs_services_needing_quorum() => {
                let text = sentence!("No quorum: stopping services that were already running on this node");
                self.publish(now, out, Subject::Cluster, FactKind::QuorumLost, text);
            }
            _ => {}
        }
        let coordinator = self.joined.as_ref().and_then(|joined| joined.state.coordinator());
        if coordinator != self.coordinator_before {
            // The previous daemon may have failed between activating a configuration and reloading corosync.
            if coordinator == Some(self.me) && self.coordinator_before.is_some() {
                out.actions.push(Action::ReloadCorosync);
            }
            self.coordinator_before = coordinator;
            self.dirty = true;
        }
    }

    /// When this node reboots itself; `None`: it has quorum, runs no services, or cluster.conf does not require it.
    pub(crate) fn reboot_at(&self) -> Option<Time> {
        let since = self.quorate.lost_at.filter(|_| {
            !self.quorate.reboot_requested && (self.runs_services_needing_quorum() || self.databases.may_write())
        })?;
        Some(since.plus_ms(self.conf()?.rm.quorum_loss_reboot_ms?))
    }

    /// The other nodes rely on a node without quorum to stop its services. If it cannot do so in time, it reboots
    /// itself.
    pub(crate) fn protect(&mut self, now: Time, out: &mut EngineOutput) {
        let without = self.stage == DaemonPhase::Cut || self.quorum_here() == LocalQuorum::No;
        match (without, self.quorum_here()) {
            (true, _) => {
                self.quorate.lost_at.get_or_insert(now);
            }
            (false, LocalQuorum::Yes) => self.quorate.lost_at = None,
            // The timer keeps running while votes are counted.
            (false, _) => {}
        }
        if self.reboot_at().is_none_or(|at| at > now) {
            return;
        }
        self.quorate.reboot_requested = true;
        let services = self.runner.not_stopped();
        let names = services.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
        let name = self.name_of(self.me);
        let text = sentence!(
            "{node} has no quorum and cannot stop {services} in time, so it is rebooting itself",
            node = name,
            services = names
        );
        self.publish(now, out, Subject::Node(name), FactKind::QuorumLost, text);
        out.actions.push(Action::Reboot { services, reason: RebootReason::QuorumLost });
    }
}
