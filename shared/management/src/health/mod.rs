//! The health of a cluster: one list of problems. The console's headline and list of clusters, notifications, metrics,
//! the API and `clustat` show this list and compute nothing of their own. A cluster is healthy if the list is empty.
//!
//! Problems with one cause are one problem: ten services that wait for the fencing of a node belong to that node.
//!
//! `checks` finds latent faults on a schedule, and `diagnosis` finds out why a node or a service does not work.

pub mod agent_differences;
mod backups;
mod catalogue;
pub mod checks;
mod client_checks;
mod database_copies;
mod databases;
pub mod diagnosis;
mod fence_failures;
mod fence_hazards;
mod files;
mod folders;
mod latent;
mod local_data;
mod nodes;
mod own_link;
mod planned_work;
pub mod power_off;
mod prerequisites;
mod problem;
mod questions;
mod replication_slots;
mod services;
mod slow_devices;
mod survives;
pub mod titles;
mod unanswered;
mod verdict;
mod without_fencing;

use model::ids::{NodeName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, trial_key};

pub(crate) use client_checks::advice as client_check_advice;
pub use databases::advice_on_loss;
pub use fence_failures::with_login_advice;
pub use fence_hazards::fence_hazards;
pub use latent::{FailingChannel, Records, UnprovenMethod, awaits_reboot};
pub use local_data::{local_data_hazard, usual_data_directory};
pub use nodes::telling_line;
pub use planned_work::{TaskActivity, WorkKind};
pub use problem::{Acceptance, AgentFailure, Problem, ProblemKind, Remedy, Severity};
pub use questions::{LastRun, Readiness, ReadinessAnswer, ReadinessStatus, unless};
pub use services::{is_down, why};
pub use slow_devices::{cipher_advice, slow_board, slow_board_hazard};
pub use survives::take_over_fault;
pub use unanswered::{failed_trials, file_warnings, risks_of_checks};
pub use verdict::{ClusterAnswer, ClusterVerdict};
pub use without_fencing::caveat;

/// Two members record the same event within this time.
const CLOCKS_APART_MS: u64 = 10_000;

/// What is known about the state of a cluster.
#[derive(Debug, Clone)]
pub enum Observation<'a> {
    /// A member is reporting this status.
    Live(&'a ClusterStatus),
    /// Every node reported that the cluster software is not running.
    Stopped { since: Time },
    /// No member is reporting.
    Unknown { since: Time, why: Text },
}

/// Whether ricci on a node responds.
#[derive(Debug, Clone)]
pub struct Ricci<'a> {
    pub node: &'a NodeName,
    /// Since when and why it does not respond.
    pub failure: Option<(Time, Text)>,
    /// The kind of that failure.
    pub silence: UnreachableCause,
    /// The machine has just booted, and starts the cluster software by itself.
    pub is_booting: bool,
    /// A user has just asked luci to reboot it.
    pub is_rebooting: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnreachableCause {
    /// The machine runs, but its ricci does not work.
    Refused,
    /// Nothing comes back. The node may have failed, although the cluster has not noticed yet.
    Unreachable,
    /// ricci runs, but has another certificate or no longer accepts that of luci.
    Unpaired,
}

/// The problems of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The most serious first.
    pub problems: Vec<Problem>,
    /// Problems that an administrator has accepted. They do not count.
    pub accepted: Vec<Problem>,
    /// The leading problem; without one, the work in progress, or what is running.
    pub headline: Text,
    pub work: Option<TaskActivity>,
}

impl Health {
    /// Severity of the most serious problem; `None` for a healthy cluster.
    pub fn severity(&self) -> Option<Severity> {
        self.problems.first().map(|problem| problem.severity)
    }

    /// The health while luci itself works on the cluster.
    pub fn during(mut self, work: &TaskActivity) -> Self {
        for problem in self.problems.iter_mut().filter(|problem| work.causes(problem)) {
            work.excuse(problem);
        }
        self.problems.sort_by_key(|problem| (std::cmp::Reverse(problem.severity), problem.planned));
        self.work = Some(work.clone());
        self.headline = match self.leading() {
            Some(problem) if problem.planned => work.titled(problem.title()),
            Some(problem) => problem.title().clone(),
            None => work.titled(&work.activity),
        };
        self
    }

    /// The problem of the headline. During planned work, only a failure takes that place.
    pub fn leading(&self) -> Option<&Problem> {
        let is_failure = |problem: &&Problem| {
            let is_of_membership =
                matches!(problem.kind, ProblemKind::Stopped | ProblemKind::NodeFailed | ProblemKind::NodeAbsent);
            problem.severity == Severity::Error || (is_of_membership && !problem.planned)
        };
        self.problems.iter().find(|problem| self.work.is_none() || is_failure(problem))
    }

    /// Whether something is down, missing or being worked on. Risks wait meanwhile: their tests reboot nodes.
    pub fn is_disturbed(&self) -> bool {
        let disturbs = |problem: &Problem| {
            problem.severity == Severity::Error
                || matches!(problem.kind, ProblemKind::Stopped | ProblemKind::NodeFailed | ProblemKind::NodeAbsent)
        };
        self.work.is_some() || self.problems.iter().any(disturbs)
    }

    /// The risks that wait until the cluster is no longer disturbed.
    pub fn waiting(&self) -> impl Iterator<Item = &Problem> {
        let is_disturbed = self.is_disturbed();
        self.problems.iter().filter(move |problem| is_disturbed && problem.kind.can_be_accepted())
    }

    /// The problems to show beside the leading one: no waiting risks, and nothing that the work in progress implies.
    pub fn others(&self) -> impl Iterator<Item = &Problem> {
        let leading = self.leading();
        let is_disturbed = self.is_disturbed();
        // The headline of work on a node does not tell that writes have lost their second copy.
        let is_on_node = self.work.as_ref().is_some_and(|work| work.node.is_some());
        self.problems.iter().filter(move |problem| {
            let is_implied = problem.planned && !(is_on_node && problem.kind == ProblemKind::Replication);
            let waits = is_disturbed && problem.kind.can_be_accepted();
            Some(*problem) != leading && !is_implied && !waits
        })
    }
}

/// Evaluates everything that is known about a cluster. `clustat` has only the status.
pub fn health(observation: &Observation<'_>, riccis: &[Ricci<'_>], records: &Records, now: Time) -> Health {
    let status = if let Observation::Live(status) = observation { Some(*status) } else { None };
    let merged = status.and_then(|status| status.evidence.as_ref()).map(|evidence| records.with(evidence));
    let records = merged.as_ref().unwrap_or(records);
    let silent = |how| riccis.iter().find(|ricci| ricci.failure.is_some() && ricci.silence == how);
    let mut problems = match observation {
        Observation::Live(status) => of_status(status, riccis, records),
        Observation::Stopped { since } => vec![
            Problem::new(ProblemKind::Stopped, "", sentence!("The cluster is stopped on all nodes"))
                .since(*since)
                .advice(sentence!("Start the cluster software on its nodes.")),
        ],
        Observation::Unknown { since, why } => vec![
            Problem::new(ProblemKind::Unknown, "", sentence!("No connection to the cluster"))
                .error()
                .cause(why.clone())
                .since(*since)
                .next(sentence!("luci keeps trying, and shows the last known state."))
                .advice(
                    sentence!("Check the nodes and the network.")
                        .with_command(sentence!("To start ricci, run:"), "systemctl start ricci"),
                )
                .remedies(silent(UnreachableCause::Unpaired).map(|ricci| Remedy::Pair { node: ricci.node.clone() })),
        ],
    };
    let latent = latent::problems(status, records, &problems, now);
    problems.extend(latent);
    let unanswered = status.map(|status| unanswered::problems(status, records, &problems, now));
    problems.extend(unanswered.into_iter().flatten());
    if let Some(status) = status {
        files::add_remedies(status, &mut problems);
    }
    for problem in problems.iter_mut().filter(|problem| problem.kind.can_be_accepted()) {
        if let Some((key, one)) = records.acceptances.iter().find(|(key, one)| one.until > now && covers(key, problem))
        {
            // The key is what withdraws the acceptance.
            problem.key = key.clone();
            problem.accepted = Some(one.clone());
        }
    }
    problems.sort_by_key(Problem::rank);
    let (accepted, problems): (Vec<_>, Vec<_>) = problems.into_iter().partition(|one| one.accepted.is_some());
    let headline = match (problems.as_slice(), observation) {
        ([], Observation::Live(status)) => running(status).into(),
        ([], _) => Text::default(),
        ([first, ..], _) => first.title().clone(),
    };
    Health { problems, accepted, headline, work: None }
}

/// Whether the acceptance with this key applies. A risk of several nodes stays accepted when fewer of them have it.
fn covers(key: &str, problem: &Problem) -> bool {
    let is_of_nodes = matches!(problem.kind, ProblemKind::NoFenceMethod | ProblemKind::FencingUntested);
    let trial = problem.services.first().zip(problem.nodes.first()).map(|(service, node)| trial_key(service, node));
    let is_of_trial = trial.is_some_and(|trial| trial == key) && problem.key.starts_with(key);
    let method = problem.key.strip_prefix("failover/").filter(|_| problem.services.is_empty());
    key == problem.key
        || is_of_trial
        || method.is_some_and(|method| is_of_method(key, method))
        || (is_of_nodes && problem.nodes.iter().all(|node| latent::names(key, problem.kind, node)))
}

/// Whether this is a key of the silent fence method `NODE/METHOD`. Release 0.6.0 also stored one for each of its devices.
fn is_of_method(key: &str, method: &str) -> bool {
    let of_device = key.strip_prefix("check/fencing/").and_then(|rest| Some(rest.rsplit_once(' ')?.0));
    key.strip_prefix("failover/").or(of_device) == Some(method)
}

fn of_status(status: &ClusterStatus, riccis: &[Ricci<'_>], records: &Records) -> Vec<Problem> {
    let mut problems = nodes::problems(status, riccis, records);
    services::add_problems(status, &mut problems);
    // The failure of its node explains why a service does not answer.
    let is_explained = |check: &Problem| {
        problems.iter().any(|it| {
            it.kind == ProblemKind::NodeFailed && check.services.iter().all(|name| it.services.contains(name))
        })
    };
    let checks = Vec::from_iter(client_checks::problems(status).filter(|check| !is_explained(check)));
    problems.extend(checks);
    databases::add_problems(status, &mut problems);
    folders::add_problems(status, &mut problems);
    problems.extend(planned_work::abandoned(status));
    if let Some(own) = own_link::problem(status) {
        own_link::explain(&own, &mut problems);
        problems.push(own);
    }
    for problem in &mut problems {
        problem.since = recorded_begin(problem, records).or(problem.since);
    }
    problems
}

/// When the incident of a problem began. The status only has the time at which the cluster noticed the failure.
fn recorded_begin(problem: &Problem, records: &Records) -> Option<Time> {
    let begin = |subject: &str| records.failures.get(subject).copied();
    match problem.kind {
        ProblemKind::NoQuorum => problem.services.iter().map(|one| one.as_str()).chain([""]).filter_map(begin).min(),
        ProblemKind::NodeAbsent => {
            let (from, fenced) = records.losses.get(problem.nodes.first()?.as_str())?;
            (problem.since?.0.abs_diff(fenced.0) < CLOCKS_APART_MS).then_some(*from)
        }
        ProblemKind::NodeFailed => begin(problem.nodes.first()?.as_str()),
        ProblemKind::ServiceDown | ProblemKind::ClientCheck => {
            problem.services.iter().filter_map(|one| begin(one.as_str())).min()
        }
        _ => None,
    }
}

/// What runs in a cluster without problems.
fn running(status: &ClusterStatus) -> Sentence {
    let all = status.services.len();
    let mut idle = status.services.iter().filter(|service| service.state != ServiceState::Started);
    let started = all - idle.clone().count();
    match (idle.next(), status.services.as_slice(), status.nodes.len()) {
        (Some(first), ..) => sentence!(
            "{started} of {all} services are running. {service} is {state}: {why}.",
            started,
            all,
            service = first.name.bare(),
            state = first.state.name(),
            why = why(first)
        ),
        (None, [], _) => sentence!("All nodes are online. No services yet."),
        (None, [only], 1) => sentence!("{service} is running. The only node is online.", service = only.name.bare()),
        (None, [only], 2) => sentence!("{service} is running. Both nodes are online.", service = only.name.bare()),
        (None, [only], nodes) => {
            sentence!("{service} is running. All {nodes} nodes are online.", service = only.name.bare(), nodes)
        }
        (None, [_, _], _) => sentence!("Both services are running. All nodes are online."),
        (None, ..) => sentence!("All {all} services are running. All nodes are online.", all),
    }
}

#[cfg(test)]
mod tests;
