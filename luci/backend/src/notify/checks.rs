//! Notifications about the findings of cluster checks.

use management::health::checks::Finding;

use super::ClusterLink;
use crate::repo::history::notifications::{NewNotice, NoticeKind, Severity};
use crate::url::part;

impl ClusterLink<'_> {
    /// One message for all new problems of a check, or for all resolved ones.
    pub fn of_findings(self, findings: &[Finding], over: bool) -> NewNotice {
        let title = match (findings, over) {
            ([only], true) => format!("solved: {}", only.text),
            ([only], false) => only.text.to_string(),
            (several, true) => format!("{} problems are solved", several.len()),
            (several, false) => format!("checks found {} problems", several.len()),
        };
        let line = |finding: &Finding| match over {
            true => format!("- {}", finding.text),
            false => format!("- {}\n  {}", finding.text, finding.remedy),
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
