//! The list of shared resources.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use backend::language::{self, filters};
use backend::url::part;
use management::formats::secret_marks::is_secret;
use model::conf::Document;
use model::conf::types::GlobalResource;
use model::ids::ServiceName;
use model::status::ResourceState;

use super::row::{Breakpoint, Cell, Item, Row};
use super::sources::{DOWN, Sources, UNUSED};
use super::{List, ListDescription};
use crate::Shell;
use crate::components::badge::{self, Badge, Kind};
use crate::layout::header::HeadPanel;
use crate::resources::kinds::kind_title;
use crate::resources::state::{NOT_APPLIED, States};

const SUBJECT: ListDescription = ListDescription {
    tab: "resources",
    icon: "layers",
    none: "No shared resources yet.",
    purpose: "Several service groups can share the resources defined here. Add a resource for a single service on \
        that service's page.",
    first_step: ("add-resource", "Add resource"),
};

#[derive(Debug, Template)]
#[template(path = "resources/list.html")]
pub struct ResourcesPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub list: List,
}

pub fn list(sources: &Sources<'_>, document: &Document) -> List {
    let users = references(document);
    let nobody = BTreeSet::new();
    let resources = sources.conf.iter().flat_map(|conf| &conf.resources);
    let rows = resources.map(|it| row(sources, it, users.get(&format!("{}:{}", it.kind, it.name)).unwrap_or(&nobody)));
    List::new(&SUBJECT, sources, rows)
}

/// The services that refer to each `kind:name`, in one pass over the document.
fn references(document: &Document) -> BTreeMap<String, BTreeSet<ServiceName>> {
    let mut users: BTreeMap<String, BTreeSet<ServiceName>> = BTreeMap::new();
    for service in ["/cluster/rm/service", "/cluster/rm/vm"].into_iter().flat_map(|path| document.select(path)) {
        let name = format!("{}:{}", document.name(service), document.attribute(service, "name").unwrap_or_default());
        for element in document.descendants(service) {
            if let Some(target) = document.attribute(element, "ref") {
                let resource = format!("{}:{target}", document.name(element));
                users.entry(resource).or_default().insert(ServiceName::parse(&name));
            }
        }
    }
    users
}

fn row(sources: &Sources<'_>, resource: &GlobalResource, users: &BTreeSet<ServiceName>) -> Row {
    let GlobalResource { kind, name, attributes } = resource;
    let states = Vec::from_iter(users.iter().map(|user| (user, state_in(sources, user, &format!("{kind}:{name}")))));
    // It runs if one of its services runs it.
    let worst = states.iter().map(|(_, state)| *state).max_by_key(|state| (state.kind != Kind::Off, state.kind));
    let is_applied = sources.is_applied(|conf| conf.resources.iter().any(|it| it.kind == *kind && it.name == *name));
    let state = if is_applied { worst.unwrap_or(UNUSED) } else { NOT_APPLIED };
    let running = states.iter().filter(|(_, state)| state.kind == Kind::Ok);
    let nodes: BTreeSet<_> = running.flat_map(|(user, _)| sources.owners(user)).collect();
    let settings = attributes.iter().filter(|(key, value)| key != "name" && value != name);
    let settings = settings.filter(|(key, value)| !is_secret(key) && !value.contains('\n')).take(3);
    let path = sources.path(&format!("resources/{}", part(kind)), name);
    // A non-critical resource is reported as stopped after its failure.
    let is_affected = states.iter().any(|(user, state)| {
        *state == badge::resource(ResourceState::Stopped) && sources.services.get(*user).is_some_and(|it| it.partial)
    });
    let mut row = Row {
        is_affected,
        kind: language::plain_told(&kind_title(kind)),
        cells: vec![
            Cell::new("Used by", Breakpoint::Phone, sources.service_items(users)),
            Cell::new("Runs on", Breakpoint::Phone, nodes.into_iter().map(|node| sources.node(node))),
            Cell::new(
                "Settings",
                Breakpoint::Laptop,
                settings.map(|(key, value)| Item::text(format!("{key}={value}"))),
            ),
        ],
        ..Row::new(format!("resource-{kind}-{name}"), name, path, state)
    };
    sources.finish_menu(&mut row, "");
    row
}

/// What the owner reports, unless the owner is lost or there is none.
fn state_in(sources: &Sources<'_>, service: &ServiceName, resource: &str) -> Badge {
    let whole = sources.service_state(service);
    let own = States::new(sources.snapshot, sources.applied.as_deref(), service).of(resource);
    if own == badge::UNKNOWN || whole == badge::UNKNOWN || whole == DOWN { whole } else { own }
}
