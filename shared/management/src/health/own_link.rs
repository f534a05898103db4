//! A node whose cluster links have no carrier reports that first. It cannot tell whether the other nodes have failed.

use model::sentence;
use model::status::{Alarm, AlarmKind, ClusterStatus};

use super::problem::{Problem, ProblemKind, Remedy, Severity, list};

/// Whether the problem explains all others of its severity.
pub(super) fn comes_first(problem: &Problem) -> bool {
    problem.kind == ProblemKind::Connectivity && problem.severity == Severity::Error
}

/// The problem for the alarm of the node that reports the status.
pub(super) fn problem(status: &ClusterStatus) -> Option<Problem> {
    let node = status.nodes.iter().find(|node| node.local)?;
    let Alarm { cause, remedy, since, .. } = node.alarms.iter().find(|it| it.kind == AlarmKind::NoCarrier)?;
    let problem = Problem::new(ProblemKind::Connectivity, &format!("{}/carrier", node.name), cause.clone());
    Some(Problem { nodes: vec![node.name.clone()], ..problem.error().since(*since).advice(remedy.clone()) })
}

/// Rewrites the problems that follow from `own`. Their kinds and remedies stay, because a direct cable also loses its
/// carrier when the other node is off.
pub(super) fn explain(own: &Problem, problems: &mut Vec<Problem>) {
    problems.retain(|it| it.kind != ProblemKind::QuorumDevice);
    let node = list(&own.nodes);
    for problem in problems.iter_mut() {
        let others = list(&problem.nodes);
        match problem.kind {
            ProblemKind::NoQuorum => {}
            ProblemKind::NodeFailed => problem.summary = sentence!("{node} cannot reach {others}", node, others).into(),
            _ => continue,
        }
        let advice = match problem.remedies.iter().any(|it| matches!(it, Remedy::ConfirmOff { .. })) {
            true => sentence!(
                "Repair the network connection of {node} first. {others} may still be running services, so make sure \
                 that it is off before you run: fence_ack_manual {others}",
                node,
                others
            ),
            false => sentence!("Repair the network connection of {node} first.", node),
        };
        problem.cause = Some(own.summary.clone());
        problem.agent = None;
        problem.advice = Some(advice.into());
    }
}
