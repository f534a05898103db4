//! The message about an incident: which services were down, the cause, where they run now, and what to do.

use management::health::{Problem, ProblemKind};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::ClusterStatus;

use super::ClusterLink;
use crate::clock::{self, seconds};
use crate::incidents::{Incident, Outage, Phase};
use crate::repo::history::notifications::{NewNotice, NoticeKind, Severity};
use crate::url::part;

/// Length of the names in a subject. The text of the message has all of them.
const NAMES_MAX: usize = 150;

/// How severe an incident is.
pub fn severity(incident: &Incident) -> Severity {
    if incident.outages.is_empty() { Severity::Warning } else { Severity::Error }
}

impl ClusterLink<'_> {
    /// The message for an incident. `problems`: those of the cluster at this time.
    pub fn of_incident(self, incident: &Incident, status: &ClusterStatus, problems: &[Problem], now: i64) -> NewNotice {
        let title = title(incident, now);
        let mut lines: Vec<String> = incident.outages.iter().map(|outage| outage_line(outage, status, now)).collect();
        match (incident.outages.is_empty(), incident.until) {
            (true, None) => lines.push(format!("{title} {} ago. No service is down.", seconds(now - incident.from))),
            (true, Some(_)) => lines.push(format!("{title}. No service was down.")),
            (false, _) => {
                lines.extend(causes(incident).iter().map(|cause| format!("Cause: {}.", cause.trim_end_matches('.'))))
            }
        }
        lines.extend(incident.losses.iter().filter_map(|loss| Some(format!("{}.", loss.uncertain_begin()?))));
        lines.push(String::new());
        lines.extend(self.advice(incident, problems));
        NewNotice {
            cluster: self.cluster.to_owned(),
            incident: Some(incident.id()),
            kind: if incident.until.is_none() { NoticeKind::Begun } else { NoticeKind::Over },
            severity: severity(incident),
            title: format!("{}: {}{title}", self.cluster, if incident.is_drill { "drill: " } else { "" }),
            text: lines.join("\n"),
            link: self.link(&format!("/clusters/{}", part(self.cluster))),
            topics: super::topics::of_incident(incident, status.at),
        }
    }

    /// No action is needed only if no problem calls for one and no resource has failed: its cause is still there.
    fn advice(self, incident: &Incident, problems: &[Problem]) -> Vec<String> {
        if incident.is_drill && incident.until.is_some() {
            return vec!["This was a drill. No action is needed.".to_owned()];
        }
        // luci may not have reached a node again yet. A lasting problem with ricci gets a message of its own.
        let is_stale = |problem: &Problem| incident.until.is_some() && problem.kind == ProblemKind::Ricci;
        let open = problems.iter().filter(|problem| problem.advice.is_some() && !is_stale(problem));
        let mut lines: Vec<String> = open.flat_map(|problem| self.problem_lines(problem)).collect();
        for outage in incident.outages.iter().filter(|outage| outage.failure.is_some() && outage.until.is_some()) {
            lines.push(format!("- Remove the cause, or {} can fail again.", bare(&outage.service)));
        }
        let head = match (lines.is_empty(), incident.until) {
            (false, _) => "What to do:",
            (true, None) => "The cluster is recovering. No action is needed yet.",
            (true, Some(_)) => "No action is needed.",
        };
        lines.insert(0, head.to_owned());
        lines
    }
}

fn bare(service: &str) -> String {
    ServiceName::parse(service).bare().to_owned()
}

fn title(incident: &Incident, now: i64) -> String {
    let is_down = |outage: &&Outage| outage.until.is_none();
    let down: Vec<&Outage> = incident.outages.iter().filter(is_down).collect();
    match (down.as_slice(), incident.outages.as_slice()) {
        ([only], _) => format!("{} is down", bare(&only.service)),
        ([_, ..], _) => format!("{} are down", names(down.iter().copied())),
        ([], [only]) => format!("{} was down for {}", bare(&only.service), seconds(only.duration_ms(now))),
        ([], [longest, ..]) => {
            format!("{} were down for up to {}", names(incident.outages.iter()), seconds(longest.duration_ms(now)))
        }
        ([], []) => {
            let cause = causes(incident).join(", ");
            incident.until.map_or(cause.clone(), |until| format!("{cause} for {}", seconds(until - incident.from)))
        }
    }
}

/// `web, db, mail`, or `web, db and 70 more`.
fn names<'a>(outages: impl ExactSizeIterator<Item = &'a Outage>) -> String {
    let count = outages.len();
    let mut names = String::new();
    for (place, name) in outages.map(|outage| bare(&outage.service)).enumerate() {
        match place {
            0 => names = name,
            _ if names.len() + name.len() > NAMES_MAX => return format!("{names} and {} more", count - place),
            _ => names = format!("{names}, {name}"),
        }
    }
    names
}

fn causes(incident: &Incident) -> Vec<String> {
    let losses = incident.losses.iter().map(|loss| match loss.node.as_str() {
        "" if loss.began_by.is_some() => "All nodes went down".to_owned(),
        "" => "The cluster lost quorum".to_owned(),
        node if loss.requested => format!("{node} was fenced on request"),
        node => format!("{node} stopped responding"),
    });
    losses.chain(incident.outages.iter().filter_map(|outage| outage.failure.clone().map(String::from))).collect()
}

fn outage_line(outage: &Outage, status: &ClusterStatus, now: i64) -> String {
    let name = bare(&outage.service);
    let since = clock::text(outage.from);
    if outage.until.is_none() {
        return format!("{name} has been down since {since}.");
    }
    let mut phases: Vec<(Phase, i64)> = Vec::new();
    for part in &outage.parts {
        match phases.iter_mut().find(|(phase, _)| *phase == part.phase) {
            Some((_, took_ms)) => *took_ms += part.until - part.from,
            None => phases.push((part.phase, part.until - part.from)),
        }
    }
    let phases: Vec<String> = phases.iter().map(|(phase, ms)| format!("{} {}", phase.word(), seconds(*ms))).collect();
    let place = match status.service(&ServiceName::parse(&outage.service)) {
        Some(one) if one.state == ServiceState::Started => {
            let nodes: Vec<&str> = one.running_on().into_iter().map(|node| node.as_str()).collect();
            format!(" It now runs on {}.", nodes.join(", "))
        }
        Some(one) => format!(" It is now {}.", one.state.name()),
        None => String::new(),
    };
    format!("{name} was down for {}, from {since}: {}.{place}", seconds(outage.duration_ms(now)), phases.join(", "))
}

#[cfg(test)]
mod tests {
    use management::health::{Observation, Records, health};
    use model::ids::Time;
    use serde_json::json;

    use super::*;
    use crate::incidents::{Timing, incidents};
    use crate::repo::history::events::{Event, event};

    fn message(events: &[Event], records: &Records) -> NewNotice {
        message_of(events, records, false)
    }

    fn message_of(events: &[Event], records: &Records, is_drill: bool) -> NewNotice {
        let service = |name: &str| {
            json!({ "name": name, "state": "started", "frozen": false, "partial": false, "owner": "node1",
                    "restarts": 0, "reason": { "code": "autostart" }, "resources": [] })
        };
        let status = json!({ "cluster": "alpha", "at": 0, "local": 1, "phase": "member", "quorum": { "quorate": true },
            "locked": false, "nodes": [], "services": [service("service:db"), service("service:web")],
            "waits_for_fencing_of": [] });
        let status: ClusterStatus = serde_json::from_value(status).unwrap();
        let problems = health(&Observation::Live(&status), &[], records, Time(0)).problems;
        let incident = &mut incidents(events, Timing::default(), None, 920_000)[0];
        incident.is_drill = is_drill;
        ClusterLink { cluster: "alpha", console: "https://luci:8084" }
            .of_incident(incident, &status, &problems, 920_000)
    }

    #[test]
    fn message_names_all_services_the_cause_their_nodes_and_what_is_left_to_do() {
        let events = [
            event(6, 905_100, "service:web", "service-started", "Service service:web is now running on node1"),
            event(5, 904_700, "service:db", "service-started", "Service service:db is now running on node1"),
            event(3, 904_200, "node2", "fenced", "node2 was fenced from node1 with method power"),
            event(2, 900_000, "node2", "node-lost", "node2 stopped responding"),
            event(1, 1, "service:db", "service-started", "Service service:db is now running on node2"),
            event(0, 1, "service:web", "service-started", "Service service:web is now running on node2"),
        ];
        let over = message(&events, &Records::default());
        assert_eq!((over.kind, over.title.as_str()), (NoticeKind::Over, "alpha: web, db were down for up to 5.1 s"));
        let text = "web was down for 5.1 s, from 1970-01-01 00:15:00 UTC: fenced 4.2 s, started 0.9 s. It now runs on node1.\n\
                    db was down for 4.7 s, from 1970-01-01 00:15:00 UTC: fenced 4.2 s, started 0.5 s. It now runs on node1.\n\
                    Cause: node2 stopped responding.\n\nNo action is needed.";
        assert_eq!(over.text, text);

        let begun = message(&events[3..], &Records { unprotected: vec!["node1".into()], ..Records::default() });
        assert_eq!((begun.kind, begun.title.as_str()), (NoticeKind::Begun, "alpha: db, web are down"));
        assert!(
            begun.text.contains(
                "What to do:\n- Services stay down if their node fails\n  Cause: No fence method for node1\n"
            ),
            "{}",
            begun.text
        );
        assert!(begun.text.ends_with("node1: https://luci:8084/clusters/alpha/nodes/node1"), "{}", begun.text);
        assert_eq!(begun.incident, over.incident, "one incident");
    }

    #[test]
    fn message_about_a_drill_says_so_and_asks_for_nothing() {
        let failed = event(1, 900_000, "service:web", "resource-failed", "nginx was stopped");
        let events = [
            event(2, 901_500, "service:web", "service-started", "Service service:web is now running on node1"),
            Event { severity: "error".into(), reason: Some("nginx failed its check".into()), ..failed },
        ];
        let notice = message_of(&events, &Records::default(), true);
        assert_eq!(notice.title, "alpha: drill: web was down for 1.5 s");
        assert!(notice.text.ends_with("This was a drill. No action is needed."), "{}", notice.text);
    }

    #[test]
    fn failed_resource_needs_action_although_its_service_runs_again() {
        let failed = event(1, 900_000, "service:web", "resource-failed", "port 80 is in use by apache2");
        let events = [
            event(2, 901_500, "service:web", "service-started", "Service service:web is now running on node1"),
            Event { severity: "error".into(), reason: Some("nginx failed to start on node2".into()), ..failed },
        ];
        let text = message(&events, &Records::default()).text;
        assert!(text.contains("Cause: port 80 is in use by apache2.") && !text.contains("No action"), "{text}");
    }
}
