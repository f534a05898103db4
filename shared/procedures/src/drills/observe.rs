//! What a drill has observed so far. It is read from the events, so that an interruption or a failback does
//! not change it, and from the client checks in the status.

use model::rhel6_text::ServiceState;
use model::sentence::Text;
use model::status::{ClientCheckState, ClientCheckStatus, ClusterStatus, Reason, ServiceStatus};

use super::report::{DrillClients, DrillEffect, DrillRecord, DrillService, DrillTarget, unobserved};
use crate::runner::cluster::{Event, is_changing};

/// A gap that begins later than this after the start of the service belongs to a later move.
const GAP_SLACK_MS: i64 = 1_000;

/// The state of the recovery.
#[derive(Debug)]
pub(super) struct RecoveryProgress {
    pub(super) detected_ms: Option<i64>,
    pub(super) services: Vec<DrillService>,
    /// The failure is detected, and every service has started again or will not.
    pub(super) is_recovered: bool,
    /// Also, the client checks of the started services pass.
    pub(super) is_served: bool,
}

/// `events`: since the drill began, oldest first.
pub(super) fn course(drill: &DrillRecord, status: &ClusterStatus, events: &[Event]) -> RecoveryProgress {
    let caused_at = drill.caused_at.unwrap_or_default();
    let (kind, subject, victim) = match &drill.report.target {
        DrillTarget::Node(node) => ("fenced", node.as_str(), Some(node)),
        DrillTarget::Service(service) => ("resource-failed", service.as_str(), None),
    };
    let detected = events.iter().find(|event| event.kind == kind && event.subject == subject);
    let mut is_recovered = detected.is_some();
    let mut services = Vec::new();
    let mut is_measuring = false;
    for (name, before) in &drill.report.placement {
        let Some(service) = status.service(name) else { continue };
        let predicted = drill.report.services.iter().find(|line| line.name == *name);
        let predicted = predicted.map_or(DrillEffect::Unaffected, |line| line.predicted.clone());
        let start = events.iter().find(|event| event.kind == "service-started" && event.subject == name.as_str());
        let start = start.and_then(|event| Some((event.node.clone()?, event.at)));
        is_recovered &= match &start {
            // Events are stored before the status that shows them.
            Some((_, at)) => {
                !is_changing(service) && service.last_transition.is_none_or(|last| last.0.cast_signed() >= *at)
            }
            None => !is_changing(service) && !is_awaited(service, &predicted),
        };
        let mut line = unobserved(service, before, predicted);
        line.observed = Some(match start {
            // Only the return of the failed node has started it, or has moved it there.
            Some((node, _)) if Some(&node) == victim && victim != Some(before) => DrillEffect::Unaffected,
            Some((node, _)) if Some(&node) == victim => DrillEffect::StaysDown,
            Some((node, at)) => {
                line.started_ms = Some((at - caused_at).max(0));
                line.clients = clients(&service.checks, caused_at, at);
                // The node that saw the gap begin can report its end after the check has passed.
                is_measuring |= service.checks.iter().any(|it| it.gap.is_some_and(|gap| gap.first_answer.is_none()));
                DrillEffect::Starts { node }
            }
            None if service.state == ServiceState::Started && service.owner.as_ref() != victim => {
                DrillEffect::Unaffected
            }
            None => DrillEffect::StaysDown,
        });
        if line.predicted != DrillEffect::Unaffected || !line.is_as_predicted() {
            services.push(line);
        }
    }
    let is_served = is_recovered
        && !is_measuring
        && !services.iter().any(|it| matches!(it.clients, DrillClients::NotServed { .. }));
    RecoveryProgress {
        detected_ms: detected.map(|event| (event.at - caused_at).max(0)),
        services,
        is_recovered,
        is_served,
    }
}

/// Whether a service that has not started again may still do what was predicted.
fn is_awaited(service: &ServiceStatus, predicted: &DrillEffect) -> bool {
    let has_given_up = matches!(service.state, ServiceState::Failed | ServiceState::Disabled)
        || matches!(service.reason, Reason::NoNodeLeft { .. });
    match predicted {
        DrillEffect::Unaffected => false,
        DrillEffect::Starts { .. } => !has_given_up,
        DrillEffect::StaysDown => service.state == ServiceState::Started,
    }
}

/// The longest interruption of the checks. It began after the failure and the last answer, and before the first failed
/// request.
fn clients(checks: &[ClientCheckStatus], caused_at: i64, started_at: i64) -> DrillClients {
    if checks.is_empty() {
        return DrillClients::NoCheck;
    }
    if let Some(check) = checks.iter().find(|check| check.state != ClientCheckState::Passed) {
        return DrillClients::NotServed {
            cause: check.cause.clone().unwrap_or_else(|| Text::from(check.state.sentence())),
        };
    }
    let gaps = checks.iter().filter_map(|check| {
        let gap = check.gap?;
        let failed = gap.first_failure.0.cast_signed().max(caused_at);
        let ended = gap.first_answer?.0.cast_signed();
        let answered = gap.last_answer.map_or(caused_at, |at| at.0.cast_signed().max(caused_at));
        (ended > caused_at && failed <= started_at + GAP_SLACK_MS).then_some((ended - answered, ended - failed))
    });
    gaps.max().map_or(DrillClients::Served, |(most_ms, least_ms)| DrillClients::Interrupted { least_ms, most_ms })
}

#[cfg(test)]
mod tests {
    use model::ids::Time;
    use model::status::Gap;

    use super::*;

    fn check(last_answer: u64, first_failure: u64, first_answer: u64) -> ClientCheckStatus {
        let (last_answer, first_answer) = (Some(Time(last_answer)), Some(Time(first_answer)));
        let gap = Some(Gap { last_answer, first_failure: Time(first_failure), first_answer });
        ClientCheckStatus { state: ClientCheckState::Passed, gap, ..ClientCheckStatus::default() }
    }

    #[test]
    fn interruption_counts_only_if_it_belongs_to_the_failure() {
        let between = |least_ms, most_ms| DrillClients::Interrupted { least_ms, most_ms };
        for (checks, expected) in [
            (vec![], DrillClients::NoCheck),
            (vec![check(10_900, 11_000, 15_000)], between(4_000, 4_100)),
            // The last answer is older than the failure.
            (vec![check(2_000, 12_000, 15_000)], between(3_000, 5_000)),
            (vec![check(10_900, 11_000, 15_000), check(10_900, 11_000, 17_000)], between(6_000, 6_100)),
            // An earlier outage, and a failback.
            (vec![check(1_000, 2_000, 3_000)], DrillClients::Served),
            (vec![check(40_000, 40_100, 41_000)], DrillClients::Served),
        ] {
            assert_eq!(clients(&checks, 10_000, 14_500), expected, "{checks:?}");
        }
        let refused = ClientCheckStatus {
            state: ClientCheckState::OwnerOnly,
            cause: Some("connection refused".into()),
            ..check(10_900, 11_000, 15_000)
        };
        assert_eq!(clients(&[refused], 10_000, 14_500), DrillClients::NotServed { cause: "connection refused".into() });
    }
}
