//! Reports what a leaving node is still waiting for, in the log, in `systemctl status rgmanager` and as alarms, and
//! decides when to stop waiting.
//!
//! Used by the driver from the stop request to the end of the daemon. Starts and stops nothing.

use std::time::{Duration, Instant};

use machine::systemd::notify;
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::status::{Alarm, AlarmKind, ClusterStatus, Failure, Phase, ResourceState, ServiceStatus};

/// Interval between reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// How long a system shutdown waits for services that failed to stop. Then it continues, and the other nodes fence it.
const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct LeaveReporter {
    next: Instant,
    /// The time since which the only services left here are ones that failed to stop.
    stuck: Option<Instant>,
}

impl LeaveReporter {
    pub(crate) fn begin(now: Instant) -> Self {
        Self { next: now + REPORT_INTERVAL, stuck: None }
    }

    /// When `report` is due.
    pub(crate) fn due(&self) -> Instant {
        self.next
    }

    /// Reports what is left to stop. Returns the services that a system shutdown no longer waits for.
    pub(crate) fn report(&mut self, now: Instant, status: &ClusterStatus) -> Option<Vec<ServiceName>> {
        self.next = now + REPORT_INTERVAL;
        self.report_services(now, status.at, &services_here(status))
    }

    fn report_services(&mut self, now: Instant, at: Time, here: &[&ServiceStatus]) -> Option<Vec<ServiceName>> {
        if here.is_empty() {
            self.stuck = None;
            return None;
        }
        let text = here.iter().map(|service| waits_for(service, at)).collect::<Vec<_>>().join("; ");
        tracing::info!("still leaving the cluster: {text}");
        notify::status(&format!("Leaving the cluster: {text}"));
        if !here.iter().all(|service| has_not_stopped(service)) {
            self.stuck = None;
            return None;
        }
        let since = *self.stuck.get_or_insert(now);
        (now >= since + SHUTDOWN_PATIENCE).then(|| here.iter().map(|service| service.name.clone()).collect())
    }
}

/// For the other members: a machine that shuts down no longer accepts logins.
pub(crate) fn alarms(node: &str, status: &ClusterStatus) -> Vec<Alarm> {
    if status.phase != Phase::Leaving {
        return Vec::new();
    }
    let alarm = |service: &ServiceStatus| {
        let name = service.name.bare();
        let (cause, remedy) =
            if service.frozen && (service.unstopped_on.is_none() || service.state == ServiceState::Disabled) {
                let advice = sentence!("To unfreeze {name} so that it can move, run on any cluster node:", name);
                (
                    sentence!("{node} cannot leave the cluster or shut down while {name} is frozen", node, name),
                    Alarm::remedy_with(advice, format!("clusvcadm -U {}", shell_word(&service.name))),
                )
            } else {
                (
                    sentence!(
                        "{node} cannot leave the cluster or shut down, because {name} fails to stop on that node",
                        node,
                        name
                    ),
                    sentence!(
                        "Stop {name} manually on {node}. Otherwise, if {node} is shutting down, the shutdown \
                         continues after one minute and the node is then fenced.",
                        name,
                        node
                    ),
                )
            };
        Alarm { service: Some(service.name.clone()), ..Alarm::new(AlarmKind::LeaveWaits, cause, remedy, status.at) }
    };
    services_here(status).into_iter().filter(|it| it.frozen || it.unstopped_on.is_some()).map(alarm).collect()
}

fn services_here(status: &ClusterStatus) -> Vec<&ServiceStatus> {
    let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
    let is_here = |node: &Option<NodeName>| node.is_some() && node.as_ref() == local;
    status.services.iter().filter(|service| is_here(&service.owner) || is_here(&service.unstopped_on)).collect()
}

/// Also true while the stop of a failed service is retried.
fn has_not_stopped(service: &ServiceStatus) -> bool {
    let has_failed_to = |operation: &str| service.failure.as_ref().is_some_and(|it| it.operation == operation);
    service.state == ServiceState::Failed || has_failed_to("stop") || service.unstopped_on.is_some()
}

fn waits_for(service: &ServiceStatus, now: Time) -> String {
    let name = service.name.bare();
    if service.unstopped_on.is_some() && service.state != ServiceState::Disabled {
        return format!("the instance of {name} did not stop. Stop it manually");
    }
    if service.state == ServiceState::Failed {
        let why = service.failure.as_ref().map(Failure::text).unwrap_or_default();
        return format!("{name} did not stop ({why}). Stop it manually, then run: clusvcadm -d {name}");
    }
    if service.unstopped_on.is_some() {
        let why = service.failure.as_ref().map(Failure::text).unwrap_or_default();
        return format!("{name} is disabled but did not stop ({why}). Stop it manually");
    }
    let stopping = service.resources.iter().find(|resource| resource.state == ResourceState::Stopping);
    match stopping {
        Some(resource) => {
            let seconds = now.0.saturating_sub(resource.at.0) / 1_000;
            format!("{name} is stopping {} ({seconds} s)", resource.name)
        }
        None if service.frozen && !service.copies => {
            format!("{name} is frozen and cannot move. Run: clusvcadm -U {}", service.name)
        }
        None => format!("{name} is {}", service.state.name()),
    }
}

#[cfg(test)]
mod tests {
    use model::ids::ResourceName;
    use model::status::{Reason, ResourceStatus};

    use super::*;

    fn web(state: ServiceState) -> ServiceStatus {
        let name = ResourceName::from("systemd:db");
        ServiceStatus {
            name: ServiceName::parse("web"),
            state,
            frozen: false,
            partial: false,
            owner: Some(NodeName::default()),
            last_owner: None,
            unstopped_on: None,
            lingers_on: None,
            address_fault: None,
            restarts: 0,
            last_transition: None,
            reason: Reason::New,
            waits_for: None,
            request: None,
            failure: None,
            ready: Vec::new(),
            next_attempt: None,
            keeps_failing: false,
            database: None,
            folders: Vec::new(),
            applications: Vec::new(),
            evidence: None,
            checks: Vec::new(),
            copies: false,
            resources: vec![ResourceStatus { name, depth: 0, state: ResourceState::Stopping, at: Time(3_000) }],
        }
    }

    fn stop_failed() -> Failure {
        let (node, resource) = (NodeName::default(), ResourceName::from("systemd:db"));
        Failure { at: Time(0), node, resource, operation: "stop".into(), code: None, output: String::new() }
    }

    #[test]
    fn shutdown_waits_a_minute_for_a_stuck_service_and_indefinitely_for_a_stopping_one() {
        let begin = Instant::now();
        let after = |seconds| begin + Duration::from_secs(seconds);
        let mut leaving = LeaveReporter::begin(begin);
        let mut report = |seconds, state| {
            let mut service = web(state);
            service.failure = (seconds > 500).then(stop_failed);
            leaving.report_services(after(seconds), Time(0), &[&service])
        };
        for seconds in [10, 100, 500] {
            assert_eq!(report(seconds, ServiceState::Stopping), None);
        }
        assert_eq!(report(510, ServiceState::Failed), None);
        // Its stop is being tried again.
        assert_eq!(report(560, ServiceState::Stopping), None);
        assert_eq!(report(570, ServiceState::Failed), Some(vec![ServiceName::parse("web")]));
    }

    #[test]
    fn a_leaving_node_names_the_resource_it_waits_for() {
        let mut service = web(ServiceState::Stopping);
        assert_eq!(waits_for(&service, Time(15_000)), "web is stopping systemd:db (12 s)");
        let frozen = ServiceStatus { frozen: true, resources: Vec::new(), ..web(ServiceState::Started) };
        assert!(waits_for(&frozen, Time(15_000)).ends_with("clusvcadm -U service:web"));
        service.state = ServiceState::Failed;
        service.failure = Some(stop_failed());
        let text = waits_for(&service, Time(15_000));
        assert!(text.starts_with("web did not stop (stop on systemd \"db\" timed out"), "{text}");
        assert!(text.ends_with("clusvcadm -d web"), "{text}");
        (service.state, service.owner, service.unstopped_on) = (ServiceState::Disabled, None, service.owner);
        let text = waits_for(&service, Time(15_000));
        assert!(text.starts_with("web is disabled but did not stop"), "{text}");
    }
}
