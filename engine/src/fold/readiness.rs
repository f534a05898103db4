//! A node reports the status of its always-ready resources (`shared::conf::overlap`). The service itself is not
//! affected.

use shared::conf::model::Conf;
use shared::ids::{NodeId, ServiceName, Time};
use shared::sentence;
use shared::status::{FactKind, FactSeverity};

use crate::fold::step::{Folded, Step};
use crate::state::record::{Readiness, Record};
use crate::state::replicated::Replicated;

impl Replicated {
    /// Applies the report of a node that keeps the service's resources ready. Reports from other nodes are stale.
    pub(crate) fn fold_readiness(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        (service, readiness): (&ServiceName, Readiness),
        folded: &mut Folded,
    ) {
        if self.spare(conf, service, from).is_some() {
            self.step(at, conf, service, folded, |record, step| record.note_readiness(step, from, readiness));
        }
    }

    /// Clears the readiness of a node that left, was lost or is rejoining. `None` clears all nodes, because a joining
    /// member of an older release does not support readiness.
    pub(crate) fn forget_readiness(&mut self, node: Option<NodeId>) {
        let concerns = |id: &NodeId| node.is_none_or(|node| node == *id);
        for name in self.services.select(|_, record| record.ready.keys().any(concerns)) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.ready.retain(|id, _| !concerns(id));
            }
        }
    }
}

impl Record {
    fn note_readiness(&mut self, step: &mut Step<'_>, from: NodeId, readiness: Readiness) {
        let (service, node) = (step.service, step.name_of(from));
        let had_failed = matches!(self.ready.get(&from), Some(Readiness::Failed(_)));
        match &readiness {
            Readiness::Failed(failure) => {
                let text = sentence!(
                    "{service} is not ready for a failover to {node}: {failure}",
                    service,
                    node,
                    failure = failure.sentence()
                );
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
            }
            Readiness::Ready if had_failed => {
                let text = sentence!("{service} is ready for a failover to {node} again", service, node);
                step.fact(FactSeverity::Info, FactKind::ResourceFailed, text, None);
            }
            Readiness::Ready | Readiness::Starting => {}
        }
        self.ready.insert(from, readiness);
    }
}
