//! Copies in the shared state (`state::copies`): the reports of the nodes, and the state and the requests of a service
//! with `copies="all"`.

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{FactDetail, FactKind, FactSeverity, Outcome, Reason};

use crate::fold::step::{FoldEffects, Step};
use crate::state::copies::{CopyState, is_in_domain};
use crate::state::record::{Pause, PlacementRound, ServiceRecord};
use crate::state::replicated::ReplicatedState;

impl ReplicatedState {
    /// Applies the report of a node about its copy.
    pub(crate) fn fold_copy(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        (service, copy): (&ServiceName, CopyState),
        folded: &mut FoldEffects,
    ) {
        if conf.services_with_copies().contains(service) {
            let is_running = copy == CopyState::Running;
            self.step(at, conf, service, folded, |record, step| record.note_copy(step, from, copy));
            if is_running {
                self.note_better_node(conf, from, |other| other.needs.contains(service));
            }
            return;
        }
        match copy {
            // The service had `copies="all"` in an earlier configuration.
            CopyState::Stopped => self.step(at, conf, service, folded, |record, _| {
                record.copies.nodes.retain(|node, copy| *node != from || *copy != CopyState::Stopping);
            }),
            CopyState::Stopping => {}
            // Reports from other nodes are stale.
            _ if self.copy_task(conf, service, from).is_some() => {
                self.step(at, conf, service, folded, |record, step| record.note_ready_copy(step, from, copy));
            }
            _ => {}
        }
    }

    /// Clears the copies of a node that left, was lost or is rejoining.
    pub(crate) fn forget_copies(&mut self, node: NodeId) {
        for name in self.services.select(|_, record| record.copies.nodes.contains_key(&node)) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.copies.nodes.remove(&node);
            }
        }
    }

    /// Services that had `copies="all"` before this configuration get an owner when their copies have stopped.
    pub(crate) fn end_copies(&mut self, before: &Conf, conf: &Conf) {
        for name in before.services_with_copies().difference(conf.services_with_copies()) {
            let Some(mut record) = self.services.get_mut(name).filter(|record| record.owner.is_none()) else {
                continue;
            };
            record.copies.nodes.values_mut().for_each(|copy| *copy = CopyState::Stopping);
            if let Some(order) = &mut record.order {
                order.begun = false;
            }
            record.epoch.0 += 1;
            if record.state == ServiceState::Started {
                record.state = ServiceState::Stopped;
                record.reason = Reason::ConfChanged { version: conf.version };
            }
        }
    }

    /// A node outside the failover domain has no copy to repair, so no report would end its failure.
    pub(crate) fn forget_failures_outside_domains(&mut self, conf: &Conf) {
        for name in conf.services_with_copies() {
            let Some(mut record) = self.services.get_mut(name) else { continue };
            record.copies.nodes.retain(|node, copy| {
                !matches!(copy, CopyState::Failed(_)) || copy.is_unstopped() || is_in_domain(conf, name, *node)
            });
        }
    }

    /// A request for a service with `copies="all"` ends when every node has started or stopped its copy, or failed to.
    pub(crate) fn finish_copy_requests(&mut self, conf: &Conf, folded: &mut FoldEffects) {
        for name in conf.services_with_copies() {
            let Some((code, text)) = self.copy_result(conf, name) else { continue };
            let Some(mut record) = self.services.get_mut(name) else { continue };
            // A change of the members or the configuration during the stop does not start the service again.
            record.pause.parked |= record.is_ordered_down();
            let Some(order) = record.order.take() else { continue };
            drop(record);
            self.finish(&order.request.id, Outcome { code, owner: None, text }, folded);
        }
    }

    /// The state has no copy of a node that is lost or joining, but the copy may run.
    pub(in crate::fold) fn has_unknown_copy(&self, conf: &Conf, name: &ServiceName) -> bool {
        let lost = self.lost.iter().filter(|(_, lost)| lost.boot.is_some()).map(|(node, _)| node);
        let joining = self.members.iter().filter(|(_, member)| !member.has_state).map(|(node, _)| node);
        lost.chain(joining).any(|node| is_in_domain(conf, name, *node))
    }

    fn copy_result(&self, conf: &Conf, name: &ServiceName) -> Option<(ResultCode, String)> {
        let record = self.services.get(name).filter(|record| record.owner.is_none())?;
        let order = record.order.as_ref().filter(|order| order.begun)?;
        let copies = &record.copies;
        // The text is part of the state, which all releases must share.
        let failure = copies.failure().map(|it| it.with_node());
        let text = failure.as_ref().map(|failure| failure.text()).unwrap_or_default();
        let done = if failure.is_some() { ResultCode::Warning } else { ResultCode::Success };
        match record.state {
            ServiceState::Stopped | ServiceState::Disabled if order.wants_down() => {
                (copies.nodes.values().all(CopyState::is_unstopped) && !self.has_unknown_copy(conf, name))
                    .then_some((done, text))
            }
            ServiceState::Started if !self.members.keys().any(|node| self.is_copy_pending(conf, name, *node)) => {
                Some(match self.members.keys().any(|node| copies.runs_on(*node)) {
                    true => (done, text),
                    false if failure.is_some() => (ResultCode::Failure, text),
                    false => match self.why_no_copy(conf, name) {
                        missing @ Reason::DependencyMissing { .. } => (ResultCode::Dependency, missing.text()),
                        excluded @ Reason::Excluded { .. } => (ResultCode::Failure, excluded.text()),
                        _ => (ResultCode::Failure, "no node of its failover domain is available".to_owned()),
                    },
                })
            }
            _ => None,
        }
    }
}

impl ServiceRecord {
    /// Starts, stops or disables a service with `copies="all"`. The nodes follow with their copies.
    pub(crate) fn settle_copies(&mut self, step: &mut Step<'_>, state: ServiceState, reason: Reason) {
        let nodes = std::mem::take(&mut self.copies.nodes);
        self.enter(state, step.at, reason.clone());
        self.copies.nodes = nodes;
        self.round = PlacementRound::default();
        self.failure = None;
        self.pause = Pause { parked: state != ServiceState::Started, ..Pause::default() };
        if let Some(order) = &mut self.order {
            // Another request may have replaced the one for which the decision was made.
            order.begun = order.wants_down() == (state != ServiceState::Started);
            self.enabled_by_hand |= order.begun && state == ServiceState::Started;
        }
        self.enabled_by_hand &= state != ServiceState::Disabled;
        step.folded.intents_changed += 1;
        let service = step.service;
        let (kind, text) = match state {
            ServiceState::Started => (
                FactKind::ServiceStarting,
                sentence!("Starting service {service} on every node of its failover domain", service),
            ),
            _ => (
                if state == ServiceState::Disabled { FactKind::ServiceDisabled } else { FactKind::ServiceStopped },
                sentence!("Service {service} is {state}", service, state = state.name()),
            ),
        };
        step.fact(FactSeverity::Info, kind, text, Some(reason));
    }

    fn note_copy(&mut self, step: &mut Step<'_>, from: NodeId, copy: CopyState) {
        let service = step.service;
        let node = step.name_of(from);
        match &copy {
            CopyState::Running => {
                let text = sentence!("Service {service} is now running on {node}", service, node);
                step.fact(FactSeverity::Info, FactKind::ServiceStarted, text, None);
                step.folded.detail(FactDetail::Running { node });
            }
            CopyState::Failed(failure) => {
                let text = sentence!("{service}: {failure}", service, failure = failure.with_node());
                step.fact(FactSeverity::Error, FactKind::ResourceFailed, text, None);
            }
            CopyState::Stopped => {
                if self.copies.nodes.remove(&from).is_some() {
                    let text = sentence!("The instance of {service} on {node} is stopped", service, node);
                    step.fact(FactSeverity::Info, FactKind::ServicePartial, text, None);
                }
                return;
            }
            CopyState::Starting | CopyState::Stopping => {}
        }
        self.copies.nodes.insert(from, copy);
    }

    fn note_ready_copy(&mut self, step: &mut Step<'_>, from: NodeId, copy: CopyState) {
        let service = step.service;
        let node = step.name_of(from);
        let had_failed = matches!(self.copies.nodes.get(&from), Some(CopyState::Failed(_)));
        match &copy {
            CopyState::Failed(failure) => {
                let text = sentence!(
                    "{service} is not ready for a failover to {node}: {failure}",
                    service,
                    node,
                    failure = failure.sentence()
                );
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
            }
            CopyState::Running if had_failed => {
                let text = sentence!("{service} is ready for a failover to {node} again", service, node);
                step.fact(FactSeverity::Info, FactKind::ResourceFailed, text, None);
            }
            _ => {}
        }
        self.copies.nodes.insert(from, copy);
    }
}
