//! Messages about the problems of a cluster, and about a channel that fails.

use management::health::{self, Acceptance, Problem};

use super::ClusterLink;
use crate::clock;
use crate::repo::history::notifications::{NewNotice, NoticeKind, Severity};
use crate::url::part;

/// The severity of a message about this problem.
pub fn severity_of(problem: &Problem) -> Severity {
    match problem.severity {
        health::Severity::Warning => Severity::Warning,
        health::Severity::Error => Severity::Error,
    }
}

/// The message that tells the other channels about one that fails.
pub fn of_failing_channel(name: &str, error: &str, console: &str) -> NewNotice {
    NewNotice {
        cluster: String::new(),
        incident: None,
        kind: NoticeKind::Begun,
        severity: Severity::Warning,
        title: format!("luci: notifications do not reach {name}"),
        text: format!("Cause: {error}\n\nWhat to do:\n- Correct the channel, then send a test message."),
        link: ClusterLink { cluster: "", console }.link("/notifications"),
        topics: Vec::new(),
    }
}

impl ClusterLink<'_> {
    /// One message for these new problems, if there are any.
    pub fn of_problems(self, problems: &[&Problem]) -> Option<NewNotice> {
        let first = problems.first()?;
        let lines: Vec<String> = problems.iter().flat_map(|problem| self.problem_lines(problem)).collect();
        Some(self.notice(NoticeKind::Begun, severity_of(first), title(first.title(), problems.len()), &lines))
    }

    /// One message for the end of the problems with these summaries, if there are any.
    pub fn of_solved_problems(self, summaries: &[&str]) -> Option<NewNotice> {
        let title = format!("solved: {}", title(summaries.first()?, summaries.len()));
        let lines = summaries.iter().map(|summary| format!("- {summary}"));
        let lines: Vec<String> = std::iter::once("These problems are solved:".to_owned()).chain(lines).collect();
        Some(self.notice(NoticeKind::Over, Severity::Info, title, &lines))
    }

    /// One message for reported problems that remain as accepted risks, if there are any.
    pub fn of_accepted_risks(self, risks: &[(&str, &Acceptance)]) -> Option<NewNotice> {
        let title = format!("risk accepted: {}", title(risks.first()?.0, risks.len()));
        let lines = risks.iter().map(|(summary, Acceptance { by, reason, until })| {
            format!("- {summary}\n  Accepted by {by} until {}: {reason}", clock::text(clock::ms(*until)))
        });
        let head = "These problems remain, and are not reported while their risk is accepted:".to_owned();
        Some(self.notice(NoticeKind::Over, Severity::Info, title, &Vec::from_iter(std::iter::once(head).chain(lines))))
    }

    fn notice(self, kind: NoticeKind, severity: Severity, title: String, lines: &[String]) -> NewNotice {
        NewNotice {
            cluster: self.cluster.to_owned(),
            incident: None,
            kind,
            severity,
            title: format!("{}: {title}", self.cluster),
            text: lines.join("\n"),
            link: self.link(&format!("/clusters/{}", part(self.cluster))),
            topics: Vec::new(),
        }
    }
}

fn title(first: &str, count: usize) -> String {
    if count > 1 { format!("{first} (and {} more)", count - 1) } else { first.to_owned() }
}
