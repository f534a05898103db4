//! Queues notifications about problems that are neither part of an incident nor findings of a check: a cluster or ricci
//! that does not respond, a missing quorum device, an alarm of a node. Each is reported once, and once more at its end.
//! An incident's own problem is reported only if it calls for an operator after the first message of that incident.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use management::health::{Acceptance, Health, Problem, ProblemKind, risks_of_checks};
use model::ids::{NodeName, ServiceName};
use model::status::{ClusterStatus, ServiceStatus, trial_key};

use crate::app::history::notifications;
use crate::app::{App, AppError};
use crate::clock;
use crate::ids::{ChannelId, ClusterId};
use crate::incidents::{Incident, Outage, has_no_failing_checks};
use crate::notify::{ClusterLink, severity_of, topics};
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::health::checks::Message;
use crate::repo::health::problems::ReportedProblem;
use crate::repo::history::notifications::{Channel, NewNotice, NoticeKind, Severity};

const EVERY: Duration = Duration::from_secs(3);
/// A restart of ricci or luci is over sooner than this.
pub const HOLD_MS: i64 = 15_000;
/// How long a node may take to boot the luci whose task has rebooted it.
pub const BOOT_HOLD_MS: i64 = 10 * 60_000;

/// How long a problem must last before it is reported. The task of a luci on a node looks abandoned while that node
/// reboots.
fn hold_ms(problem: &Problem, status: Option<&ClusterStatus>) -> i64 {
    use ProblemKind::{NodeAbsent, Replication, Ricci, ServiceDegraded, Task};
    let Some(status) = status.filter(|_| severity_of(problem) == Severity::Warning) else { return HOLD_MS };
    let marks = status.evidence.iter().flat_map(|evidence| &evidence.tasks);
    let paused = marks.filter(|mark| !mark.is_running && !mark.is_of_ccs());
    let is_expected = paused.filter_map(|mark| mark.left_in_standby(status)).any(|node| match problem.kind {
        NodeAbsent | Ricci | ServiceDegraded | Task => problem.nodes == std::slice::from_ref(node),
        kind => kind == Replication,
    });
    if is_expected { BOOT_HOLD_MS } else { HOLD_MS }
}

/// Whether a problem of this kind causes a message here.
fn is_reported(kind: ProblemKind) -> bool {
    match kind {
        ProblemKind::Unknown
        | ProblemKind::Stopped
        | ProblemKind::ClientCheck
        | ProblemKind::NotServed
        | ProblemKind::Failover
        | ProblemKind::Upkeep
        | ProblemKind::Task
        | ProblemKind::Replication
        | ProblemKind::ServiceDegraded
        | ProblemKind::NodeAbsent
        | ProblemKind::Connectivity
        | ProblemKind::QuorumDevice
        | ProblemKind::Backup
        | ProblemKind::Alarm
        | ProblemKind::Ricci
        | ProblemKind::FenceMethodFailed => true,
        // Incidents, checks and deliveries have their own messages.
        ProblemKind::NoQuorum
        | ProblemKind::NodeFailed
        | ProblemKind::ServiceDown
        | ProblemKind::Check
        | ProblemKind::Channel => false,
        // An operator has caused these, and sees them in the console.
        ProblemKind::Locked
        | ProblemKind::NoFenceMethod
        | ProblemKind::FencingUntested
        | ProblemKind::WeakPoint
        | ProblemKind::NoEvidence => false,
    }
}

const OF_INCIDENTS: [ProblemKind; 3] = [ProblemKind::NoQuorum, ProblemKind::NodeFailed, ProblemKind::ServiceDown];

/// The open incidents with messages of their own.
fn open_incidents(incidents: &[Incident]) -> impl Iterator<Item = &Incident> {
    incidents.iter().filter(|incident| !incident.is_only_of_clients() && incident.until.is_none())
}

/// Whether advice that appeared at `since` is missing in the first message of the newest open incident, which may have
/// said that no action is needed.
fn follows_first_message(since: i64, incidents: &[Incident]) -> bool {
    // A blackout becomes known only when a node returns.
    let known_at =
        |incident: &Incident| incident.losses.iter().filter_map(|loss| loss.began_by).fold(incident.from, i64::max);
    let newest = open_incidents(incidents).map(known_at).max();
    newest.is_some_and(|from| since > from + notifications::HOLD_MS)
}

/// Whether this is the key of a problem of an incident, whose last message says that it is over.
fn is_part_of_incident(key: &str, now: i64, incidents: &[Incident]) -> bool {
    let kind = OF_INCIDENTS.into_iter().find(|kind| key.split('/').next() == Some(kind.key()));
    let is_recent = |incident: &Incident| incident.until.is_none_or(|until| now - until < HOLD_MS);
    // A deleted service can be down without an incident, and a cluster can lack quorum since its start.
    kind.is_some_and(|kind| kind == ProblemKind::NodeFailed || incidents.iter().any(is_recent))
}

/// Whether this is the key of a readiness check that its node has not repeated: the node is off or in standby, or the
/// service does not run.
fn awaits_trial(key: &str, status: &ClusterStatus) -> bool {
    let is_key_of = |service: &ServiceStatus, node: &NodeName| {
        key.strip_prefix(&trial_key(&service.name, node)).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let mut services = status.services.iter().filter(|service| key.contains(service.name.as_str()));
    services.any(|service| {
        let Some(node) = status.nodes.iter().find(|node| is_key_of(service, &node.name)) else { return false };
        let mut trials = service.evidence.iter().flat_map(|it| it.standbys.iter().chain(&it.owner));
        !trials.any(|trial| trial.node == node.name && trial.at.is_some())
    })
}

/// The service, if this is the key of a failing client check.
fn checked_service(key: &str) -> Option<&str> {
    key.strip_prefix(ProblemKind::ClientCheck.key())?.strip_prefix('/')
}

/// The outages with messages of their own that last until the client checks of this problem pass.
fn outages_of<'a>(key: &'a str, incidents: &'a [Incident]) -> impl Iterator<Item = (&'a Incident, &'a Outage)> {
    let reported = incidents.iter().filter(|incident| !incident.is_only_of_clients());
    let outages = reported.flat_map(|incident| incident.outages.iter().map(move |outage| (incident, outage)));
    outages.filter(move |(_, outage)| outage.by_clients && checked_service(key) == Some(outage.service.as_str()))
}

/// Whether the first message of an incident lists a problem that was first seen at `since`. A later problem needs its
/// own message, because the first one may have said that no action is needed.
fn begins_with_incident(key: &str, since: i64, incidents: &[Incident]) -> bool {
    outages_of(key, incidents).any(|(incident, outage)| {
        let acted = outage.reported.map_or(incident.from, |span| span.from);
        outage.until.is_none() && since <= acted.max(incident.from + notifications::HOLD_MS)
    })
}

/// Whether the last message of an incident reports the end of a problem.
fn ends_with_incident(key: &str, now: i64, incidents: &[Incident]) -> bool {
    outages_of(key, incidents).any(|(_, outage)| outage.until.is_none_or(|until| now - until < HOLD_MS))
}

/// Whether incidents already report these services, as they do for one that failed before its deletion.
fn have_open_outages(services: &[ServiceName], incidents: &[Incident]) -> bool {
    let reported = incidents.iter().filter(|incident| !incident.is_only_of_clients());
    let open = Vec::from_iter(reported.flat_map(|incident| &incident.outages).filter(|it| it.until.is_none()));
    services.iter().all(|name| open.iter().any(|outage| outage.service.as_str() == name.as_str()))
}

/// An accepted problem has the key of its acceptance, which can cover all results of a service on a node.
fn acceptance_of<'a>(key: &str, accepted: &'a [Problem]) -> Option<&'a Acceptance> {
    let covers =
        |one: &&Problem| key.strip_prefix(&one.key).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    accepted.iter().find(covers)?.accepted.as_ref()
}

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut reporter = Reporter::default();
    loop {
        tokio::time::sleep(EVERY).await;
        if let Err(error) = reporter.pass(&app, clock::now_ms()).await {
            tracing::warn!(error = model::chain(&error), "cannot report the problems of the clusters");
        }
    }
}

/// The problems of each cluster between two passes.
#[derive(Debug, Default)]
pub struct Reporter(HashMap<ClusterId, ObservedProblems>);

#[derive(Debug, Default)]
struct ObservedProblems {
    /// When each present problem was first seen.
    since: BTreeMap<String, i64>,
    /// Whether the last pass left nothing to report or to end.
    is_settled: bool,
}

impl Reporter {
    /// Queues the messages that are due.
    pub async fn pass(&mut self, app: &App, now: i64) -> Result<(), AppError> {
        let channels = app.repo.channels().await?;
        if channels.is_empty() {
            return Ok(());
        }
        let clusters = app.repo.clusters().await?;
        self.0.retain(|id, _| clusters.iter().any(|cluster| cluster.id == *id));
        for cluster in clusters.iter().filter(|cluster| cluster.state == ClusterState::Managed) {
            self.0.entry(cluster.id).or_default().report(app, cluster, &channels, now).await?;
        }
        Ok(())
    }
}

impl ObservedProblems {
    fn record_of(&self, problem: &Problem) -> ReportedProblem {
        let first_seen = self.since[&problem.key];
        ReportedProblem {
            name: problem.key.clone(),
            severity: severity_of(problem),
            summary: problem.title().to_string(),
            since_at: problem.since.map_or(first_seen, |since| clock::ms(since).min(first_seen)),
        }
    }

    async fn report(&mut self, app: &App, cluster: &Cluster, channels: &[Channel], now: i64) -> Result<(), AppError> {
        let snapshot = app.watchers.snapshot_or_unknown(cluster);
        let Health { mut problems, accepted, work, .. } = snapshot.health();
        // A problem also remains while it needs no action, or waits behind a graver result of the same node.
        let behind = snapshot.live().map(risks_of_checks).unwrap_or_default();
        let remaining = BTreeSet::from_iter(problems.iter().map(|one| one.key.clone()).chain(behind));
        // These hide other problems, which therefore cannot count as solved.
        let hides = |one: &Problem| {
            matches!(
                one.kind,
                ProblemKind::Unknown | ProblemKind::Stopped | ProblemKind::NoQuorum | ProblemKind::NodeFailed
            )
        };
        let is_obscured = work.is_some() || problems.iter().any(hides);
        // No incident tells of a deleted service that has failed to stop.
        let is_down = |one: &Problem| one.kind == ProblemKind::ServiceDown;
        let conf = if problems.iter().any(is_down) { app.known_conf(cluster.id).await? } else { None };
        let is_left_over = |one: &Problem| {
            is_down(one) && conf.as_ref().is_some_and(|conf| one.services.iter().any(|it| conf.service(it).is_none()))
        };
        problems.retain(|one| (is_reported(one.kind) || OF_INCIDENTS.contains(&one.kind)) && one.advice.is_some());
        let since = problems.iter().map(|one| (one.key.clone(), self.since.get(&one.key).copied().unwrap_or(now)));
        self.since = since.collect();
        if problems.is_empty() && self.is_settled {
            return Ok(());
        }
        self.is_settled = false;
        // A check has no result while its service restarts or moves. That solves nothing.
        let is_unanswered = |key: &str| {
            let service = checked_service(key).and_then(|name| snapshot.live()?.service(&ServiceName::parse(name)));
            service.is_some_and(|service| !has_no_failing_checks(service))
                || snapshot.live().is_some_and(|status| awaits_trial(key, status))
        };
        let is_over = |one: &ReportedProblem| {
            acceptance_of(&one.name, &accepted).is_some()
                || !(is_obscured || remaining.contains(&one.name) || is_unanswered(&one.name))
        };
        let (mut over, mut reported): (Vec<_>, Vec<_>) =
            app.repo.reported_problems(cluster.id).await?.into_iter().partition(is_over);
        let work = app.repo.planned_work(cluster.id).await?;
        let is_planned = work.is_some_and(|work| (work.from_at..=work.until_at).contains(&now));
        problems.retain(|one| {
            let has_lasted = now - self.since[&one.key] >= hold_ms(one, snapshot.live());
            !is_planned && has_lasted && reported.iter().all(|old| old.name != one.key)
        });
        let has_ended = !over.is_empty();
        if has_ended || !problems.is_empty() {
            let incidents = app.recent_incidents(cluster).await?;
            problems.retain(|one| !begins_with_incident(&one.key, self.since[&one.key], &incidents));
            problems.retain(|one| {
                !OF_INCIDENTS.contains(&one.kind)
                    || (is_left_over(one) && !have_open_outages(&one.services, &incidents))
                    || (one.kind == ProblemKind::NoQuorum && open_incidents(&incidents).next().is_none())
                    || follows_first_message(self.since[&one.key], &incidents)
            });
            over.retain(|one| !is_part_of_incident(&one.name, now, &incidents));
            over.retain(|one| !ends_with_incident(&one.name, now, &incidents));
        }
        let begun = Vec::from_iter(problems.iter().map(|problem| (problem, self.record_of(problem))));
        let subject = ClusterLink { cluster: &cluster.name, console: &app.console };
        let mut messages: Vec<Message> = Vec::new();
        for severity in [Severity::Error, Severity::Warning] {
            let takers = channels.iter().filter(|channel| channel.covers(cluster.id) && channel.takes(severity));
            let takers: Vec<ChannelId> = takers.map(|channel| channel.id).collect();
            let begun = begun.iter().filter(|(_, record)| record.severity == severity);
            let (begun, records): (Vec<&Problem>, Vec<_>) = begun.map(|(problem, record)| (*problem, record)).unzip();
            let over = over.iter().filter(|one| one.severity == severity);
            let (risks, solved): (Vec<_>, Vec<_>) = over.partition(|one| acceptance_of(&one.name, &accepted).is_some());
            let summaries = Vec::from_iter(solved.iter().map(|one| one.summary.as_str()));
            let decisions =
                risks.iter().filter_map(|one| Some((one.summary.as_str(), acceptance_of(&one.name, &accepted)?)));
            let notices = [
                (subject.of_problems(&begun), topics::of_problems(&records, NoticeKind::Begun, now)),
                (subject.of_solved_problems(&summaries), topics::of_problems(&solved, NoticeKind::Over, now)),
                (
                    subject.of_accepted_risks(&Vec::from_iter(decisions)),
                    topics::of_problems(&risks, NoticeKind::Over, now),
                ),
            ];
            for (notice, topics) in notices {
                messages.extend(notice.map(|notice| (takers.clone(), NewNotice { topics, ..notice })));
            }
        }
        reported.extend(begun.into_iter().map(|(_, record)| record));
        if has_ended || !messages.is_empty() {
            app.repo.report_problems(cluster.id, &reported, &messages).await?;
            app.outbox.notify_one();
        }
        self.is_settled = reported.is_empty();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const KEY: &str = "client-check/service:web";

    /// An outage of web from 100 s on. `reported`: what the cluster did.
    fn incident(reported: &Value, until: Option<i64>) -> [Incident; 1] {
        let outage = json!({ "service": "service:web", "from": 100_000, "until": until, "parts": [],
            "by_clients": true, "reported": reported });
        let incident = json!({ "from": 100_000, "until": until, "losses": [], "outages": [outage], "events": [1] });
        [serde_json::from_value(incident).unwrap()]
    }

    #[test]
    fn service_that_failed_before_its_deletion_has_no_second_message() {
        let (web, failure) = ([ServiceName::parse("web")], json!({ "from": 101_000, "until": 103_000 }));
        assert!(have_open_outages(&web, &incident(&failure, None)));
        assert!(!have_open_outages(&web, &incident(&failure, Some(200_000))));
        assert!(!have_open_outages(&[ServiceName::parse("db")], &incident(&failure, None)));
    }

    #[test]
    fn advice_after_the_first_message_of_an_incident_has_a_message_and_no_end() {
        let failure = json!({ "from": 101_000, "until": 103_000 });
        let open = incident(&failure, None);
        let over = incident(&failure, Some(200_000));
        assert!(follows_first_message(128_000, &open) && !follows_first_message(111_000, &open));
        assert!(!follows_first_message(128_000, &over) && !follows_first_message(128_000, &[]));
        assert!(is_part_of_incident("node-failed/node1", 900_000, &over));
        assert!(is_part_of_incident("service-down/service:web", 203_000, &over));
        assert!(!is_part_of_incident("service-down/service:web", 900_000, &over));
        assert!(!is_part_of_incident("ricci/node1", 203_000, &over));
    }

    #[test]
    fn failing_check_has_no_message_beside_that_of_its_incident() {
        let restart = json!({ "from": 101_000, "until": 103_000 });
        let open = incident(&restart, None);
        assert!(begins_with_incident(KEY, 111_000, &open));
        assert!(!begins_with_incident(KEY, 121_000, &open), "the first message lacks its advice");
        assert!(!begins_with_incident("client-check/service:db", 111_000, &open));
        assert!(!begins_with_incident("service-degraded/service:web", 111_000, &open));
        assert!(!begins_with_incident(KEY, 111_000, &incident(&Value::Null, None)), "it has no message");

        let over = incident(&restart, Some(200_000));
        assert!(ends_with_incident(KEY, 203_000, &over) && !ends_with_incident(KEY, 900_000, &over));
        assert!(!begins_with_incident(KEY, 111_000, &over));
        assert!(!ends_with_incident(KEY, 203_000, &incident(&Value::Null, Some(200_000))));
    }
}
