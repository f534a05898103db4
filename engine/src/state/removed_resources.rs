//! Addresses, disks and servers that a new configuration has removed from a running service. Its node uses them until
//! they are stopped, and longer if the service is frozen. No other service gets them until then.

use std::collections::{BTreeMap, BTreeSet};

use model::agents::footprint::{FootprintItem, ServiceConflict, things};
use model::agents::mapping::{self, MappedResource, Runner};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource, Service};
use model::ids::{ConfVersion, ResourceName, ServiceName};
use serde::{Deserialize, Serialize};

/// Resources of an earlier configuration that a node may still use.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Leftover {
    /// The name in the earlier configuration.
    pub resource: ResourceName,
    pub thing: FootprintItem,
    /// The first configuration without it.
    pub since: ConfVersion,
}

impl Leftover {
    fn blocks(&self, needed: &FootprintItem) -> bool {
        if needed.is_for_one_node() { needed.collides(&self.thing) } else { *needed == self.thing }
    }
}

/// Keyed by the service that had the resources.
pub(crate) type Leftovers = BTreeMap<ServiceName, Vec<Leftover>>;

/// What only the owner of the resource may have. A script is known by its path, and an unknown agent by its parameters.
pub(crate) fn held(resource: &Resource) -> Vec<FootprintItem> {
    let mut things = things(resource);
    if things.is_empty()
        && let Ok(MappedResource { runner, parameters }) = mapping::map(resource)
    {
        let values: String = parameters.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
        let own = match runner {
            Runner::Builtin => return things,
            // The parameters may contain a password.
            Runner::Ocf { .. } => vec![model::conf::digest(&values).0],
            Runner::Lsb { .. } | Runner::Systemd { .. } => Vec::new(),
        };
        things.push(FootprintItem::Server { agent: runner.name(), own, config: String::new() });
    }
    let has_one_owner = !resource.isolation.overlaps;
    things.retain(|thing| thing.is_for_one_node() || (has_one_owner && matches!(thing, FootprintItem::Server { .. })));
    things
}

/// What several services have. Such a server may run on several nodes.
pub(crate) fn shared_things(conf: &Conf) -> BTreeSet<FootprintItem> {
    let of_service = |service| start_order(service).into_iter().flat_map(held).collect::<BTreeSet<FootprintItem>>();
    let mut seen = BTreeSet::new();
    conf.services.iter().flat_map(of_service).filter(|thing| !seen.insert(thing.clone())).collect()
}

/// Resources that a service no longer has.
pub(crate) fn left(before: &Service, now: Option<&Service>, since: ConfVersion) -> Vec<Leftover> {
    let kept: Vec<FootprintItem> = now.into_iter().flat_map(start_order).flat_map(held).collect();
    let had = start_order(before).into_iter().flat_map(|resource| {
        let gone = held(resource).into_iter().filter(|thing| !kept.contains(thing));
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
    let needed = held(resource);
    let others = leftovers.iter().filter(|(other, _)| *other != service);
    let mut left = others.flat_map(|(other, left)| left.iter().map(move |left| (other, left)));
    let found = left.find(|(_, left)| needed.iter().any(|thing| left.blocks(thing)))?;
    Some((found.0, &found.1.resource))
}

/// Whether another service is configured to have something that this one must release.
pub(crate) fn is_wanted(leftovers: &Leftovers, conf: &Conf, service: &ServiceName) -> bool {
    let Some(left) = leftovers.get(service) else { return false };
    let others = conf.services.iter().filter(|other| other.name != *service);
    let wanted: Vec<FootprintItem> = others.flat_map(start_order).flat_map(held).collect();
    left.iter().any(|left| wanted.iter().any(|thing| left.blocks(thing)))
}

/// The first service that may still use something that this one needs.
pub(crate) fn rival(leftovers: &Leftovers, conf: &Conf, service: &ServiceName) -> Option<ServiceConflict> {
    let service = conf.service(service).filter(|_| !leftovers.is_empty())?;
    let (other, resource) =
        start_order(service).into_iter().find_map(|resource| user(leftovers, &service.name, resource))?;
    Some(ServiceConflict { service: other.clone(), resource: resource.clone(), anywhere: true, is_first: true })
}
