//! Addresses, disks and volumes that a new configuration has removed from a running service. Its node uses them until
//! they are stopped, and longer if the service is frozen. No other service gets them until then.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shared::agents::footprint::{Rival, Thing, things};
use shared::conf::model::{Conf, Resource, Service};
use shared::ids::{ConfVersion, ResourceName, ServiceName};
use shared::tree::start_order;

/// Resources of an earlier configuration that a node may still use.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Leftover {
    /// The name in the earlier configuration.
    pub resource: ResourceName,
    pub thing: Thing,
    /// The first configuration without it.
    pub since: ConfVersion,
}

/// Keyed by the service that had the resources.
pub(crate) type Leftovers = BTreeMap<ServiceName, Vec<Leftover>>;

/// Resources that a service no longer has.
pub(crate) fn left(before: &Service, now: Option<&Service>, since: ConfVersion) -> Vec<Leftover> {
    let kept: Vec<Thing> = now.into_iter().flat_map(start_order).flat_map(things).collect();
    let had = start_order(before).into_iter().flat_map(|resource| {
        let gone = things(resource).into_iter().filter(|thing| thing.is_for_one_node() && !kept.contains(thing));
        gone.map(|thing| Leftover { resource: resource.name.clone(), thing, since })
    });
    had.collect()
}

/// The service, and its resource, that may still use something that this resource needs.
pub(crate) fn user<'a>(
    leftovers: &'a Leftovers,
    service: &ServiceName,
    resource: &Resource,
) -> Option<(&'a ServiceName, &'a ResourceName)> {
    if leftovers.is_empty() {
        return None;
    }
    let needed = things(resource);
    let others = leftovers.iter().filter(|(other, _)| *other != service);
    let mut left = others.flat_map(|(other, left)| left.iter().map(move |left| (other, left)));
    let found = left.find(|(_, left)| needed.iter().any(|thing| thing.collides(&left.thing)))?;
    Some((found.0, &found.1.resource))
}

/// Whether another service is configured to have something that this one must release.
pub(crate) fn is_wanted(leftovers: &Leftovers, conf: &Conf, service: &ServiceName) -> bool {
    let Some(left) = leftovers.get(service) else { return false };
    let others = conf.services.iter().filter(|other| other.name != *service);
    let wanted: Vec<Thing> = others.flat_map(start_order).flat_map(things).collect();
    left.iter().any(|left| wanted.iter().any(|thing| thing.collides(&left.thing)))
}

/// The first service that may still use something that this one needs.
pub(crate) fn rival(leftovers: &Leftovers, conf: &Conf, service: &ServiceName) -> Option<Rival> {
    let service = conf.service(service).filter(|_| !leftovers.is_empty())?;
    let (other, resource) =
        start_order(service).into_iter().find_map(|resource| user(leftovers, &service.name, resource))?;
    Some(Rival { service: other.clone(), resource: resource.clone(), anywhere: true, is_first: true })
}
