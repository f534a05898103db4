//! The problems of a cluster, with buttons to resolve them. Updated live.

use askama::Template;
use backend::app::Who;
use backend::language::filters;
use backend::remedies::destination;
use backend::repo::tasks::{Task, TaskState};
use backend::repo::users::Role;
use backend::url::part;
use backend::watcher::Snapshot;
use management::judgement::health::{self, Kind, Problem, Severity};
use shared::ids::ServiceName;
use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::{ClusterStatus, Membership};

use super::age::Age;
use super::head::told_work;
use super::offers::Offers;
use super::tasks::TaskLine;

/// A problem with its remedies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    pub problem: Problem,
    pub class: &'static str,
    pub text: Text,
    /// The cause, what happens next and what to do, as far as they are known.
    pub detail: Text,
    pub age: Option<Age>,
    pub remedies: Vec<Remedy>,
}

/// A button: opens a page, or sends a form with these fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy {
    pub label: Text,
    pub to: String,
    pub form: Option<Vec<(&'static str, &'static str)>>,
    /// Such a button is never the primary one.
    pub can_lose_data: bool,
}

impl Remedy {
    /// A link to a page of the cluster.
    fn page(label: Sentence, cluster: &str, path: &str) -> Self {
        Self { label: label.into(), to: format!("/clusters/{}{path}", part(cluster)), form: None, can_lose_data: false }
    }
}

/// The problems and the open tasks that the headline does not tell of.
#[derive(Debug, Template)]
#[template(path = "overview/trouble.html")]
pub struct TroublePanel {
    pub csrf: String,
    pub troubles: Vec<Trouble>,
    /// The problems take one line: they are many, or only warnings beside an outage.
    pub is_folded: bool,
    pub tasks: Vec<TaskLine>,
}

impl TroublePanel {
    /// `tasks`: the open ones of this cluster.
    pub fn new(cluster: &str, snapshot: &Snapshot, tasks: &[Task], who: &Who) -> Self {
        let health = snapshot.health();
        let troubles: Vec<Trouble> =
            health.others().map(|problem| Trouble::new(cluster, problem.clone(), snapshot, who)).collect();
        let is_outage = health.severity() == Some(Severity::Error);
        let only_warnings = troubles.first().is_some_and(|first| first.problem.severity == Severity::Warning);
        let told = told_work(&health).map(|work| &work.task);
        let is_shown = |task: &&Task| Some(&task.id) != told && (!is_outage || task.state == TaskState::Running);
        Self {
            csrf: who.csrf().to_owned(),
            is_folded: troubles.len() > 2 || (is_outage && only_warnings),
            troubles,
            tasks: tasks.iter().filter(is_shown).map(|task| TaskLine::new(task, Some(cluster))).collect(),
        }
    }
}

/// Whether a node may be rebooted for a test of its fencing.
pub(crate) fn can_test_fencing(snapshot: &Snapshot) -> bool {
    let is_complete = |all: &ClusterStatus| all.nodes.iter().all(|node| node.member == Membership::Member);
    let is_reached = !snapshot.nodes.keys().any(|node| snapshot.is_unreachable(node));
    is_reached
        && snapshot.live().and_then(health::Work::of_marks).is_none()
        && snapshot.records.work.is_none()
        && snapshot.live().is_some_and(is_complete)
}

impl Trouble {
    /// The value of `data-test`.
    pub fn marker(&self) -> &'static str {
        match self.problem.kind {
            Kind::NoFenceMethod => "unprotected",
            Kind::FencingUntested => "unproven",
            _ => "trouble",
        }
    }

    /// Offers only the remedies that this user may use and that the cluster would accept.
    pub fn new(cluster: &str, problem: Problem, snapshot: &Snapshot, who: &Who) -> Self {
        let offers = |name: &ServiceName| snapshot.live().and_then(|all| Some(Offers::of(all.service(name)?, all)));
        let button = |remedy: &health::Remedy| {
            let is_possible = match remedy {
                health::Remedy::Disable { service } => offers(service)?.disable.is_none(),
                health::Remedy::Start { service } => offers(service)?.start.is_none(),
                health::Remedy::TestFencing { .. } => can_test_fencing(snapshot),
                _ => true,
            };
            let to = destination(cluster, remedy);
            let manages = || who.access.everywhere() == Some(Role::Administrator);
            let is_allowed = to.role.map_or_else(manages, |role| who.may(role));
            // Its effect is shown first.
            let label = match remedy {
                health::Remedy::Disable { service } => sentence!("Disable {name}…", name = service.bare()),
                _ => remedy.label(),
            };
            let can_lose_data = matches!(
                remedy,
                health::Remedy::AcceptLoss { .. }
                    | health::Remedy::DiscardData { .. }
                    | health::Remedy::ConfirmOff { .. }
            );
            (is_possible && is_allowed).then(|| Remedy {
                label: label.into(),
                to: to.path,
                form: to.form,
                can_lose_data,
            })
        };
        let mut remedies: Vec<Remedy> = problem.remedies.iter().filter_map(button).collect();
        // One form sets up all nodes.
        let is_new = problem.kind == Kind::NoFenceMethod && problem.nodes.len() == snapshot.nodes.len();
        if let Some(first) = remedies.first_mut().filter(|_| is_new) {
            *first = Remedy::page(sentence!("Set up fencing"), cluster, "/set-up-fencing");
        }
        let tests_several = problem.kind == Kind::FencingUntested && problem.nodes.len() > 1;
        if let Some(first) = remedies.first_mut().filter(|_| tests_several) {
            *first = Remedy::page(sentence!("Test fencing…"), cluster, "/fence-test");
        }
        if problem.kind == Kind::NoQuorum && remedies.is_empty() {
            remedies.push(Remedy::page(sentence!("Show how to regain quorum"), cluster, "/diagnosis"));
        }
        if problem.kind == Kind::Stopped && who.may(Role::Operator) {
            remedies.push(Remedy::page(sentence!("Join the nodes"), cluster, "/nodes"));
        }
        if problem.kind.can_be_accepted() && who.may(Role::Administrator) {
            let path = format!("/risks?key={}", part(&problem.key));
            remedies.push(Remedy::page(sentence!("Accept risk…"), cluster, &path));
        }
        let about_fencing =
            problem.advice.as_ref().and_then(Text::sentence).filter(|_| problem.kind == Kind::NodeFailed);
        let advice = about_fencing.cloned().map(super::nodes::beside_button).or_else(|| problem.advice.clone());
        let details = [problem.plain_cause(), problem.next.as_ref(), advice.as_ref().filter(|_| !is_new)]
            .into_iter()
            .flatten()
            .cloned();
        Self {
            class: if problem.severity == Severity::Error { "bad" } else { "warn" },
            text: problem.summary.clone(),
            detail: details.reduce(followed_by).unwrap_or_default(),
            age: age_of(&problem),
            remedies,
            problem,
        }
    }
}

/// A cause can be a clause without a full stop.
fn followed_by(first: Text, rest: Text) -> Text {
    if first.ends_with('.') { sentence!("{first} {rest}", first, rest).into() } else { Text::sentences([first, rest]) }
}

/// How long a problem has lasted. A failed use of a fence method is an event.
pub(crate) fn age_of(problem: &Problem) -> Option<Age> {
    problem.since.filter(|_| problem.kind != Kind::FenceMethodFailed).map(Age::since)
}
