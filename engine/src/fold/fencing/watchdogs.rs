//! Watchdogs in the shared state: the promises of members, and lost nodes that have reset.

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::status::{FenceAttempt, FenceConfirmationKind, FenceDeviceRun};

use crate::fold::fencing::proof::tell_unwitnessed;
use crate::fold::step::FoldEffects;
use crate::message::{FenceReport, GuestReport};
use crate::state::fencing::guests::may_be_paused;
use crate::state::fencing::losses::LostNode;
use crate::state::fencing::watchdogs::{WatchdogPromise, relies_on_times, watchdog_method};
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::GuestPower;

impl ReplicatedState {
    pub(crate) fn fold_promise(&mut self, node: NodeId, promise: Option<WatchdogPromise>) {
        match promise {
            Some(promise) => self.watchdogs.insert(node, promise),
            None => self.watchdogs.remove(&node),
        };
    }

    /// Called before `conf` is replaced. A lost node may use its times without having reported them, and keeps them.
    pub(crate) fn keep_configured_times(&mut self, conf: &Conf) {
        for (node, promise) in self.watchdogs.iter_mut().filter(|(node, _)| self.lost.contains_key(node)) {
            (promise.lease_ms, promise.device.timeout_ms) = promise.longest_times_ms(conf, *node);
            promise.stale_vote_ms = promise.longest_stale_vote_ms(conf);
        }
    }

    /// Nodes have left during the distribution of a configuration. A lost one may have activated it, so its times count
    /// for that node, and so does the removal of its watchdog. It may also never have seen it, so no lease may grow by it.
    pub(crate) fn interrupt_offer(&mut self, conf: &Conf, left: &[NodeId], folded: &mut FoldEffects) {
        let Some(offer) = self.offer.as_ref().filter(|_| !self.watchdogs.is_empty()) else { return };
        let Some(next) = model::conf::load_view(&offer.conf.text) else { return };
        let unaware = left.iter().find(|node| self.lost.contains_key(node) && !offer.stored_by.contains(node));
        if let Some(&node) = unaware.filter(|_| self.lengthens_wait(conf, &next)) {
            let (why, remedy) = relies_on_times(&node_name(conf, node));
            folded.offer_dropped = self.offer.take().map(|offer| (offer.conf, format!("{why}; {remedy}")));
        }
        self.keep_configured_times(&next);
        self.watchdogs.retain(|node, _| !left.contains(node) || watchdog_method(&next, *node).is_some());
    }

    /// A member has queried the hypervisor of a lost guest. Unless the guest is gone, the attempt with its watchdog fails,
    /// so that its fence devices are tried again.
    pub(crate) fn fold_guest_report(
        &mut self,
        conf: &Conf,
        from: NodeId,
        report: &GuestReport,
        folded: &mut FoldEffects,
    ) {
        let GuestReport { at, victim, attempt, power, .. } = *report;
        let is_asked = self.guest_queriers(conf, victim).contains(&from);
        let Some(lost) = self.lost.get_mut(&victim).filter(|lost| is_asked && lost.boot == report.boot) else { return };
        if power == GuestPower::Gone {
            return lost.guest.gone_for.extend((lost.attempt == attempt).then_some(from));
        }
        lost.guest.was_on |= power == GuestPower::On;
        lost.guest.gone_for.clear();
        let Some(((by, index), node)) = lost.running.zip(conf.node_by_id(victim)) else { return };
        if let Some(method) = node.methods.get(index as usize).filter(|method| method.is_watchdog()) {
            let why = may_be_paused(&node.name, power);
            let devices = method.devices.iter().map(|one| FenceDeviceRun::refused(one, &why)).collect();
            let boot = lost.boot.clone();
            let failure = FenceReport { at, victim, boot, attempt, succeeded: false, devices, witnessed_gone: false };
            self.fold_fence_report(conf, by, &failure, folded);
        }
    }

    /// A lost node is known to be down. If this ends a test of its watchdog, returns that it was the watchdog: the node
    /// often boots again before the wait is over.
    pub(crate) fn end_promise(
        &mut self,
        at: Time,
        conf: &Conf,
        (node, lost): (NodeId, &LostNode),
        how: FenceConfirmationKind,
    ) -> FenceConfirmationKind {
        self.watchdogs.remove(&node);
        let (Some(by), Some(name), true) = (self.coordinator(), watchdog_method(conf, node), lost.tested) else {
            return how;
        };
        let running = lost.running.and_then(|(_, index)| conf.node_by_id(node)?.methods.get(index as usize));
        let is_watchdog = match &how {
            FenceConfirmationKind::Agent { method, .. } => method == name,
            FenceConfirmationKind::Rebooted => running.is_some_and(|method| method.is_watchdog()),
            FenceConfirmationKind::Acknowledged { .. } | FenceConfirmationKind::Assumed => false,
        };
        if !is_watchdog {
            return how;
        }
        self.record_proof(at, conf, by, (node, name), true);
        FenceConfirmationKind::Agent { by: node_name(conf, by), method: name.to_owned() }
    }

    /// The wait for the watchdog of a lost node is over.
    pub(crate) fn fold_reset(&mut self, at: Time, conf: &Conf, victim: NodeId, folded: &mut FoldEffects) {
        let (Some(by), Some(method)) = (self.coordinator(), watchdog_method(conf, victim)) else { return };
        let name = node_name(conf, by);
        let method = method.to_owned();
        if !self.needs_witness(conf, victim, &method) {
            return self.account(at, conf, victim, FenceConfirmationKind::Agent { by: name, method }, true, folded);
        }
        let Some(lost) = self.lost.get_mut(&victim) else { return };
        let attempt = lost.attempt;
        let boot = lost.boot.clone();
        let report =
            FenceReport { at, victim, boot, attempt, succeeded: true, devices: Vec::new(), witnessed_gone: true };
        tell_unwitnessed(conf, by, &method, &report, folded);
        lost.running = None;
        lost.unwitnessed = true;
        lost.last = Some(FenceAttempt { at, by: name, method, attempt, succeeded: true, devices: Vec::new() });
    }
}
