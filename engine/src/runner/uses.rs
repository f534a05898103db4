//! Resources that several services on this node share: a cluster file system, an export, a server. The last user stops
//! them, like the RHEL 6 agents, which received the number of users (rhel6.md#agent-calls).
//!
//! Updated by starts and stops; the runner adds resources that already run.

use std::collections::BTreeMap;

use model::agents::footprint::{FootprintItem, things};
use model::conf::changes::renames::{self, Renames};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource, Service};
use model::ids::{ResourceName, ServiceName};

use crate::event::RunId;
use crate::state::removed_resources::{self, Leftovers};

/// Started resources that use something exclusively, by service and name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ResourceUses {
    by: BTreeMap<(ServiceName, ResourceName), ResourceUse>,
    stopping: BTreeMap<RunId, (ServiceName, ResourceName)>,
    /// Resources of earlier configurations that services of the cluster may still have.
    leftovers: Leftovers,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ResourceUse {
    things: Vec<FootprintItem>,
    /// The check of the resource has failed: a hanging server is stopped even if others use it.
    is_failed: bool,
    /// An agent is stopping the resource.
    is_stopping: bool,
}

impl ResourceUses {
    /// The resource is about to start, or already runs.
    pub(crate) fn take(&mut self, service: &ServiceName, resource: &Resource) {
        let things = things(resource);
        if !things.is_empty() {
            let key = (service.clone(), resource.name.clone());
            self.by.insert(key, ResourceUse { things, is_failed: false, is_stopping: false });
        }
    }

    /// Like `take`, for a whole service.
    pub(crate) fn take_all(&mut self, service: &Service) {
        for resource in start_order(service) {
            self.take(&service.name, resource);
        }
    }

    /// An agent is about to stop the resource. Returns another service that still uses it; `None`: it must be
    /// stopped.
    pub(crate) fn release(&mut self, id: RunId, service: &ServiceName, resource: &Resource) -> Option<ServiceName> {
        let key = (service.clone(), resource.name.clone());
        let known = self.by.remove(&key);
        let things = things(resource);
        let is_server = things.iter().any(|thing| matches!(thing, FootprintItem::Server { .. }));
        let must_stop = is_server && known.is_some_and(|known| known.is_failed);
        let user = self.user(service, &things, |other| !other.is_stopping).filter(|_| !must_stop);
        if user.is_none() && !things.is_empty() {
            self.stopping.insert(id, key.clone());
            self.by.insert(key, ResourceUse { things, is_failed: false, is_stopping: true });
        }
        user
    }

    /// Whether another service is still stopping the same resource, on this or another node.
    pub(crate) fn is_going(&self, service: &ServiceName, resource: &Resource) -> bool {
        let here = || self.user(service, &things(resource), |other| other.is_stopping).is_some();
        (!self.stopping.is_empty() && here()) || removed_resources::user(&self.leftovers, service, resource).is_some()
    }

    /// Whether the new configuration gives a running service something that another service still has. The service
    /// keeps its old tree meanwhile, unless another service is waiting for a resource in that tree.
    pub(crate) fn must_wait(&self, conf: &Conf, next: &Service) -> bool {
        removed_resources::rival(&self.leftovers, conf, &next.name).is_some()
            && !removed_resources::is_wanted(&self.leftovers, conf, &next.name)
    }

    /// Updates this from the shared state.
    pub(crate) fn note_leftovers(&mut self, leftovers: &Leftovers) {
        if self.leftovers != *leftovers {
            self.leftovers.clone_from(leftovers);
        }
    }

    fn user(
        &self,
        service: &ServiceName,
        things: &[FootprintItem],
        counts: impl Fn(&ResourceUse) -> bool,
    ) -> Option<ServiceName> {
        let mut others = self.by.iter().filter(|((name, _), other)| name != service && counts(other));
        others.find(|(_, other)| !things.is_empty() && other.things == things).map(|((name, _), _)| name.clone())
    }

    /// Records a failed check of the resource.
    pub(crate) fn fail(&mut self, service: &ServiceName, resource: &ResourceName) {
        if let Some(known) = self.by.get_mut(&(service.clone(), resource.clone())) {
            known.is_failed = true;
        }
    }

    pub(crate) fn rename(&mut self, renames: &Renames) {
        for (mut key, known) in std::mem::take(&mut self.by) {
            renames::follow(renames, &mut key.0);
            self.by.insert(key, known);
        }
        self.stopping.values_mut().for_each(|(service, _)| renames::follow(renames, service));
    }

    /// A run has ended.
    pub(crate) fn end(&mut self, id: RunId) {
        if let Some(key) = self.stopping.remove(&id) {
            self.by.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services() -> Vec<Service> {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
            <resources><clusterfs name='g' device='/dev/vg/g' mountpoint='/g' fstype='gfs2'/></resources>\
            <service name='x'><clusterfs ref='g'/><apache name='w'/></service>\
            <service name='y'><clusterfs ref='g'/><apache name='w2'/></service></rm></cluster>";
        model::conf::load(text).conf.unwrap().services
    }

    #[test]
    fn shared_resource_is_stopped_by_its_last_user() {
        let [x, y] = &services()[..] else { panic!("two services") };
        let mut uses = ResourceUses::default();
        uses.take_all(x);
        uses.take_all(y);
        let gfs = &x.tree[0];
        assert_eq!(uses.release(RunId(1), &x.name, gfs), Some(y.name.clone()));
        assert!(!uses.is_going(&x.name, gfs));
        assert_eq!(uses.release(RunId(2), &y.name, &y.tree[0]), None);
        assert!(uses.is_going(&x.name, gfs), "it must not be started while the other one stops it");
        uses.end(RunId(2));
        assert!(!uses.is_going(&x.name, gfs));
    }

    #[test]
    fn failed_server_is_stopped_even_if_shared() {
        let [x, y] = &services()[..] else { panic!("two services") };
        let mut uses = ResourceUses::default();
        uses.take_all(x);
        uses.take_all(y);
        uses.fail(&x.name, &x.tree[1].name);
        assert_eq!(uses.release(RunId(1), &x.name, &x.tree[1]), None);
    }
}
