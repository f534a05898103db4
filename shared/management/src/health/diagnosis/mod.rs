//! Finds out why a node has not joined or a service does not run, and which command helps. `clustat --diagnose` and
//! ricci gather the [`Facts`]; luci shows the result.
//!
//! The order is that of a start: units, files, key, names, links, votes, fencing, services. Only the first cause of
//! each node and each service is reported, because the later ones follow from it.

pub mod facts;
pub mod firewall;
mod latent;
mod links;
pub mod network;
mod node;
pub mod repair;
mod services;
#[cfg(test)]
mod tests;

use model::ids::{NodeName, ServiceName};
use model::rhel6_text::shell_word as word;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Alarm, AlarmKind, ClusterStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::prerequisites::{PrerequisiteProblem, lacks};
use crate::health::{Observation, Problem, ProblemKind, Records, catalogue, health};
pub use facts::Facts;
use facts::{NodeFacts, Peer};
pub use latent::{hazards, no_heartbeats};
pub use links::waiting;

/// What is wrong, as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Diagnosis {
    /// The node that made the diagnosis.
    pub node: NodeName,
    /// That node is a member of a quorate cluster, so the causes include those of services.
    pub member: bool,
    /// The one to repair first comes first. Empty if nothing is wrong.
    pub causes: Vec<Cause>,
}

/// One cause and its remedy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cause {
    /// Stable identifier for scripts, for example `key-differs`. Later releases add more.
    pub code: String,
    pub node: Option<NodeName>,
    pub service: Option<ServiceName>,
    /// What is wrong.
    pub problem: Text,
    /// What to do. If there is a command, this introduces it.
    pub advice: Text,
    /// A line for the shell of root.
    pub command: Option<String>,
    /// Where to run the command. `None`: on any node.
    pub run_on: Option<NodeName>,
}

impl Cause {
    fn new(code: &str, problem: Sentence) -> Self {
        let advice = sentence!("Wait a moment, then check again.").into();
        let problem = problem.into();
        Self { code: code.to_owned(), node: None, service: None, problem, advice, command: None, run_on: None }
    }

    fn of_node(code: &str, node: &NodeName, problem: Sentence) -> Self {
        Self { node: Some(node.clone()), ..Self::new(code, problem) }
    }

    /// A fault that rgmanager has found itself.
    fn of_alarm(node: &NodeName, alarm: &Alarm) -> Self {
        let code = catalogue::of_alarm(node, alarm).code;
        let mut cause = Self::of_node(code, node, alarm.cause.clone()).advise(alarm.remedy.clone());
        if let Some(repair) = alarm.repair() {
            cause = cause.run(repair.command.to_owned()).advise(repair.advice.clone());
            cause.run_on = repair.host;
        }
        Self { service: alarm.service.clone(), ..cause }
    }

    fn of_lack(
        service: &ServiceName,
        PrerequisiteProblem { code, node, summary, advice, command, .. }: PrerequisiteProblem<'_>,
    ) -> Self {
        let cause =
            Self { service: Some(service.clone()), ..Self::of_node(code, node, sentence!("{^text}.", text = summary)) };
        command.into_iter().fold(cause, |cause, command| cause.run_on(node, command)).advise(advice)
    }

    fn advise(self, advice: Sentence) -> Self {
        Self { advice: advice.into(), ..self }
    }

    /// A command for any node.
    fn run(self, command: String) -> Self {
        Self { command: Some(command), ..self.advise(sentence!("To repair this, run:")) }
    }

    fn run_on(self, node: &NodeName, command: String) -> Self {
        let advice = sentence!("To repair this, run on {node}:", node);
        Self { run_on: Some(node.clone()), ..self.run(command).advise(advice) }
    }

    /// Problem, advice and command in one line.
    pub fn line(&self) -> String {
        let command = self.command.as_ref().map(|command| format!(" {command}")).unwrap_or_default();
        format!("{} {}{command}", self.problem, self.advice)
    }

    /// Whether both describe one fault, perhaps as different nodes see it.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.code, &self.node) == (&other.code, &other.node) && (self.node.is_some() || self.service == other.service)
    }
}

/// The nodes whose facts are known, this one first.
struct Cluster<'a> {
    facts: &'a Facts,
    known: Vec<(NodeName, &'a NodeFacts)>,
}

impl<'a> Cluster<'a> {
    fn of(facts: &'a Facts) -> Self {
        let peers = facts.peers.iter().filter_map(|(name, peer)| match peer {
            Peer::Facts(facts) => Some((name.clone(), &**facts)),
            _ => None,
        });
        Self { facts, known: std::iter::once((facts.local.name(), &facts.local)).chain(peers).collect() }
    }

    fn local(&self) -> &NodeName {
        &self.known[0].0
    }
}

/// The causes, for one service or for the whole cluster.
pub fn diagnose(facts: &Facts, service: Option<&ServiceName>) -> Diagnosis {
    let cluster = Cluster::of(facts);
    // Whatever else this node sees of the cluster follows from that.
    if let Some(cause) = network::cut_off(cluster.local(), &facts.local) {
        return Diagnosis {
            node: cluster.local().clone(),
            member: facts.local.working().is_some(),
            causes: vec![cause],
        };
    }
    let of_nodes = links::causes(&cluster);
    let latent = latent::causes(&cluster);
    let mut found = Vec::new();
    let status = facts.local.working();
    match status {
        None => found.extend(of_nodes),
        Some(status) => {
            for own in status.services.iter().filter(|it| service.is_none_or(|name| *name == it.name)) {
                found.extend(lacks(own).into_iter().map(|lack| Cause::of_lack(&own.name, lack)));
            }
            found.extend(services::causes(&cluster, status, service, &of_nodes, &latent));
            if service.is_none() {
                found.extend(of_nodes);
                let alarms = status.nodes.iter().flat_map(|node| node.alarms.iter().map(move |alarm| (node, alarm)));
                // A fault of one node shows on the others, too, where no command helps.
                let mut alarms: Vec<_> = alarms.collect();
                alarms.sort_by_key(|(_, alarm)| alarm.kind == AlarmKind::LinkDown && alarm.repair().is_none());
                found.extend(alarms.into_iter().map(|(node, alarm)| Cause::of_alarm(&node.name, alarm)));
            }
        }
    }
    found.extend(latent.into_iter().filter(|_| service.is_none()));
    // It stalls changes and joins, whose own causes would mislead.
    found.sort_by_key(|cause| cause.code != latent::LARGE_PACKETS_LOST);
    // What an operator has ordered must not hide a fault.
    found.sort_by_key(|cause| matches!(cause.code.as_str(), "service-disabled" | "service-frozen" | "service-busy"));
    let mut causes: Vec<Cause> = Vec::new();
    for cause in found {
        if !causes.iter().any(|known| known.is_same(&cause)) {
            causes.push(cause);
        }
    }
    if let Some(status) = status.filter(|_| service.is_none()) {
        add_unexplained(&cluster, status, &mut causes);
    }
    Diagnosis { node: cluster.local().clone(), member: status.is_some(), causes }
}

/// Adds the problems of health that no cause explains. A node without services can be added before its fence method.
fn add_unexplained(cluster: &Cluster<'_>, status: &ClusterStatus, causes: &mut Vec<Cause>) {
    // Many nodes have a network manager that removes addresses, and that must not hide a problem.
    let is_remover = |cause: &Cause| cause.code == network::REMOVES_ADDRESSES;
    if causes.iter().any(|cause| cause.code != "service-disabled" && !is_remover(cause)) {
        return;
    }
    let is_owner = |node: &NodeName| status.services.iter().any(|service| service.owner.as_ref() == Some(node));
    // The facts are more recent than the hazards.
    let mut current = status.clone();
    current.evidence.iter_mut().for_each(|evidence| evidence.hazards.clear());
    let problems = health(&Observation::Live(&current), &[], &Records::default(), status.at).problems.into_iter();
    let problems = problems.filter(|it| it.kind != ProblemKind::NoFenceMethod || it.nodes.iter().any(is_owner));
    let unexplained = problems.map(|Problem { kind, key, summary, nodes, services, cause, advice, .. }| {
        let plain = Cause::new(kind.key(), sentence!("{^text}.", text = summary));
        let cause = Cause {
            node: nodes.into_iter().next(),
            service: services.into_iter().next(),
            problem: cause
                .map_or(plain.problem, |cause| sentence!("{failure}: {cause}", failure = summary, cause).into()),
            advice: advice.unwrap_or(plain.advice),
            ..plain
        };
        firewall::with_failover_ports(cause, cluster, status, &key)
    });
    let place = causes.iter().position(is_remover).unwrap_or(causes.len());
    causes.splice(place..place, unexplained);
}

fn list<'a>(names: impl IntoIterator<Item = &'a NodeName>) -> String {
    names.into_iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
}

fn last_line(output: &str) -> Option<&str> {
    output.lines().map(str::trim).rfind(|line| !line.is_empty())
}
