//! Applies lawful decisions and reports of owners, and their consequences: finished requests, removed services.

use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{NodeId, RequestId, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{FactKind, FactSeverity, Outcome, Subject};

use crate::fold::step::{FoldEffects, Step};
use crate::message::{Decision, DecisionMessage, Report, ReportOutcome};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::AfterStop;

/// Number of finished requests that are remembered, so that a retry with the same ID gets the result and is not
/// repeated.
const REQUESTS_REMEMBERED: usize = 256;

impl ReplicatedState {
    /// Applies a lawful decision.
    pub(crate) fn fold_decide(&mut self, conf: &Conf, decide: &DecisionMessage, folded: &mut FoldEffects) {
        self.decided += 1;
        let at = decide.at;
        let reason = decide.reason.clone();
        match &decide.decision {
            Decision::Start { service, on, .. } => {
                self.step(at, conf, service, folded, |record, step| record.start(step, *on, reason));
                self.keep_newcomers(conf, service);
                self.note_arrival(conf, service, *on);
                self.fold_promotion(at, conf, service, *on, folded);
                // The decision did not consider members that joined after it was made.
                let unseen = self.members.iter().filter(|(_, member)| member.joined > decide.joins);
                for node in unseen.map(|(&id, _)| id).collect::<Vec<_>>() {
                    self.note_newcomer(conf, node);
                }
            }
            Decision::Stop { service, after, .. } => {
                if let AfterStop::Relocate { to: Some(to) } = after {
                    self.note_search(service, &reason, *to);
                }
                self.step(at, conf, service, folded, |record, step| record.stop(step, *after, reason));
                if self.supports(Feature::Lingering) {
                    self.step(at, conf, service, folded, ServiceRecord::begin_lingering);
                }
            }
            Decision::Migrate { service, to, .. } => {
                self.note_search(service, &reason, *to);
                self.step(at, conf, service, folded, |record, step| record.migrate(step, *to, reason));
                self.note_arrival(conf, service, *to);
            }
            Decision::Prepare { service, on, .. } => {
                self.step(at, conf, service, folded, |record, step| record.prepare(step, *on, reason));
                if self.supports(Feature::PreparedSwitchovers) {
                    self.step(at, conf, service, folded, |record, step| record.begin_switchover(step));
                }
            }
            Decision::Settle { service, state, .. } if conf.services_with_copies().contains(service) => {
                self.step(at, conf, service, folded, |record, step| record.settle_copies(step, *state, reason));
            }
            Decision::Settle { service, state, .. } => {
                self.step(at, conf, service, folded, |record, step| record.settle(step, *state, reason));
            }
            Decision::TakeOver { service, on, .. } => {
                self.step(at, conf, service, folded, |record, step| record.replace_lost_owner(step, *on, reason));
            }
            Decision::Roster { service, change, .. } => self.fold_roster((at, conf, service), change, folded),
            Decision::Stable { service, .. } => self.step(at, conf, service, folded, ServiceRecord::confirm_stable),
            Decision::Decline { service, .. } => {
                self.fold_decline(at, conf, service, folded);
                if self.supports(Feature::PreparedSwitchovers) {
                    self.step(at, conf, service, folded, ServiceRecord::decline_switchover);
                }
            }
            Decision::Fence { victim, by, method, attempt } => {
                self.fold_fence(at, conf, *victim, *by, *method, *attempt, reason, folded);
            }
            Decision::Unfenceable { victim } => {
                let Some(lost) = self.lost.get_mut(victim) else { return };
                lost.victim = true;
                lost.unfenceable = true;
                lost.conf_version = self.conf.version;
                if !conf.needs_fencing() {
                    return;
                }
                let name = node_name(conf, *victim);
                let text = sentence!(
                    "cannot fence {name}: it has no fence method. Make sure that it is off, then run: fence_ack_manual {name}",
                    name
                );
                folded.fact(at, Subject::Node(name), FactSeverity::Error, FactKind::FenceFailed, text, Some(reason));
            }
            Decision::Reset { victim, .. } => self.fold_reset(at, conf, *victim, folded),
            Decision::Assume { node, how } => self.account(at, conf, *node, how.clone(), false, folded),
            Decision::LeftCleanly { node } => self.fold_clean_leave(at, conf, *node, folded),
            Decision::Switch { .. } => {
                self.drop_offer_beside_unfenced_node(conf, folded);
                if let Some(offer) = self.offer.take() {
                    folded.fact(
                        at,
                        Subject::Cluster,
                        FactSeverity::Info,
                        FactKind::ConfInForce,
                        sentence!(
                            "Configuration version {version} is active ({origin})",
                            version = offer.conf.version,
                            origin = offer.origin
                        ),
                        None,
                    );
                    self.keep_configured_times(conf);
                    self.record_switch(at, conf, &offer.conf, folded);
                    self.conf = offer.conf;
                    folded.switched = Some(at);
                }
            }
        }
    }

    /// Applies one change to one service.
    pub(crate) fn step(
        &mut self,
        at: Time,
        conf: &Conf,
        service: &ServiceName,
        folded: &mut FoldEffects,
        step: impl FnOnce(&mut ServiceRecord, &mut Step<'_>),
    ) {
        if let Some(mut record) = self.services.get_mut(service) {
            step(&mut record, &mut Step { at, conf, service, folded });
        }
    }

    /// Applies the owner's task result. Reports from other nodes or from an earlier epoch are ignored.
    pub(crate) fn fold_report(&mut self, conf: &Conf, from: NodeId, report: &Report, folded: &mut FoldEffects) {
        let is_current = self.members.get(&from).is_some_and(|member| member.incarnation == report.incarnation);
        let is_known = |id: NodeId| self.members.contains_key(&id) || self.lost.contains_key(&id);
        let stops_again = self.stops_failed_again(from);
        let Some(mut record) = self.services.get_mut(&report.service) else { return };
        let step = &mut Step { at: report.at, conf, service: &report.service, folded };
        if let ReportOutcome::StopFailed { failure } = &report.outcome
            && is_current
            && record.owner != Some(from)
        {
            return step.rest_not_stopped(failure);
        }
        if !is_current || record.epoch != report.epoch {
            return;
        }
        if record.owner != Some(from) {
            return record.preparation_reported(step, from, &report.outcome);
        }
        if record.state == ServiceState::Failed || record.is_stuck() {
            // Law 4: reports cannot revive a failed service. Only a leaving node stops it again, which releases it.
            if stops_again && report.outcome == ReportOutcome::Stopped {
                record.stopped_by_leaver(step, from, is_known);
            }
            return;
        }
        match (&report.outcome, record.state) {
            (ReportOutcome::Started, ServiceState::Migrating) if record.migration.arriving.is_none() => {
                record.started(step, from);
            }
            (ReportOutcome::Migrated, ServiceState::Migrating) if record.migration.arriving.is_some() => {
                let is_lost = record.migration.arriving.is_some_and(|to| self.lost.contains_key(&to));
                record.migration.may_outlive_loss = is_lost;
                record.migrated(step, is_known);
            }
            (ReportOutcome::MigrationFailed { failure }, ServiceState::Migrating) => {
                record.migration_failed(step, from, failure);
            }
            (ReportOutcome::Started, ServiceState::Starting) => {
                record.started(step, from);
                drop(record);
                self.end_search(conf, &report.service);
            }
            (ReportOutcome::StartFailed { failure }, ServiceState::Starting) => {
                record.round.tried.insert(from);
                record.round.check_failed = false;
                record.fail(step, from, failure);
            }
            // The check was running when the service was frozen; it is repeated when the service is unfrozen.
            (ReportOutcome::CheckFailed { .. }, ServiceState::Started) if record.frozen => {}
            (ReportOutcome::CheckFailed { failure }, ServiceState::Started) => {
                record.round.tried.clear();
                record.round.check_failed = true;
                record.count_immediate_failure(step);
                record.fail(step, from, failure);
                drop(record);
                self.fence_for_recovery(report.at, conf, (&report.service, from), folded);
            }
            (ReportOutcome::Stopped, ServiceState::Stopping | ServiceState::Recoverable) => {
                record.stopped(step, is_known);
            }
            (ReportOutcome::StopFailed { failure }, _) => record.stop_failed(step, from, is_known, failure),
            (ReportOutcome::StoppedInquorate, _) => record.stopped_inquorate(step, is_known),
            (
                outcome @ (ReportOutcome::PartFailed { .. }
                | ReportOutcome::PartPaused { .. }
                | ReportOutcome::Tolerated { .. }
                | ReportOutcome::PartRestarted { .. }
                | ReportOutcome::PartsStopped { .. }
                | ReportOutcome::Convalesced { .. }),
                ServiceState::Starting | ServiceState::Started,
            ) => record.part_reported(step, from, outcome),
            // A report that does not match the state is outdated: a decision or a loss has changed the state.
            _ => {}
        }
    }

    /// Propagates a change to the rest of the state. Called after every change.
    pub(crate) fn note_steps(&mut self, conf: &Conf, folded: &mut FoldEffects) {
        self.note_databases(conf, folded);
        self.intents_changed += std::mem::take(&mut folded.intents_changed);
        for (id, outcome) in std::mem::take(&mut folded.ended) {
            self.finish(&id, outcome, folded);
        }
        for service in std::mem::take(&mut folded.released) {
            self.leftovers.remove(&service);
            // A removed service is kept only while it has an owner.
            if conf.service(&service).is_none() {
                self.remove_service(&service, folded);
            }
        }
        self.finish_copy_requests(conf, folded);
        self.forget_requests();
    }

    /// Removes the record of a service that runs nowhere. Its request, if it has one, ends with it.
    fn remove_service(&mut self, service: &ServiceName, folded: &mut FoldEffects) {
        let order = self.services.get(service).and_then(|record| record.order.clone());
        self.services.remove(service);
        let Some(order) = order else { return };
        let code = if order.wants_down() { ResultCode::Success } else { ResultCode::NoService };
        let outcome = Outcome { code, owner: None, text: "it was removed from the configuration".to_owned() };
        self.finish(&order.request.id, outcome, folded);
    }

    /// A request has finished: retries now get this result.
    pub(crate) fn finish(&mut self, id: &RequestId, outcome: Outcome, folded: &mut FoldEffects) {
        if let Some(record) = self.requests.iter_mut().find(|record| &record.id == id) {
            record.outcome = Some(outcome.clone());
        }
        folded.finished.push((id.clone(), outcome));
    }

    /// Evicts the oldest requests first, but never one in progress. Refused requests count too.
    fn forget_requests(&mut self) {
        let surplus = self.requests.len().saturating_sub(REQUESTS_REMEMBERED);
        if surplus == 0 {
            return;
        }
        let mut dropped = 0;
        self.requests.retain(|record| {
            let drop = dropped < surplus && (record.outcome.is_some() || record.refused.is_some());
            dropped += usize::from(drop);
            !drop
        });
    }
}
