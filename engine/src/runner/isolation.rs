//! The effect of a failed resource on its service (rhel6.md#fault-isolation): it is tolerated, one independent subtree
//! is restarted, a non-critical one is stopped, or the whole service fails. The counts are kept on this node and reset
//! whenever the service starts.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::types::{Isolation, Service};
use model::ids::{ResourceName, Time};

use crate::message::PartRemedy;
use crate::runner::subtree::{find, path, subtree, subtree_of};
use crate::state::record::{EARLY_MAX, EARLY_MS, retry_pause_ms};

/// The recovery action for a failed subtree, identified by its root resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Repair {
    /// It is restarted in place.
    Restart(ResourceName),
    /// It is non-critical and is stopped.
    Rest(ResourceName),
}

impl Repair {
    /// The root of the subtree.
    pub(crate) fn top(&self) -> &ResourceName {
        let (Self::Restart(top) | Self::Rest(top)) = self;
        top
    }

    /// The name for reports.
    pub(crate) fn remedy(&self) -> PartRemedy {
        match self {
            Self::Restart(_) => PartRemedy::Restart,
            Self::Rest(_) => PartRemedy::Stop,
        }
    }
}

/// The effect of a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FailureEffect {
    /// The limit `__max_failures` within `__failure_expire_time` is not reached.
    Tolerated { count: u32, max: u32 },
    /// The service keeps running.
    Repair(Repair),
    /// The independent subtree keeps failing right after its restart, and stays stopped for this long.
    Pause { part: ResourceName, pause_ms: u64 },
    /// The service has failed.
    Service,
}

/// The parts of a running service: which are stopped, and their failures.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Parts {
    /// Roots of the stopped non-critical subtrees.
    pub(crate) stopped: BTreeSet<ResourceName>,
    failures: BTreeMap<ResourceName, Vec<Time>>,
    restarts: BTreeMap<ResourceName, Vec<Time>>,
    /// Of subtrees that are restarted without a limit: the last restart, and the early failures in a row.
    early: BTreeMap<ResourceName, (Time, u32)>,
    /// When each of the stopped subtrees that are only paused starts again.
    paused: BTreeMap<ResourceName, Time>,
}

impl Parts {
    /// A check of the resource has failed.
    pub(crate) fn handle_failed_check(
        &mut self,
        service: &Service,
        resource: &ResourceName,
        now: Time,
    ) -> FailureEffect {
        let limits = find(service, resource).map(|resource| resource.isolation).unwrap_or_default();
        if limits.max_failures > 0 && limits.failure_expire_ms > 0 {
            let seen = self.failures.entry(resource.clone()).or_default();
            seen.retain(|at| now.since_ms(*at) < limits.failure_expire_ms);
            seen.push(now);
            let count = u32::try_from(seen.len()).unwrap_or(u32::MAX);
            if count <= limits.max_failures {
                return FailureEffect::Tolerated { count, max: limits.max_failures };
            }
            seen.clear();
        }
        match self.choose_repair(service, resource, now) {
            Some(Repair::Restart(part)) => self.restart_or_pause(service, part, now),
            Some(repair) => FailureEffect::Repair(repair),
            None => FailureEffect::Service,
        }
    }

    fn restart_or_pause(&mut self, service: &Service, part: ResourceName, now: Time) -> FailureEffect {
        let is_unlimited = find(service, &part).is_some_and(|part| !is_bounded(part.isolation));
        let early = self.early.get(&part).filter(|(restarted, _)| now.since_ms(*restarted) < EARLY_MS);
        let count = early.map_or(0, |(_, count)| count.saturating_add(1));
        self.early.insert(part.clone(), (now, count));
        if count <= EARLY_MAX || !is_unlimited {
            return FailureEffect::Repair(Repair::Restart(part));
        }
        let pause_ms = retry_pause_ms(count - EARLY_MAX - 1);
        self.stopped.insert(part.clone());
        self.paused.insert(part.clone(), now.plus_ms(pause_ms));
        FailureEffect::Pause { part, pause_ms }
    }

    /// When the next pause ends.
    pub(crate) fn next_resumption(&self) -> Option<Time> {
        self.paused.values().copied().min()
    }

    /// Extends the pauses that are over, because nothing may start now.
    pub(crate) fn extend_pauses(&mut self, now: Time) {
        self.paused
            .values_mut()
            .filter(|until| **until <= now)
            .for_each(|until| *until = now.plus_ms(retry_pause_ms(0)));
    }

    /// Ends the pauses that are over, and returns the restarts.
    pub(crate) fn resume(&mut self, now: Time) -> Vec<Repair> {
        let due: Vec<ResourceName> = self.paused.extract_if(.., |_, until| *until <= now).map(|it| it.0).collect();
        for part in &due {
            self.stopped.remove(part);
            self.early.entry(part.clone()).and_modify(|(restarted, _)| *restarted = now);
        }
        due.into_iter().map(Repair::Restart).collect()
    }

    /// The resource does not run, and this is not tolerated. The nearest independent subtree is restarted. If it has
    /// reached its limit, the next outer one is, or it is stopped if it is non-critical. `None`: the service has
    /// failed.
    pub(crate) fn choose_repair(&mut self, service: &Service, resource: &ResourceName, now: Time) -> Option<Repair> {
        for part in path(&service.tree, resource).unwrap_or_default().into_iter().rev() {
            let limits = part.isolation;
            if limits.independent_subtree == 0 {
                continue;
            }
            let bounded = is_bounded(limits);
            let seen = self.restarts.entry(part.name.clone()).or_default();
            seen.retain(|at| now.since_ms(*at) < limits.restart_expire_ms);
            let left =
                if bounded { seen.len() < limits.max_restarts as usize } else { limits.independent_subtree == 1 };
            if left {
                if bounded {
                    seen.push(now);
                }
                // Nested subtrees restart with their counts reset.
                let inside = subtree(part);
                self.restarts.retain(|name, _| *name == part.name || !inside.contains(name));
                return Some(Repair::Restart(part.name.clone()));
            }
            if limits.independent_subtree == 2 {
                return Some(self.give_up(&part.name));
            }
        }
        None
    }

    /// A non-critical part failed to start: it is started again, or left out.
    pub(crate) fn handle_failed_start(&mut self, service: &Service, part: &ResourceName, now: Time) -> Repair {
        match self.choose_repair(service, part, now) {
            Some(restart @ Repair::Restart(_)) => restart,
            // Only non-critical parts are left out of a start, so the service has not failed.
            Some(Repair::Rest(_)) | None => self.give_up(part),
        }
    }

    /// The part stays stopped.
    pub(crate) fn give_up(&mut self, part: &ResourceName) -> Repair {
        self.stopped.insert(part.clone());
        Repair::Rest(part.clone())
    }

    /// An operator starts the part again: its restart count is reset.
    pub(crate) fn revive(&mut self, part: &ResourceName) {
        self.stopped.remove(part);
        self.restarts.remove(part);
        self.failures.remove(part);
        self.early.remove(part);
        self.paused.remove(part);
    }

    /// All resources in the stopped parts.
    pub(crate) fn resting(&self, service: &Service) -> BTreeSet<ResourceName> {
        self.stopped.iter().flat_map(|part| subtree_of(service, part)).collect()
    }
}

fn is_bounded(limits: Isolation) -> bool {
    limits.max_restarts > 0 && limits.restart_expire_ms > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(inside: &str) -> Service {
        let text =
            format!("<cluster name='c' config_version='1'><rm><service name='s'>{inside}</service></rm></cluster>");
        let (document, findings) = model::conf::Document::parse(&text);
        assert!(findings.is_empty(), "{findings:?}");
        model::conf::view::read(&document).0.unwrap().services.remove(0)
    }

    /// The effect of failures at these seconds.
    fn verdicts(inside: &str, resource: &str, seconds: &[u64]) -> Vec<FailureEffect> {
        let (service, mut parts) = (service(inside), Parts::default());
        let name = ResourceName::from(resource);
        seconds.iter().map(|second| parts.handle_failed_check(&service, &name, Time(second * 1000))).collect()
    }

    fn restart(name: &str) -> FailureEffect {
        FailureEffect::Repair(Repair::Restart(ResourceName::from(name)))
    }

    #[test]
    fn failure_without_isolation_fails_the_service() {
        assert_eq!(verdicts("<script name='a' file='/a'/>", "script:a", &[0]), [FailureEffect::Service]);
    }

    #[test]
    fn independent_subtree_restarts_without_limit_for_any_child() {
        let inside =
            "<fs name='f' device='/d' mountpoint='/m' __independent_subtree='1'><script name='a' file='/a'/></fs>";
        assert_eq!(verdicts(inside, "script:a", &[0, 1, 2]), [restart("fs:f"), restart("fs:f"), restart("fs:f")]);
    }

    #[test]
    fn restarts_are_bounded_only_if_both_limits_are_given() {
        let script = |more: &str| format!("<script name='a' file='/a' __independent_subtree='yes' {more}/>");
        let both = script("__max_restarts='1' __restart_expire_time='1m'");
        assert_eq!(verdicts(&both, "script:a", &[0, 59]), [restart("script:a"), FailureEffect::Service]);
        assert_eq!(verdicts(&both, "script:a", &[0, 60]), [restart("script:a"), restart("script:a")]);
        let one = script("__max_restarts='1'");
        assert_eq!(verdicts(&one, "script:a", &[0, 1]), [restart("script:a"), restart("script:a")]);
    }

    #[test]
    fn a_non_critical_subtree_is_given_up_at_once_or_when_its_restarts_are_used_up() {
        let script = |more: &str| format!("<script name='a' file='/a' __independent_subtree='non-critical' {more}/>");
        let rest = || FailureEffect::Repair(Repair::Rest(ResourceName::from("script:a")));
        assert_eq!(verdicts(&script(""), "script:a", &[0]), [rest()]);
        let counted = script("__max_restarts='2' __restart_expire_time='10m'");
        assert_eq!(verdicts(&counted, "script:a", &[0, 1, 2]), [restart("script:a"), restart("script:a"), rest()]);
    }

    #[test]
    fn inner_subtree_escalates_to_the_outer_one() {
        let inside = "<fs name='f' device='/d' mountpoint='/m' __independent_subtree='1'>\
                      <script name='a' file='/a' __independent_subtree='1' __max_restarts='1' __restart_expire_time='1h'/></fs>";
        let wanted = [restart("script:a"), restart("fs:f"), restart("script:a"), restart("fs:f")];
        assert_eq!(verdicts(inside, "script:a", &[0, 1, 2, 3]), wanted);
    }

    #[test]
    fn failures_are_tolerated_within_their_window_only_if_both_limits_are_given() {
        let script = |more: &str| format!("<script name='a' file='/a' {more}/>");
        let tolerated = |count| FailureEffect::Tolerated { count, max: 2 };
        let both = script("__max_failures='2' __failure_expire_time='1m'");
        assert_eq!(verdicts(&both, "script:a", &[0, 10, 20]), [tolerated(1), tolerated(2), FailureEffect::Service]);
        assert_eq!(verdicts(&both, "script:a", &[0, 10, 60]), [tolerated(1), tolerated(2), tolerated(2)]);
        assert_eq!(verdicts(&script("__max_failures='2'"), "script:a", &[0]), [FailureEffect::Service]);
    }

    #[test]
    fn reviving_a_part_resets_its_restart_count() {
        let service = service(
            "<script name='a' file='/a' __independent_subtree='2' __max_restarts='1' __restart_expire_time='1h'/>",
        );
        let (mut parts, name) = (Parts::default(), ResourceName::from("script:a"));
        assert_eq!(parts.choose_repair(&service, &name, Time(0)), Some(Repair::Restart(name.clone())));
        assert_eq!(parts.choose_repair(&service, &name, Time(1)), Some(Repair::Rest(name.clone())));
        assert_eq!(parts.resting(&service), BTreeSet::from([name.clone()]));
        parts.revive(&name);
        assert_eq!(parts.choose_repair(&service, &name, Time(2)), Some(Repair::Restart(name)));
    }
}
