//! The services whose last real run on this node has failed. That outweighs a trial that finds nothing, until the service
//! works here or the cause is repaired. The driver tells the other members at once, and saves it for the next boot.

use std::collections::BTreeMap;

use model::ids::{ResourceName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{CheckResult, CheckState, Reason, ServiceStatus};
use serde::{Deserialize, Serialize};

/// In the state directory of the cluster.
pub(crate) const FILE: &str = "failed-runs.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailedRun {
    pub(crate) text: Text,
    /// `None`: all resources have started.
    unstarted: Option<ResourceName>,
    /// Earlier trials do not explain it. The clock may differ after a boot.
    #[serde(skip)]
    at: Option<Time>,
    /// The subjects of what the next trial has found. `None` until then.
    causes: Option<Vec<String>>,
}

/// The time since a service came to this node.
#[derive(Debug, Default)]
struct OwnershipPeriod {
    has_served: bool,
    /// A task, such as a drill, has run since before it first served.
    is_in_task: bool,
    /// An open port between two crashes proves nothing.
    has_crashed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct FailedRuns {
    pub(crate) all: BTreeMap<ServiceName, FailedRun>,
    stays: BTreeMap<ServiceName, OwnershipPeriod>,
}

impl FailedRuns {
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&ServiceName) -> bool) {
        self.all.retain(|name, _| is_kept(name));
        self.stays.retain(|name, _| is_kept(name));
    }

    fn add(&mut self, service: &ServiceName, text: Sentence, unstarted: Option<ResourceName>, now: Time) {
        self.all.insert(service.clone(), FailedRun { text: text.into(), unstarted, at: Some(now), causes: None });
    }

    fn forget_if(&mut self, service: &ServiceName, is_over: impl FnOnce(&mut FailedRun) -> bool) {
        if self.all.get_mut(service).is_some_and(is_over) {
            self.all.remove(service);
        }
    }

    pub(crate) fn note_start(&mut self, service: &ServiceName, resource: &ResourceName, has_failed: bool, now: Time) {
        if has_failed {
            let text = sentence!("the last start of {resource} there failed; a relocation tries it again", resource);
            self.add(service, text, Some(resource.clone()), now);
        } else {
            self.forget_if(service, |run| run.unstarted.as_ref() == Some(resource));
        }
    }

    /// A server can start, and crash before a client check has a result.
    pub(crate) fn note_crash(&mut self, service: &ServiceName, resource: &ResourceName, now: Time) {
        if let Some(stay) = self.stays.get_mut(service).filter(|stay| stay.is_in_task || !stay.has_served) {
            stay.has_crashed = true;
            self.add(service, sentence!("{resource} failed right after its last start there", resource), None, now);
        }
    }

    pub(crate) fn note_status(&mut self, service: &ServiceStatus, is_owner: bool, has_task: bool, now: Time) {
        // A service has no owner for a moment of each restart.
        let may_restart = has_task && service.owner.is_none();
        if is_owner {
            self.note_stay(service, has_task, now);
        } else if !may_restart {
            self.stays.remove(&service.name);
        }
        let is_disabled = service.state == ServiceState::Disabled && service.reason != Reason::NoAutostart;
        let is_down = matches!(service.state, ServiceState::Stopped | ServiceState::Failed);
        // A service that starts nowhere says nothing about this node, and copies have their own evidence.
        self.forget_if(&service.name, |run| {
            let starts_nowhere = is_down && run.unstarted.is_some() && run.causes.is_none();
            ((is_disabled || starts_nowhere) && service.request.is_none()) || service.database.is_some()
        });
    }

    fn note_stay(&mut self, service: &ServiceStatus, has_task: bool, now: Time) {
        let stay = self.stays.entry(service.name.clone()).or_default();
        let runs = service.state == ServiceState::Started && !service.frozen;
        let failed = service.checks.iter().find(|check| runs && check.state.is_failed());
        // The mark of a task can arrive after its first request.
        stay.is_in_task = has_task && (stay.is_in_task || !stay.has_served);
        stay.has_crashed &= stay.is_in_task;
        let has_relapsed = stay.has_crashed || (stay.is_in_task && failed.is_some());
        stay.has_served = !has_relapsed && (stay.has_served || service.is_served());
        if stay.has_served {
            self.forget_if(&service.name, |run| run.unstarted.is_none());
        } else if let Some(check) = failed {
            let text = sentence!("the client check {name} failed when it last ran there", name = check.name);
            self.add(&service.name, text, None, now);
        }
    }

    /// The service runs here, if need be without a non-critical resource.
    pub(crate) fn note_trial_as_owner(&mut self, service: &ServiceName) {
        self.forget_if(service, |run| run.unstarted.is_some());
    }

    /// If the first trial after the failure finds causes, later trials show their repair. An accepted difference is no
    /// cause, and accepting a cause is no repair.
    pub(crate) fn note_trial(
        &mut self,
        service: &ServiceName,
        begun: Time,
        problems: &[CheckResult],
        is_open: impl Fn(&CheckResult) -> bool,
    ) {
        self.forget_if(service, |run| {
            if Some(begun) <= run.at {
                return false;
            }
            let has_started = run.unstarted.is_none();
            let found = problems.iter().filter(|it| it.state == CheckState::Failed || (has_started && is_open(it)));
            let causes = run.causes.get_or_insert_with(|| found.map(|check| check.subject.clone()).collect());
            !causes.is_empty() && problems.iter().all(|check| !causes.contains(&check.subject))
        });
    }
}

#[cfg(test)]
mod tests {
    use model::status::CheckCode;

    use super::*;

    #[test]
    fn only_the_repair_of_what_the_next_trial_finds_ends_a_failure() {
        let (web, port) = (ServiceName::parse("web"), [CheckResult::new(CheckCode::Port, &"node2".into(), "in use")]);
        // Whether the trials at the times 0, 2 and 4 find something.
        for (trials, remains) in [([0, 1, 0], false), ([0, 1, 1], true), ([1, 0, 0], true)] {
            let mut runs = FailedRuns::default();
            runs.note_start(&web, &"systemd:web".into(), true, Time(1));
            for (at, count) in [0, 2, 4].into_iter().zip(trials) {
                runs.note_trial(&web, Time(at), &port[..count], |_| true);
            }
            assert_eq!(runs.all.contains_key(&web), remains, "{trials:?}");
        }
    }
}
