//! Notifications: composes and delivers messages about incidents. `app` queues them in the database, and `deliver`
//! sends them.

mod checks;
pub mod deliver;
mod mail;
mod webhook;

use crate::incidents::Incident;
use crate::repo::notifications::{NewNotice, Notice, NoticeKind, Severity, Target};
use crate::views::incidents::IncidentView;
use crate::views::trouble::Trouble;

/// Sends one message; the error says what the server or the network reported.
async fn send(target: &Target, notice: &Notice) -> Result<(), String> {
    match target {
        Target::Mail(mail) => mail::send(mail, notice).await,
        Target::Webhook(webhook) => webhook::send(webhook, notice).await,
    }
}

/// A cluster, and where to find it in luci.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub cluster: &'a str,
    /// Address of luci; empty if unknown.
    pub console: &'a str,
}

impl Subject<'_> {
    fn link(self, path: &str) -> String {
        if self.console.is_empty() { String::new() } else { format!("{}{path}", self.console) }
    }

    /// The message for an incident: cause, impact and remedy.
    pub fn of_incident(self, incident: &Incident, troubles: &[Trouble], now: i64) -> NewNotice {
        let view = IncidentView::new(incident, now);
        let cause = if incident.losses.is_empty() { "" } else { view.name.as_str() };
        let (title, mut lines) = match (view.service.as_str(), view.ongoing) {
            ("", true) => (view.name.clone(), vec![format!("{} {} ago. No service is down.", view.name, view.time)]),
            ("", false) => {
                let line = format!("{} for {}. No service was down.", view.name, view.time);
                (format!("{} for {}", view.name, view.time), vec![line])
            }
            (service, true) => {
                (format!("{service} is down"), vec![format!("{service} has been down since {}.", view.since)])
            }
            (service, false) => {
                let parts: Vec<String> =
                    view.legend().iter().map(|line| format!("{} {}", line.word, line.took)).collect();
                let title = format!("{service} was down for {}", view.time);
                (title.clone(), vec![format!("{title}, from {}: {}.", view.since, parts.join(", "))])
            }
        };
        if !view.others.is_empty() {
            lines.push(format!("Also down: {}.", view.others));
        }
        if !view.service.is_empty() && !cause.is_empty() {
            lines.push(format!("Cause: {cause}."));
        }
        lines.push(String::new());
        lines.extend(self.advice(troubles, view.ongoing));
        let path = format!("/clusters/{}", crate::url::part(self.cluster));
        NewNotice {
            cluster: self.cluster.to_owned(),
            incident: Some(incident.id()),
            kind: if view.ongoing { NoticeKind::Begun } else { NoticeKind::Over },
            severity: severity(incident),
            title: format!("{}: {title}", self.cluster),
            text: lines.join("\n"),
            link: self.link(&path),
        }
    }

    fn advice(self, troubles: &[Trouble], ongoing: bool) -> Vec<String> {
        if troubles.is_empty() {
            let text =
                if ongoing { "The cluster is recovering. No action is needed yet." } else { "No action is needed." };
            return vec![text.to_owned()];
        }
        let mut lines = vec!["What to do:".to_owned()];
        for trouble in troubles {
            let detail = if trouble.detail.is_empty() { String::new() } else { format!(" ({})", trouble.detail) };
            lines.push(format!("- {}{detail}", trouble.text));
            // A message cannot submit a form, so those remedies get no link; their buttons are on the overview.
            let remedies = trouble.remedies.iter().map(|remedy| match (&remedy.form, self.link(&remedy.to)) {
                (None, link) if !link.is_empty() => format!("  {}: {link}", remedy.label),
                _ => format!("  {}", remedy.label),
            });
            lines.extend(remedies);
        }
        lines
    }
}

/// How severe an incident is.
pub fn severity(incident: &Incident) -> Severity {
    if incident.outages.is_empty() { Severity::Warning } else { Severity::Error }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incidents::{Timing, incidents};
    use crate::repo::events::{Event, event};
    use crate::views::trouble::Remedy;

    #[test]
    fn incident_message_has_cause_impact_and_remedy() {
        let events = [
            event(4, 905_100, "service:web", "service-started", "Service service:web is now running on node1"),
            event(3, 904_200, "service:web", "service-recovering", "Service service:web is recovering, was on node2"),
            event(2, 904_200, "node2", "fenced", "node2 was fenced from node1 with method power"),
            event(1, 900_000, "node2", "node-lost", "node2 stopped responding"),
            event(0, 1, "service:web", "service-started", "Service service:web is now running on node2"),
        ];
        let told = |events: &[Event], troubles: &[Trouble]| {
            let incidents = incidents(events, Timing::default(), None, 920_000);
            Subject { cluster: "alpha", console: "https://luci:8084" }.of_incident(&incidents[0], troubles, 920_000)
        };
        let over = told(&events, &[]);
        assert_eq!((over.kind, over.title.as_str()), (NoticeKind::Over, "alpha: web was down for 5.1 s"));
        let lines = "web was down for 5.1 s, from 1970-01-01 00:15:00 UTC: fenced 4.2 s, started 0.9 s.\n\
                     Cause: node2 stopped responding.\n\nNo action is needed.";
        assert_eq!(over.text, lines);
        let remedy = Remedy { label: "Edit apc".into(), to: "/clusters/alpha/fence-devices/apc".into(), form: None };
        let trouble = Trouble {
            class: "bad",
            text: "Fencing node2 failed".into(),
            detail: "Unable to connect".into(),
            remedies: vec![remedy],
        };
        let begun = told(&events[3..], &[trouble]);
        assert_eq!((begun.kind, begun.title.as_str()), (NoticeKind::Begun, "alpha: web is down"));
        assert!(begun.text.ends_with(
            "What to do:\n- Fencing node2 failed (Unable to connect)\n  Edit apc: https://luci:8084/clusters/alpha/fence-devices/apc"
        ));
        assert_eq!(begun.incident, over.incident, "one incident");
    }
}
