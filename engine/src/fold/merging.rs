//! A node rejoins from the other side of a split: what the history that continues takes over from it
//! (decisions.md#the-two-sides-of-a-split-merge). `engine::membership::merging` has chosen that history.

use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{FactKind, FactSeverity, Reason, Subject};

use crate::fold::step::FoldEffects;
use crate::message::{Hello, Rejoin};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::AfterStop;

impl ReplicatedState {
    /// The node has just become a member. `is_unseen`: this history was formed without it, during the split.
    pub(super) fn fold_rejoin(
        &mut self,
        conf: &Conf,
        (node, hello): (NodeId, &Hello),
        rejoin: Rejoin,
        is_unseen: bool,
        folded: &mut FoldEffects,
    ) {
        if rejoin.is_split_brain {
            self.note_split_brain(conf, node, hello, folded);
        } else if is_unseen {
            // A primary is chosen by the rosters, which this history has not compared yet.
            let may_stay = |on, _: &ServiceName, record: &ServiceRecord| {
                on == node && record.database.is_none() && record.order.is_none()
            };
            self.adopt_running(hello.at, conf, may_stay, folded);
        }
        if rejoin.has_conf_conflict && !self.supports(Feature::ConfHistory) {
            self.note_split_conflict(conf, node, hello, folded);
        }
    }

    /// An operator has disabled services of the node on its side of the split. They must not be recovered.
    pub(super) fn keep_disabled(&mut self, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        let has_new_intents = hello.rejoin.is_some_and(|it| it.has_new_intents);
        let Some(intents) = hello.intents.as_ref().filter(|_| has_new_intents) else { return };
        for name in self.owned_by(node).cloned().collect::<Vec<_>>() {
            let intent = conf.service(&name).and_then(|service| intents.services.get(service.instance()));
            let is_disabled = intent.is_some_and(|intent| intent.disabled);
            self.step(hello.at, conf, &name, folded, |record, step| {
                if is_disabled && record.state == ServiceState::Started && !record.frozen {
                    record.stop.after = AfterStop::Disabled;
                    record.enter(ServiceState::Stopping, step.at, Reason::KeptDisabled);
                    record.lose_owner(step, |_| false, Reason::KeptDisabled);
                }
            });
        }
    }

    /// Both sides may have written to the data of each service. The policy disables them all, and a person chooses.
    fn note_split_brain(&mut self, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        if !conf.needs_fencing() {
            return;
        }
        let name = node_name(conf, node);
        let text = if conf.services_without_fencing().next().is_some() {
            sentence!(
                "During a network split, {node} and the rest of the cluster each received a false \
                     confirmation that the other side was off. Services may have run on both sides, so all \
                     services that need fencing are being disabled",
                node = name
            )
        } else {
            sentence!(
                "During a network split, {node} and the rest of the cluster each received a false \
                     confirmation that the other side was off. Services may have run on both sides, so all \
                     services are being disabled",
                node = name
            )
        };
        let refusal = text.text();
        folded.fact(hello.at, Subject::Cluster, FactSeverity::Error, FactKind::IntentUnheard, text, None);
        // Copies run on all nodes anyway.
        for name in
            self.services.select(|name, _| !conf.services_with_copies().contains(name) && !conf.skips_fencing(name))
        {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            if !record.is_ordered_down() {
                record.end_order(folded, ResultCode::Failure, None, refusal.clone());
            }
            if record.state != ServiceState::Disabled {
                record.pause.split_brain_with = Some(node);
            }
        }
    }
}
