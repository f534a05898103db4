//! The matrix on the overview page: which service runs on which node, and why. Pure functions from status and
//! configuration to rows; each row is updated live when it changes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use askama::Template;
use backend::app::Principal;
use backend::app::memory::survival::PredictedStarts;
use backend::availability::Month;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::history::events::Event;
use backend::url::part;
use backend::watcher::{Snapshot, StreamState};
use management::health::{Health, Problem, ProblemKind, Severity, UnreachableCause, take_over_fault, why};
use management::setup::databases::state_text;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::is_allowed;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, CopyRole, Membership, NodeStatus, ReadyState, ServiceStatus};

use crate::components::age::Age;
use crate::components::badge::{self, Badge, Kind};
use crate::components::moves::costs;
use crate::components::named::NameOrLabel;
use crate::components::offers::{Occupancy, Offers};
use crate::history::availability::Days;
use crate::nodes::pages::{fencing_note, node_badge};
use crate::nodes::usage::Meters;
use crate::resources::service_type::{address, service_type};
use crate::services::owner_text;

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
    /// Whether rows show their last 30 days in place of their state.
    has_days: bool,
    /// Whether rows show their state.
    has_states: bool,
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
    /// What the service is: `PostgreSQL`.
    pub kind: String,
    pub address: String,
    /// CSS classes, for the filter.
    pub class: String,
    pub state: Badge,
    /// The colour before its name: that of its state, unless it runs with a problem.
    pub dot: Kind,
    /// The last known state, if there is no current state.
    pub was: Option<&'static str>,
    pub owner: NameOrLabel,
    pub flags: Vec<&'static str>,
    pub why: Text,
    pub request: Option<Text>,
    /// Since when it is down; `None` while a node works on it.
    pub down: Option<Age>,
    /// Whether the heading of its group gives the reason for its state.
    pub is_explained: bool,
    /// Replaces the state, if the cell of a node shows that.
    pub days: Option<Days>,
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
    /// The service is down, and this node is where it ran.
    Down(Age),
    /// The service will start here after the pending fencing.
    StartsHere,
    /// The node has a copy of the database, in this role.
    Replica(&'static str),
    /// The node has failed a check of the start.
    Unfit(Badge),
    /// The service can run on this node.
    Allowed,
    /// The failover domain does not allow this node, or the node is not in the cluster.
    Forbidden,
    /// Another relation, as a catalogue text.
    Word(&'static str),
}

/// What the rows show beside the status.
#[derive(Debug, Clone)]
pub struct History {
    /// Newest first.
    pub events: Arc<Vec<Event>>,
    pub month: Arc<Month>,
    pub starts: Arc<PredictedStarts>,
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
    pub lacks_fencing: bool,
    pub administrator: bool,
}

impl MatrixPanel {
    pub fn new(cluster: &str, snapshot: &Snapshot, conf: Option<&Conf>, who: &Principal) -> Self {
        let live = snapshot.live().is_some();
        let health = snapshot.health();
        let cluster: Arc<str> = cluster.into();
        let status = snapshot.status.as_deref();
        let columns = status.map_or_else(
            || bare_columns(snapshot),
            |status| status.nodes.iter().map(|node| column(node, snapshot)).collect(),
        );
        let services = status.map(|status| status.services.as_slice()).unwrap_or_default();
        let as_cards = columns.len() > COLUMNS || services.is_empty();
        let groups = status.map_or_else(Vec::new, |status| {
            let around = MatrixContext {
                root: format!("/clusters/{}", part(&cluster)),
                csrf: who.csrf().into(),
                who,
                live,
                snapshot,
                conf,
                occupancy: Occupancy::of(status),
                columns: if as_cards { &[] } else { &status.nodes },
            };
            groups(&health, status, &around)
        });
        let totals = Totals {
            all: services.len(),
            problems: groups.iter().filter(|group| group.cause.is_some()).map(|group| group.rows.len()).sum(),
            stopped: groups.iter().flat_map(|group| &group.rows).filter(|row| row.class.contains("stopped")).count(),
        };
        // A cluster that lacks a node already needs the others.
        let active = snapshot.live().filter(|_| who.may(Role::Operator) && !health.is_disturbed());
        let active = active.into_iter().flat_map(|status| &status.nodes);
        let active = active.filter(|node| node.member == Membership::Member && !node.standby);
        let drainable = active.map(|node| node.name.clone()).collect();
        let has_days = groups.iter().flat_map(|group| &group.rows).any(|row| row.days.is_some());
        let has_states = groups.iter().flat_map(|group| &group.rows).any(|row| row.days.is_none());
        let nodes = Nodes { has_states, cluster: Arc::clone(&cluster), columns, as_cards, has_days, drainable };
        Self {
            cluster,
            nodes,
            totals,
            groups,
            stale: !live,
            lacks_fencing: !snapshot.records.unprotected.is_empty(),
            administrator: who.may(Role::Administrator),
        }
    }

    /// Adds the last 30 days, the cost of each move that is offered, and the nodes on which waiting services start.
    pub fn with_history(mut self, History { events, month, starts }: &History) -> Self {
        let costs = costs(events);
        for row in self.groups.iter_mut().flat_map(|group| &mut group.rows) {
            if row.runs && row.cells.iter().any(|cell| cell.button.is_some()) {
                row.cost = costs.get(row.name.as_str()).map(|cost| cost.text());
            }
            if let Some((days, spent)) = row.days.as_mut().zip(month.services.get(&row.name)) {
                *days = Days::new(spent);
            }
            let next = row.down.and_then(|_| starts.get(&ServiceName::parse(&row.name)));
            if let Some(cell) = row.cells.iter_mut().find(|cell| Some(&cell.node) == next) {
                cell.kind = CellKind::StartsHere;
                cell.button = None;
            }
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
        digest(&(nodes, causes, names, self.stale, self.lacks_fencing, self.administrator))
    }

    /// Digest of the whole matrix: the page reports it as its current content.
    pub fn digest(&self) -> u64 {
        digest(&(self.frame_digest(), &self.nodes, &self.totals, &self.groups))
    }
}

/// Sorts the services under their problems, in the order of the cluster's health.
fn groups(health: &Health, status: &ClusterStatus, around: &MatrixContext<'_>) -> Vec<Group> {
    let problems: Vec<&Problem> = health.leading().into_iter().chain(health.others()).collect();
    let mut group_of = BTreeMap::new();
    for (group, problem) in problems.iter().enumerate().rev() {
        group_of.extend(problem.services.iter().map(|service| (service, group)));
    }
    let causes = problems.iter().map(|problem| Some(heading(problem, status))).chain([None]);
    let mut groups: Vec<Group> = causes.map(|cause| Group { cause, rows: Vec::new() }).collect();
    for (place, service) in status.services.iter().enumerate() {
        let group = group_of.get(&service.name).copied();
        let row = row(place, service, group.map(|group| problems[group]), status, around);
        groups[group.unwrap_or(problems.len())].rows.push(row);
    }
    groups.retain(|group| !group.rows.is_empty());
    groups
}

fn heading(problem: &Problem, status: &ClusterStatus) -> Text {
    let skips_fencing = |name| status.service(name).is_some_and(ServiceStatus::skips_fencing);
    match (problem.kind, problem.nodes.first()) {
        (ProblemKind::NodeFailed, Some(name)) if problem.services.iter().any(skips_fencing) => {
            sentence!("{name} stopped responding", name).into()
        }
        (ProblemKind::NodeFailed, Some(node)) => sentence!("Waiting for {node} to be fenced", node).into(),
        (ProblemKind::NoQuorum, _) => sentence!("Waiting for quorum").into(),
        _ => problem.title().clone(),
    }
}

/// Since when a service is down, unless a working node is starting or stopping it. The age is that of its problem, so
/// that the page has one clock.
fn down_since(service: &ServiceStatus, problem: &Problem, status: &ClusterStatus) -> Option<Age> {
    let stops = matches!(problem.kind, ProblemKind::NodeFailed | ProblemKind::NoQuorum | ProblemKind::ServiceDown);
    let is_idle = match &service.owner {
        Some(owner) => status.node(owner).is_none_or(|node| !node.online),
        None => service.state != ServiceState::Failed && !service.copies,
    };
    problem.since.filter(|_| stops && is_idle && problem.severity == Severity::Error).map(Age::since)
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
        StreamState::NotRunning { .. } => badge::NOT_A_MEMBER,
        _ => badge::UNKNOWN,
    };
    snapshot
        .nodes
        .keys()
        .map(|name| Column { name: name.clone(), badge, note: Text::default(), services: None, meters: None })
        .collect()
}

fn column(node: &NodeStatus, snapshot: &Snapshot) -> Column {
    let seen = snapshot.nodes.get(&node.name);
    let is_member = node.member == Membership::Member;
    let live = snapshot.live();
    // The headline has the details and the times.
    let note = match seen.and_then(|seen| seen.silent_since) {
        _ if live.is_none() => Text::default(),
        _ if node.fencing.is_some() && live.is_some_and(|it| !it.quorum.quorate) => "Not fenced yet".into(),
        _ if node.fencing.is_some() => "May still be running".into(),
        Some(_) if is_member => match snapshot.silence(&node.name) {
            UnreachableCause::Refused => "ricci is not responding".into(),
            UnreachableCause::Unreachable => "No connection from luci".into(),
            UnreachableCause::Unpaired => "Needs pairing".into(),
        },
        _ if is_member => fencing_note(node),
        _ => Text::default(),
    };
    let is_here = |service: &&ServiceStatus| service.running_on().contains(&&node.name);
    Column {
        name: node.name.clone(),
        badge: node_badge(Some(node), snapshot),
        note,
        services: live
            .filter(|status| is_member && !status.services.is_empty())
            .map(|status| status.services.iter().filter(is_here).count()),
        meters: Meters::of(seen).filter(|_| is_member),
    }
}

/// Data shared by all rows.
struct MatrixContext<'a> {
    /// Path of the cluster's pages.
    root: String,
    csrf: Arc<str>,
    who: &'a Principal,
    live: bool,
    snapshot: &'a Snapshot,
    conf: Option<&'a Conf>,
    occupancy: Occupancy<'a>,
    /// The nodes that have a column.
    columns: &'a [NodeStatus],
}

impl MatrixContext<'_> {
    /// Whether a green state may be outdated.
    fn doubts(&self, service: &ServiceStatus, badge: Badge) -> bool {
        badge.kind == Kind::Ok && service.owner.as_ref().is_some_and(|owner| self.snapshot.is_unreachable(owner))
    }

    fn may_operate(&self, service: &ServiceStatus) -> bool {
        self.live && self.who.may_operate(self.conf.and_then(|conf| conf.service(&service.name)))
    }
}

fn row(
    place: usize,
    service: &ServiceStatus,
    problem: Option<&Problem>,
    status: &ClusterStatus,
    around: &MatrixContext<'_>,
) -> Row {
    let live = around.live;
    let state = badge::of_service(service);
    let runs = !service.running_on().is_empty();
    let offers = Offers::with_conf(service, status, around.conf);
    let mut flags = Vec::new();
    if service.frozen {
        flags.push("frozen");
    }
    if service.partial {
        flags.push("partial");
    }
    let own = around.conf.and_then(|conf| conf.service(&service.name));
    let down = problem.and_then(|problem| down_since(service, problem, status));
    let cells: Vec<Cell> = around.columns.iter().map(|node| cell(service, down, node, around, &offers)).collect();
    let is_in_cell = cells.iter().any(|cell| matches!(cell.kind, CellKind::Here(_) | CellKind::Down(_)));
    let classes = [
        (problem.is_some(), "problem"),
        ((service.state != ServiceState::Started && service.cut_off_owner().is_none()) || down.is_some(), "stopped"),
        (is_in_cell, "placed"),
    ];
    let shown = match down {
        _ if !live => badge::UNKNOWN,
        None if around.doubts(service, state) => badge::UNKNOWN,
        Some(_) => Badge { kind: Kind::Bad, ..state },
        None => state,
    };
    Row {
        path: format!("{}/services/{}", around.root, part(service.name.as_str())),
        kind: own.map(service_type).unwrap_or_default(),
        address: own.and_then(address).unwrap_or_default().to_owned(),
        class: classes.iter().filter_map(|(is, class)| is.then_some(*class)).collect::<Vec<_>>().join(" "),
        csrf: Arc::clone(&around.csrf),
        operator: around.may_operate(service),
        place,
        name: service.name.to_string(),
        bare: service.name.bare().to_owned(),
        state: shown,
        dot: if shown.kind == Kind::Ok && problem.is_some() { Kind::Warn } else { shown.kind },
        was: (!live).then(|| state.label()),
        owner: owner_text(service),
        flags,
        why: why(service),
        request: service.request.as_ref().map(|request| {
            sentence!("{verb} requested by {origin}", verb = request.command.verb(), origin = request.origin).into()
        }),
        down,
        is_explained: problem.is_some(),
        days: (live && is_in_cell && service.request.is_none()).then(Days::default),
        cells,
        cost: None,
        runs,
        offers,
    }
}

/// The state of a service on its owner. A running owner of copies with roles is their primary.
fn owner_badge(service: &ServiceStatus, conf: Option<&Conf>) -> Badge {
    let badge = badge::of_service(service);
    let promotes = || conf.and_then(|conf| conf.service(&service.name)).is_some_and(Service::promotes);
    let is_primary = service.database.as_ref().map_or_else(promotes, |database| database.primary == service.owner);
    if badge.kind == Kind::Ok && is_primary { Badge { word: "primary", ..badge } } else { badge }
}

/// The role of a node's copy of the database.
fn replica(service: &ServiceStatus, node: &NodeStatus) -> Option<CellKind> {
    let copy = service.database.as_ref()?.copies.iter().find(|copy| copy.node == node.name)?;
    Some(match copy.role {
        _ if node.fencing.is_some() => CellKind::Word("unknown"),
        CopyRole::Offline => CellKind::Word("offline"),
        CopyRole::Streaming => CellKind::Replica("Replica · in sync"),
        CopyRole::CatchingUp => CellKind::Replica("Replica · catching up"),
        role => CellKind::Replica(state_text::label(role)),
    })
}

fn cell(
    service: &ServiceStatus,
    down: Option<Age>,
    node: &NodeStatus,
    around: &MatrixContext<'_>,
    offers: &Offers,
) -> Cell {
    let &MatrixContext { live, conf, .. } = around;
    let is_lost = live && node.fencing.is_some();
    let make = |kind, why: Text, button: Option<_>| Cell {
        node: node.name.clone(),
        kind,
        is_lost,
        why,
        button: button.filter(|_| around.may_operate(service)),
    };
    let was_here = service.owner.as_ref().or(service.last_owner.as_ref()) == Some(&node.name);
    if let Some(age) = down.filter(|_| was_here && is_lost) {
        return make(CellKind::Down(age), why(service), None);
    }
    if live && service.cut_off_owner() == Some(&node.name) {
        return make(CellKind::Here(badge::of_service(service)), why(service), None);
    }
    if service.owner.as_ref() == Some(&node.name) {
        let badge = Some(owner_badge(service, conf))
            .filter(|it| live && !around.doubts(service, *it))
            .unwrap_or(badge::UNKNOWN);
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
        let text = sentence!("{node} is not in the cluster", node = node.name);
        return make(replica(service, node).unwrap_or(CellKind::Forbidden), text.into(), None);
    }
    if service.database.is_some() && around.snapshot.live().is_some_and(|status| !status.quorum.quorate) {
        return make(CellKind::Word("no quorum"), why(service), None);
    }
    if let Some((why, is_certain)) =
        take_over_fault(service, &node.name).filter(|_| service.owner.is_some() && !node.standby)
    {
        let word = if is_certain { "Cannot take over" } else { "Check failed" };
        return make(CellKind::Unfit(Badge { kind: Kind::Warn, word }), why, None);
    }
    if let Some(why) = around.occupancy.obstacle(&service.name, node, conf) {
        let kind = if node.standby { CellKind::Word("in standby") } else { CellKind::Allowed };
        return make(replica(service, node).filter(|_| !node.standby).unwrap_or(kind), why, None);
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
    let is_ready = service.ready.iter().any(|other| other.node == node.name && other.state == ReadyState::Ready);
    let kind = match (was_here, is_ready) {
        (true, _) if service.failure.as_ref().is_some_and(|it| it.node == node.name) => CellKind::Word("failed here"),
        (true, _) => CellKind::Word("last ran here"),
        (false, true) => CellKind::Word("ready"),
        (false, false) => CellKind::Allowed,
    };
    make(replica(service, node).unwrap_or(kind), text.into(), button)
}

/// The priority of the node in the service's failover domain, and the name of the domain.
fn domain_of<'a>(own: Option<(&'a Conf, &Service)>, node: &NodeStatus) -> (Option<u32>, &'a str) {
    let domain = own.and_then(|(conf, service)| conf.domain(service.domain.as_ref()?));
    let Some(domain) = domain else { return (None, "") };
    let entry = domain.nodes.iter().find(|(name, _)| *name == node.name).filter(|_| domain.ordered);
    (entry.map(|(_, priority)| *priority), domain.name.as_str())
}
