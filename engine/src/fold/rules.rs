//! What the placement rules change in the shared state: which services may give way, and `recovery="fence"`.

use model::conf::types::{Conf, Recovery};
use model::ids::{NodeId, ServiceName, Time};
use model::placement::constraints::fits_alone;
use model::placement::is_allowed;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{FactKind, FactSeverity, Reason, Subject};

use crate::fold::step::FoldEffects;
use crate::state::placement::{Load, eligible_nodes};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// A service arrives on a node. Those that give way to it may move to any other node, once.
    pub(crate) fn note_arrival(&mut self, conf: &Conf, service: &ServiceName, node: NodeId) {
        for other in conf.apart_from(service, false).filter(|other| conf.precedence(other) > conf.precedence(service)) {
            if self.services.get(other).is_none_or(|record| record.owner != Some(node)) {
                continue;
            }
            let nodes = eligible_nodes(self).into_iter().filter(|id| *id != node);
            if let Some(mut record) = self.services.get_mut(other) {
                record.moves.newcomers.extend(nodes);
            }
        }
    }

    /// A service moves to a node for this reason, perhaps because a partner has failed to start beside it. The partner
    /// either returns from a failed move, and the service does not lead it back, or it searches for a node.
    pub(crate) fn note_search(&mut self, moved: &ServiceName, reason: &Reason, to: NodeId) {
        let Reason::Together { service } = reason else { return };
        let Some(partner) = self.services.get(service).filter(|record| !record.round.tried.is_empty()) else { return };
        let tried = partner.round.tried.clone();
        let (seeker, next) = if partner.returns_to().is_some() { (moved, None) } else { (service, Some(to)) };
        if let Some(mut record) = self.services.get_mut(seeker) {
            record.moves.searched.extend(tried.into_iter().chain(next));
        }
    }

    /// A service has started. Its search ends only when its partners run, too: they may fail on this node in turn.
    pub(crate) fn end_search(&mut self, conf: &Conf, service: &ServiceName) {
        let group = || conf.partners(service).map(|partner| &partner.name).chain([service]);
        let is_settled =
            |record: &ServiceRecord| matches!(record.state, ServiceState::Started | ServiceState::Disabled);
        if !group().filter_map(|name| self.services.get(name)).all(is_settled) {
            return;
        }
        for name in group() {
            let has_searched = self.services.get(name).is_some_and(|record| !record.moves.searched.is_empty());
            if has_searched && let Some(mut record) = self.services.get_mut(name) {
                record.moves.searched.clear();
            }
        }
    }

    /// Services whose restricted failover domain has just lost their owner may move to any other node, once.
    pub(crate) fn note_narrowed_domains(&mut self, before: &Conf, conf: &Conf) {
        let is_excluded = |name: &ServiceName, record: &ServiceRecord| {
            let allows = |conf: &Conf| Some(is_allowed(conf, conf.service(name)?, record.owner?));
            (allows(before), allows(conf)) == (Some(true), Some(false))
        };
        let nodes = eligible_nodes(self);
        for name in self.services.select(is_excluded) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.moves.newcomers.extend(&nodes);
            }
        }
    }

    /// A check of a service has failed. With `recovery="fence"` its node is fenced, unless that would stop the service
    /// or the cluster for good: then the service relocates.
    pub(crate) fn fence_for_recovery(
        &mut self,
        at: Time,
        conf: &Conf,
        failed: (&ServiceName, NodeId),
        folded: &mut FoldEffects,
    ) {
        let (service, id) = failed;
        let Some(configured) = conf.service(service).filter(|it| it.recovery == Recovery::Fence) else { return };
        let load = Load::of(self, conf);
        let takes_over = |other: NodeId| other != id && fits_alone(conf, configured, other, &load);
        let methods = conf.node_by_id(id).map_or(&[][..], |node| &node.methods);
        let obstacle = if methods.is_empty() {
            Some(sentence!("it has no fence method"))
        } else if methods.iter().all(|method| method.is_watchdog()) && self.watchdog_wait_ms(conf, id).is_none() {
            Some(sentence!("its watchdog is not armed"))
        } else if !methods.iter().any(|method| self.may_use(conf, id, method)) {
            Some(sentence!("the cluster does not trust any of the node's fence methods"))
        } else if self.services.get(service).is_some_and(|record| record.keeps_failing()) {
            Some(sentence!("the service keeps failing right after it starts"))
        } else if self.locked {
            Some(Reason::Locked.sentence())
        } else if !eligible_nodes(self).into_iter().any(takes_over) {
            Some(sentence!("no other node can run the service"))
        } else if self.keeps_quorum_without(conf, id) {
            None
        } else if conf.qdevice.is_some() {
            Some(sentence!("the other nodes alone would not have quorum"))
        } else {
            Some(sentence!("the cluster would lose quorum"))
        };
        let node = node_name(conf, id);
        let text = match &obstacle {
            Some(why) => {
                sentence!("{service} failed its status check, but {node} will not be fenced: {why}", service, node, why)
            }
            None => sentence!(
                "{service} failed its status check; {node} will be fenced, as the recovery policy of the \
                     service requires",
                service,
                node
            ),
        };
        folded.fact(
            at,
            Subject::Service(service.clone()),
            FactSeverity::Warning,
            FactKind::ServiceRecovering,
            text,
            None,
        );
        if obstacle.is_none() {
            self.mark_victim(id, at);
        }
    }

    /// By the votes in cluster.conf, because corosync's count is not part of the shared state. The vote of a quorum
    /// device does not count: the device may be down.
    fn keeps_quorum_without(&self, conf: &Conf, node: NodeId) -> bool {
        let others = conf.nodes.iter().filter(|it| it.id != node && self.members.contains_key(&it.id));
        let left = others.map(|it| it.votes).fold(0, u32::saturating_add);
        (conf.cman.two_node && conf.qdevice.is_none())
            || left >= Conf::quorum_of(conf.cman.votes_expected.unwrap_or_else(|| conf.votes()))
    }
}
