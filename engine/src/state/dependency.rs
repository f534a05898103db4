//! `depend`: a service that needs another one (rhel6.md#service-attributes). It starts only while the other one is
//! started. With `depend_mode="hard"`, it also stops and starts with the other one; `soft` only delays its start.

use std::collections::BTreeSet;

use model::conf::types::{Conf, Service};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;

use crate::state::copies::{CopyState, is_in_domain};
use crate::state::replicated::ReplicatedState;

/// The first service that this one needs and that is not started.
pub(crate) fn missing(state: &ReplicatedState, conf: &Conf, service: &ServiceName) -> Option<ServiceName> {
    conf.service(service)?.depend.iter().find(|needed| !is_started(state, conf, needed)).cloned()
}

/// The first service whose end stops this one.
pub(crate) fn lost<'a>(state: &ReplicatedState, conf: &Conf, service: &'a Service) -> Option<&'a ServiceName> {
    service.depend.iter().filter(|_| service.depend_hard).find(|needed| is_gone(state, conf, needed))
}

/// A service with `copies="all"` is started while at least one copy runs.
pub(crate) fn is_started(state: &ReplicatedState, conf: &Conf, service: &ServiceName) -> bool {
    let has_copy = || state.services.get(service).is_some_and(|record| record.copies.runs_anywhere());
    !is_gone(state, conf, service) && (!conf.services_with_copies().contains(service) || has_copy())
}

/// Whether the service has stopped, or its copies are about to. An unknown copy does not count: its node is lost, or
/// its daemon has just restarted.
fn is_gone(state: &ReplicatedState, conf: &Conf, service: &ServiceName) -> bool {
    let supports = |name| {
        let follows = conf.service(name).filter(|it| it.copies && !state.is_frozen(name));
        follows.into_iter().flat_map(|it| it.needs.iter().chain(it.depend.iter().filter(|_| it.depend_hard)))
    };
    reachable(service, supports).into_iter().any(|name| is_down(state, conf, name))
}

fn is_down(state: &ReplicatedState, conf: &Conf, name: &ServiceName) -> bool {
    let Some(record) = state.services.get(name) else { return true };
    let Some(service) = conf.service(name).filter(|service| service.copies) else {
        // A virtual machine runs during its migration.
        return !matches!(record.state, ServiceState::Started | ServiceState::Migrating);
    };
    let can_run = |node| {
        !matches!(record.copies.nodes.get(node), Some(CopyState::Failed(_)))
            && state.can_host_copy(conf, name, *node)
            && state.meets_requirements(conf, service, *node)
    };
    let may_run_unseen = || record.frozen || state.lost.keys().any(|node| is_in_domain(conf, name, *node));
    !record.wants_copies() || !(state.members.keys().any(can_run) || may_run_unseen())
}

/// The first service, and all that `next` leads to from it.
pub(crate) fn reachable<'a, I: IntoIterator<Item = &'a ServiceName>>(
    first: &'a ServiceName,
    next: impl Fn(&'a ServiceName) -> I,
) -> BTreeSet<&'a ServiceName> {
    let mut seen = BTreeSet::from([first]);
    let mut left = vec![first];
    while let Some(name) = left.pop() {
        left.extend(next(name).into_iter().filter(|other| seen.insert(*other)));
    }
    seen
}
