//! A service group with its state, its resource tree and its forms.

pub mod backups;
pub mod builder;
pub mod client_checks;
pub mod connect;
pub mod containers;
pub mod databases;
pub mod effect;
pub mod files;
pub mod folders;
pub mod form;
pub mod reviewed;
pub mod templates;
pub mod tiles;
pub mod uptime;

use crate::layout::problems::ProblemView;
use askama::Template;
use management::health::why;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ResourceState, ServiceStatus};

use super::components::badge::{self, Badge};
use super::components::form_errors::FormErrors;
use super::components::named::NameOrLabel;
use super::components::offers::{Occupancy, Offers};
use super::history::events::EventsPanel;
use super::history::requests::RequestsPanel;
use super::layout::header::HeadPanel;
use super::resources::kinds::kind_title;
use super::resources::tree::{ResourceNode, ResourceTree};
use super::{Shell, time};
use backend::app::Principal;
use backend::language::{Translatable, filters};
use backend::repo::accounts::users::Role;
use backend::url::part;
use backend::watcher::Snapshot;
use client_checks::{CheckList, CheckResult};
use databases::CopiesCard;
use folders::FolderCard;
use form::ServiceForm;

pub(crate) fn flags(status: &ServiceStatus) -> Vec<&'static str> {
    [(status.frozen, "frozen"), (status.partial, "partial")]
        .into_iter()
        .filter_map(|(set, word)| set.then_some(word))
        .collect()
}

/// The part of a service's page that updates live: state, reason, failure, resources and buttons.
#[derive(Debug, Template)]
#[template(path = "services/service_panel.html")]
pub struct ServicePanel {
    pub cluster: String,
    pub name: String,
    pub badge: Badge,
    pub was: Option<&'static str>,
    pub flags: Vec<&'static str>,
    pub owner: NameOrLabel,
    pub why: Text,
    pub domain: Option<String>,
    /// How many of its resources run; `None` if that is unknown.
    pub resource_summary: Option<Text>,
    pub since: String,
    pub restarts: u32,
    pub request: Option<Text>,
    pub failure: Option<(Text, String)>,
    /// The other nodes that keep resources of the service ready, and their readiness.
    pub ready: Vec<(NodeName, Text)>,
    /// Empty without a current status.
    pub checks: Vec<CheckResult>,
    /// The copies of its database; `None` also without a current status.
    pub database: Option<CopiesCard>,
    pub folders: Vec<FolderCard>,
    /// Nodes that the service can be started on or relocated to.
    pub targets: Vec<NodeName>,
    pub frozen: bool,
    pub runs: bool,
    /// Whether it runs on every node, without an owner.
    pub has_copies: bool,
    /// When a service that could not start is tried again.
    pub next_attempt: Option<String>,
    pub failed: bool,
    pub is_vm: bool,
    /// It is started, but has nothing to run.
    pub is_empty: bool,
    pub may_rehearse: bool,
    pub may_delete: bool,
    /// Reasons for disabled buttons.
    pub offers: Offers,
    /// Why all buttons are disabled, if they are.
    pub blocked: Option<String>,
    /// The cluster runs, and has no such service: it exists only in a draft, or was deleted.
    pub is_inactive: bool,
    pub csrf: String,
    pub requests: RequestsPanel,
    /// What could go wrong at its next failover. The panel itself shows the present state.
    pub risks: Vec<ProblemView>,
}

fn risks_of(cluster: &str, service: &ServiceName, snapshot: &Snapshot, who: &Principal) -> Vec<ProblemView> {
    let mut problems = snapshot.health().problems;
    problems.retain(|it| it.kind.can_be_accepted() && !it.planned && it.services.contains(service));
    problems.into_iter().map(|problem| ProblemView::new(cluster, problem, snapshot, who)).collect()
}

impl ServicePanel {
    pub fn new(
        cluster: &str,
        name: &ServiceName,
        (snapshot, conf): (&Snapshot, Option<&Conf>),
        requests: RequestsPanel,
        who: &Principal,
    ) -> Self {
        let live = snapshot.live();
        let status = snapshot.status.as_deref().and_then(|status| status.service(name));
        let targets = live.map_or_else(Vec::new, |live| {
            let occupancy = Occupancy::of(live);
            let nodes = live.nodes.iter().filter(|node| occupancy.obstacle(name, node, conf).is_none());
            nodes.map(|node| node.name.clone()).collect()
        });
        let is_operable = who.may_operate(conf.and_then(|conf| conf.service(name)));
        let blocked = if !is_operable && who.operator_tags().is_some() {
            Some("you can operate only services with your tags".to_owned())
        } else if !is_operable {
            Some("your account is read-only".to_owned())
        } else if live.is_none() {
            Some("no cluster node is responding".to_owned())
        } else if status.is_none() {
            Some("the service is not active in the cluster yet".to_owned())
        } else {
            None
        };
        let path = format!("/clusters/{}/services/{}", part(cluster), part(name.as_str()));
        let folders = live.and(status).into_iter().flat_map(|status| &status.folders);
        Self {
            cluster: cluster.to_owned(),
            name: name.to_string(),
            badge: status.filter(|_| live.is_some()).map_or(badge::UNKNOWN, badge::of_service),
            is_inactive: live.is_some() && status.is_none(),
            was: status.filter(|_| live.is_none()).map(|status| status.state.name()),
            flags: status.map(flags).unwrap_or_default(),
            owner: status.map_or(NameOrLabel::Word("unknown"), owner_text),
            why: status.map_or_else(|| "waiting for status from the cluster".into(), why),
            domain: conf.and_then(|conf| conf.service(name)?.domain.as_ref()).map(ToString::to_string),
            resource_summary: status.filter(|_| live.is_some()).and_then(resource_summary),
            since: status
                .and_then(|status| state_since(status, snapshot))
                .map_or_else(|| "never changed".into(), |at| time(i64::try_from(at.0).unwrap_or(0))),
            restarts: status.map_or(0, |status| status.restarts),
            request: status.and_then(|status| status.request.as_ref()).map(|request| {
                sentence!("{verb} requested by {origin}", verb = request.command.verb(), origin = request.origin).into()
            }),
            failure: status.and_then(|status| status.failure.as_ref()).map(|failure| {
                let at = time(i64::try_from(failure.at.0).unwrap_or(0));
                let text = sentence!("{at}: {failure}", at, failure = failure.with_node());
                (text.into(), failure.output.trim().to_owned())
            }),
            ready: status.map(ready_lines).unwrap_or_default(),
            checks: status.iter().filter(|_| live.is_some()).flat_map(|it| &it.checks).map(CheckResult::new).collect(),
            database: live
                .and(status)
                .and_then(|status| Some(CopiesCard::new(cluster, name, status.database.as_deref()?, conf, who)))
                .map(|card| match live.is_some_and(|live| live.quorum.quorate) {
                    true => card,
                    false => CopiesCard { protection: sentence!("Waiting for quorum").into(), ..card },
                }),
            folders: folders.map(|folder| FolderCard::new(folder, &path, who.may(Role::Administrator))).collect(),
            targets,
            frozen: status.is_some_and(|status| status.frozen),
            runs: status.is_some_and(|status| !status.running_on().is_empty()),
            has_copies: status.is_some_and(|status| status.copies),
            may_rehearse: who.may(Role::Administrator)
                && status.is_some_and(|it| it.state == ServiceState::Started && !it.frozen && !it.copies),
            may_delete: who.may(Role::Administrator),
            next_attempt: status.and_then(|status| status.next_attempt).map(|at| time(backend::clock::ms(at))),
            failed: status.is_some_and(|status| status.state == ServiceState::Failed),
            offers: live.and_then(|live| Some(Offers::with_conf(live.service(name)?, live, conf))).unwrap_or_default(),
            is_empty: live
                .and(status)
                .is_some_and(|status| status.state == ServiceState::Started && status.checks.is_empty())
                && conf
                    .and_then(|conf| conf.service(name))
                    .is_some_and(|it| it.tree.is_empty() && it.database.is_none()),
            is_vm: name.as_str().starts_with("vm:"),
            blocked,
            csrf: who.csrf().to_owned(),
            requests,
            risks: risks_of(cluster, name, snapshot, who),
        }
    }
}

/// The cards of the first tab. They are a live part of their own, because the tabs stand between them and the headline.
#[derive(Debug, Template)]
#[template(path = "services/service_status.html")]
pub struct StatusCards<'a>(&'a ServicePanel);

impl std::ops::Deref for StatusCards<'_> {
    type Target = ServicePanel;

    fn deref(&self) -> &ServicePanel {
        self.0
    }
}

impl ServicePanel {
    pub fn cards(&self) -> StatusCards<'_> {
        StatusCards(self)
    }

    /// The main button and why it is disabled, if it is.
    pub fn withheld(&self) -> Option<(&'static str, &impl Translatable)> {
        let (button, why) = if self.runs { ("Relocate", &self.offers.relocate) } else { ("Start", &self.offers.start) };
        Some((button, why.as_ref().filter(|_| !(self.runs && self.has_copies))?))
    }
}

/// An outage can begin before the cluster changes the state.
fn state_since(status: &ServiceStatus, snapshot: &Snapshot) -> Option<model::ids::Time> {
    let failing = status.checks.iter().filter_map(|check| check.since).min();
    snapshot.records.failures.get(status.name.as_str()).copied().or(failing).or(status.last_transition)
}

fn resource_summary(status: &ServiceStatus) -> Option<Text> {
    let all = status.resources.len();
    let node = &status.owner;
    let running = status.resources.iter().filter(|resource| resource.state == ResourceState::Started).count();
    Some(match (node, status.state) {
        (Some(_), _) if all > 0 => sentence!("{running} of {all} running", running, all).into(),
        (Some(node), _) => {
            sentence!("{node} reports no resources. The service has none, or they are not active yet.", node).into()
        }
        (None, ServiceState::Stopped | ServiceState::Disabled) => "Not running".into(),
        (None, _) => return None,
    })
}

fn ready_lines(status: &ServiceStatus) -> Vec<(NodeName, Text)> {
    status.ready.iter().map(|node| (node.node.clone(), node.sentence().into())).collect()
}

#[derive(Debug, Template)]
#[template(path = "services/service.html")]
pub struct ServicePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: ServicePanel,
    pub uptime: uptime::UptimePanel,
    pub events: EventsPanel,
    pub name: String,
    pub tags: Vec<String>,
    /// Path of this page.
    pub root: String,
    /// `None` if the service is not in the configuration.
    pub form: Option<ServiceForm>,
    pub tree: Vec<ResourceNode>,
    pub client_checks: Option<CheckList>,
    pub containers: Option<containers::ContainersCard>,
    pub files: Option<files::FilesCard>,
    pub balancer: Option<super::resources::balancer::BalancerCard>,
    pub base: String,
    pub errors: FormErrors,
}

impl ServicePage {
    pub fn can_have_folder(&self) -> bool {
        !(self.service.has_copies || self.service.is_vm) && self.service.database.is_none()
    }

    /// The usual first resource types, with their titles.
    pub fn beginnings(&self) -> Vec<(&'static str, String)> {
        let kinds = if self.form.as_ref().is_some_and(|form| form.copies) { BEGINNINGS_OF_COPIES } else { BEGINNINGS };
        kinds.iter().map(|kind| (*kind, kind_title(kind))).collect()
    }

    /// The top level of the resource tree.
    pub fn tree_root(&self) -> ResourceTree<'_> {
        ResourceTree {
            nodes: &self.tree,
            root: &self.root,
            csrf: self.shell.who.csrf(),
            base: &self.base,
            administrator: self.shell.administrator(),
        }
    }
}

/// Resource types that most services start with.
const BEGINNINGS: &[&str] = &["ip", "lvm", "fs", "netfs", "systemd", "script"];
/// Copies cannot have an address or a disk that only one node may use.
const BEGINNINGS_OF_COPIES: &[&str] = &["systemd", "script"];

/// Same format as `clustat`: the last owner in parentheses. A service with copies has their nodes instead.
pub fn owner_text(service: &ServiceStatus) -> NameOrLabel {
    let nodes = service.running_on();
    if service.copies && !nodes.is_empty() {
        return NameOrLabel::Name(nodes.iter().map(|node| node.as_str()).collect::<Vec<_>>().join(", "));
    }
    match (&service.owner, &service.last_owner) {
        (Some(owner), _) if !service.state.shows_last_owner() => NameOrLabel::Name(owner.to_string()),
        (Some(owner), Some(_)) if service.state == ServiceState::Failed => NameOrLabel::Name(format!("({owner})")),
        (_, Some(last)) => NameOrLabel::Name(format!("({last})")),
        (Some(owner), None) => NameOrLabel::Name(owner.to_string()),
        (None, None) => NameOrLabel::Word("(none)"),
    }
}
