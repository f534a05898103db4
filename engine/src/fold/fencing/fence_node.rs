//! `fence_node` in the shared state: while an operator has a member fence a node, the cluster does not fence the node
//! as well. The result is treated the same as the cluster's own fencing.

use model::conf::types::Conf;
use model::ids::{BootId, NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, FenceAttempt, FenceConfirmationKind, FenceVerdict, Subject};

use crate::fold::step::FoldEffects;
use crate::state::fencing::doubts::method_named;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::MethodAttempt;

impl ReplicatedState {
    pub(crate) fn fold_fencing_by_hand(&mut self, from: NodeId, victim: NodeId) {
        self.by_hand.insert(victim, from);
    }

    pub(crate) fn fold_fenced_by_hand(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        (victim, boot): (NodeId, Option<&BootId>),
        tried: &[MethodAttempt],
        folded: &mut FoldEffects,
    ) {
        if self.by_hand.get(&victim) == Some(&from) {
            self.by_hand.remove(&victim);
        }
        for one in tried {
            self.record_proof(at, conf, from, (victim, &one.method), one.succeeded);
        }
        let Some(MethodAttempt { method, succeeded: true }) = tried.last() else { return };
        match self.members.get(&victim).map(|member| Some(&member.boot) != boot) {
            Some(true) => self.witness(at, conf, victim, method, true, folded),
            Some(false) => self.tell_still_running(at, conf, victim, method, folded),
            None => self.accept_fencing_by_hand(at, conf, from, (victim, boot), method, folded),
        }
    }

    /// The node is off if it has not returned since the fenced boot.
    fn accept_fencing_by_hand(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        (victim, boot): (NodeId, Option<&BootId>),
        method: &str,
        folded: &mut FoldEffects,
    ) {
        // `fence_node` runs a disproved method only as a test.
        let is_test = method_named(conf, victim, method).is_some_and(|method| self.is_disproved(victim, method));
        let Some(lost) = self.lost.get_mut(&victim).filter(|lost| lost.boot.as_ref() == boot) else { return };
        lost.ordered |= is_test;
        let by = node_name(conf, from);
        if !self.needs_witness(conf, victim, method) {
            let how = FenceConfirmationKind::Agent { by, method: method.to_owned() };
            return self.account(at, conf, victim, how, true, folded);
        }
        // As after the cluster's own fencing, services wait until the node has rebooted.
        let Some(lost) = self.lost.get_mut(&victim) else { return };
        lost.victim = true;
        lost.unwitnessed = true;
        let method = method.to_owned();
        let attempt = lost.attempt;
        lost.last = Some(FenceAttempt { at, by, method, attempt, succeeded: true, devices: Vec::new() });
    }

    fn tell_still_running(&mut self, at: Time, conf: &Conf, node: NodeId, method: &str, folded: &mut FoldEffects) {
        if !self.doubt_without_reboot(at, conf, node, method) {
            return;
        }
        if let Some(proof) = self.proofs.get_mut(&node).and_then(|proofs| proofs.get_mut(method)) {
            proof.verdict = FenceVerdict::Disproved;
            self.intents_changed += 1;
        }
        let name = node_name(conf, node);
        let text = sentence!(
            "{name} is still running although fence method {method} reported success; test the fence device",
            name,
            method
        );
        folded.fact(at, Subject::Node(name), FactSeverity::Error, FactKind::FenceDisproved, text, None);
    }
}
