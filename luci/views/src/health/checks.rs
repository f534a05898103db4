//! The page with the results of a cluster's checks.

use askama::Template;
use backend::app::Principal;
use backend::app::health::checks::{Checks, State};
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::health::checks::{KEPT_DAYS, StoredFinding};
use management::health::checks::Check;
use model::sentence::Text;

use super::readiness;
use crate::components::badge::{Badge, Kind, UNKNOWN};
use crate::layout::header::HeadPanel;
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
        Check::Disk => ("Disk space", "Configurations, states and logs can be written."),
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
            remedy: stored.finding.remedy.clone(),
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
    pub checks: Vec<CheckLine>,
    pub solved: Vec<FindingLine>,
    pub kept_days: i64,
}

impl ChecksPanel {
    pub fn new(cluster: &str, who: &Principal, checks: &Checks, now: i64) -> Self {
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
            checks: Check::ALL.into_iter().map(line).collect(),
            solved: solved.into_iter().take(SOLVED_MAX).map(FindingLine::from).collect(),
            kept_days: KEPT_DAYS,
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
