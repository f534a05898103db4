//! Fencing in the shared state: attempts, their results, and nodes that are known to be down.

use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{
    Command, FactKind, FactSeverity, FenceAttempt, FenceConfirmationKind, FenceDeviceRun, Outcome, Reason, Subject,
};

use crate::fold::fencing::proof::tell_unwitnessed;
use crate::fold::step::{FoldEffects, Step, done, is_told};
use crate::message::FenceReport;
use crate::state::fencing::losses::{FenceConfirmation, LostNode};
use crate::state::fencing::watchdogs::watchdog_method;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    #[expect(clippy::too_many_arguments, reason = "the fields of one decision")]
    pub(crate) fn fold_fence(
        &mut self,
        at: Time,
        conf: &Conf,
        victim: NodeId,
        by: NodeId,
        method: u32,
        attempt: u32,
        reason: Reason,
        folded: &mut FoldEffects,
    ) {
        let version = self.conf.version;
        let Some(lost) = self.lost.get_mut(&victim) else { return };
        lost.victim = true;
        lost.unfenceable = false;
        lost.unwitnessed = false;
        lost.since = lost.since.or(Some(at));
        lost.attempt = attempt;
        lost.guest.gone_for.clear();
        lost.running = Some((by, method));
        lost.conf_version = version;
        if !is_told(attempt) {
            return;
        }
        let name = node_name(conf, victim);
        let text = sentence!("Fencing {name} from {by}, attempt {attempt}", name, by = node_name(conf, by), attempt);
        folded.fact(at, Subject::Node(name), FactSeverity::Warning, FactKind::FenceDecided, text, Some(reason));
    }

    /// A fencing attempt has ended.
    pub(crate) fn fold_fence_report(
        &mut self,
        conf: &Conf,
        from: NodeId,
        report: &FenceReport,
        folded: &mut FoldEffects,
    ) {
        let is_on = report.devices.iter().any(FenceDeviceRun::left_guest_on);
        let Some(lost) = self.lost.get_mut(&report.victim) else {
            return self.credit_reboot(conf, from, report, folded);
        };
        let Some((by, method)) = lost.running else { return };
        if by != from || lost.attempt != report.attempt || lost.boot != report.boot {
            return;
        }
        let configured = conf.node_by_id(report.victim).and_then(|node| node.methods.get(method as usize));
        // Only `Decision::Reset` ends the wait for a watchdog. An attempt fails if it is not armed, which is no test.
        let is_watchdog = configured.is_some_and(|method| method.is_watchdog());
        if is_watchdog && report.succeeded {
            return;
        }
        let method = configured.map_or_else(|| format!("number {}", u64::from(method) + 1), |it| it.name.clone());
        let victim = node_name(conf, report.victim);
        lost.running = None;
        lost.guest.was_on |= is_on;
        lost.last = Some(FenceAttempt {
            at: report.at,
            by: node_name(conf, from),
            method: method.clone(),
            attempt: report.attempt,
            succeeded: report.succeeded,
            devices: report.devices.clone(),
        });
        let unwitnessed = report.succeeded && self.needs_witness(conf, report.victim, &method);
        self.lost.entry(report.victim).and_modify(|lost| lost.unwitnessed = unwitnessed);
        if !is_watchdog {
            self.record_proof(report.at, conf, from, (report.victim, &method), report.succeeded);
        }
        if unwitnessed {
            tell_unwitnessed(conf, from, &method, report, folded);
        } else if report.succeeded {
            let how = FenceConfirmationKind::Agent { by: node_name(conf, from), method };
            self.account(report.at, conf, report.victim, how, report.witnessed_gone, folded);
            if report.devices.iter().any(FenceDeviceRun::may_be_suspended) {
                tell_left_off(&victim, folded);
            }
        } else if is_told(report.attempt) {
            let said = report.devices.last().map(|run| last_line(&run.output)).unwrap_or_default();
            let text = sentence!(
                "Fencing {victim} from {by} with method {method} failed: {said}",
                victim,
                by = node_name(conf, from),
                method,
                said
            );
            folded.fact(report.at, Subject::Node(victim), FactSeverity::Error, FactKind::FenceFailed, text, None);
        }
    }

    /// A lost node is off: releases the services that it owned.
    pub(crate) fn account(
        &mut self,
        at: Time,
        conf: &Conf,
        node: NodeId,
        how: FenceConfirmationKind,
        witnessed_gone: bool,
        folded: &mut FoldEffects,
    ) {
        let Some(lost) = self.lost.remove(&node) else { return };
        self.forget_attributes(conf, node);
        let how = self.end_promise(at, conf, (node, &lost), how);
        let name = node_name(conf, node);
        let text = match &how {
            FenceConfirmationKind::Agent { method, .. } if watchdog_method(conf, node) == Some(method.as_str()) => {
                sentence!("{name} was fenced by its watchdog", name)
            }
            FenceConfirmationKind::Agent { by, method } => {
                sentence!("{name} was fenced from {by} with method {method}", name, by, method)
            }
            FenceConfirmationKind::Acknowledged { origin } => {
                sentence!("{origin} confirmed that {name} is off", origin, name)
            }
            FenceConfirmationKind::Rebooted => sentence!("{name} rebooted; no fencing needed", name),
            FenceConfirmationKind::Assumed => {
                sentence!(
                    "{name} is assumed to be off without being fenced, because a setting in cluster.conf allows this",
                    name
                )
            }
        };
        folded.fact(at, Subject::Node(name.clone()), FactSeverity::Info, FactKind::Fenced, text, None);
        let witnessed_reboot = (how == FenceConfirmationKind::Rebooted).then_some(true);
        let reason = match &how {
            FenceConfirmationKind::Agent { .. } => Reason::OwnerFenced { node: name.clone() },
            other => Reason::OwnerDown { node: name.clone(), how: other.clone() },
        };
        self.last_fenced.insert(node, FenceConfirmation { at, how, boot: lost.boot, witnessed_gone, witnessed_reboot });
        self.cancel_migrations_to(at, conf, node, folded);
        let is_known = |id: NodeId| self.members.contains_key(&id) || self.lost.contains_key(&id);
        for service in &self.owned_by(node).cloned().collect::<Vec<_>>() {
            let Some(mut record) = self.services.get_mut(service) else { continue };
            let may_run = std::mem::take(&mut record.migration.may_outlive_loss) && witnessed_reboot.is_some();
            if may_run && record.state == ServiceState::Migrating {
                // The new daemon may have looked before the guest arrived: it checks again under a new epoch.
                let reason = record.reason.clone();
                record.enter(ServiceState::Migrating, at, reason);
                continue;
            }
            record.lose_owner(&mut Step { at, conf, service, folded }, is_known, reason.clone());
        }
        self.finish_fence_requests(&name, &done(None), folded);
    }

    pub(crate) fn finish_fence_requests(&self, node: &NodeName, outcome: &Outcome, folded: &mut FoldEffects) {
        let waiting = self.requests.iter().filter(|record| record.outcome.is_none() && record.refused.is_none());
        let fulfilled =
            waiting.filter(|record| matches!(&record.command, Command::Fence { node: wanted } if wanted == node));
        folded.ended.extend(fulfilled.map(|record| (record.id.clone(), outcome.clone())));
    }

    /// An operator has a node fenced.
    pub(crate) fn order_fencing(&mut self, conf: &Conf, node: NodeId, at: Time) {
        let methods = conf.node_by_id(node).map_or(&[][..], |node| &node.methods);
        let is_test = self.members.contains_key(&node) && methods.iter().any(|method| self.is_disproved(node, method));
        self.mark_victim(node, at);
        if let Some(lost) = self.lost.get_mut(&node) {
            lost.ordered |= is_test;
        }
    }

    pub(crate) fn mark_victim(&mut self, node: NodeId, at: Time) {
        self.forget_preparations(node);
        let boot = self.members.remove(&node).map(|member| member.boot);
        let version = self.conf.version;
        let tested = boot.is_some() && self.watchdogs.contains_key(&node);
        let lost = self.lost.entry(node).or_insert_with(|| LostNode::new(boot, false, Some(at), version));
        lost.tested |= tested;
        lost.victim = true;
        lost.since = lost.since.or(Some(at));
    }

    pub(crate) fn acknowledge(&mut self, at: Time, conf: &Conf, node: NodeId, origin: &str, folded: &mut FoldEffects) {
        self.account(at, conf, node, FenceConfirmationKind::Acknowledged { origin: origin.to_owned() }, false, folded);
    }
}

/// Extends the event of the fencing.
fn tell_left_off(name: &NodeName, folded: &mut FoldEffects) {
    if let Some(fact) = folded.facts.iter_mut().rfind(|fact| fact.kind == FactKind::Fenced) {
        let text = sentence!(
            "{fenced}. The machine was already off and may be suspended, so it was not powered on again; \
                 discard its saved state before you start {name}",
            fenced = fact.text,
            name
        );
        fact.text = text.into();
        fact.severity = FactSeverity::Warning;
    }
}

fn last_line(output: &str) -> &str {
    output.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or("no output")
}
