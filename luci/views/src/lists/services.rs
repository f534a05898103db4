//! The list of service groups.

use std::collections::BTreeSet;

use askama::Template;
use backend::app::clusters::tags;
use backend::language::{self, filters};
use backend::url::part;
use management::health::{Problem, why};
use model::conf::services::start_order::start_order;
use model::conf::types::Service;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ResourceState, ServiceStatus};

use super::row::{Breakpoint, Button, Buttons, Cell, Item, Row};
use super::sources::Sources;
use super::{List, ListDescription};
use crate::Shell;
use crate::components::badge::{self, Kind};
use crate::components::named::{NameOrLabel, bare};
use crate::components::offers::Offers;
use crate::layout::header::HeadPanel;
use crate::resources::service_type::{addresses, service_type};
use crate::services::{flags, owner_text};

const SUBJECT: ListDescription = ListDescription {
    tab: "services",
    icon: "box",
    none: "No service groups yet.",
    purpose: "A service group combines resources that run together on one node, such as an IP address, a file system \
        and a program.",
    first_step: ("add-service", "Create service group"),
};

#[derive(Debug, Template)]
#[template(path = "services/list.html")]
pub struct ServicesPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub list: List,
    /// The tags of all services.
    pub tags: BTreeSet<String>,
    /// The targets for several services.
    pub nodes: Vec<NodeName>,
}

pub fn all_tags(sources: &Sources<'_>) -> BTreeSet<String> {
    sources.conf.iter().flat_map(|conf| &conf.services).flat_map(|service| service.tags.iter().cloned()).collect()
}

/// The services with a tag; all for an empty one.
pub fn list(sources: &Sources<'_>, tag: &str) -> List {
    let names = sources.conf.iter().flat_map(|conf| &conf.services).map(|service| &service.name);
    let mut names: BTreeSet<&ServiceName> = names.chain(sources.services.keys().copied()).collect();
    names.retain(|name| tags::matches(tag, configured(sources, name).map_or(&BTreeSet::new(), |it| &it.tags)));
    let advice = "Set up fencing first: without it, services are not recovered when a node fails.";
    List {
        tag: tag.trim().to_lowercase(),
        advice: (!sources.snapshot.records.unprotected.is_empty()).then_some(advice),
        ..List::new(&SUBJECT, sources, names.into_iter().map(|name| row(sources, name, "services")))
    }
}

fn configured<'s>(sources: &'s Sources<'_>, name: &ServiceName) -> Option<&'s Service> {
    sources.conf.as_ref()?.service(name)
}

/// `from` names the page to which a request returns.
pub(super) fn row(sources: &Sources<'_>, name: &ServiceName, from: &str) -> Row {
    let own = configured(sources, name);
    let status = sources.services.get(name).copied();
    let problem = sources.problems().find(|problem| problem.services.contains(name));
    let path = sources.path("services", name.as_str());
    let is_operable = sources.who.may_operate(own);
    let tag = |tag: &String| Item { path: format!("{}/services?tag={}", sources.root, part(tag)), ..Item::text(tag) };
    let mut row = Row {
        kind: own.map(service_type).unwrap_or_default(),
        tags: own.iter().flat_map(|service| &service.tags).map(tag).collect(),
        selection: is_operable.then(|| ("service", name.to_string())),
        flags: status.map(flags).unwrap_or_default(),
        note: status.map(|status| note(sources, status, problem)).unwrap_or_default(),
        is_affected: problem.is_some(),
        cells: cells(sources, name),
        buttons: status.zip(sources.snapshot.live()).filter(|_| is_operable).map(|(status, live)| Buttons {
            action: format!("{path}/request"),
            hidden: vec![("csrf", sources.who.csrf().into()), ("from", from.into()), ("preview", "on".into())],
            all: requests(status, Offers::with_conf(status, live, sources.applied.as_deref())),
        }),
        ..Row::new(format!("service-{name}"), bare(name.as_str()), path, sources.service_state(name))
    };
    if let Some(status) = status {
        let applied = sources.snapshot.live().and(sources.applied.as_deref()).and_then(|conf| conf.service(name));
        // A draft with a conflict also differs by what others have changed since.
        let both = sources.conf.as_deref().zip(sources.applied.as_deref());
        let drafted = if both.is_some_and(|(draft, newest)| draft.version < newest.version) { applied } else { own };
        row.flags.extend(applied.and_then(|applied| pending(status, applied, drafted)));
        row.link("open-why", "Show all checks", "/why");
    }
    if own.is_some() {
        sources.finish_menu(&mut row, "#settings");
    }
    row
}

/// The flag of a started service that does not run all that its definition says.
pub fn pending(status: &ServiceStatus, applied: &Service, drafted: Option<&Service>) -> Option<&'static str> {
    if status.state != ServiceState::Started {
        return None;
    }
    let started = status.resources.iter().filter(|it| it.state == ResourceState::Started);
    let started = BTreeSet::from_iter(started.map(|it| &it.name));
    // Copies report no resources, and a new owner reports them later. A partial service has its own flag.
    let is_comparable = !status.copies && !status.partial && !status.resources.is_empty();
    if is_comparable && start_order(applied).iter().any(|it| !started.contains(&it.name)) {
        return Some("resources pending");
    }
    drafted.is_none_or(|drafted| drafted.tree != applied.tree).then_some("draft not applied")
}

/// Empty for a service that just runs.
fn note(sources: &Sources<'_>, status: &ServiceStatus, problem: Option<&Problem>) -> Text {
    let reported = badge::service(status.state);
    match &status.request {
        _ if sources.snapshot.live().is_none() => {
            sentence!("last known state: {state}", state = language::plain(reported.label())).into()
        }
        Some(request) => {
            sentence!("{verb} requested by {origin}", verb = request.command.verb(), origin = request.origin).into()
        }
        None if reported.kind == Kind::Ok => problem.map(|problem| problem.title().clone()).unwrap_or_default(),
        None => why(status),
    }
}

fn cells(sources: &Sources<'_>, name: &ServiceName) -> Vec<Cell> {
    let own = configured(sources, name);
    let mut owners = Vec::from_iter(sources.owners(name).into_iter().map(|node| sources.node(node)));
    if owners.is_empty()
        && let Some(NameOrLabel::Name(last)) = sources.services.get(name).copied().map(owner_text)
    {
        owners.push(Item::text(last));
    }
    let dependents = sources.conf.iter().flat_map(|conf| conf.dependents(name));
    let word = |word: &str| Item::text(language::plain(word));
    vec![
        Cell::new("Owner", Breakpoint::Phone, owners),
        Cell::new("Address", Breakpoint::Phone, own.into_iter().flat_map(addresses).map(Item::text)),
        Cell::new(
            "Failover domain",
            Breakpoint::Laptop,
            own.and_then(|it| it.domain.as_ref()).map(|it| sources.domain(it)),
        ),
        Cell::new("Used by", Breakpoint::Laptop, sources.service_items(dependents)),
        Cell::new("Autostart", Breakpoint::Desktop, own.map(|it| word(if it.autostart { "yes" } else { "no" }))),
        Cell::new("Recovery", Breakpoint::Desktop, own.map(|it| word(it.recovery.name()))),
    ]
}

fn requests(service: &ServiceStatus, offers: Offers) -> Vec<Button> {
    let runs = !service.running_on().is_empty();
    let all = [
        (!runs, "enable", "Start", offers.start),
        (runs && !service.copies, "relocate", "Relocate", offers.relocate),
        (runs && !service.copies, "restart", "Restart", offers.restart),
        (true, "disable", "Disable", offers.disable),
        (!service.frozen, "freeze", "Freeze", offers.freeze),
        (service.frozen, "unfreeze", "Unfreeze", offers.unfreeze),
    ];
    all.into_iter()
        .filter(|(applies, ..)| *applies)
        .map(|(_, ask, title, obstacle)| Button { ask, title, confirms: !matches!(ask, "enable" | "freeze"), obstacle })
        .collect()
}
