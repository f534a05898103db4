//! The health of a cluster: one list of problems. The console's headline and list of clusters, notifications, metrics,
//! the API and `clustat` show this list and compute nothing of their own. A cluster is healthy if the list is empty.
//!
//! Problems with one cause are one problem: ten services that wait for the fencing of a node belong to that node.

mod client_checks;
mod database_copies;
mod databases;
mod latent;
mod nodes;
mod problem;
mod services;

use shared::ids::{NodeName, Time};
use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::ClusterStatus;
use shared::text::ServiceState;

pub(crate) use client_checks::advice as client_check_advice;
pub use latent::{FailingChannel, Records, UnprovenMethod};
pub use nodes::telling_line;
pub use problem::{Acceptance, Kind, Problem, Remedy, Severity};
pub use services::{is_down, why};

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
}

/// The problems of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The most serious first.
    pub problems: Vec<Problem>,
    /// Problems that an administrator has accepted. They do not count.
    pub accepted: Vec<Problem>,
    /// The most serious problem or, without one, what is running.
    pub headline: Text,
}

impl Health {
    /// Severity of the most serious problem; `None` for a healthy cluster.
    pub fn severity(&self) -> Option<Severity> {
        self.problems.first().map(|problem| problem.severity)
    }
}

/// Evaluates everything that is known about a cluster. `clustat` has only the status.
pub fn health(observation: &Observation<'_>, riccis: &[Ricci<'_>], records: &Records, now: Time) -> Health {
    let mut problems = match observation {
        Observation::Live(status) => of_status(status, riccis),
        Observation::Stopped { since } => vec![
            Problem::new(Kind::Stopped, "", sentence!("The cluster is stopped on all nodes"))
                .since(*since)
                .advice(sentence!("Start the cluster software on its nodes.")),
        ],
        Observation::Unknown { since, why } => vec![
            Problem::new(Kind::Unknown, "", sentence!("No connection to the cluster"))
                .error()
                .cause(why.clone())
                .since(*since)
                .next(sentence!("luci keeps trying, and shows the last known state."))
                .advice(sentence!("Check the nodes and the network. To start ricci, run: systemctl start ricci")),
        ],
    };
    let latent = latent::problems(records, &problems);
    problems.extend(latent);
    for problem in problems.iter_mut().filter(|problem| problem.kind.can_be_accepted()) {
        if let Some((key, one)) = records.acceptances.iter().find(|(key, one)| one.until > now && covers(key, problem))
        {
            // The key is what withdraws the acceptance.
            (problem.key, problem.accepted) = (key.clone(), Some(one.clone()));
        }
    }
    problems.sort_by_key(|problem| (std::cmp::Reverse(problem.severity), problem.kind));
    let (accepted, problems): (Vec<_>, Vec<_>) = problems.into_iter().partition(|one| one.accepted.is_some());
    let headline = match (problems.as_slice(), observation) {
        ([], Observation::Live(status)) => running(status).into(),
        ([], _) => Text::default(),
        ([only], _) => only.summary.clone(),
        ([first, rest @ ..], _) => {
            sentence!("{problem} (and {count} more)", problem = first.summary, count = rest.len()).into()
        }
    };
    Health { problems, accepted, headline }
}

/// Whether the acceptance with this key applies. A risk of several nodes stays accepted when fewer of them have it.
fn covers(key: &str, problem: &Problem) -> bool {
    let is_of_nodes = matches!(problem.kind, Kind::NoFenceMethod | Kind::FencingUntested);
    match key.split_once('/').filter(|(kind, _)| is_of_nodes && *kind == problem.kind.key()) {
        Some((_, nodes)) => problem.nodes.iter().all(|node| nodes.split(", ").any(|one| one == node.as_str())),
        None => key == problem.key,
    }
}

fn of_status(status: &ClusterStatus, riccis: &[Ricci<'_>]) -> Vec<Problem> {
    let mut problems = nodes::problems(status, riccis);
    services::add_problems(status, &mut problems);
    problems.extend(client_checks::problems(status));
    databases::add_problems(status, &mut problems);
    problems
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
        (None, [only], nodes) => {
            sentence!("{service} is running. All {nodes} nodes are online.", service = only.name.bare(), nodes)
        }
        (None, [_, _], _) => sentence!("Both services are running. All nodes are online."),
        (None, ..) => sentence!("All {all} services are running. All nodes are online.", all),
    }
}

#[cfg(test)]
mod tests;
