//! Which requests for a service the cluster would accept, and why it would reject the others. Buttons for rejected
//! requests are disabled and show the reason. The rules are those of the engine, which makes the decision.

use std::collections::{BTreeMap, BTreeSet};

use model::admission::{Admission, AdmissionState};
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName};
use model::placement::rules::{Veto, veto};
use model::placement::usage::{Position, Usage};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, Command, Membership, NodeStatus, ReadyState, Reason, ServiceStatus};

/// Why each request would be rejected; `None` if it would be accepted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Offers {
    pub start: Option<Text>,
    pub relocate: Option<Text>,
    pub migrate: Option<Text>,
    pub restart: Option<Text>,
    pub stop: Option<Text>,
    pub disable: Option<Text>,
    pub freeze: Option<Text>,
    pub unfreeze: Option<Text>,
    pub convalesce: Option<Text>,
}

/// Which services each node runs. Computed once for a page, which may ask about every service on every node.
#[derive(Debug)]
pub struct Occupancy<'a> {
    owned: BTreeMap<NodeId, BTreeSet<&'a ServiceName>>,
    copies: BTreeSet<(NodeId, &'a ServiceName)>,
    /// The copies of databases that are up to date.
    current: BTreeSet<(NodeId, &'a ServiceName)>,
    /// The running copies of `<replicated>` resources.
    replicas: BTreeSet<(NodeId, &'a ServiceName)>,
    attributes: BTreeMap<NodeId, &'a BTreeMap<String, String>>,
    standby: BTreeSet<NodeId>,
    positions: BTreeMap<&'a ServiceName, Position>,
}

impl<'a> Occupancy<'a> {
    pub fn of(status: &'a ClusterStatus) -> Self {
        let ids: BTreeMap<&NodeName, NodeId> = status.nodes.iter().map(|node| (&node.name, node.id)).collect();
        let standby = status.nodes.iter().filter(|node| node.standby).map(|node| node.id).collect();
        let mut all = Self {
            owned: BTreeMap::new(),
            copies: BTreeSet::new(),
            current: BTreeSet::new(),
            replicas: BTreeSet::new(),
            attributes: status.nodes.iter().map(|node| (node.id, &node.attributes)).collect(),
            standby,
            positions: BTreeMap::new(),
        };
        for service in &status.services {
            let copies = service.database.iter().flat_map(|it| it.copies.iter().map(move |copy| (it, copy)));
            for (database, copy) in copies {
                let Some(&node) = ids.get(&copy.node) else { continue };
                let runs = copy.can_take_over || database.primary.as_ref() == Some(&copy.node);
                all.copies.extend(runs.then_some((node, &service.name)));
                // The copies of a stopped database report their positions only when it starts.
                all.current.extend((runs || service.owner.is_none()).then_some((node, &service.name)));
            }
            let ready = service.ready.iter().filter(|it| it.state == ReadyState::Ready).map(|it| &it.node);
            let ready = ready.chain(&service.owner).filter_map(|name| ids.get(name));
            all.replicas.extend(ready.map(|node| (*node, &service.name)));
            for &node in service.running_on().into_iter().filter_map(|name| ids.get(name)) {
                if service.copies {
                    all.copies.insert((node, &service.name));
                } else {
                    all.owned.entry(node).or_default().insert(&service.name);
                    let can_move = service.state == ServiceState::Started && !service.frozen;
                    all.positions
                        .insert(&service.name, if can_move { Position::Movable(node) } else { Position::Fixed(node) });
                }
            }
        }
        all
    }

    /// Why the cluster would not start a service on this node or move it there; `None` if it would.
    pub fn obstacle(&self, service: &ServiceName, node: &NodeStatus, conf: Option<&Conf>) -> Option<Text> {
        if node.member != Membership::Member {
            return Some(sentence!("{node} is not in the cluster", node = node.name).into());
        }
        let Some((conf, own)) = conf.and_then(|conf| Some((conf, conf.service(service)?))) else {
            return node.standby.then(|| Veto::Standby.sentence(&node.name).into());
        };
        Some(match (veto(conf, own, node.id, self)?, &own.domain) {
            // The copies start with the service.
            (Veto::Unpromotable(_), _) if !self.positions.contains_key(service) => return None,
            (Veto::OutsideDomain, Some(domain)) => {
                sentence!("the restricted failover domain {domain} does not include {node}", domain, node = node.name)
                    .into()
            }
            (veto, _) => veto.sentence(&node.name).into(),
        })
    }
}

impl Usage for Occupancy<'_> {
    fn has_data(&self, node: NodeId, service: &ServiceName) -> bool {
        self.current.contains(&(node, service))
    }

    fn has_replica(&self, node: NodeId, service: &ServiceName) -> bool {
        self.replicas.contains(&(node, service))
    }

    fn attribute(&self, node: NodeId, name: &str) -> Option<&str> {
        self.attributes.get(&node)?.get(name).map(String::as_str)
    }

    fn position(&self, service: &ServiceName) -> Position {
        self.positions.get(service).copied().unwrap_or(Position::Nowhere)
    }

    fn is_in_standby(&self, node: NodeId) -> bool {
        self.standby.contains(&node)
    }

    fn runs(&self, node: NodeId, service: &ServiceName) -> bool {
        self.owned.get(&node).is_some_and(|there| there.contains(service))
    }

    fn count_others(&self, node: NodeId, service: &ServiceName) -> usize {
        self.owned.get(&node).map_or(0, BTreeSet::len) - usize::from(self.runs(node, service))
    }

    fn has_copy(&self, node: NodeId, service: &ServiceName) -> bool {
        self.copies.contains(&(node, service))
    }
}

impl Offers {
    /// Rejects all requests for one reason.
    fn none(why: &str) -> Self {
        let why = Some(Text::from(why));
        Self {
            start: why.clone(),
            relocate: why.clone(),
            migrate: why.clone(),
            restart: why.clone(),
            stop: why.clone(),
            disable: why.clone(),
            freeze: why.clone(),
            unfreeze: why.clone(),
            convalesce: why,
        }
    }

    /// Like [`Offers::of`], for a service that may be deleted: it stays in the status until it has stopped.
    pub fn with_conf(service: &ServiceStatus, status: &ClusterStatus, conf: Option<&Conf>) -> Self {
        let offers = Self::of(service, status);
        let active = conf.filter(|conf| status.conf.as_ref().is_some_and(|active| active.version == conf.version));
        if active.is_none_or(|conf| conf.service(&service.name).is_some()) {
            return offers;
        }
        let why = || Some(Text::from(Reason::Removed.sentence()));
        Self { start: why(), relocate: why(), migrate: why(), restart: why(), convalesce: why(), ..offers }
    }

    /// The possible requests for a service of a responding cluster.
    pub fn of(service: &ServiceStatus, status: &ClusterStatus) -> Self {
        if !status.quorum.quorate {
            return Self::none("this partition has no quorum");
        }
        let standing = AdmissionState {
            state: service.state,
            is_frozen: service.frozen,
            is_partial: service.partial,
            // A service that an operator stopped can still be stopped permanently.
            is_parked: false,
            is_stuck: service.unstopped_on.is_some(),
            is_held: service.owner.is_some(),
            has_copies: service.copies,
            can_migrate: service.name.as_str().starts_with("vm:"),
            failure: service.failure.as_ref(),
            request: service.request.as_ref().map(|request| (&request.command, request.origin.as_str())),
            is_locked: status.locked,
        };
        let awaited = status.nodes.iter().filter(|node| node.fencing.is_some() && !service.skips_fencing());
        let lost: Vec<NodeName> = awaited.map(|node| node.name.clone()).collect();
        let ask = |command: Command| {
            let text: Text = match standing.admit(&command) {
                Admission::Accepted => standing.admit_unfenced(&command, &lost)?.beside_buttons.into(),
                Admission::Already(_) => already(&command, service.state).into(),
                Admission::Refused(obstacle) => obstacle.beside_buttons.into(),
            };
            Some(text)
        };
        let name = || service.name.clone();
        let freeze = service.frozen.then(|| Text::from("the service is already frozen"));
        Self {
            start: ask(Command::Enable { service: name(), on: None, by_domain: false }),
            relocate: ask(Command::Relocate { service: name(), to: None }),
            migrate: ask(Command::Migrate { service: name(), to: NodeName::default() }),
            restart: ask(Command::Restart { service: name() }),
            stop: ask(Command::Stop { service: name() }),
            disable: ask(Command::Disable { service: name() }),
            freeze: freeze.or_else(|| ask(Command::Freeze { service: name() })),
            unfreeze: (!service.frozen).then(|| "the service is not frozen".into()),
            convalesce: ask(Command::Convalesce { service: name() }),
        }
    }
}

/// Why the request would have no effect.
fn already(command: &Command, state: ServiceState) -> &'static str {
    match command {
        Command::Convalesce { .. } => "no resources of the service are stopped",
        Command::Disable { .. } | Command::Stop { .. } => "the service is already disabled",
        _ if state == ServiceState::Recoverable => {
            "the service is waiting for recovery and will start automatically as soon as possible"
        }
        _ => "the service is already running",
    }
}
