//! Live state of each resource of a service, as small parts of the resource tree. Pure functions from status to parts.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use backend::watcher::Snapshot;
use model::conf::types::{Conf, Resource};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::ResourceState;

use crate::components::badge::{self, Badge, Kind};

/// The resource exists only in a draft.
pub const NOT_APPLIED: Badge = Badge { kind: Kind::Off, word: "not applied yet" };
/// The cluster has not activated the version with this resource yet.
pub const NOT_IN_FORCE: Badge = Badge { kind: Kind::Off, word: "not active yet" };

/// The resources of a service as reported by its owner.
#[derive(Debug, Clone, Default)]
pub struct States {
    pub by_name: BTreeMap<String, ResourceState>,
    /// State of resources that the owner did not report.
    pub rest: Option<Badge>,
    /// The service in the latest version; `None` if luci has no version.
    pub applied: Option<BTreeSet<String>>,
}

impl States {
    /// `newest`: the latest applied version.
    pub fn new(snapshot: &Snapshot, newest: Option<&Conf>, service: &ServiceName) -> Self {
        let applied = newest.map(|conf| conf.service(service).map(|found| names(&found.tree)).unwrap_or_default());
        let Some(live) = snapshot.live() else { return Self { applied, ..Self::default() } };
        let Some(status) = live.service(service) else {
            return Self { by_name: BTreeMap::new(), rest: Some(NOT_IN_FORCE), applied };
        };
        if status.state == ServiceState::Recoverable && status.owner.is_none() {
            // Its node is lost, and the status still has what that node reported last.
            return Self { applied, ..Self::default() };
        }
        let rest = match status.state {
            _ if !status.resources.is_empty() => NOT_IN_FORCE,
            // After a failed stop, and on a node that is not fenced yet, the state of the resources is unknown.
            ServiceState::Stopped | ServiceState::Disabled => badge::resource(ResourceState::Stopped),
            _ => badge::UNKNOWN,
        };
        let by_name = status.resources.iter().map(|resource| (resource.name.0.clone(), resource.state));
        Self { by_name: by_name.collect(), rest: Some(rest), applied }
    }

    pub fn of(&self, name: &str) -> Badge {
        if let Some(state) = self.by_name.get(name) {
            return badge::resource(*state);
        }
        if self.applied.as_ref().is_some_and(|applied| !applied.contains(name)) {
            return NOT_APPLIED;
        }
        self.rest.unwrap_or(badge::UNKNOWN)
    }
}

fn names(tree: &[Resource]) -> BTreeSet<String> {
    tree.iter().flat_map(|one| std::iter::once(one.name.0.clone()).chain(names(&one.children))).collect()
}

/// The state of one resource, with the element ID for live updates.
#[derive(Debug, Clone, Template)]
#[template(path = "resources/state.html")]
pub struct StatePart {
    /// `state-fs:data`.
    pub id: String,
    pub badge: Badge,
}

impl StatePart {
    /// `name` as in the status.
    pub fn new(name: &str, now: &States) -> Self {
        Self { id: format!("state-{name}"), badge: now.of(name) }
    }
}

/// The states of all resources in a tree.
pub fn state_parts(tree: &[Resource], now: &States) -> Vec<StatePart> {
    let one = |resource: &Resource| {
        std::iter::once(StatePart::new(&resource.name.0, now)).chain(state_parts(&resource.children, now))
    };
    tree.iter().flat_map(one).collect()
}
