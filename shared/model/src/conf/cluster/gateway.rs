//! The gateway as a connectivity target, which templates and imports add for services without fencing.

use std::net::IpAddr;

use crate::conf::cluster::connectivity::{NO_TARGETS, TARGETS_MAX};
use crate::conf::edit::{AttributeChanges, Edit, TargetSpec};
use crate::conf::types::{Conf, Service};

const TARGET_NAME: &str = "gateway";

/// Whether no target tests the network yet. A command only ranks the nodes.
pub fn is_missing(conf: &Conf) -> bool {
    let targets = &conf.connectivity.targets;
    targets.len() < TARGETS_MAX && targets.iter().all(|it| it.command.is_some() && it.name != TARGET_NAME)
}

/// Whether the gateway is added without a request. All services follow a new target, so none may rely on fencing.
pub fn is_proposed(conf: &Conf) -> bool {
    is_missing(conf) && conf.services_that_wait_for_fencing().next().is_none()
}

/// Adds the target if it is missing, also to the services without fencing that list their targets.
pub fn edits(conf: &Conf, gateway: IpAddr) -> Vec<Edit> {
    if !is_missing(conf) {
        return Vec::new();
    }
    let named = |name: &str| TargetSpec { name: name.to_owned(), ..TargetSpec::default() };
    let kept = conf.connectivity.targets.iter().map(|target| named(&target.name));
    let targets = kept.chain([TargetSpec { address: gateway.to_string(), ..named(TARGET_NAME) }]).collect();
    let follow = |service: &Service| {
        let listed = service.targets.as_ref()?.iter().map(String::as_str).filter(|name| *name != NO_TARGETS);
        let names = Vec::from_iter(listed.chain([TARGET_NAME])).join(",");
        let attributes = AttributeChanges::from([("targets".to_owned(), Some(names))]);
        Some(Edit::SetService { name: service.name.clone(), attributes, resources: None })
    };
    // Without any target, a list can only be an administrator's refusal of all of them.
    let listing = conf.services_without_fencing().filter(|_| !conf.connectivity.targets.is_empty());
    let target = Edit::SetConnectivity { attributes: AttributeChanges::new(), targets: Some(targets) };
    [target].into_iter().chain(listing.filter_map(follow)).collect()
}
