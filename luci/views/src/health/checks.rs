//! The first tab of "Is it ready?": what to do next, the answers for each service, and the readiness checks.

use askama::Template;
use backend::app::Principal;
use backend::app::health::checks::{Checks, State};
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::health::checks::{KEPT_DAYS, StoredFinding};
use backend::repo::history::notifications::Channel;
use backend::watcher::Snapshot;
use management::health::checks::{Check, Severity};
use management::health::{Problem, Remedy};
use model::sentence::Text;
use model::status::TextParts;

use super::readiness;
use crate::components::badge::{Badge, Kind, UNKNOWN};
use crate::layout::header::HeadPanel;
use crate::layout::problems::{ProblemView, one_per_service};
use crate::{Shell, time};

/// Maximum number of resolved problems shown.
const SOLVED_MAX: usize = 20;

/// Name and meaning of a check.
fn words(check: Check) -> (&'static str, &'static str) {
    match check {
        Check::Fencing => ("Fencing", "Every node that needs a fence method has one, and its fence devices respond."),
        Check::Secrets => ("Passwords", "Every node has the passwords that the configuration requires."),
        Check::Versions => ("Versions", "Programs and agents are the same on all nodes."),
        Check::Clock => ("Clocks", "The clocks of the nodes agree."),
        Check::Disk => ("Disk space", "The nodes can write their configuration, state and log files to disk."),
        Check::Certificate => ("Certificates", "No certificate expires soon."),
        Check::Links => ("Links", "All links between the nodes work."),
    }
}

fn badge(state: State) -> Badge {
    match state {
        State::Ok => Badge { kind: Kind::Ok, word: "OK" },
        State::Warning => Badge { kind: Kind::Warn, word: "warning" },
        State::Error => Badge { kind: Kind::Bad, word: "problem" },
        State::Unknown => UNKNOWN,
    }
}

/// A problem, or a check that could not run.
#[derive(Debug)]
pub struct FindingLine {
    pub text: Text,
    pub remedy: Text,
    pub since: String,
    pub until: String,
}

impl From<&StoredFinding> for FindingLine {
    fn from(stored: &StoredFinding) -> Self {
        Self {
            text: stored.finding.text.clone(),
            remedy: TextParts::of(&stored.finding.remedy).prose,
            since: time(stored.since_at),
            until: stored.ended_at.map(time).unwrap_or_default(),
        }
    }
}

/// One check.
#[derive(Debug)]
pub struct CheckLine {
    pub key: &'static str,
    pub name: &'static str,
    pub meaning: &'static str,
    pub badge: Badge,
    pub findings: Vec<FindingLine>,
}

/// The results; they update live.
#[derive(Debug, Template)]
#[template(path = "history/checks_panel.html")]
pub struct ChecksPanel {
    pub cluster: String,
    pub csrf: String,
    pub may_check: bool,
    pub running: bool,
    /// `None`: never.
    pub checked: Option<String>,
    pub next: Option<String>,
    pub problems: Vec<ProblemView>,
    /// What could not be checked.
    pub gaps: Vec<FindingLine>,
    pub answers: readiness::AnswersTable,
    /// Empty without current results.
    pub checks: Vec<CheckLine>,
    pub passed: usize,
    pub solved: Vec<FindingLine>,
    pub kept_days: i64,
    pub recipients: Recipients,
}

/// Who learns of an outage of the cluster.
#[derive(Debug)]
pub struct Recipients {
    /// The names of the channels that get messages.
    pub channels: String,
    /// The names of the heartbeats, whose services also notice a failure of luci.
    pub heartbeats: String,
    pub may_add: bool,
}

impl Recipients {
    /// `channels`: those of the cluster. One that is failing reaches nobody.
    pub fn new(channels: &[Channel], who: &Principal) -> Self {
        let names = |is_heartbeat: bool| {
            let working =
                channels.iter().filter(|it| it.failing_since.is_none() && it.heartbeat().is_some() == is_heartbeat);
            Vec::from_iter(working.map(|channel| channel.name.as_str())).join(", ")
        };
        Self { channels: names(false), heartbeats: names(true), may_add: who.may(Role::Administrator) }
    }
}

impl ChecksPanel {
    pub fn new(cluster: &str, who: &Principal, snapshot: &Snapshot, checks: &Checks, recipients: Recipients) -> Self {
        let now = backend::clock::now_ms();
        let health = snapshot.health();
        let open = one_per_service(health.problems.iter().filter(|problem| !problem.planned));
        let view = |problem: &Problem| {
            let mut problem = problem.clone();
            problem.remedies.retain(|remedy| *remedy != Remedy::ShowChecks);
            let mut view = ProblemView::new(cluster, problem, snapshot, who).with_related(&health);
            view.remedies.iter_mut().for_each(|remedy| remedy.return_to("checks"));
            view
        };
        let has_results = checks.have_results(now);
        let present = Check::ALL.into_iter().filter(|_| has_results).flat_map(|check| checks.present(check));
        let mut gaps: Vec<FindingLine> = Vec::new();
        for gap in present.filter(|one| one.finding.severity == Severity::Unknown) {
            // A node that does not respond is missing in every check.
            if gaps.iter().all(|known| known.text != gap.finding.text) {
                gaps.push(gap.into());
            }
        }
        let line = |check: Check| {
            let (name, meaning) = words(check);
            CheckLine {
                key: check.key(),
                name,
                meaning,
                badge: badge(checks.state(check, now)),
                findings: checks.present(check).into_iter().map(FindingLine::from).collect(),
            }
        };
        let mut solved: Vec<&StoredFinding> = checks.findings.iter().filter(|one| one.is_solved()).collect();
        solved.sort_by_key(|one| std::cmp::Reverse(one.ended_at));
        let running = checks.is_running(now);
        let schedule = checks.schedule.as_ref();
        Self {
            cluster: cluster.to_owned(),
            csrf: who.csrf().to_owned(),
            may_check: who.may(Role::Operator),
            running,
            checked: schedule.and_then(|schedule| schedule.ended_at).map(time),
            next: schedule.filter(|_| !running).map(|schedule| time(schedule.due_at)),
            problems: open.map(view).collect(),
            gaps,
            answers: readiness::AnswersTable::new(who, cluster, &health, snapshot.live()),
            checks: Check::ALL.into_iter().filter(|_| has_results).map(line).collect(),
            passed: Check::ALL.into_iter().filter(|check| checks.state(*check, now) == State::Ok).count(),
            solved: solved.into_iter().take(SOLVED_MAX).map(FindingLine::from).collect(),
            kept_days: KEPT_DAYS,
            recipients,
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "history/checks.html")]
pub struct ChecksPage {
    pub verdict: readiness::VerdictPanel,
    pub shell: Shell,
    pub head: HeadPanel,
    pub panel: ChecksPanel,
}
