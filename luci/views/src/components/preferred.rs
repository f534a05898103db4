//! Offers to move services to the nodes that their failover domains prefer. The cluster itself does that only when
//! such a node joins, never because priorities change.

use std::collections::BTreeMap;

use askama::Template;
use backend::app::Principal;
use backend::language::filters;
use backend::url::part;
use backend::watcher::Snapshot;
use model::conf::types::Conf;
use model::ids::{DomainName, NodeName, ServiceName};
use model::placement::{RatingContext, level};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{Command, NodeStatus, ServiceStatus};

use super::offers::{Occupancy, Offers};

/// The services of one domain that the same request takes to the same better node.
#[derive(Debug)]
pub struct Move {
    pub domain: DomainName,
    to: NodeName,
    verb: &'static str,
    /// Each with its owner.
    services: Vec<(ServiceName, NodeName)>,
}

impl Move {
    pub fn text(&self) -> Text {
        let domain = &self.domain;
        let node = &self.to;
        Text::from(match self.services.as_slice() {
            [(service, owner)] => {
                let service = service.bare();
                sentence!(
                    "{service} runs on {owner}, but its failover domain {domain} prefers {node}.",
                    service,
                    owner,
                    domain,
                    node
                )
            }
            all => {
                sentence!(
                    "{count} services run on other nodes, although their failover domain {domain} prefers {node}.",
                    count = all.len(),
                    domain,
                    node
                )
            }
        })
    }

    /// Where its form goes, below the cluster's path.
    fn action(&self) -> String {
        match self.services.as_slice() {
            [(service, _)] => format!("services/{}/request", part(service.as_str())),
            _ => "services-request".to_owned(),
        }
    }
}

/// The moves that the cluster would accept now.
pub fn moves(snapshot: &Snapshot, conf: Option<&Conf>) -> Vec<Move> {
    let Some((status, conf)) = snapshot.live().zip(conf) else { return Vec::new() };
    let occupancy = Occupancy::of(status);
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for service in status.services.iter().filter(|service| service.state == ServiceState::Started) {
        let domain = conf.service(&service.name).and_then(|own| conf.domain(own.domain.as_ref()?));
        let Some((domain, owner)) = domain.zip(service.owner.as_ref()) else { continue };
        let Some(to) = better_node(snapshot, conf, &occupancy, service) else { continue };
        let offers = Offers::of(service, status);
        let (verb, obstacle) = match Command::move_to(service.name.clone(), to.clone()) {
            Command::Migrate { .. } => ("migrate", offers.migrate),
            _ => ("relocate", offers.relocate),
        };
        if obstacle.is_none() {
            groups.entry((domain.name.clone(), to, verb)).or_default().push((service.name.clone(), owner.clone()));
        }
    }
    groups.into_iter().map(|((domain, to, verb), services)| Move { domain, to, verb, services }).collect()
}

/// The best node that can take the service over, if its domain rates that node above the owner.
fn better_node(
    snapshot: &Snapshot,
    conf: &Conf,
    occupancy: &Occupancy<'_>,
    service: &ServiceStatus,
) -> Option<NodeName> {
    let status = snapshot.live()?;
    let own = conf.service(&service.name)?;
    let owner = status.node(service.owner.as_ref()?)?.id;
    let can_take_over = |node: &&NodeStatus| {
        let mut trials = service.evidence.iter().flat_map(|evidence| &evidence.standbys);
        !trials.any(|trial| trial.node == node.name && trial.fault.is_some())
            && !snapshot.is_unreachable(&node.name)
            && occupancy.obstacle(&service.name, node, Some(conf)).is_none()
    };
    let candidates = Vec::from_iter(status.nodes.iter().filter(can_take_over));
    let online = Vec::from_iter(candidates.iter().map(|node| node.id).chain([owner]));
    // As for a start: without failback, the way back is by hand.
    let rating = |node| level(conf, own, node, RatingContext { online: &online, owner: None, running: false });
    let best = candidates.iter().rev().max_by_key(|node| rating(node.id))?;
    (rating(best.id) > rating(owner)).then(|| best.name.clone())
}

/// The offers; updated live.
#[derive(Debug, Template)]
#[template(path = "domains/moves.html")]
pub struct MovesPanel {
    cluster: String,
    csrf: String,
    /// Each with whether the user may request it.
    moves: Vec<(Move, bool)>,
}

impl MovesPanel {
    /// For one domain, or for all if `domain` is empty.
    pub fn new(cluster: &str, snapshot: &Snapshot, conf: Option<&Conf>, domain: &str, who: &Principal) -> Self {
        let mut moves = moves(snapshot, conf);
        moves.retain(|offer| domain.is_empty() || offer.domain.as_str().eq_ignore_ascii_case(domain));
        let moves = moves.into_iter().map(|offer| {
            let may = offer.services.iter().all(|(name, _)| who.may_operate(conf.and_then(|conf| conf.service(name))));
            (offer, may)
        });
        Self { cluster: cluster.to_owned(), csrf: who.csrf().to_owned(), moves: moves.collect() }
    }
}
