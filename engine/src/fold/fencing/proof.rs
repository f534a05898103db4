//! Verifies fence methods: an agent's exit code is only a claim. A node that returns with a new boot ID proves the
//! method (architecture.md#fencing).

use model::conf::types::{Conf, FenceMethod};
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, FenceConfirmationKind, FenceDeviceRun, FenceVerdict, Subject};

use crate::fold::step::{FoldEffects, is_told};
use crate::message::FenceReport;
use crate::state::fencing::doubts::method_named;
use crate::state::fencing::losses::device_names;
use crate::state::fencing::watchdogs::watchdog_method;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::{Doubt, DoubtCause, Proof};

impl ReplicatedState {
    /// The agents of a fence method have finished.
    pub(crate) fn record_proof(
        &mut self,
        at: Time,
        conf: &Conf,
        by: NodeId,
        (victim, method): (NodeId, &str),
        succeeded: bool,
    ) {
        let configured = conf.node_by_id(victim).and_then(|node| node.methods.iter().find(|m| m.name == method));
        let proof = Proof {
            at,
            by: node_name(conf, by),
            devices: configured.map(device_names).unwrap_or_default(),
            verdict: if succeeded { FenceVerdict::Claimed } else { FenceVerdict::Failed },
        };
        let verdict = proof.verdict;
        let before = self.proofs.entry(victim).or_default().insert(method.to_owned(), proof);
        // Failed fencing is retried every few seconds, and each change of an intent is written to the disk of every
        // member.
        if before.is_none_or(|before| before.verdict != verdict) {
            self.intents_changed += 1;
        }
    }

    /// A node that was reported as fenced with this method has returned.
    pub(crate) fn witness(
        &mut self,
        at: Time,
        conf: &Conf,
        node: NodeId,
        method: &str,
        rebooted: bool,
        folded: &mut FoldEffects,
    ) {
        if !rebooted && !self.doubt_without_reboot(at, conf, node, method) {
            return;
        }
        let verdict = if rebooted { FenceVerdict::Proven } else { FenceVerdict::Disproved };
        // A node that lost its power also returns with a new boot ID, so only a test proves a watchdog.
        let needs_test = rebooted && watchdog_method(conf, node) == Some(method);
        let proof = self.proofs.get_mut(&node).and_then(|proofs| proofs.get_mut(method));
        if let Some(proof) = proof.filter(|proof| !needs_test || proof.verdict == FenceVerdict::Claimed) {
            proof.verdict = verdict;
            proof.at = at;
            self.intents_changed += 1;
            if let Some(method) = method_named(conf, node, method).filter(|_| rebooted) {
                self.end_doubt(node, method);
            }
        }
        let attempt = self.lost.get(&node).map_or(1, |lost| lost.attempt);
        if !rebooted && is_told(attempt) {
            let name = node_name(conf, node);
            let text = sentence!(
                "{name} returned without a reboot although fence method {method} reported success; test the fence device",
                name,
                method
            );
            folded.fact(at, Subject::Node(name), FactSeverity::Error, FactKind::FenceDisproved, text, None);
        }
    }

    /// A node that boots quickly can join before the member that fenced it has reported the success.
    pub(crate) fn credit_reboot(&mut self, conf: &Conf, by: NodeId, report: &FenceReport, folded: &mut FoldEffects) {
        let node = report.victim;
        let runs = &report.devices;
        let has_switched = report.succeeded && !runs.iter().all(FenceDeviceRun::was_already_off);
        if !has_switched || !self.members.contains_key(&by) {
            return;
        }
        let was_run =
            |method: &&FenceMethod| method.devices.iter().zip(runs).all(|(one, run)| one.device == run.device);
        let method = conf.node_by_id(node).and_then(|node| node.methods.iter().find(was_run));
        let fenced = self.last_fenced.get_mut(&node).filter(|fenced| fenced.how == FenceConfirmationKind::Rebooted);
        let Some((method, fenced)) = method.filter(|method| method.stops_node()).zip(fenced) else { return };
        fenced.how = FenceConfirmationKind::Agent { by: node_name(conf, by), method: method.name.clone() };
        self.record_proof(report.at, conf, by, (node, &method.name), true);
        self.witness(report.at, conf, node, &method.name, true, folded);
    }

    /// A node has kept running after a method reported success. Returns `false` if that is expected of the method.
    pub(crate) fn doubt_without_reboot(&mut self, at: Time, conf: &Conf, node: NodeId, name: &str) -> bool {
        let Some(method) = method_named(conf, node, name) else {
            return true;
        };
        // The record is gone if the method has got another target since.
        let proof = self.proofs.get(&node).and_then(|proofs| proofs.get(name));
        if method.stops_node() && (proof.is_some() || method.is_watchdog()) {
            let by = proof.map(|proof| proof.by.clone()).unwrap_or_default();
            self.raise_doubt(node, method, Doubt::new(at, by, DoubtCause::NoReboot));
        }
        !method.only_cuts_access()
    }

    /// A node that is to be fenced has returned with its old boot ID. If an agent had reported success, that report was
    /// wrong, and the next attempt is due.
    pub(crate) fn disprove(&mut self, at: Time, conf: &Conf, node: NodeId, folded: &mut FoldEffects) {
        let claimed = self.lost.get_mut(&node).and_then(|lost| Some((lost.claimed()?, lost)));
        let Some((FenceConfirmationKind::Agent { method, .. }, lost)) = claimed else { return };
        lost.unwitnessed = false;
        self.witness(at, conf, node, &method, false, folded);
    }
}

/// An agent reported success, but a reboot is required as proof.
pub(crate) fn tell_unwitnessed(conf: &Conf, by: NodeId, method: &str, report: &FenceReport, folded: &mut FoldEffects) {
    if !is_told(report.attempt) {
        return;
    }
    let by = node_name(conf, by);
    let victim = node_name(conf, report.victim);
    let text = sentence!(
        "{by} fenced {victim} with method {method}; its services will be recovered once {victim} reboots or \
             an administrator confirms that it is off",
        by,
        victim,
        method
    );
    folded.fact(report.at, Subject::Node(victim), FactSeverity::Warning, FactKind::FenceUnwitnessed, text, None);
}
