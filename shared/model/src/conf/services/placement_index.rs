//! Looks up which placement rules name a service, and which of two services gives way to the other. A part of the
//! index of a configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::placement::SERVICES_MAX;
use crate::conf::types::{Conf, Service};
use crate::ids::ServiceName;

/// Positions of two services in the configuration: the earlier one, and the later one.
pub(in crate::conf) type Edge = (usize, usize);

/// Empty if the configuration has no placement rules.
#[derive(Default)]
pub(in crate::conf) struct RuleIndex {
    services: BTreeMap<ServiceName, RuleIndexEntry>,
    /// The positions of the services with `memory` or `cpus`.
    sized: Vec<usize>,
}

#[derive(Default)]
struct RuleIndexEntry {
    precedence: usize,
    /// Positions in `Conf::apart`.
    apart: Vec<usize>,
    /// Position in `Conf::together`.
    together: Option<usize>,
    has_own_rules: bool,
}

impl RuleIndex {
    pub(in crate::conf) fn new(conf: &Conf, positions: &BTreeMap<ServiceName, usize>) -> Self {
        if conf.apart.is_empty() && conf.together.is_empty() && conf.services.iter().all(|it| it.rules.is_empty()) {
            return Self::default();
        }
        let mut starts: Vec<Edge> = Vec::new();
        for (at, service) in conf.services.iter().enumerate() {
            let earlier = service.depend.iter().chain(&service.rules.after).chain(&service.needs);
            starts.extend(earlier.filter_map(|name| Some((*positions.get(name)?, at))));
        }
        let neighbours = conf.apart.iter().flat_map(|rule| rule.services.windows(2));
        let listed: Vec<Edge> =
            neighbours.filter_map(|pair| Some((*positions.get(&pair[0])?, *positions.get(&pair[1])?))).collect();
        let mut ties = Self::default();
        let sorted = sort(conf.services.len(), &starts, &listed);
        // Services in a loop, which is an error, come last.
        for (precedence, at) in sorted.into_iter().chain(0..conf.services.len()).enumerate() {
            let service = &conf.services[at];
            let tie =
                RuleIndexEntry { precedence, has_own_rules: !service.rules.is_empty(), ..RuleIndexEntry::default() };
            ties.services.entry(service.name.clone()).or_insert(tie);
        }
        for (at, rule) in conf.apart.iter().enumerate() {
            for name in &rule.services {
                ties.services.get_mut(name).into_iter().for_each(|tie| tie.apart.push(at));
            }
        }
        for (at, services) in conf.together.iter().enumerate() {
            for name in services {
                ties.services.get_mut(name).into_iter().for_each(|tie| tie.together = Some(at));
            }
        }
        ties.sized = (0..conf.services.len()).filter(|at| !conf.services[*at].rules.demand.is_empty()).collect();
        ties
    }
}

/// Sorts the positions below `count`, so that all `hard` edges and as many `soft` ones as possible point forward.
/// Positions in or behind a loop of hard edges are left out.
pub(in crate::conf) fn sort(count: usize, hard: &[Edge], soft: &[Edge]) -> Vec<usize> {
    let mut waits = vec![[0_usize; 2]; count];
    let mut later: Vec<Vec<(usize, usize)>> = vec![Vec::new(); count];
    for (kind, edges) in [hard, soft].into_iter().enumerate() {
        for &(first, second) in edges {
            waits[second][kind] += 1;
            later[first].push((second, kind));
        }
    }
    let key = |at: usize, waits: [usize; 2]| (waits[0] > 0, waits[1] > 0, at);
    let mut queue: BTreeSet<_> = waits.iter().enumerate().map(|(at, waits)| key(at, *waits)).collect();
    let mut sorted = Vec::new();
    while let Some((false, _, at)) = queue.pop_first() {
        sorted.push(at);
        for &(next, kind) in &later[at] {
            if queue.remove(&key(next, waits[next])) {
                waits[next][kind] -= 1;
                queue.insert(key(next, waits[next]));
            }
        }
    }
    sorted
}

impl Conf {
    fn tie(&self, service: &ServiceName) -> Option<&RuleIndexEntry> {
        self.index.of(self).ties.services.get(service)
    }

    /// Whether a placement rule applies to the service.
    pub fn has_rules(&self, service: &ServiceName) -> bool {
        self.tie(service).is_some_and(|tie| tie.has_own_rules || !tie.apart.is_empty() || tie.together.is_some())
    }

    /// A service gives way only to one with a lower number, so two services never displace each other. The order is
    /// that of `depend` and `after`, then that of the names in `<apart>`, then that of cluster.conf. Without placement
    /// rules, all numbers are 0.
    pub fn precedence(&self, service: &ServiceName) -> usize {
        self.tie(service).map_or(0, |tie| tie.precedence)
    }

    /// The services that this one is kept apart from: always, or if possible.
    pub fn apart_from<'a>(&'a self, service: &'a ServiceName, always: bool) -> impl Iterator<Item = &'a ServiceName> {
        let positions = self.tie(service).map(|tie| tie.apart.as_slice()).unwrap_or_default();
        let rules = positions.iter().map(|at| &self.apart[*at]).filter(move |rule| rule.always == always);
        rules.flat_map(|rule| rule.services.iter().take(SERVICES_MAX)).filter(move |other| *other != service)
    }

    /// The other services of its `<together>`.
    pub fn partners<'a>(&'a self, service: &'a ServiceName) -> impl Iterator<Item = &'a Service> {
        let group = self.tie(service).and_then(|tie| self.together.get(tie.together?));
        let names = group.into_iter().flatten().take(SERVICES_MAX).filter(move |other| *other != service);
        names.filter_map(|name| self.service(name))
    }

    /// The services with `memory` or `cpus`.
    pub fn sized_services(&self) -> impl Iterator<Item = &Service> {
        self.index.of(self).ties.sized.iter().map(|at| &self.services[*at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hard_edges_overrule_soft_ones_and_loops_are_left_out() {
        assert_eq!(sort(3, &[], &[(2, 0)]), [1, 2, 0]);
        assert_eq!(sort(2, &[(1, 0)], &[(0, 1)]), [1, 0]);
        assert_eq!(sort(3, &[], &[(0, 1), (1, 2), (2, 0)]), [0, 1, 2]);
        assert_eq!(sort(4, &[(0, 1), (1, 0), (1, 2)], &[]), [3]);
    }
}
