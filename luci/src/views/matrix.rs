//! The matrix on the overview page: which service runs on which node, and why. Pure functions from status and
//! configuration to rows; each row is updated live when it changes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use askama::Template;
use management::judgement::health::why;
use shared::conf::model::{Conf, Resource, Service};
use shared::ids::NodeName;
use shared::placement::is_allowed;
use shared::sentence;
use shared::sentence::Text;
use shared::status::{ClusterStatus, Membership, NodeStatus, ReadyState, ServiceStatus};
use shared::text::ServiceState;

use super::badge::{self, Badge};
use super::moves::costs;
use super::named::Named;
use super::nodes::{fencing_note, node_badge};
use super::services::offers::{Occupancy, Offers};
use super::services::owner_text;
use super::time;
use super::usage::Meters;
use crate::app::Who;
use crate::language::filters;
use crate::repo::events::Event;
use crate::repo::users::Role;
use crate::url::part;
use crate::watcher::{Link, Snapshot};

/// With more nodes, one column names the owner, and the nodes become cards above the table.
const COLUMNS: usize = 6;

/// A node of the matrix.
#[derive(Debug, Hash)]
pub struct Column {
    pub name: NodeName,
    pub badge: Badge,
    pub note: Text,
    /// Number of its services; `None` if that is unknown.
    pub services: Option<usize>,
    pub meters: Option<Meters>,
}

/// The nodes. They are a separate part, because their counts change with every move.
#[derive(Debug, Hash, Template)]
#[template(path = "overview/matrix_nodes.html")]
pub struct Nodes {
    cluster: Arc<str>,
    columns: Vec<Column>,
    as_cards: bool,
    /// The nodes that this user can put in standby.
    drainable: Vec<NodeName>,
}

impl Nodes {
    fn can_drain(&self, column: &Column) -> bool {
        self.drainable.contains(&column.name)
    }
}

/// The filter, with the number of services behind each choice.
#[derive(Debug, Hash, Template)]
#[template(path = "overview/matrix_totals.html")]
pub struct Totals {
    all: usize,
    problems: usize,
    stopped: usize,
}

/// The services of one problem, or those without a problem.
#[derive(Debug, Hash)]
pub struct Group {
    cause: Option<Text>,
    rows: Vec<Row>,
}

/// A row of the matrix. Each row is a separate part, so that a change to one service does not redraw all rows in every
/// open browser.
#[derive(Debug, Hash, Template)]
#[template(path = "overview/matrix_row.html")]
pub struct Row {
    /// Path of the service's page.
    pub path: String,
    /// CSRF token of the page's session.
    pub csrf: Arc<str>,
    pub operator: bool,
    /// Index from 0; identifies the form of the row.
    pub place: usize,
    pub name: String,
    pub bare: String,
    /// The type of its main resource.
    pub kind: String,
    pub address: String,
    /// CSS classes, for the filter.
    pub class: String,
    pub state: Badge,
    /// The last known state, if there is no current state.
    pub was: Option<&'static str>,
    pub owner: Named,
    pub flags: Vec<&'static str>,
    pub why: Text,
    pub request: Option<Text>,
    pub failure: Option<Text>,
    pub cells: Vec<Cell>,
    /// The downtime of a move, as far as it was measured.
    pub cost: Option<Text>,
    /// Whether the service is running on a node.
    pub runs: bool,
    /// Reasons for disabled buttons.
    pub offers: Offers,
}

/// One service on one node.
#[derive(Debug, Hash)]
pub struct Cell {
    pub node: NodeName,
    pub kind: CellKind,
    /// Whether the node has failed.
    pub is_lost: bool,
    /// The reason, for the tooltip and for screen readers.
    pub why: Text,
    /// The button that starts or moves the service to this node.
    pub button: Option<(&'static str, &'static str)>,
}

#[derive(Debug, Hash)]
pub enum CellKind {
    /// The service is on this node, in this state.
    Here(Badge),
    /// The service can run on this node.
    Allowed,
    /// The failover domain does not allow this node.
    Forbidden,
    /// Another relation, as a catalogue text.
    Word(&'static str),
}

/// The matrix: which service runs on which node, and why.
#[derive(Debug, Template)]
#[template(path = "overview/matrix.html")]
pub struct MatrixPanel {
    pub cluster: Arc<str>,
    pub nodes: Nodes,
    pub totals: Totals,
    /// Problems first.
    pub groups: Vec<Group>,
    pub stale: bool,
    pub administrator: bool,
}

impl MatrixPanel {
    pub fn new(cluster: &str, snapshot: &Snapshot, conf: Option<&Conf>, who: &Who) -> Self {
        let live = snapshot.live().is_some();
        let cluster: Arc<str> = cluster.into();
        let status = snapshot.status.as_deref();
        let columns = status.map_or_else(
            || bare_columns(snapshot),
            |status| status.nodes.iter().map(|node| column(node, snapshot)).collect(),
        );
        let services = status.map(|status| status.services.as_slice()).unwrap_or_default();
        let as_cards = columns.len() > COLUMNS || services.is_empty();
        let groups = status.map_or_else(Vec::new, |status| {
            let around = Around {
                root: format!("/clusters/{}", part(&cluster)),
                csrf: who.csrf().into(),
                who,
                live,
                conf,
                occupancy: Occupancy::of(status),
                columns: if as_cards { &[] } else { &status.nodes },
            };
            groups(snapshot, status, &around)
        });
        let totals = Totals {
            all: services.len(),
            problems: groups.iter().filter(|group| group.cause.is_some()).map(|group| group.rows.len()).sum(),
            stopped: services.iter().filter(|service| service.state != ServiceState::Started).count(),
        };
        let active = snapshot.live().filter(|_| who.may(Role::Operator)).into_iter().flat_map(|status| &status.nodes);
        let active = active.filter(|node| node.member == Membership::Member && !node.standby);
        let drainable = active.map(|node| node.name.clone()).collect();
        let nodes = Nodes { cluster: Arc::clone(&cluster), columns, as_cards, drainable };
        Self { cluster, nodes, totals, groups, stale: !live, administrator: who.may(Role::Administrator) }
    }

    /// Adds the cost to each row that offers a move. `events` are sorted newest first.
    pub fn with_costs(mut self, events: &[Event]) -> Self {
        let costs = costs(events);
        let rows = self.groups.iter_mut().flat_map(|group| &mut group.rows);
        for row in rows.filter(|row| row.runs && row.cells.iter().any(|cell| cell.button.is_some())) {
            row.cost = costs.get(row.name.as_str()).map(|cost| cost.text());
        }
        self
    }

    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        self.groups.iter().flat_map(|group| &group.rows)
    }

    /// Number of columns of the table.
    fn width(&self) -> usize {
        5 + if self.nodes.as_cards { 0 } else { self.nodes.columns.len() }
    }

    /// Digest of the order of rows and columns: while it is unchanged, the parts can be replaced one by one.
    pub fn frame_digest(&self) -> u64 {
        let nodes: Vec<&NodeName> = self.nodes.columns.iter().map(|column| &column.name).collect();
        let causes: Vec<_> = self.groups.iter().map(|group| (&group.cause, group.rows.len())).collect();
        let names: Vec<&str> = self.rows().map(|row| row.name.as_str()).collect();
        digest(&(nodes, causes, names, self.stale, self.administrator))
    }

    /// Digest of the whole matrix: the page reports it as its current content.
    pub fn digest(&self) -> u64 {
        digest(&(self.frame_digest(), &self.nodes, &self.totals, &self.groups))
    }
}

/// Sorts the services under their problems, in the order of the cluster's health.
fn groups(snapshot: &Snapshot, status: &ClusterStatus, around: &Around<'_>) -> Vec<Group> {
    let problems = snapshot.health().problems;
    let mut group_of = BTreeMap::new();
    for (group, problem) in problems.iter().enumerate().rev() {
        group_of.extend(problem.services.iter().map(|service| (service, group)));
    }
    let causes = problems.iter().map(|problem| Some(problem.summary.clone())).chain([None]);
    let mut groups: Vec<Group> = causes.map(|cause| Group { cause, rows: Vec::new() }).collect();
    for (place, service) in status.services.iter().enumerate() {
        let group = group_of.get(&service.name).copied();
        let mut row = row(place, service, status, around);
        let classes = [
            (group.is_some(), "problem"),
            (service.state != ServiceState::Started, "stopped"),
            (!service.running_on().is_empty(), "placed"),
        ];
        row.class = classes.iter().filter_map(|(is, class)| is.then_some(*class)).collect::<Vec<_>>().join(" ");
        groups[group.unwrap_or(problems.len())].rows.push(row);
    }
    groups.retain(|group| !group.rows.is_empty());
    groups
}

impl Row {
    /// Element ID.
    pub fn id(&self) -> String {
        format!("row-{}", self.name)
    }
}

/// Equal for equal content while this process runs.
pub fn digest(content: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    hasher.finish()
}

fn bare_columns(snapshot: &Snapshot) -> Vec<Column> {
    let badge = match snapshot.link {
        Link::NotRunning { .. } => badge::NOT_A_MEMBER,
        _ => badge::UNKNOWN,
    };
    snapshot
        .nodes
        .keys()
        .map(|name| Column { name: name.clone(), badge, note: Text::default(), services: None, meters: None })
        .collect()
}

fn column(node: &NodeStatus, snapshot: &Snapshot) -> Column {
    let silent = snapshot.nodes.get(&node.name).and_then(|seen| seen.silent_since);
    let silent = silent.map(|since| Text::from(sentence!("ricci not responding since {time}", time = time(since))));
    let note = Text::clauses(Some(fencing_note(node)).filter(|note| !note.is_empty()).into_iter().chain(silent));
    let is_here = |service: &&ServiceStatus| service.running_on().contains(&&node.name);
    let services = snapshot.live().map(|status| status.services.iter().filter(is_here).count());
    Column {
        name: node.name.clone(),
        badge: node_badge(Some(node), snapshot),
        note,
        services,
        meters: Meters::of(snapshot.nodes.get(&node.name)),
    }
}

/// Data shared by all rows.
struct Around<'a> {
    /// Path of the cluster's pages.
    root: String,
    csrf: Arc<str>,
    who: &'a Who,
    live: bool,
    conf: Option<&'a Conf>,
    occupancy: Occupancy<'a>,
    /// The nodes that have a column.
    columns: &'a [NodeStatus],
}

impl Around<'_> {
    fn may_operate(&self, service: &ServiceStatus) -> bool {
        self.live && self.who.may_operate(self.conf.and_then(|conf| conf.service(&service.name)))
    }
}

fn row(place: usize, service: &ServiceStatus, status: &ClusterStatus, around: &Around<'_>) -> Row {
    let live = around.live;
    let state = badge::of_service(service);
    let runs = !service.running_on().is_empty();
    let offers = Offers::of(service, status);
    let mut flags = Vec::new();
    if service.frozen {
        flags.push("frozen");
    }
    if service.partial {
        flags.push("partial");
    }
    let mut resources = Vec::new();
    if let Some(own) = around.conf.and_then(|conf| conf.service(&service.name)) {
        flatten(&own.tree, &mut resources);
    }
    Row {
        path: format!("{}/services/{}", around.root, part(service.name.as_str())),
        kind: main_kind(&resources),
        address: address(&resources),
        class: String::new(),
        csrf: Arc::clone(&around.csrf),
        operator: around.may_operate(service),
        place,
        name: service.name.to_string(),
        bare: service.name.bare().to_owned(),
        state: if live { state } else { badge::UNKNOWN },
        was: (!live).then_some(state.word),
        owner: owner_text(service),
        flags,
        why: why(service),
        request: service.request.as_ref().map(|request| {
            sentence!("{verb} requested by {origin}", verb = request.command.verb(), origin = request.origin).into()
        }),
        failure: service
            .failure
            .as_ref()
            .map(|failure| sentence!("{failure} on {node}", failure = failure.sentence(), node = failure.node).into()),
        cells: around.columns.iter().map(|node| cell(service, node, around, &offers)).collect(),
        cost: None,
        runs,
        offers,
    }
}

fn flatten<'a>(tree: &'a [Resource], all: &mut Vec<&'a Resource>) {
    for resource in tree {
        all.push(resource);
        flatten(&resource.children, all);
    }
}

/// The last resource that is neither an address nor storage says what the service does.
fn main_kind(resources: &[&Resource]) -> String {
    let is_base = |kind: &str| ["ip", "fs", "lvm", "netfs", "clusterfs", "nfsclient"].contains(&kind);
    resources.iter().rfind(|resource| !is_base(&resource.kind)).map(|one| one.kind.clone()).unwrap_or_default()
}

/// The first address, without its prefix length.
fn address(resources: &[&Resource]) -> String {
    let mut addresses = resources.iter().filter(|one| one.kind == "ip").filter_map(|ip| ip.attributes.get("address"));
    addresses.next().and_then(|address| address.split('/').next()).unwrap_or_default().to_owned()
}

fn cell(service: &ServiceStatus, node: &NodeStatus, around: &Around<'_>, offers: &Offers) -> Cell {
    let &Around { live, conf, .. } = around;
    let is_lost = live && node.fencing.is_some();
    let make = |kind, why: Text, button: Option<_>| Cell {
        node: node.name.clone(),
        kind,
        is_lost,
        why,
        button: button.filter(|_| around.may_operate(service)),
    };
    if service.owner.as_ref() == Some(&node.name) {
        let badge = if live { badge::of_service(service) } else { badge::UNKNOWN };
        return make(CellKind::Here(badge), why(service), None);
    }
    if !live {
        return make(CellKind::Word("unknown"), "node status unknown".into(), None);
    }
    if let Some(copy) = service.ready.iter().find(|copy| service.copies && copy.node == node.name) {
        let here = |state| CellKind::Here(badge::service(state));
        let kind = match copy.state {
            ReadyState::Ready => here(ServiceState::Started),
            ReadyState::Starting => here(ServiceState::Starting),
            ReadyState::Failed => here(ServiceState::Failed),
            ReadyState::Standby => CellKind::Word("in standby"),
            ReadyState::Offline => CellKind::Word("offline"),
        };
        return make(kind, copy.sentence().into(), None);
    }
    let own = conf.and_then(|conf| Some((conf, conf.service(&service.name)?)));
    let (priority, domain) = domain_of(own, node);
    if own.is_some_and(|(conf, own)| !is_allowed(conf, own, node.id)) {
        let text =
            sentence!("the restricted failover domain {domain} does not include {node}", domain, node = node.name);
        return make(CellKind::Forbidden, text.into(), None);
    }
    if node.member != Membership::Member {
        return make(
            CellKind::Word(badge::node(node).word),
            sentence!("{node} is not in the cluster", node = node.name).into(),
            None,
        );
    }
    if let Some(why) = around.occupancy.obstacle(&service.name, node, conf) {
        return make(if node.standby { CellKind::Word("in standby") } else { CellKind::Allowed }, why, None);
    }
    let button = match service.state {
        _ if service.copies => None,
        ServiceState::Started if offers.relocate.is_none() => Some(("relocate", "Relocate here")),
        ServiceState::Stopped | ServiceState::Disabled if offers.start.is_none() => Some(("enable", "Start here")),
        _ => None,
    };
    let text = match priority {
        Some(priority) => sentence!("can run here; priority {priority} in {domain}", priority, domain),
        None => sentence!("can run here"),
    };
    let was = service.owner.is_none() && service.last_owner.as_ref() == Some(&node.name);
    let is_ready = service.ready.iter().any(|other| other.node == node.name && other.state == ReadyState::Ready);
    let kind = match (was, is_ready) {
        (true, _) => CellKind::Word("last ran here"),
        (false, true) => CellKind::Word("ready"),
        (false, false) => CellKind::Allowed,
    };
    make(kind, text.into(), button)
}

/// The priority of the node in the service's failover domain, and the name of the domain.
fn domain_of<'a>(own: Option<(&'a Conf, &Service)>, node: &NodeStatus) -> (Option<u32>, &'a str) {
    let domain = own.and_then(|(conf, service)| conf.domain(service.domain.as_ref()?));
    let Some(domain) = domain else { return (None, "") };
    let entry = domain.nodes.iter().find(|(name, _)| *name == node.name).filter(|_| domain.ordered);
    (entry.map(|(_, priority)| *priority), domain.name.as_str())
}
