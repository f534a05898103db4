//! The header of cluster pages: health, quorum, version and age of the data. Updated live.

use askama::Template;
use management::judgement::health::{Kind as ProblemKind, Problem, Severity};
use shared::ids::{NodeName, Time};
use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::{FencingStep, Membership, NodeStatus};

use super::badge::{self, Badge, Kind};
use super::nodes::fencing_note;
use super::time;
use super::trouble::Trouble;
use crate::app::Who;
use crate::clock;
use crate::language::filters;
use crate::repo::users::Role;
use crate::watcher::{Link, Snapshot};

/// Health of a cluster: one badge and one sentence.
#[derive(Debug, Clone)]
pub struct Health {
    pub badge: Badge,
    pub sentence: Text,
}

/// The badge of a cluster's most serious problem.
pub fn health_badge(health: &management::judgement::health::Health) -> Badge {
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

/// Header of every cluster page: name, state, quorum and age of the data.
#[derive(Debug, Template)]
#[template(path = "layout/head.html")]
pub struct HeadPanel {
    pub cluster: String,
    pub health: Health,
    pub votes: Text,
    pub conf_version: Text,
    pub age: Text,
    /// The most serious problem, with its buttons.
    pub first: Option<Trouble>,
    /// Whether that problem is a risk and no failure; only the overview shows it then.
    pub is_latent: bool,
    pub steps: Vec<Step>,
    /// Number of accepted risks.
    pub accepted: usize,
    pub administrator: bool,
    pub operator: bool,
    pub locked: bool,
    pub csrf: String,
}

impl HeadPanel {
    pub fn new(cluster: &str, snapshot: &Snapshot, who: &Who) -> Self {
        let status = snapshot.status.as_deref();
        let quorum = status.map(|status| (status.quorum.votes, status.quorum.votes_expected));
        let is_quorate = snapshot.live().is_some_and(|status| status.quorum.quorate);
        let votes = match quorum {
            Some((Some(votes), Some(expected))) if is_quorate => {
                sentence!("Quorate with {votes} of {expected} votes", votes, expected)
            }
            Some((Some(votes), Some(expected))) => sentence!("{votes} of {expected} votes", votes, expected),
            _ => sentence!("votes unknown"),
        };
        let all = snapshot.health();
        let badge = health_badge(&all);
        let first = all.problems.into_iter().next().map(|problem| Trouble::new(cluster, problem, snapshot, who));
        Self {
            cluster: cluster.to_owned(),
            health: Health { badge, sentence: all.headline },
            votes: votes.into(),
            conf_version: conf_spread(snapshot),
            age: match &snapshot.link {
                Link::Live { from } => sentence!("live from {from}", from).into(),
                Link::NotRunning { since } => sentence!("not running since {time}", time = time(*since)).into(),
                Link::Lost { since, .. } => sentence!("unknown since {time}", time = time(*since)).into(),
            },
            is_latent: first.as_ref().is_some_and(|first| first.problem.kind.can_be_accepted()),
            steps: first.as_ref().map(|first| steps(&first.problem, snapshot)).unwrap_or_default(),
            first,
            accepted: all.accepted.len(),
            administrator: who.may(Role::Administrator),
            operator: who.may(Role::Operator) && snapshot.live().is_some(),
            locked: status.is_some_and(|status| status.locked),
            csrf: who.csrf().to_owned(),
        }
    }
}

/// "version 42 active on 3 of 3 nodes".
fn conf_spread(snapshot: &Snapshot) -> Text {
    let Some(status) = &snapshot.status else { return "version unknown".into() };
    let Some(conf) = &status.conf else { return "no active configuration".into() };
    let members: Vec<&NodeStatus> = status.nodes.iter().filter(|node| node.member == Membership::Member).collect();
    let same = members.iter().filter(|node| snapshot.conf_version_of(node) == Some(conf.version)).count();
    sentence!(
        "version {version} active on {same} of {nodes} nodes",
        version = conf.version,
        same,
        nodes = members.len()
    )
    .into()
}

/// A step of the recovery from the failure of a node.
#[derive(Debug)]
pub struct Step {
    pub kind: Kind,
    pub title: Text,
    pub note: Text,
    /// Seconds until the step begins or is repeated; replaces the note.
    pub countdown: Option<i64>,
    /// The node whose page has the output of the failed fence agent.
    pub output_of: Option<NodeName>,
}

impl Step {
    fn new(kind: Kind, title: Sentence, note: impl Into<Text>) -> Self {
        Self { kind, title: title.into(), note: note.into(), countdown: None, output_of: None }
    }
}

/// Whole seconds until a time of the cluster, rounded up.
fn seconds_until(at: Time) -> i64 {
    ((clock::ms(at) - clock::now_ms()).max(0) + 999) / 1000
}

/// What has happened and what comes next; empty unless the cluster works on the problem.
fn steps(problem: &Problem, snapshot: &Snapshot) -> Vec<Step> {
    match problem.kind {
        ProblemKind::NodeFailed => fencing_steps(problem, snapshot),
        ProblemKind::ServiceDown => Vec::from_iter(next_start(problem, snapshot)),
        _ => Vec::new(),
    }
}

fn next_start(problem: &Problem, snapshot: &Snapshot) -> Option<Step> {
    let status = snapshot.live()?;
    let retries = problem.services.iter().filter_map(|name| Some((status.service(name)?.next_attempt?, name.bare())));
    let (at, service) = retries.min()?;
    let step = Step::new(Kind::Bad, sentence!("{service} could not be started", service), Text::default());
    Some(Step { countdown: Some(seconds_until(at)), ..step })
}

fn fencing_steps(problem: &Problem, snapshot: &Snapshot) -> Vec<Step> {
    let node = problem.nodes.first().and_then(|name| snapshot.live()?.node(name));
    let Some((node, fencing)) = node.and_then(|node| Some((node, node.fencing.as_ref()?))) else { return Vec::new() };
    let name = &node.name;
    let is_tried = matches!(fencing.step, FencingStep::Waiting | FencingStep::Running);
    let (kind, title) = match is_tried && fencing.last.as_ref().is_none_or(|last| last.succeeded) {
        true => (Kind::Busy, sentence!("Fencing {name}", name)),
        false => (Kind::Bad, sentence!("{name} cannot be fenced", name)),
    };
    let since = sentence!("since {time}", time = time(clock::ms(fencing.since)));
    let mut steps = vec![
        Step::new(Kind::Ok, sentence!("{name} stopped responding", name), since),
        Step {
            countdown: fencing.next_attempt_at.map(seconds_until),
            output_of: fencing.last.as_ref().filter(|last| !last.succeeded).map(|_| name.clone()),
            ..Step::new(kind, title, fencing_note(node))
        },
    ];
    steps.extend((!problem.services.is_empty()).then(|| {
        let when = sentence!("As soon as {name} is known to be off", name);
        Step::new(Kind::Off, sentence!("Services start on other nodes"), when)
    }));
    steps
}
