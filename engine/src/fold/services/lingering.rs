//! Lingering in the shared state (`state::copies::Lingering`): it begins with the stop of a prepared move, and is over
//! as soon as anything but the start on the prepared node follows.

use model::conf::services::overlap::lingering_ms;
use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName};
use model::sentence;
use model::status::{FactKind, FactSeverity};

use crate::fold::step::Step;
use crate::state::copies::Lingering;
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

impl ServiceRecord {
    /// Called directly after the decision to stop the service.
    pub(crate) fn begin_lingering(&mut self, step: &mut Step<'_>) {
        let next = self.copies.next.filter(|_| self.copies.has_prepared());
        let limit_ms = step.conf.service(step.service).and_then(lingering_ms);
        let (Some(on), Some(next), Some(limit_ms)) = (self.owner, next, limit_ms) else { return };
        self.copies.lingering = Some(Lingering { on, next_owner: next.on, is_over: false });
        let text = sentence!(
            "Open connections of {service} may continue on {node} for up to {seconds} s",
            service = step.service,
            node = step.name_of(on),
            seconds = limit_ms / 1000
        );
        step.fact(FactSeverity::Info, FactKind::ServiceMigrating, text, None);
    }

    pub(crate) fn cut_lingering(&mut self) {
        self.copies.lingering.iter_mut().for_each(|lingering| lingering.is_over = true);
    }
}

impl ReplicatedState {
    pub(crate) fn fold_lingering_ended(&mut self, from: NodeId, service: &ServiceName) {
        if let Some(mut record) = self.services.get_mut(service) {
            record.copies.lingering.take_if(|it| it.on == from);
        }
    }

    /// Cuts the lingering that a node takes part in, because it has gone or its daemon restarts.
    pub(crate) fn cut_lingering_with(&mut self, node: NodeId) {
        self.cut_lingering(|_, lingering| lingering.on == node || lingering.next_owner == node);
    }

    /// A node that has left or discarded its state will not report the end.
    pub(crate) fn forget_lingering(&mut self, is_gone: impl Fn(NodeId) -> bool) {
        for name in self.services.select(|_, record| record.copies.lingering.is_some_and(|it| is_gone(it.on))) {
            self.services.get_mut(&name).into_iter().for_each(|mut record| record.copies.lingering = None);
        }
    }

    pub(crate) fn cut_lingering_of_changed(&mut self, before: &Conf, conf: &Conf) {
        let parts = |service: &model::conf::types::Service| (service.tree.clone(), lingering_ms(service).is_some());
        self.cut_lingering(|name, _| before.service(name).map(parts) != conf.service(name).map(parts));
    }

    fn cut_lingering(&mut self, is_affected: impl Fn(&ServiceName, Lingering) -> bool) {
        for name in self.services.select(|name, record| record.copies.lingering.is_some_and(|it| is_affected(name, it)))
        {
            self.services.get_mut(&name).into_iter().for_each(|mut record| record.cut_lingering());
        }
    }
}
