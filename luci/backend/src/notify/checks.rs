//! Notifications about the findings of cluster checks.

use management::health::checks::Finding;

use super::ClusterLink;
use crate::repo::history::notifications::{NewNotice, NoticeKind, Severity};
use crate::url::part;

impl ClusterLink<'_> {
    /// One message for all new problems of a check, or for all resolved ones.
    pub fn of_findings(self, findings: &[Finding], over: bool) -> NewNotice {
        let title_of =
            |finding: &Finding| finding.consequence().map_or_else(|| finding.text.to_string(), |it| it.text());
        let title = match (findings, over) {
            ([only], true) => format!("solved: {}", title_of(only)),
            ([only], false) => title_of(only),
            (several, true) => format!("{} problems are solved", several.len()),
            (several, false) => format!("checks found {} problems", several.len()),
        };
        let line = |finding: &Finding| {
            let cause = finding.consequence().map(|_| format!("\n  Cause: {}", finding.text)).unwrap_or_default();
            let remedy = if over { String::new() } else { format!("\n  {}", finding.remedy) };
            format!("- {}{cause}{remedy}", title_of(finding))
        };
        let head = if over { "These problems are solved:" } else { "These problems need your attention:" };
        let lines = std::iter::once(head.to_owned()).chain(findings.iter().map(line));
        NewNotice {
            cluster: self.cluster.to_owned(),
            incident: None,
            kind: NoticeKind::Check,
            severity: if over { Severity::Info } else { Severity::Warning },
            title: format!("{}: {title}", self.cluster),
            text: lines.collect::<Vec<_>>().join("\n"),
            link: self.link(&format!("/clusters/{}/checks", part(self.cluster))),
            // Each luci checks at its own times, so their findings cannot be matched.
            topics: Vec::new(),
        }
    }
}
