//! How fence devices and hypervisors respond in a prediction. Only their responses are assumed here; the policy and the
//! law decide what follows from them.

use std::sync::Arc;

use model::conf::cluster::watchdog::CorosyncTimes;
use model::conf::types::{Conf, FenceMethod};
use model::ids::NodeId;
use model::status::Reason;

use crate::message::{Decision, FenceReport, GuestReport};
use crate::policy::fencing::delay_ms;
use crate::report::fence_faults::FenceFaults;
use crate::report::predict::Simulation;
use crate::state::fencing::watchdogs::{WatchdogPromise, watchdog_method};
use crate::state::replicated::node_name;
use crate::types::{GuestPower, WatchdogDevice};

impl Simulation<'_> {
    /// A watchdog that a new configuration adds or changes is expected to work.
    pub(super) fn arm_new_watchdogs(&mut self, before: &Conf) {
        let times = CorosyncTimes::configured(&self.conf);
        for node in &self.conf.nodes {
            let is_new = watchdog_method(before, node.id).is_none()
                || before.node_by_id(node.id).and_then(|it| it.watchdog()) != node.watchdog();
            let Some(settings) = node.watchdog().filter(|_| is_new && self.state.members.contains_key(&node.id)) else {
                continue;
            };
            let timeout_ms = settings.timeout_s * 1000;
            let promise = WatchdogPromise {
                device: WatchdogDevice { timeout_ms, stays_open: true, ..WatchdogDevice::default() },
                lease_ms: times.lease_ms(),
                stale_vote_ms: None,
                restarting: false,
                allows_early_start: true,
            };
            self.state.fold_promise(node.id, Some(promise));
        }
    }

    /// Ends the fencing attempts. The last method of a node that fails never ends, because retries change nothing.
    pub(super) fn report_fences(&mut self, faults: &FenceFaults) -> bool {
        let attempts = self.state.lost.iter().filter_map(|(victim, lost)| Some((*victim, lost.running?)));
        let mut reported = false;
        for (victim, attempt) in attempts.collect::<Vec<_>>() {
            reported |= self.end_attempt(victim, attempt, faults);
        }
        reported
    }

    fn end_attempt(&mut self, victim: NodeId, (by, index): (NodeId, u32), faults: &FenceFaults) -> bool {
        let conf = Arc::clone(&self.conf);
        let methods = conf.node_by_id(victim).map_or(&[][..], |node| &node.methods);
        let method = methods.get(index as usize);
        if method.is_some_and(FenceMethod::is_watchdog) && self.wait_for_reset(victim, faults) {
            return true;
        }
        let works = |method: &&FenceMethod| {
            !method.is_watchdog()
                && self.state.may_use(&conf, victim, method)
                && !faults.methods.contains(&(victim, index))
        };
        let working = method.filter(works);
        if let Some(method) = working {
            self.fencing.first_effect.get_or_insert(self.now.plus_ms(delay_ms(method)));
        } else {
            self.fencing.is_late |= self.fencing.first_effect.is_none() && faults.methods.contains(&(victim, index));
            self.fencing.failed.insert((victim, index));
            if (0..).take(methods.len()).all(|index| self.fencing.failed.contains(&(victim, index))) {
                return false;
            }
        }
        let Some(lost) = self.state.lost.get(&victim) else { return false };
        let report = FenceReport {
            at: self.now,
            victim,
            boot: lost.boot.clone(),
            attempt: lost.attempt,
            succeeded: working.is_some(),
            devices: Vec::new(),
            witnessed_gone: true,
        };
        self.change(|state, conf, folded| state.fold_fence_report(conf, by, &report, folded));
        true
    }

    /// Returns whether the law accepts that the watchdog has reset the node.
    fn wait_for_reset(&mut self, victim: NodeId, faults: &FenceFaults) -> bool {
        let Some(waited_ms) = self.state.watchdog_wait_ms(&self.conf, victim) else { return false };
        if !faults.unconfirmed_guests.contains(&victim) {
            self.report_guest_gone(victim);
        }
        let reset = Decision::Reset { victim, waited_ms };
        let reason = Reason::NodeLost { node: node_name(&self.conf, victim) };
        if !self.is_lawful(&reset, &reason) {
            return false;
        }
        self.wait_since_loss(victim, self.state.usual_watchdog_wait_ms(&self.conf, victim).unwrap_or(waited_ms));
        self.decide(&reset, &reason)
    }

    fn report_guest_gone(&mut self, victim: NodeId) {
        let Some(lost) = self.state.lost.get(&victim) else { return };
        let report = GuestReport {
            at: self.now,
            victim,
            boot: lost.boot.clone(),
            attempt: lost.attempt,
            power: GuestPower::Gone,
        };
        for by in self.state.guest_queriers(&self.conf, victim) {
            self.change(|state, conf, folded| state.fold_guest_report(conf, by, &report, folded));
        }
    }
}
