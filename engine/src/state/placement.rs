//! Which nodes can run a service (`model::placement::rules`), and which of them is the best (`Rank`).

use std::cell::{Cell, OnceCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::agents::footprint::ServiceConflict;
use model::conf::services::placement::Dimension;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::placement::constraints::{self, SoftRuleScore};
use model::placement::rules::{self, Veto};
use model::placement::usage::{Position, Usage};
pub use model::placement::{RatingContext, RatingLevel, level};
use model::placement::{is_allowed, promotion};
use model::rhel6_text::ServiceState;
use model::sentence::Sentence;
use model::status::MoreTargets;

use crate::state::reachability::Reachability;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

type UsedCapacity = BTreeMap<(NodeId, Dimension), u64>;

fn count_demand(used: &mut UsedCapacity, node: NodeId, service: &Service) {
    for dimension in Dimension::ALL {
        *used.entry((node, dimension)).or_default() += service.rules.demand.of(dimension).unwrap_or_default();
    }
}

/// The services on each node, including those that are about to start.
pub(crate) struct Load<'a> {
    state: &'a ReplicatedState,
    conf: &'a Conf,
    /// `None`: connectivity targets do not count.
    reachability: Option<&'a Reachability>,
    /// Decided, but not in the state yet.
    added: BTreeMap<NodeId, BTreeSet<ServiceName>>,
    /// The memory and processors that services need on each node. Counted on first use.
    used: OnceCell<UsedCapacity>,
    asked: Cell<bool>,
    ignores_data: Cell<bool>,
}

impl<'a> Load<'a> {
    pub(crate) fn of(state: &'a ReplicatedState, conf: &'a Conf) -> Self {
        Self {
            state,
            conf,
            reachability: None,
            added: BTreeMap::new(),
            used: OnceCell::new(),
            asked: Cell::new(false),
            ignores_data: Cell::new(false),
        }
    }

    /// Adds the connectivity targets that members reach.
    pub(crate) fn with_reachability(mut self, reachability: &'a Reachability) -> Self {
        let counts = !self.conf.connectivity.targets.is_empty();
        self.reachability = counts.then_some(reachability);
        self
    }

    pub(crate) fn conf(&self) -> &'a Conf {
        self.conf
    }

    pub(crate) fn reachability(&self) -> Option<&'a Reachability> {
        self.reachability
    }

    /// How many more of its targets the service reaches from one node than from the other; `None`: not more.
    pub(crate) fn more_targets(&self, service: &Service, node: NodeId, other: NodeId) -> Option<MoreTargets> {
        let reachability = self.reachability?;
        let targets = self.conf.targets_of(service);
        let reaches = reachability.reaches(node, &targets)?;
        let other_reaches = reachability.reaches(other, &targets)?;
        (reaches > other_reaches).then(|| MoreTargets {
            node: node_name(self.conf, node),
            reaches,
            other: node_name(self.conf, other),
            other_reaches,
            targets: u32::try_from(targets.len()).unwrap_or(u32::MAX),
            weighted: reachability.of(node).iter().any(|it| it.weight.is_some() && targets.contains(&it.name.as_str())),
        })
    }

    pub(crate) fn add(&mut self, node: NodeId, service: &ServiceName) {
        let conf = self.conf;
        if conf.has_rules(service)
            && let Some(sized) = conf.service(service).filter(|it| !it.rules.demand.is_empty())
            && !self.nodes_of(service).contains(&Some(node))
        {
            let mut used = self.used.take().unwrap_or_else(|| self.count_used());
            count_demand(&mut used, node, sized);
            self.used = used.into();
        }
        self.added.entry(node).or_default().insert(service.clone());
    }

    /// The nodes that a service occupies in the state.
    fn nodes_of(&self, service: &ServiceName) -> [Option<NodeId>; 3] {
        let of =
            |record: &ServiceRecord| [record.owner, record.migration.arriving, self.state.heading(self.conf, record)];
        self.state.services.get(service).map(of).unwrap_or_default()
    }

    fn count_used(&self) -> UsedCapacity {
        let mut used = UsedCapacity::new();
        for service in self.conf.sized_services() {
            let nodes = self.nodes_of(&service.name);
            for (at, node) in nodes.iter().enumerate() {
                if let Some(id) = node.filter(|_| !nodes[..at].contains(node)) {
                    count_demand(&mut used, id, service);
                }
            }
        }
        used
    }

    /// The node that a decision of this plan has selected for the service.
    pub(crate) fn planned_on(&self, service: &ServiceName) -> Option<NodeId> {
        self.asked.set(true);
        self.added.iter().find(|(_, there)| there.contains(service)).map(|(node, _)| *node)
    }

    /// The caller's result depends on other services.
    pub(crate) fn note_asked(&self) {
        self.asked.set(true);
    }

    /// Answers a query as if every copy of a database were up to date.
    pub(crate) fn ignoring_data<T>(&self, query: impl FnOnce() -> T) -> T {
        self.ignores_data.set(true);
        let answer = query();
        self.ignores_data.set(false);
        answer
    }

    /// Whether the node has the primary of a database that the service needs.
    pub(crate) fn has_needed_primary(&self, service: &Service, node: NodeId) -> bool {
        service
            .needs
            .iter()
            .any(|needed| self.state.database(self.conf, needed).is_some_and(|it| it.record.owner == Some(node)))
    }

    /// Returns the result of a query, and whether it depends on where other services run.
    pub(crate) fn trace<T>(&self, query: impl FnOnce() -> T) -> (T, bool) {
        self.asked.set(false);
        let result = query();
        (result, self.asked.get())
    }

    /// The services on a node that cannot run alongside this one.
    pub(crate) fn excluded_by(&self, node: NodeId, service: &'a Service) -> Vec<ServiceName> {
        let rival = self.rival(node, service).map(|rival| &rival.service);
        let exclusive = self.conf.exclusive_services();
        let collides = |name: &&ServiceName| service.exclusive > 0 || exclusive.contains(name) || rival == Some(*name);
        self.state.services.on(node).iter().filter(|name| **name != service.name).filter(collides).cloned().collect()
    }

    /// A service on the node that uses the same files as this one.
    pub(crate) fn rival(&self, node: NodeId, service: &'a Service) -> Option<&'a ServiceConflict> {
        self.vetoes(node, service).find_map(|veto| match veto {
            Veto::SameFiles(rival) => Some(rival),
            _ => None,
        })
    }

    /// The only other service on a node, if there is exactly one.
    pub(crate) fn only_other(&self, node: NodeId, service: &ServiceName) -> Option<&ServiceName> {
        let there = self.state.services.on(node).iter().chain(self.added.get(&node).into_iter().flatten());
        let mut others = there.filter(|name| *name != service);
        self.asked.set(true);
        others.next().filter(|_| others.next().is_none())
    }

    /// Every rule that excludes the node for the service.
    pub(crate) fn vetoes(&self, node: NodeId, service: &'a Service) -> impl Iterator<Item = Veto<'a>> {
        rules::vetoes(self.conf, service, node, self)
    }

    /// Why the node cannot run the service; `None`: it can.
    pub(crate) fn veto(&self, node: NodeId, service: &'a Service) -> Option<Veto<'a>> {
        rules::veto(self.conf, service, node, self)
    }
}

/// Every answer that changes when a service moves sets `asked`. The policy then examines the service again after each
/// change, whichever rule asked.
impl Usage for Load<'_> {
    /// The copies of a database that is not meant to run have not reported.
    fn has_data(&self, node: NodeId, service: &ServiceName) -> bool {
        let database = self.state.database(self.conf, service);
        self.ignores_data.get()
            || database.is_some_and(|it| it.has_data(node) || (!it.is_wanted() && it.involves(node)))
    }

    /// A ban also stops the copy, which the node does not report.
    fn has_replica(&self, node: NodeId, service: &ServiceName) -> bool {
        let has_task = || self.state.copy_task(self.conf, service, node).is_some();
        self.state
            .services
            .get(service)
            .is_some_and(|it| it.owner == Some(node) || (it.is_ready_on(node) && has_task()))
    }

    fn attribute(&self, node: NodeId, name: &str) -> Option<&str> {
        self.state.attribute(self.conf, node, name)
    }

    fn position(&self, service: &ServiceName) -> Position {
        self.planned_on(service).map_or_else(|| self.state.position(self.conf, service), Position::Heading)
    }

    fn occupies(&self, node: NodeId, service: &ServiceName) -> bool {
        self.asked.set(true);
        self.nodes_of(service).contains(&Some(node)) || self.added.get(&node).is_some_and(|it| it.contains(service))
    }

    fn used(&self, _: &Conf, node: NodeId, dimension: Dimension) -> u64 {
        self.asked.set(true);
        self.used.get_or_init(|| self.count_used()).get(&(node, dimension)).copied().unwrap_or_default()
    }

    fn is_in_standby(&self, node: NodeId) -> bool {
        self.state.standby.contains(&node)
    }

    fn runs(&self, node: NodeId, service: &ServiceName) -> bool {
        self.asked.set(true);
        let added = || self.added.get(&node).is_some_and(|there| there.contains(service));
        self.state.services.on(node).contains(service) || added()
    }

    /// A migrating service counts on both nodes until it has arrived.
    fn count_others(&self, node: NodeId, service: &ServiceName) -> usize {
        let added = self.added.get(&node).map_or(0, BTreeSet::len);
        self.state.services.on(node).len() + added - usize::from(self.runs(node, service))
    }

    fn has_copy(&self, node: NodeId, service: &ServiceName) -> bool {
        self.asked.set(true);
        if let Some(database) = self.state.database(self.conf, service) {
            return database.answers_queries(node);
        }
        self.state.services.get(service).is_some_and(|record| record.copies.runs_on(node))
            && self.state.wants_copy(self.conf, service, node)
    }
}

/// Nodes that can run new services: clean members that are not about to leave and not in standby.
pub(crate) fn eligible_nodes(state: &ReplicatedState) -> Vec<NodeId> {
    state
        .members
        .iter()
        .filter(|(_, member)| member.takes_services())
        .map(|(&id, _)| id)
        .filter(|id| !state.standby.contains(id))
        .collect()
}

/// If the failover domain allows nodes on which the service has not failed to start, but other rules exclude them all:
/// the vetoes of these nodes. Otherwise empty.
pub(crate) fn blocking_vetoes<'a>(
    service: &'a Service,
    record: &ServiceRecord,
    online: &[NodeId],
    load: &Load<'a>,
) -> Vec<Veto<'a>> {
    let allowed =
        online.iter().filter(|node| is_allowed(load.conf, service, **node) && !record.round.tried.contains(*node));
    allowed.map(|node| load.veto(*node, service)).collect::<Option<_>>().unwrap_or_default()
}

/// If the other nodes could take over, but each lacks the data of a folder or an image: what the first one lacks.
pub(crate) fn unequipped<'a>(
    service: &'a Service,
    owner: NodeId,
    online: &[NodeId],
    load: &Load<'a>,
) -> Option<Sentence> {
    service.prerequisites.first()?;
    let others = online.iter().filter(|node| **node != owner);
    let vetoes: Vec<_> = others.map(|node| Some((*node, load.veto(*node, service)?))).collect::<Option<_>>()?;
    let (node, veto) = vetoes.into_iter().find(|(_, veto)| matches!(veto, Veto::Lacks(_)))?;
    Some(veto.sentence(&node_name(load.conf, node)))
}

/// The situation of a recorded service.
pub(crate) fn situation<'a>(record: &ServiceRecord, online: &'a [NodeId]) -> RatingContext<'a> {
    RatingContext {
        online,
        owner: record.owner,
        running: matches!(record.state, ServiceState::Started | ServiceState::Starting),
    }
}

/// A node that can run a service, with its criteria in the order in which they count. The smallest is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The promotion score, which stands for the state of the data.
    score: Reverse<i64>,
    /// How many of the service's connectivity targets it reaches.
    targets: Reverse<Option<u32>>,
    /// It could not run the other services of the `<together>`, too.
    strands: bool,
    pub(crate) standing: SoftRuleScore,
    /// The rating by the failover domain (rhel6.md#scores).
    level: Reverse<RatingLevel>,
    /// The always-ready resources run there, and the copies of needed databases are standbys.
    is_ready: Reverse<bool>,
    services: usize,
    pub(crate) node: NodeId,
}

/// What makes one node better than another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Criterion {
    Promotion,
    Connectivity,
    Together,
    Prefer,
    Apart,
    Domain,
    Ready,
    Load,
    NodeId,
}

impl Rank {
    /// The first criterion in which the two differ.
    pub(crate) fn decisive(&self, other: &Self) -> Criterion {
        let differences = [
            (self.score != other.score, Criterion::Promotion),
            (self.targets != other.targets, Criterion::Connectivity),
            (self.strands != other.strands, Criterion::Together),
            (self.standing.unmet != other.standing.unmet, Criterion::Prefer),
            (self.standing.neighbours != other.standing.neighbours, Criterion::Apart),
            (self.level != other.level, Criterion::Domain),
            (self.is_ready != other.is_ready, Criterion::Ready),
            (self.services != other.services, Criterion::Load),
        ];
        differences.into_iter().find(|(differs, _)| *differs).map_or(Criterion::NodeId, |(_, criterion)| criterion)
    }

    /// The criteria that are worth a move.
    pub(crate) fn merit(&self) -> impl Ord + Copy + use<> {
        (self.score, self.targets, self.strands, self.standing, self.level)
    }

    /// The rank if connectivity targets did not count.
    pub(crate) fn without_targets(&self) -> Self {
        Self { targets: Reverse(None), ..*self }
    }
}

/// The nodes that no rule excludes, best first.
pub(crate) fn rank(
    conf: &Conf,
    service: &Service,
    record: &ServiceRecord,
    online: &[NodeId],
    load: &Load<'_>,
) -> Vec<Rank> {
    let situation = situation(record, online);
    let keeps_ready = conf.always_ready_services().contains(&service.name);
    let rate = |&node: &NodeId| Rank {
        score: Reverse(promotion::score(service, node, load).unwrap_or_default()),
        targets: Reverse(None),
        strands: false,
        standing: SoftRuleScore::default(),
        level: Reverse(level(conf, service, node, situation)),
        is_ready: Reverse((!keeps_ready || record.is_ready_on(node)) && !load.has_needed_primary(service, node)),
        services: load.count_others(node, &service.name),
        node,
    };
    let mut ranked: Vec<Rank> = online.iter().filter(|node| load.veto(**node, service).is_none()).map(rate).collect();
    if conf.has_rules(&service.name) {
        let is_wanted = |other: &&Service| {
            load.state.services.get(&other.name).is_some_and(|it| it.state != ServiceState::Disabled)
        };
        let partners: Vec<&Service> = conf.partners(&service.name).filter(is_wanted).collect();
        for rank in &mut ranked {
            rank.strands = constraints::misfit(conf, service, &partners, rank.node, load).is_some();
            rank.standing = constraints::standing(conf, service, rank.node, load);
        }
    }
    if let Some(reachability) = load.reachability {
        let targets = conf.targets_of(service);
        ranked.iter_mut().for_each(|rank| rank.targets = Reverse(reachability.reaches(rank.node, &targets)));
        // A node that has not reported yet ranks the same as the best one that has. If it turns out worse,
        // the service follows its targets; nothing would bring it back to a node that was skipped.
        let most = ranked.iter().filter_map(|rank| rank.targets.0).max();
        ranked.iter_mut().for_each(|rank| rank.targets = Reverse(rank.targets.0.or(most)));
    }
    ranked.sort_unstable();
    ranked
}

/// Rated as if the service were stopped, so that its current node gets no advantage.
pub(crate) fn is_no_worse(
    conf: &Conf,
    service: &Service,
    home: NodeId,
    owner: NodeId,
    eligible_nodes: &[NodeId],
) -> bool {
    let neutral = RatingContext { online: eligible_nodes, owner: None, running: false };
    level(conf, service, home, neutral) >= level(conf, service, owner, neutral)
}
