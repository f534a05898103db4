//! Doubts about fence methods in the shared state: findings of members raise them; a proof or a new target ends them.

use model::conf::types::{Conf, FenceMethod};
use model::ids::{NodeId, Time};
use model::status::{FactKind, FactSeverity, Subject};

use crate::fold::step::FoldEffects;
use crate::state::fencing::doubts::method_named;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::{Doubt, DoubtCause, MethodFinding};

impl ReplicatedState {
    pub(crate) fn fold_finding(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        finding: &MethodFinding,
        folded: &mut FoldEffects,
    ) {
        let node = finding.node;
        let by = node_name(conf, from);
        let Some(method) = self.method_of_finding(conf, finding) else { return };
        let Some(cause) = finding.cause else {
            let own = self.doubt(node, method).filter(|doubt| doubt.by == by);
            if own.is_some_and(|doubt| doubt.cause.is_of_board() || doubt.cause == DoubtCause::STOPPED_SBD) {
                self.end_doubt(node, method);
            }
            return;
        };
        let doubt = Doubt::new(at, by, cause);
        let name = node_name(conf, node);
        let text = doubt.sentence(&name, method);
        if self.raise_doubt(node, method, doubt) {
            folded.fact(at, Subject::Node(name), FactSeverity::Error, FactKind::FenceDisproved, text, None);
        }
    }

    /// `None` if the finding is outdated. A proof outweighs a comparison of addresses.
    pub(crate) fn method_of_finding<'a>(&self, conf: &'a Conf, finding: &MethodFinding) -> Option<&'a FenceMethod> {
        let node = finding.node;
        let method = conf.node_by_id(node)?.methods.iter().find(|method| method.target() == finding.target)?;
        let has_rebooted = finding.boot.is_some() && finding.boot.as_ref() != self.boot_of(node);
        let is_outweighed = finding.cause.is_some_and(DoubtCause::is_of_board) && self.is_proven(node, method);
        (!has_rebooted && !is_outweighed).then_some(method)
    }

    /// Returns whether the doubt is new, or graver than the known one.
    pub(crate) fn raise_doubt(&mut self, node: NodeId, method: &FenceMethod, doubt: Doubt) -> bool {
        // A test has one attempt.
        if let Some(lost) = self.lost.get_mut(&node).filter(|_| doubt.cause == DoubtCause::NoReboot) {
            lost.ordered = false;
        }
        let known = self.doubts.entry(node).or_default();
        let target = method.target();
        let is_new = known.get(&target).is_none_or(|known| known.cause < doubt.cause);
        if is_new {
            known.insert(target, doubt);
            self.intents_changed += 1;
        }
        is_new
    }

    pub(crate) fn end_doubt(&mut self, node: NodeId, method: &FenceMethod) {
        if self.doubts.get_mut(&node).is_some_and(|doubts| doubts.remove(&method.target()).is_some()) {
            self.doubts.retain(|_, doubts| !doubts.is_empty());
            self.intents_changed += 1;
        }
    }

    /// Proofs and doubts say nothing about a method that acts on another machine now.
    pub(crate) fn forget_changed_methods(&mut self, before: &Conf, conf: &Conf) {
        let known = (self.proofs.clone(), self.doubts.clone());
        for (&node, proofs) in &mut self.proofs {
            let target = |conf, name: &str| method_named(conf, node, name).map(FenceMethod::target);
            proofs.retain(|name, _| target(before, name) == target(conf, name));
        }
        self.doubts.retain(|&node, doubts| {
            let methods = conf.node_by_id(node).map_or(&[][..], |node| &node.methods);
            doubts.retain(|target, _| methods.iter().any(|method| method.target() == *target));
            !doubts.is_empty()
        });
        self.intents_changed += u64::from((&known.0, &known.1) != (&self.proofs, &self.doubts));
    }
}
