//! The list of failover domains, and what one of them does now: its nodes in order, and its services.

use std::collections::BTreeSet;

use askama::Template;
use backend::language::{self, filters};
use model::conf::types::{Conf, Domain};
use model::ids::{DomainName, NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;

use super::row::{Breakpoint, Cell, Item, Row};
use super::sources::{Sources, UNUSED};
use super::{List, ListDescription, services};
use crate::Shell;
use crate::components::badge::{self, Badge, Kind};
use crate::components::preferred::{Move, moves};
use crate::layout::header::HeadPanel;
use crate::resources::state::NOT_APPLIED;

const SUBJECT: ListDescription = ListDescription {
    tab: "failover-domains",
    icon: "domain",
    none: "No failover domains yet.",
    purpose: "A failover domain defines the nodes that a service prefers or is restricted to. Without a failover \
        domain, a service can run on any node.",
    first_step: ("add-failover-domain", "Add failover domain"),
};

const SERVICES: ListDescription = ListDescription {
    tab: "services",
    icon: "box",
    none: "No service uses this domain.",
    purpose: "Choose the domain when you create a service group, or in the settings of an existing one.",
    first_step: ("add-service", "Create service group"),
};

/// The card of a node counts its further services.
const SERVICES_SHOWN: usize = 4;

#[derive(Debug, Template)]
#[template(path = "domains/list.html")]
pub struct DomainsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub list: List,
}

/// The services of a domain.
pub fn users<'c>(conf: &'c Conf, domain: &DomainName) -> Vec<&'c ServiceName> {
    let is_it = |used: &DomainName| used.as_str().eq_ignore_ascii_case(domain.as_str());
    conf.services.iter().filter(|service| service.domain.as_ref().is_some_and(is_it)).map(|it| &it.name).collect()
}

pub fn list(sources: &Sources<'_>) -> List {
    let moves = &moves(sources.snapshot, sources.applied.as_deref());
    let domains = sources.conf.iter().flat_map(|conf| conf.domains.iter().map(move |it| (it, users(conf, &it.name))));
    List::new(&SUBJECT, sources, domains.map(|(domain, users)| row(sources, domain, &users, moves)))
}

/// The list on the page of a domain.
pub fn services_of(sources: &Sources<'_>, domain: &str) -> List {
    let names: BTreeSet<_> = sources.conf.iter().flat_map(|conf| users(conf, &domain.into())).collect();
    let rows = names.into_iter().map(|name| {
        let mut row = services::row(sources, name, &format!("domain:{domain}"));
        row.cells.retain(|cell| cell.title != "Failover domain");
        Row { selection: None, ..row }
    });
    List::new(&SERVICES, sources, rows)
}

fn row(sources: &Sources<'_>, domain: &Domain, users: &[&ServiceName], moves: &[Move]) -> Row {
    let rules =
        [(domain.ordered, "Prioritized"), (domain.restricted, "Restricted"), (domain.nofailback, "No failback")];
    let rules = rules.into_iter().filter(|(is_set, _)| *is_set).map(|(_, word)| Item::text(language::plain(word)));
    let nodes = ranked(domain).into_iter().map(|(node, priority)| Item { priority, ..sources.node(node) });
    let name = domain.name.as_str();
    let (state, note) = state(sources, domain, users);
    let mut row = Row {
        note,
        cells: vec![
            Cell::new("Nodes", Breakpoint::Phone, nodes),
            Cell::new("Rules", Breakpoint::Laptop, rules),
            Cell::new("Used by", Breakpoint::Phone, sources.service_items(users.iter().copied())),
        ],
        ..Row::new(format!("domain-{name}"), name, sources.path(SUBJECT.tab, name), state)
    };
    if let Some(offer) = moves.iter().find(|offer| offer.domain == domain.name && state.kind == Kind::Ok) {
        row.note = offer.text();
    }
    row.link("show-services", "Show services", "");
    sources.finish_menu(&mut row, "#settings");
    row
}

/// The nodes, best first, with their priorities if those count.
fn ranked(domain: &Domain) -> Vec<(&NodeName, Option<u32>)> {
    let nodes = domain.nodes.iter().map(|(node, priority)| (node, domain.ordered.then_some(*priority)));
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by_key(|(_, priority)| *priority);
    nodes
}

fn state(sources: &Sources<'_>, domain: &Domain, users: &[&ServiceName]) -> (Badge, Text) {
    let all = domain.nodes.len();
    let available = domain.nodes.iter().filter(|(node, _)| sources.node_state(node).kind == Kind::Ok).count();
    let is_down = users.iter().any(|name| sources.service_state(name).kind == Kind::Bad);
    let (kind, word) = match sources.snapshot.live() {
        _ if !sources.is_applied(|conf| conf.domain(&domain.name) == Some(domain)) => {
            return (NOT_APPLIED, Text::default());
        }
        _ if users.is_empty() => return (UNUSED, Text::default()),
        None => return (badge::UNKNOWN, Text::default()),
        Some(status) if !status.quorum.quorate => (Kind::Bad, "no quorum"),
        _ if is_down => (Kind::Bad, "service down"),
        _ if available < all || all == 0 => (Kind::Warn, "degraded"),
        _ => (Kind::Ok, "in use"),
    };
    let note = (available < all).then(|| sentence!("{available} of {all} nodes available", available, all));
    (Badge { kind, word }, note.map(Text::from).unwrap_or_default())
}

/// The state of a domain and its nodes; updated live.
#[derive(Debug, Template)]
#[template(path = "domains/order.html")]
pub struct OrderPanel {
    path: String,
    state: Badge,
    note: Text,
    /// What its settings mean.
    rules: Vec<&'static str>,
    places: Vec<DomainNodeLine>,
}

/// A node of the domain, or another node that runs one of its services.
#[derive(Debug)]
struct DomainNodeLine {
    node: Item,
    state: Badge,
    is_outside: bool,
    services: Vec<Item>,
    more: usize,
}

impl OrderPanel {
    /// `None` if the domain does not exist.
    pub fn new(sources: &Sources<'_>, name: &str) -> Option<Self> {
        let conf = sources.conf.as_deref()?;
        let domain = conf.domain(&name.into())?;
        let users = users(conf, &domain.name);
        let is_outside = |node: &NodeName| domain.nodes.iter().all(|(member, _)| member != node);
        let mut others: BTreeSet<&NodeName> = users.iter().flat_map(|service| sources.owners(service)).collect();
        others.retain(|node| is_outside(node));
        let nodes = ranked(domain).into_iter().chain(others.into_iter().map(|node| (node, None)));
        let places = nodes.map(|(node, priority)| {
            let here = users.iter().copied().filter(|service| sources.owners(service).contains(&node));
            let mut services = sources.service_items(here);
            let more = services.len().saturating_sub(SERVICES_SHOWN);
            services.truncate(SERVICES_SHOWN);
            let item = Item { priority, state: None, ..sources.node(node) };
            DomainNodeLine { node: item, state: sources.node_state(node), is_outside: is_outside(node), services, more }
        });
        let (state, note) = state(sources, domain, &users);
        Some(Self {
            path: sources.path(SUBJECT.tab, name),
            state,
            note,
            rules: rules(domain),
            places: places.collect(),
        })
    }
}

fn rules(domain: &Domain) -> Vec<&'static str> {
    let all = [
        (domain.ordered, "Services prefer these nodes in this order."),
        (!domain.ordered, "Services prefer these nodes equally."),
        (domain.restricted, "Services never run on a node outside this domain."),
        (!domain.restricted, "If none of these nodes is available, services run on a node outside the domain."),
        (
            domain.ordered && domain.nofailback,
            "A service that runs within the domain does not move back when a preferred node returns.",
        ),
        (domain.ordered && !domain.nofailback, "Services move back when a preferred node returns."),
    ];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}
