//! The news in a message, in terms on which two lucis agree (`calls::receipts`). Their IDs, texts and times differ.

use calls::receipts::Topic;
use management::health::ProblemKind;
use model::ids::Time;

use crate::clock;
use crate::incidents::Incident;
use crate::repo::health::problems::ReportedProblem;
use crate::repo::history::notifications::NoticeKind;

/// `now`: by the clock of the cluster, like the times of the incident.
pub(super) fn of_incident(incident: &Incident, now: Time) -> Vec<Topic> {
    let nodes = incident.losses.iter().map(|loss| format!("loss/{}", loss.node));
    let services = incident.outages.iter().map(|outage| format!("outage/{}", outage.service));
    // The last message also says that the incident had begun.
    let stages: &[&str] = if incident.until.is_some() { &["begun", "over"] } else { &["begun"] };
    let since = clock::time(incident.from);
    let at = incident.until.map_or(now, clock::time);
    let topics = |name: String| stages.iter().map(move |stage| Topic { subject: format!("{stage}/{name}"), since, at });
    nodes.chain(services).flat_map(topics).collect()
}

pub(crate) fn of_problems(problems: &[&ReportedProblem], kind: NoticeKind, now: i64) -> Vec<Topic> {
    // A luci that has lost the connection reports that for itself.
    if problems.iter().any(|problem| problem.name.split('/').next() == Some(ProblemKind::Unknown.key())) {
        return Vec::new();
    }
    let stage = if kind == NoticeKind::Over { "over" } else { "begun" };
    let topic = |problem: &&ReportedProblem| Topic {
        subject: format!("{stage}/problem/{}", problem.name),
        since: clock::time(problem.since_at),
        at: clock::time(now),
    };
    problems.iter().map(topic).collect()
}

/// The key of the problem whose beginning this topic reports.
pub(crate) fn begun_problem(topic: &Topic) -> Option<&str> {
    topic.subject.strip_prefix("begun/problem/")
}
