//! What this member has found out about fence methods. It acts on a finding alone until the other members have it.

use model::conf::types::FenceMethod;
use model::ids::{NodeId, Time};
use model::status::Alarm;

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::fencing::doubts::MethodSkipReason;
use crate::types::{Doubt, DoubtCause, MethodFinding};

impl Engine {
    pub(in crate::engine) fn handle_finding(&mut self, now: Time, finding: MethodFinding) {
        let key = (finding.node, finding.target.clone());
        let is_replaced = |(_, known): &(Time, MethodFinding)| match finding.cause {
            Some(_) => known.cause < finding.cause,
            None => known.cause.is_none_or(|cause| cause.is_of_board() || cause == DoubtCause::STOPPED_SBD),
        };
        if self.findings.get(&key).is_none_or(is_replaced) {
            self.findings.insert(key, (now, finding));
            self.dirty = true;
        }
    }

    /// A finding is kept until it has been delivered, so that it applies from its first moment. It is sent again after
    /// each membership change, once it is known whose history continues.
    pub(in crate::engine) fn send_findings(&mut self, now: Time, out: &mut EngineOutput) {
        let Some(joined) = self.joined.as_ref().filter(|_| !self.findings.is_empty()) else { return };
        self.findings.retain(|_, (_, finding)| joined.state.method_of_finding(&joined.conf, finding).is_some());
        if !self.is_quorate() || self.awaits_histories(now) {
            return;
        }
        for (at, finding) in self.findings.values() {
            if !self.findings_sent.contains(finding) {
                self.findings_sent.push(finding.clone());
                out.multicast(Message::MethodFinding { at: *at, finding: finding.clone() });
            }
        }
    }

    pub(in crate::engine) fn handle_delivered_finding(
        &mut self,
        at: Time,
        from: NodeId,
        finding: &MethodFinding,
        out: &mut EngineOutput,
    ) {
        if from == self.me {
            self.findings_sent.retain(|sent| sent != finding);
        }
        if self.replicated().is_some_and(|state| state.members.contains_key(&from)) {
            self.findings.retain(|_, (_, own)| from != self.me || own != finding);
            self.fold(out, |state, conf, folded| state.fold_finding(at, conf, from, finding, folded));
        }
    }

    pub(crate) fn doubt(&self, node: NodeId, method: &FenceMethod) -> Option<Doubt> {
        let own = (!self.findings.is_empty()).then(|| self.findings.get(&(node, method.target()))).flatten();
        let own = own.and_then(|(at, finding)| Some(Doubt::new(*at, self.name_of(self.me), finding.cause?)));
        own.into_iter().chain(self.replicated()?.doubt(node, method)).max_by_key(|doubt| doubt.cause)
    }

    /// Why neither the status nor the success of a fence method counts.
    pub fn distrust(&self, node: NodeId, method: &FenceMethod) -> Option<MethodSkipReason> {
        let doubt = self.doubt(node, method).filter(|doubt| doubt.cause.is_disproof())?;
        let may_test = doubt.allows_use(self.conf()?, true);
        Some(MethodSkipReason { why: doubt.sentence(&self.name_of(node), method), may_test })
    }

    /// The findings that make the doubts about this node's SBD methods agree with the state of its daemon.
    pub fn sbd_findings(&self, is_armed: bool) -> Vec<MethodFinding> {
        let own = self.joined.as_ref().and_then(|joined| joined.conf.node_by_id(self.me));
        let cause = (!is_armed).then_some(DoubtCause::STOPPED_SBD);
        let is_outdated = |method: &&FenceMethod| {
            let known = self.doubt(self.me, method).map(|doubt| doubt.cause);
            if is_armed { known == Some(DoubtCause::STOPPED_SBD) } else { known < cause }
        };
        let methods = own.into_iter().flat_map(|node| &node.methods).filter(|method| method.depends_on_sbd());
        let finding =
            |method: &FenceMethod| MethodFinding { node: self.me, target: method.target(), boot: None, cause };
        methods.filter(is_outdated).map(finding).collect()
    }

    /// Whether the first fence method of a node may report it as off.
    pub fn believes_power_status(&self, node: NodeId) -> bool {
        let first = self.conf().and_then(|conf| conf.node_by_id(node)?.methods.first());
        first.is_none_or(|method| self.distrust(node, method).is_none())
    }

    pub(crate) fn fence_alarms(&self, id: NodeId) -> Vec<Alarm> {
        let Some((conf, node)) = self.conf().and_then(|conf| Some((conf, conf.node_by_id(id)?))) else {
            return Vec::new();
        };
        let alarm = |method| {
            let doubt = self.doubt(id, method)?;
            let members = self.replicated()?.members_with_state();
            let host = members.chain(conf.nodes.iter().map(|node| node.id)).find(|other| *other != id).unwrap_or(id);
            Some(doubt.alarm(&node.name, method, &self.name_of(host)))
        };
        node.methods.iter().filter_map(alarm).collect()
    }
}
