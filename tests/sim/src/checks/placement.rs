//! Checks in a cluster at rest that no service stays down while a node could run it, and that none stays away from a
//! node that its failover domain prefers. The checks do not use the engine's vetoes.

use std::collections::BTreeMap;

use engine::database::Condition;
use engine::placement::{RatingContext, RatingLevel, level};
use engine::{CopyState, Decision, ReplicatedState, Replication, ServiceRecord};
use model::attributes::score_name;
use model::conf::types::{Conf, Service};
use model::ids::{ConfVersion, Epoch, NodeId, NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{Placement, Reason};

use crate::checks::excuses::Excuse;
use crate::checks::goal::{keeps_ready, waits_for_dependency};
use crate::rules::RuleChecker;
use crate::sim::{History, Sim};

/// The last decision that has placed a service on a node, by history, instance and node.
pub(crate) type Placements = BTreeMap<(History, ServiceName, NodeId), PlacementRecord>;

/// The circumstances in which a service was placed.
#[derive(Debug, Clone)]
pub(crate) struct PlacementRecord {
    epoch: Epoch,
    conf_version: ConfVersion,
    /// `ReplicatedState::joins`.
    joins: u64,
    /// What kept the service from other nodes.
    hindrances: BTreeMap<NodeId, Excuse>,
}

impl Sim {
    /// A member sends or is about to receive a decision. The circumstances of both moments count, because the earlier
    /// decisions of the same plan are in the state only at the delivery.
    pub(crate) fn note_placement(&mut self, id: NodeId, decision: &Decision) -> Option<()> {
        let (Decision::Start { service, on, epoch } | Decision::Migrate { service, to: on, epoch }) = decision else {
            return None;
        };
        let (conf, history) = (self.conf_in_force(id)?, self.history_of(id)?);
        let (state, service) = (self.daemon(id)?.engine.replicated()?, conf.service(service)?);
        state.services.get(&service.name).filter(|record| record.epoch == *epoch && service.domain.is_some())?;
        let checker = RuleChecker::counting_moves(state, &conf);
        let hindrance = |node: &NodeId| Some((*node, self.hindrance(&checker, service, *node, *on)?));
        let hindrances = state.members.keys().filter_map(hindrance).collect();
        let mut record = PlacementRecord { epoch: *epoch, conf_version: conf.version, joins: state.joins, hindrances };
        let key = (history, service.instance().clone(), *on);
        if let Some(earlier) = self.placements.remove(&key).filter(|earlier| earlier.epoch == *epoch) {
            record.hindrances.extend(earlier.hindrances);
            record.conf_version = record.conf_version.min(earlier.conf_version);
        }
        self.placements.insert(key, record);
        Some(())
    }

    /// What keeps a service from a node, or makes the node `chosen` better, whatever the failover domain says.
    fn hindrance(&self, checker: &RuleChecker<'_>, service: &Service, node: NodeId, chosen: NodeId) -> Option<Excuse> {
        let RuleChecker { state, conf, .. } = *checker;
        let record = state.services.get(&service.name)?;
        let reports_copy = |name: &ServiceName| {
            let copies = state.services.get(name).map(|it| &it.copies.nodes);
            copies.is_some_and(|copies| copies.get(&node) == Some(&CopyState::Running))
        };
        let score = |instance: &str, id: NodeId| {
            state.attributes.of_node(&NodeName(format!("n{id}")), &score_name(instance))?.parse::<i64>().ok()
        };
        let is_rated_lower = service.promoted.iter().any(|instance| score(instance, node) < score(instance, chosen));
        let is_enabled =
            |it: &Service| state.services.get(&it.name).is_some_and(|it| it.state != ServiceState::Disabled);
        let is_avoided = record.round.tried.contains(&node) || record.round.avoid == Some(node);
        if record.state != ServiceState::Started && is_avoided {
            Some(Excuse::ChosenNode)
        } else if checker.is_crowded(service, node) {
            Some(Excuse::NodeWasOccupied)
        } else if !service.needs.iter().all(reports_copy) || (service.promotes() && !reports_copy(&service.name)) {
            Some(Excuse::NodeLackedCopy)
        } else if is_rated_lower || record.database.as_deref().is_some_and(|it| is_behind(it, node, chosen)) {
            Some(Excuse::NodeLackedData)
        } else if checker.keeps_away(service, node, chosen) {
            Some(Excuse::RuleCameFirst)
        } else if conf.partners(&service.name).any(is_enabled) {
            Some(Excuse::KeptTogether)
        } else {
            None
        }
    }

    /// For a started service: the node that its failover domain prefers to its owner, unless there is an excuse.
    pub(crate) fn missed_failback(&self, state: &ReplicatedState, conf: &Conf, service: &Service) -> Option<NodeId> {
        let record = state.services.get(&service.name)?;
        let (owner, online) = (record.owner?, online_nodes(state));
        let rate = |id| level(conf, service, id, RatingContext { online: &online, owner: Some(owner), running: true });
        let checker = RuleChecker::counting_moves(state, conf);
        let is_missed = |node: &NodeId| match self.hindrance(&checker, service, *node, owner) {
            Some(Excuse::KeptTogether) => !self.excuse(Excuse::KeptTogether, true),
            // It cannot run there now, so that node is not better.
            Some(_) => false,
            None => !self.excuses_failback((state, conf), service, record, *node),
        };
        online.iter().copied().filter(|node| rate(*node) > rate(owner)).find(is_missed)
    }

    fn excuses_failback(
        &self,
        (state, conf): (&ReplicatedState, &Conf),
        service: &Service,
        record: &ServiceRecord,
        better: NodeId,
    ) -> bool {
        let key = record.owner.map(|owner| ((state.history, state.formed_at), service.instance().clone(), owner));
        let placed = key.and_then(|key| self.placements.get(&key));
        let placed = placed.filter(|_| matches!(record.reason, Reason::Placed { .. }));
        let has_joined_since =
            placed.zip(state.members.get(&better)).is_some_and(|(placed, member)| member.joined > placed.joins);
        let hindrance = placed.and_then(|placed| placed.hindrances.get(&better)).filter(|_| !has_joined_since);
        let domain_in = |conf: &Conf| conf.domain(service.domain.as_ref()?).cloned();
        let has_domain_changed = placed.is_some_and(|placed| {
            self.confs.values().any(|other| other.version >= placed.conf_version && domain_in(other) != domain_in(conf))
        });
        self.excuse(Excuse::ChosenNode, !has_joined_since && !is_placed_freely(&record.reason))
            || hindrance.is_some_and(|excuse| self.excuse(*excuse, true))
            || self.excuse(Excuse::DomainChanged, has_domain_changed)
            || self.excuse(Excuse::Flapping, record.moves.for_targets.len() > 1)
            || self.excuse(Excuse::DependencyDown, waits_for_dependency(state, service))
    }

    /// For a service that is neither started nor disabled: what is wrong, if a node could run it.
    pub(crate) fn needless_outage(&self, state: &ReplicatedState, conf: &Conf, service: &Service) -> Option<String> {
        let (name, online) = (&service.name, online_nodes(state));
        let is_down = |it: &&ServiceRecord| !matches!(it.state, ServiceState::Started | ServiceState::Disabled);
        let record = state.services.get(name).filter(is_down)?;
        if service.copies || waits_for_dependency(state, service) {
            return None;
        }
        let checker = RuleChecker::of(state, conf);
        let situation = RatingContext { online: &online, owner: None, running: false };
        let could_run = |id: &NodeId| {
            level(conf, service, *id, situation) > RatingLevel::Illegal
                && (!service.promotes() || keeps_ready(state, conf, name, *id))
                && self.has_needed_copies(state, service, *id)
                && !checker.is_crowded(service, *id)
                && checker.lets_start(service, *id)
                && !self.excuse(
                    Excuse::RetryDisplacesNothing,
                    record.round.tried.contains(id) && checker.shared(service, *id).is_some(),
                )
        };
        let has_copy = |id: &&NodeId| service.database.is_none() || conf.copy_nodes(service).any(|it| it.id == **id);
        let nodes = Vec::from_iter(online.iter().filter(has_copy).copied().filter(could_run));
        let node = nodes.first()?;
        let is_excluded =
            |id| state.standby.contains(&id) || checker.is_crowded(service, id) || !checker.lets_start(service, id);
        let is_data_excluded =
            state.members.keys().any(|id| is_excluded(*id) && self.is_data_only_on((state, service), *id, &nodes));
        (!self.excuse(Excuse::DataOnExcludedNode, is_data_excluded))
            .then(|| format!("{name} is {} ({}), but n{node} could run it", record.state.name(), record.reason.text()))
    }
}

fn online_nodes(state: &ReplicatedState) -> Vec<NodeId> {
    let clean = state.members.iter().filter(|(_, member)| member.clean).map(|(&id, _)| id);
    clean.filter(|id| !state.standby.contains(id)).collect()
}

/// Whether the copy on a node could not be promoted as well as the one on `chosen`, by what the copies have reported.
fn is_behind(database: &Replication, node: NodeId, chosen: NodeId) -> bool {
    let Some(roster) = &database.roster else { return true };
    if database.vacancy.is_none() {
        return !roster.acknowledgers.contains(&node);
    }
    let position = |id: NodeId| {
        let report = database.reports.get(&id).filter(|report| report.term == roster.term)?;
        let Condition::Standby { position, is_complete: true } = report.observation.condition else { return None };
        (!roster.doubtful.contains(&id)).then_some(position)
    };
    let is_other_sole = roster.guarantors.iter().eq([&roster.primary]) && node != roster.primary;
    is_other_sole || position(node).is_none() || position(node) < position(chosen)
}

/// Whether the policy was free to take the best node.
fn is_placed_freely(reason: &Reason) -> bool {
    let Reason::Placed { because, placement, .. } = reason else { return false };
    matches!(**because, Reason::Autostart | Reason::OwnerFenced { .. } | Reason::OwnerLeft { .. })
        && !matches!(placement, Placement::Requested | Placement::SameNode)
}
