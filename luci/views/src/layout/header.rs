//! The header of cluster pages: health, quorum, version and age of the data. Updated live.

use askama::Template;
use backend::app::Principal;
use backend::app::memory::survival::PredictedStarts;
use backend::app::tasks::cluster::view;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::history::events::Event;
use backend::url::part;
use backend::watcher::{Snapshot, StreamState};
use management::health::{self, ProblemKind, Severity, TaskActivity, WorkKind};
use model::sentence;
use model::sentence::Text;
use model::status::Membership;

use super::problems::{ProblemView, age_of};
use super::recovery_steps::{Note, Step, steps};
use crate::components::age::Age;
use crate::components::badge::{self, Badge, Kind};

/// Health of a cluster: one badge and one sentence.
#[derive(Debug, Clone)]
pub struct Health {
    pub badge: Badge,
    pub sentence: Text,
}

/// The work of the headline: no failure that it has not caused is more urgent.
pub(crate) fn told_work(health: &health::Health) -> Option<&TaskActivity> {
    health.work.as_ref().filter(|_| health.leading().is_none_or(|problem| problem.planned))
}

/// The badge that goes with the headline.
pub fn health_badge(health: &health::Health) -> Badge {
    if told_work(health).is_some() { badge::cluster::PLANNED_WORK } else { verdict(health) }
}

/// The badge of a cluster's most serious problem, whatever has caused it.
pub fn verdict(health: &health::Health) -> Badge {
    let has = |kind| health.problems.iter().any(|problem| problem.kind == kind);
    match health.severity() {
        None => badge::cluster::QUORATE,
        _ if has(ProblemKind::Unknown) => badge::cluster::UNKNOWN,
        _ if has(ProblemKind::Stopped) => badge::cluster::STOPPED,
        _ if has(ProblemKind::NoQuorum) => badge::cluster::NOT_QUORATE,
        Some(Severity::Warning) => badge::cluster::PROBLEM,
        Some(Severity::Error) => Badge { kind: Kind::Bad, ..badge::cluster::PROBLEM },
    }
}

/// Reports the most serious problem, or what is running.
pub fn health(snapshot: &Snapshot) -> Health {
    let health = snapshot.health();
    Health { badge: health_badge(&health), sentence: health.headline }
}

/// Header of every cluster page: the one story of the cluster, with its quorum and the source of the data.
#[derive(Debug, Template)]
#[template(path = "layout/head.html")]
pub struct HeadPanel {
    pub cluster: String,
    pub health: Health,
    /// Votes and version; `None` without a current status.
    pub facts: Option<(Text, Text)>,
    /// The member that reports the status.
    pub source: Option<String>,
    /// The problem of the headline, with its buttons.
    pub first: Option<ProblemView>,
    /// What the work of the headline does next, and the address of its page.
    pub work: Option<(Text, String)>,
    /// The age of that problem, or of the present step of that work.
    pub age: Option<Age>,
    /// Whether that problem is a risk and no failure; only the overview shows it then.
    pub is_latent: bool,
    pub steps: Vec<Step>,
    /// The answer to "Is it ready?", on the overview of a cluster that is not disturbed.
    pub verdict: Option<&'static str>,
    /// Number of accepted risks.
    pub accepted: usize,
    /// Number of risks that wait for the end of a failure.
    pub waiting: usize,
    pub administrator: bool,
    pub operator: bool,
    pub locked: bool,
    /// Whether a rolling maintenance could begin.
    pub can_maintain: bool,
    pub csrf: String,
}

impl HeadPanel {
    pub fn new(cluster: &str, snapshot: &Snapshot, who: &Principal) -> Self {
        let all = snapshot.health();
        let leading = all.leading();
        let work = told_work(&all);
        let page = |work: &TaskActivity| match work.kind {
            // An older ccs sends no copy of its task.
            _ if snapshot.records.work.is_none() => "/tasks".to_owned(),
            WorkKind::Drill => format!("/clusters/{}/drills/{}", part(cluster), work.task),
            _ => format!("/tasks/{}", work.task),
        };
        let administrator = who.may(Role::Administrator);
        Self {
            cluster: cluster.to_owned(),
            health: Health { badge: health_badge(&all), sentence: all.headline.clone() },
            facts: facts(snapshot),
            source: match &snapshot.link {
                StreamState::Live { from } => Some(from.to_string()),
                StreamState::NotRunning { .. } | StreamState::Lost { .. } => None,
            },
            first: leading.cloned().map(|mut problem| {
                // The header has this button whatever its headline is.
                problem.remedies.retain(|remedy| *remedy != health::Remedy::Unlock);
                ProblemView::new(cluster, problem, snapshot, who).with_related(&all)
            }),
            verdict: None,
            work: work.map(|work| (work.next.clone(), page(work))),
            age: leading.map_or(work.map(|work| Age::since(work.since)), age_of),
            is_latent: leading.is_some_and(|problem| problem.kind.can_be_accepted()),
            steps: Vec::new(),
            accepted: all.accepted.len(),
            waiting: all.waiting().count(),
            administrator,
            operator: who.may(Role::Operator) && snapshot.live().is_some(),
            locked: snapshot.live().is_some_and(|status| status.locked),
            can_maintain: administrator && all.work.is_none() && view(snapshot).failure().is_none(),
            csrf: who.csrf().to_owned(),
        }
    }

    #[must_use]
    pub fn with_verdict(mut self, snapshot: &Snapshot) -> Self {
        let health = snapshot.health();
        self.verdict = (!health.is_disturbed()).then(|| health.answer(snapshot.live()).verdict.word());
        self
    }

    /// Adds the steps of a recovery, for the overview. `events` are sorted newest first.
    pub fn with_steps(mut self, snapshot: &Snapshot, events: &[Event], starts: &PredictedStarts) -> Self {
        if let Some((first, status)) = self.first.as_ref().zip(snapshot.live()) {
            self.steps = steps(&first.problem, status, events, starts);
        }
        self
    }
}

/// "Quorate with 2 of 3 votes", and "version 42 active on 2 of 3 nodes".
fn facts(snapshot: &Snapshot) -> Option<(Text, Text)> {
    let status = snapshot.live()?;
    let votes = match status.quorum.votes.zip(status.quorum.votes_expected) {
        Some((votes, expected)) if status.quorum.quorate => {
            sentence!("Quorate with {votes} of {expected} votes", votes, expected)
        }
        Some((votes, expected)) => sentence!("{votes} of {expected} votes", votes, expected),
        None => sentence!("votes unknown"),
    };
    let Some(conf) = &status.conf else { return Some((votes.into(), "no active configuration".into())) };
    let nodes = || status.nodes.iter().filter(|node| node.configured);
    let members = nodes().filter(|node| node.member == Membership::Member);
    let same = members.filter(|node| node.conf_version == Some(conf.version)).count();
    let spread = sentence!(
        "version {version} active on {same} of {nodes} nodes",
        version = conf.version,
        same,
        nodes = nodes().count()
    );
    Some((votes.into(), spread.into()))
}
