//! Live migration in the shared state: a virtual machine moves to another node while it runs
//! (rhel6.md#requests, #service-attributes).
//!
//! During the migration, the virtual machine may be on either node, so the record contains both: `owner` and
//! `arriving`. If the service is stopped meanwhile, it is stopped on one node, then on the other, and starts only
//! when both have finished (`hand_over`).

use model::conf::types::Conf;
use model::ids::{Epoch, NodeId, NodeName, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Command, FactKind, FactSeverity, Failure, Reason};

use crate::fold::step::{FoldEffects, Step};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

/// OCF: the virtual machine does not run on its previous node.
const OCF_NOT_RUNNING: i32 = 7;

/// OCF: the agent cannot migrate with this configuration; it has not tried.
const OCF_ERR_CONFIGURED: i32 = 6;

/// Exit code of older agents: the migration failed, and the virtual machine runs on its previous node.
const STAYED: i32 = 150;

impl ServiceRecord {
    /// Makes the other node of a migration responsible for stopping anything that may run there. `false`: nothing can
    /// be running there.
    pub(crate) fn hand_over(&mut self, is_known: impl Fn(NodeId) -> bool) -> bool {
        let Some(to) = self.migration.arriving.take().filter(|to| is_known(*to)) else { return false };
        self.last_owner = self.owner.replace(to);
        self.resources.clear();
        true
    }

    pub(crate) fn migrate(&mut self, step: &mut Step<'_>, to: NodeId, reason: Reason) {
        self.remember_home(&reason);
        self.remember_target_move(step, to, &reason);
        self.migration.arriving = Some(to);
        self.migration.may_outlive_loss = false;
        self.migration.is_unconfirmed = true;
        self.enter(ServiceState::Migrating, step.at, reason.clone());
        // A request to stop that arrived after the decision is carried out after the migration.
        if let Some(order) = &mut self.order
            && matches!(order.request.command, Command::Migrate { .. })
        {
            order.begun = true;
        }
        let from = self.owner.map(|owner| step.name_of(owner)).unwrap_or_default();
        let service = step.service;
        let text = sentence!("Migrating {service} from {from} to {to}", service, from, to = step.name_of(to));
        step.fact(FactSeverity::Info, FactKind::ServiceMigrating, text, Some(reason));
    }

    /// The migration to this node is decided, and does not begin before the node confirms it.
    pub(crate) fn waits_for_target(&self, node: NodeId) -> bool {
        self.state == ServiceState::Migrating && self.migration.arriving == Some(node) && self.migration.is_unconfirmed
    }

    /// The target has left before the migration began.
    fn cancel_migration(&mut self, step: &mut Step<'_>, from: NodeId, to: NodeId) {
        self.migration.arriving = None;
        self.migration.is_unconfirmed = false;
        self.forget_home_on(from);
        let reason = self.reason.clone();
        // A membership change has another time on each member, so that time must not enter the state.
        self.enter(ServiceState::Started, self.last_transition.unwrap_or_default(), reason);
        let text = sentence!(
            "Service {service} stays on {from}, because {to} left the cluster before the migration began",
            service = step.service,
            from = step.name_of(from),
            to = step.name_of(to)
        );
        step.fact(FactSeverity::Warning, FactKind::ServiceStarted, text, None);
        self.fail_migration_order(step, ResultCode::NodeDead, "the target node failed".into());
    }

    /// The virtual machine has left its node: the other node now owns the service.
    pub(crate) fn migrated(&mut self, step: &mut Step<'_>, is_known: impl Fn(NodeId) -> bool) {
        let reason = self.reason.clone();
        if self.hand_over(is_known) {
            self.enter(ServiceState::Migrating, step.at, reason);
            return;
        }
        // The other node was fenced meanwhile, and the virtual machine with it.
        self.release(step);
        self.enter(ServiceState::Recovering, step.at, reason);
        self.fail_migration_order(step, ResultCode::NodeDead, "the target node failed".into());
    }

    /// The meaning of an agent's exit code for a migration (rhel6.md#requests): the virtual machine stayed, it runs
    /// nowhere, or its location is unknown.
    pub(crate) fn migration_failed(&mut self, step: &mut Step<'_>, from: NodeId, failure: &Failure) {
        let was_source = self.migration.arriving.is_some();
        let to = step.name_of(self.migration.arriving.unwrap_or(from));
        self.failure = Some(failure.clone());
        let code = match failure.code {
            Some(OCF_ERR_CONFIGURED) if was_source => ResultCode::InvalidOperation,
            Some(STAYED) if was_source => ResultCode::OriginalOwner,
            _ => ResultCode::Failure,
        };
        let text = sentence!("{service}: {failure}", service = step.service, failure = failure.sentence());
        step.fact(FactSeverity::Error, FactKind::ResourceFailed, text, None);
        if code != ResultCode::Failure {
            self.migration.arriving = None;
            self.moves.newcomers.clear();
            self.migration.immobile = true;
            self.forget_home_on(from);
            let reason = self.reason.clone();
            self.enter(ServiceState::Started, step.at, reason);
        } else if !was_source || failure.code == Some(OCF_NOT_RUNNING) {
            // The VM runs on neither node: clean up with a stop, then recover the service.
            self.round.tried.clear();
            self.round.check_failed = true;
            self.fail(step, from, failure);
        } else {
            self.migration_lost(
                step,
                to,
                sentence!(
                    "Service {service} is failed: {failure}",
                    service = step.service,
                    failure = failure.sentence()
                ),
            );
        }
        self.fail_migration_order(step, code, failure.text());
    }

    /// The daemon of the previous node has restarted: the progress of the migration is unknown.
    pub(crate) fn migration_unknown(&mut self, step: &mut Step<'_>) {
        let to = self.migration.arriving.map(|to| step.name_of(to)).unwrap_or_default();
        let service = step.service;
        let text = sentence!(
            "Service {service} is marked as failed: rgmanager stopped on the source node during the migration",
            service
        );
        self.migration_lost(step, to, text.clone());
        self.fail_migration_order(step, ResultCode::Failure, text.text());
    }

    /// The virtual machine may run on either node.
    fn migration_lost(&mut self, step: &mut Step<'_>, to: NodeName, text: Sentence) {
        let reason = Reason::MigrationFailed { to };
        self.enter(ServiceState::Failed, step.at, reason.clone());
        step.fact(FactSeverity::Error, FactKind::ServiceFailed, text, Some(reason));
    }
}

impl ReplicatedState {
    pub(crate) fn fold_guest_expected(&mut self, from: NodeId, service: &ServiceName, epoch: Epoch) {
        let is_awaited = |record: &ServiceRecord| record.epoch == epoch && record.waits_for_target(from);
        if self.members.contains_key(&from)
            && self.services.get(service).is_some_and(is_awaited)
            && let Some(mut record) = self.services.get_mut(service)
        {
            record.migration.is_unconfirmed = false;
        }
    }

    /// Ends the migrations that still wait for a node that is gone. A source that is gone, too, may have received the
    /// confirmation, so its virtual machines may be on either node.
    pub(crate) fn cancel_migrations_to(&mut self, at: Time, conf: &Conf, to: NodeId, folded: &mut FoldEffects) {
        for service in self.services.on(to).clone() {
            let waiting = self.services.get(&service).filter(|record| record.waits_for_target(to));
            let source = waiting.and_then(|record| record.owner).filter(|owner| self.members.contains_key(owner));
            if let Some(from) = source {
                self.step(at, conf, &service, folded, |record, step| record.cancel_migration(step, from, to));
            }
        }
    }

    /// Declines an operator's request that can no longer be carried out.
    pub(crate) fn fold_decline(&mut self, at: Time, conf: &Conf, service: &ServiceName, folded: &mut FoldEffects) {
        // Another request may have replaced it before the decision was delivered.
        let Some(to) = self.services.get(service).and_then(ServiceRecord::asked_to_migrate) else { return };
        let (code, text) = match (conf.node(to), conf.service(service)) {
            (Some(node), Some(configured)) => self.refuse_migration(conf, configured, node.id).unwrap_or((
                ResultCode::Failure,
                sentence!(
                    "the service or the target node has changed since the migration was requested; check the \
                     service with clustat"
                ),
            )),
            _ => (ResultCode::NodeDead, sentence!("the node is no longer in cluster.conf")),
        };
        self.step(at, conf, service, folded, |record, step| record.end_order(step.folded, code, None, text.text()));
    }
}
