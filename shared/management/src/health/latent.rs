//! Problems that the status does not show and that matter at the next failure: findings of the scheduled checks,
//! missing or unproven fencing, and notifications that do not arrive.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Text;
use model::status::risks::AcceptedRisk;
use model::status::{
    ClusterEvidence, ClusterStatus, FENCE_PROOF_LIFE_MS, FenceProof, FenceVerdict, Membership, ServiceStatus,
};

use super::catalogue::fencing_may_fail;
use super::planned_work::TaskActivity;
use super::problem::{Acceptance, Problem, ProblemKind, Remedy, list};
use crate::health::checks::{self, Check, Finding};

/// What the console has stored about a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Records {
    /// Unresolved findings of the scheduled checks, each with the time at which it was first found.
    pub findings: Vec<(Finding, Time)>,
    /// Nodes that have no fence method although other nodes would have to fence them.
    pub unprotected: Vec<NodeName>,
    pub unproven: Vec<UnprovenMethod>,
    /// Nodes that luci is not paired with.
    pub unpaired: Vec<NodeName>,
    pub channels: Vec<FailingChannel>,
    /// By the key of the problem.
    pub acceptances: BTreeMap<String, Acceptance>,
    /// When the failures of the open incidents began, by node or service. A loss of quorum has the empty name.
    pub failures: BTreeMap<String, Time>,
    /// When the last failure of each node began, and when the node was fenced.
    pub losses: BTreeMap<String, (Time, Time)>,
    /// The addresses of the fence devices, by name.
    pub device_addresses: BTreeMap<String, String>,
    /// For `Health::during`.
    pub work: Option<TaskActivity>,
}

impl Records {
    /// The fence methods for which the members have no valid proof. A single node has no peer to fence it.
    pub fn of_members(status: &ClusterStatus) -> Self {
        let is_proven = |proof: &FenceProof| {
            proof.verdict == FenceVerdict::Proven
                && proof.at.is_some_and(|at| status.at.since_ms(at) <= FENCE_PROOF_LIFE_MS)
        };
        let proofs = status.nodes.iter().flat_map(|node| node.fence_proofs.iter().map(move |proof| (node, proof)));
        let methods = proofs.filter(|(_, proof)| status.nodes.len() > 1 && !is_proven(proof)).map(|(node, proof)| {
            let failed_at =
                proof.at.filter(|_| matches!(proof.verdict, FenceVerdict::Failed | FenceVerdict::Disproved));
            UnprovenMethod { node: node.name.clone(), method: proof.method.clone(), failed_at }
        });
        Self { unproven: methods.collect(), ..Self::default() }
    }

    /// Adds what the cluster itself has recorded.
    pub(super) fn with(&self, evidence: &ClusterEvidence) -> Self {
        let mut records = Self { unprotected: evidence.unprotected.clone(), ..self.clone() };
        for AcceptedRisk { key, by, reason, until } in evidence.accepted.iter().cloned() {
            records.acceptances.insert(key, Acceptance { by, reason, until });
        }
        records
    }
}

/// A fence method without a valid proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnprovenMethod {
    pub node: NodeName,
    pub method: String,
    /// When its last use or test failed; `None` if it is only untested.
    pub failed_at: Option<Time>,
}

/// A notification channel whose last delivery failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingChannel {
    pub name: String,
    pub error: String,
    pub since: Time,
}

/// `present`: the problems in the status. Fencing that is failing right now, or has an alarm, is not reported twice.
pub(super) fn problems(
    status: Option<&ClusterStatus>,
    records: &Records,
    present: &[Problem],
    now: Time,
) -> Vec<Problem> {
    let is_of_fencing = |problem: &&Problem| {
        problem.kind == ProblemKind::NodeFailed || matches!(problem.remedies[..], [Remedy::TestFencing { .. }])
    };
    let has_failed = |node: &NodeName| present.iter().filter(is_of_fencing).any(|one| one.nodes.contains(node));
    let is_hidden = |finding: &Finding| match (finding.check, &finding.node) {
        (Check::Fencing, Some(node)) => has_failed(node),
        (Check::Disk, Some(node)) => status.and_then(|it| it.node(node)).is_some_and(checks::cannot_write),
        _ => false,
    };
    let mut problems = findings(records.findings.iter().filter(|(finding, _)| !is_hidden(finding)));
    let unprotected: Vec<NodeName> = records.unprotected.iter().filter(|node| !has_failed(node)).cloned().collect();
    let consequence = match status.is_some_and(|status| status.services.iter().any(ServiceStatus::skips_fencing)) {
        true => sentence!("Services that need fencing stay down if their node fails"),
        false => sentence!("Services stay down if their node fails"),
    };
    for unprotected in by_acceptance(ProblemKind::NoFenceMethod, unprotected, records, now) {
        let first = &unprotected[0];
        let nodes = list(&unprotected);
        let problem = Problem::new(ProblemKind::NoFenceMethod, &nodes, sentence!("No fence method for {nodes}", nodes))
            .consequence(consequence.clone())
            .advice(sentence!("Add a fence device, then give each node a fence method."))
            .remedies([Remedy::AddFenceMethod { node: first.clone() }]);
        problems.push(Problem { nodes: unprotected, ..problem });
    }
    let unproven = || records.unproven.iter().filter(|one| !status.is_some_and(|status| awaits_reboot(status, one)));
    let mut untested = Vec::new();
    for UnprovenMethod { node, method, failed_at } in unproven().filter(|one| !has_failed(&one.node)) {
        match failed_at.filter(|at| !status.is_some_and(|status| has_recovered(status, node, method, *at))) {
            Some(at) => problems.push(method_failed(node, method, at)),
            None if untested.contains(node) => {}
            None => untested.push(node.clone()),
        }
    }
    for untested in by_acceptance(ProblemKind::FencingUntested, untested, records, now) {
        let open = Vec::from_iter(unproven().filter(|one| untested.contains(&one.node)));
        problems.push(untested_methods(status, untested, &open));
    }
    problems.extend(unpaired(&records.unpaired));
    problems.extend(records.channels.iter().map(channel));
    problems
}

/// Whether a method has fenced its node, which has not returned yet. Its new boot will be the proof.
pub fn awaits_reboot(status: &ClusterStatus, UnprovenMethod { node, method, failed_at }: &UnprovenMethod) -> bool {
    let away = status.node(node).filter(|node| node.member != Membership::Member && failed_at.is_none());
    away.is_some_and(|node| {
        node.fence_proofs.iter().any(|it| it.method == *method && it.verdict == FenceVerdict::Claimed)
    })
}

/// `open`: the methods of these nodes that lack a proof.
fn untested_methods(status: Option<&ClusterStatus>, untested: Vec<NodeName>, open: &[&UnprovenMethod]) -> Problem {
    let nodes = list(&untested);
    let all = untested.iter().filter_map(|node| status?.node(node)).flat_map(|node| &node.fence_proofs);
    let methods = BTreeSet::from_iter(open.iter().map(|one| one.method.as_str()));
    let recovered = Vec::from_iter(open.iter().filter_map(|UnprovenMethod { node, method, failed_at }| {
        let text = sentence!(
            "Fence method {method} failed when {node} was last fenced, but its fence device is responding again",
            method,
            node
        );
        has_recovered(status?, node, method, (*failed_at)?).then(|| Text::from(text))
    }));
    let summary = match methods.first().filter(|_| methods.len() == 1) {
        Some(&method) if recovered.len() == open.len() => {
            sentence!("Fence method {method} needs a new test on {nodes}", method, nodes)
        }
        Some(&method) if all.count() > open.len() => {
            sentence!("Fence method {method} is untested on {nodes}", method, nodes)
        }
        _ => sentence!("Fencing is untested on {nodes}", nodes),
    };
    let unused = methods.iter().filter(|_| methods.len() > 1).filter_map(|&method| {
        let own = open.iter().filter(|one| one.method == method && one.failed_at.is_none());
        let nodes = list(&Vec::from_iter(own.map(|one| one.node.clone())));
        (!nodes.is_empty())
            .then(|| Text::from(sentence!("Fence method {method} is untested on {nodes}", method, nodes)))
    });
    let problem = Problem::new(ProblemKind::FencingUntested, &nodes, summary)
        .cause(Text::sentences(unused.chain(recovered)))
        .advice(sentence!(
            "Test fencing by letting the cluster power-cycle the node. The node's services are moved to other \
             nodes before the test."
        ))
        .remedies([Remedy::TestFencing { node: untested[0].clone() }]);
    Problem { nodes: untested, ..problem }
}

/// Whether a method failed while its node was down, and answers again: a board loses power with its node.
fn has_recovered(status: &ClusterStatus, node: &NodeName, method: &str, failed_at: Time) -> bool {
    let mut answers = status.evidence.iter().flat_map(|evidence| &evidence.fencing);
    status
        .node(node)
        .and_then(|own| own.last_fenced.as_ref())
        .is_some_and(|it| it.at >= failed_at && it.witnessed_reboot != Some(false))
        && answers.any(|it| it.node == *node && it.method == method && it.works() && it.at > Some(failed_at))
}

/// Whether the key of a risk of several nodes names this node.
pub(super) fn names(key: &str, kind: ProblemKind, node: &NodeName) -> bool {
    let nodes = key.split_once('/').filter(|(of, _)| *of == kind.key());
    nodes.is_some_and(|(_, nodes)| nodes.split(", ").any(|one| one == node.as_str()))
}

/// Groups nodes by the acceptance of their risk, so that a further node does not reopen it for all. No group is empty.
fn by_acceptance(kind: ProblemKind, nodes: Vec<NodeName>, records: &Records, now: Time) -> Vec<Vec<NodeName>> {
    let mut groups: BTreeMap<Option<&String>, Vec<NodeName>> = BTreeMap::new();
    for node in nodes {
        let acceptance = records.acceptances.iter().find(|(key, one)| one.until > now && names(key, kind, &node));
        groups.entry(acceptance.map(|(key, _)| key)).or_default().push(node);
    }
    groups.into_values().collect()
}

/// One problem per finding, but only one per fence device, however many nodes use it.
fn findings<'a>(findings: impl Iterator<Item = &'a (Finding, Time)>) -> Vec<Problem> {
    let mut problems: Vec<Problem> = Vec::new();
    for (finding, since) in findings.filter(|(finding, _)| finding.severity != checks::Severity::Unknown) {
        let device = checks::device_in_advice(&finding.remedy).filter(|_| finding.is_of_device());
        let edit = device.map(|device| Remedy::EditFenceDevice { device: device.to_owned() });
        if let Some(same) = problems.iter_mut().find(|one| edit.is_some() && one.remedies.first() == edit.as_ref()) {
            same.nodes.extend(finding.node.clone());
            same.nodes.dedup();
            if same.nodes.len() > 1 {
                same.consequence = Some(sentence!("Services may stay down if their node fails").into());
            }
            same.since = same.since.min(Some(*since));
            continue;
        }
        // Accepting a warning does not accept the error that it becomes.
        let level = if finding.severity == checks::Severity::Error { "error" } else { "warning" };
        let problem = Problem::new(ProblemKind::Check, &format!("{}/{level}", finding.key()), finding.text.clone())
            .since(*since)
            .consequence(finding.consequence())
            .advice(finding.remedy.clone())
            .remedies(edit)
            .remedies([Remedy::ShowChecks]);
        let is_minor = finding.severity != checks::Severity::Error;
        problems.push(Problem { nodes: finding.node.iter().cloned().collect(), is_minor, ..problem });
    }
    problems
}

fn unpaired(all: &[NodeName]) -> Option<Problem> {
    let first = all.first()?;
    let nodes = list(all);
    let problem = Problem::new(ProblemKind::Ricci, "unpaired", sentence!("luci is not paired with {nodes}", nodes))
        .next(sentence!(
            "If all nodes that are paired with luci fail, luci cannot reach the cluster until one of them is back."
        ))
        .advice(sentence!("Pair each of these nodes with luci on the node's page."))
        .remedies([Remedy::Pair { node: first.clone() }]);
    Some(Problem { nodes: all.to_vec(), ..problem })
}

fn method_failed(node: &NodeName, method: &str, at: Time) -> Problem {
    let summary = sentence!("Fence method {method} of {node} failed when it was last used or tested", method, node);
    let problem = Problem::new(ProblemKind::FenceMethodFailed, &format!("{node}/{method}"), summary)
        .consequence(fencing_may_fail(node))
        .since(at)
        .advice(sentence!("Test the fence method, and correct it if the test fails."))
        .remedies([Remedy::TestFencing { node: node.clone() }]);
    Problem { nodes: vec![node.clone()], ..problem }
}

fn channel(FailingChannel { name, error, since }: &FailingChannel) -> Problem {
    Problem::new(ProblemKind::Channel, name, sentence!("Notifications do not reach {name}", name))
        .cause(error.as_str())
        .since(*since)
        .advice(sentence!("Correct the settings of the notification channel, then send a test message."))
        .remedies([Remedy::ShowNotifications])
}
