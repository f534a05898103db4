//! What the lists are built from. A node or a service has the same state in every list that names it.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::app::Principal;
use backend::repo::accounts::users::Role;
use backend::url::part;
use backend::watcher::Snapshot;
use management::health::{Health, Problem};
use model::conf::types::Conf;
use model::ids::{DomainName, NodeName, ServiceName};
use model::status::ServiceStatus;

use super::row::{Item, Row};
use crate::components::badge::{self, Badge, Kind};
use crate::components::named::bare;
use crate::nodes::pages::node_badge;
use crate::resources::state::NOT_APPLIED;

pub(super) const UNUSED: Badge = Badge { kind: Kind::Off, word: "unused" };
pub(super) const DOWN: Badge = Badge { kind: Kind::Bad, word: "down" };

#[derive(Debug)]
pub struct Sources<'a> {
    /// Path of the cluster's pages.
    pub(super) root: String,
    pub(super) who: &'a Principal,
    pub(super) snapshot: &'a Snapshot,
    pub(super) applied: Option<Arc<Conf>>,
    /// With the user's draft.
    pub(super) conf: Option<Arc<Conf>>,
    pub(super) health: Health,
    /// As last reported.
    pub(super) services: BTreeMap<&'a ServiceName, &'a ServiceStatus>,
}

impl<'a> Sources<'a> {
    pub fn new(
        cluster: &str,
        who: &'a Principal,
        snapshot: &'a Snapshot,
        applied: Option<Arc<Conf>>,
        draft: Option<Conf>,
    ) -> Self {
        let services = snapshot.status.iter().flat_map(|status| &status.services);
        Self {
            root: format!("/clusters/{}", part(cluster)),
            who,
            snapshot,
            conf: draft.map(Arc::new).or_else(|| applied.clone()),
            applied,
            health: snapshot.health(),
            services: services.map(|service| (&service.name, service)).collect(),
        }
    }

    pub(super) fn is_administrator(&self) -> bool {
        self.who.may(Role::Administrator)
    }

    pub(super) fn path(&self, tab: &str, name: &str) -> String {
        format!("{}/{tab}/{}", self.root, part(name))
    }

    /// The problems that the overview shows, in its order.
    pub(super) fn problems(&self) -> impl Iterator<Item = &Problem> {
        self.health.leading().into_iter().chain(self.health.others())
    }

    pub(super) fn is_applied(&self, has: impl FnOnce(&Conf) -> bool) -> bool {
        self.applied.as_deref().is_some_and(has)
    }

    pub(super) fn node_state(&self, name: &NodeName) -> Badge {
        let status = self.snapshot.live().and_then(|status| status.node(name));
        match node_badge(status, self.snapshot) {
            state if state.kind != Kind::Ok => state,
            _ if self.snapshot.is_unreachable(name) => badge::UNKNOWN,
            _ if status.is_some_and(|node| node.standby) => Badge { kind: Kind::Off, word: "in standby" },
            state => state,
        }
    }

    pub(super) fn service_state(&self, name: &ServiceName) -> Badge {
        let Some((live, service)) = self.snapshot.live().zip(self.services.get(name)) else {
            let exists = self.services.contains_key(name) || self.is_applied(|conf| conf.service(name).is_some());
            return if exists { badge::UNKNOWN } else { NOT_APPLIED };
        };
        let state = badge::of_service(service);
        // The cluster reports a service as started until it has dealt with the loss of its owner.
        match service.owner.as_ref().filter(|_| state.kind == Kind::Ok) {
            Some(owner) if live.node(owner).is_some_and(|node| !node.online) => DOWN,
            Some(owner) if self.snapshot.is_unreachable(owner) => badge::UNKNOWN,
            _ => state,
        }
    }

    /// Where a service runs; nowhere without a current status.
    pub(super) fn owners(&self, name: &ServiceName) -> Vec<&'a NodeName> {
        let service = self.snapshot.live().and(self.services.get(name).copied());
        service.map(ServiceStatus::running_on).unwrap_or_default()
    }

    pub(super) fn node(&self, name: &NodeName) -> Item {
        // A failover domain can list a node that has been deleted.
        if !self.snapshot.nodes.contains_key(name) {
            return Item::text(name.as_str());
        }
        let state = self.unusual(self.node_state(name));
        Item { path: self.path("nodes", name.as_str()), state, ..Item::text(name.as_str()) }
    }

    pub(super) fn domain(&self, name: &DomainName) -> Item {
        Item { path: self.path("failover-domains", name.as_str()), ..Item::text(name.as_str()) }
    }

    /// Those that are down come first, because a cell shows only a few.
    pub(super) fn service_items<'n>(&self, names: impl IntoIterator<Item = &'n ServiceName>) -> Vec<Item> {
        let item = |name: &ServiceName| Item {
            path: self.path("services", name.as_str()),
            state: self.unusual(self.service_state(name)),
            ..Item::text(bare(name.as_str()))
        };
        let mut items: Vec<Item> = names.into_iter().map(item).collect();
        items.sort_by_key(|item| item.state.is_none_or(|state| state.kind < Kind::Warn));
        items
    }

    fn unusual(&self, state: Badge) -> Option<Badge> {
        (state.kind != Kind::Ok && self.snapshot.live().is_some()).then_some(state)
    }

    /// Ends a menu with the form of the entry and its deletion.
    pub(super) fn finish_menu(&self, row: &mut Row, form: &str) {
        if self.is_administrator() {
            row.link("edit", "Edit", form);
            row.link("delete", "Delete…", "/delete");
        } else {
            row.link("settings", "Settings", form);
        }
    }
}
