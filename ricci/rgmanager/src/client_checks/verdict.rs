//! Turns the reports of all nodes on one client check into its status, and decides whether a failure leads to a
//! recovery. Every member comes to the same result; only the owner acts on it.

use model::conf::services::client_checks::ClientCheck;
use model::ids::{NodeName, Time};
use model::sentence;
use model::status::{ClientCheckState, ClientCheckStatus, Gap, ProbeStatus, Reaction};
use node::client_checks::{FaultKind, RequestFault};

use super::tracker::{CheckReport, Role, counts};

/// A report and its node.
pub(super) type NodeReport<'a> = (&'a NodeName, &'a CheckReport);

/// What is known about the service of a check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation<'a> {
    /// `None` unless the service is started.
    pub(super) owner: Option<&'a NodeName>,
    /// `None` if the owner is the only member.
    pub(super) observer: Option<&'a NodeName>,
    pub(super) is_suspended: bool,
    /// Client checks have caused too many recoveries.
    pub(super) is_at_limit: bool,
}

impl Situation<'_> {
    /// The report of the owner or the observer on the present start of the service.
    pub(super) fn report_of<'r>(&self, role: Role, reports: &[NodeReport<'r>]) -> Option<NodeReport<'r>> {
        let node = if role == Role::Owner { self.owner } else { self.observer }?;
        reports.iter().copied().find(|(from, it)| *from == node && it.role == role && it.owner.as_ref() == self.owner)
    }
}

/// The confirmed failure of a node.
fn failure(found: Option<NodeReport<'_>>) -> Option<(NodeReport<'_>, &RequestFault)> {
    let (node, report) = found.filter(|(_, report)| report.is_confirmed)?;
    Some(((node, report), report.fault.as_ref()?))
}

/// Why a node cannot send requests.
fn unsent(found: Option<NodeReport<'_>>) -> Option<(NodeReport<'_>, &RequestFault)> {
    let (node, report) = found?;
    Some(((node, report), report.fault.as_ref().filter(|fault| fault.kind == FaultKind::Unsent)?))
}

/// Whether the first node got a good answer after the check began to fail on the second.
fn passes_despite(passing: Option<NodeReport<'_>>, failing: NodeReport<'_>) -> bool {
    passing
        .is_some_and(|(_, report)| report.passed_despite.is_some() && report.passed_despite == failing.1.failing_since)
}

/// The status of a check, and whether its service must be recovered now.
pub(super) fn judge(
    check: &ClientCheck,
    situation: Situation<'_>,
    reports: &[NodeReport<'_>],
) -> (ClientCheckStatus, bool) {
    let own = situation.report_of(Role::Owner, reports);
    let other = situation.report_of(Role::Observer, reports);
    let has_passed = |found: Option<NodeReport<'_>>| found.is_some_and(|(_, report)| report.has_passed);
    // Clients are served even if the owner cannot reach its own address.
    let own_failure = failure(own).filter(|(failing, _)| !passes_despite(other, *failing));
    let failed = own_failure.or(failure(other));
    let is_observed = situation.observer.is_some() && unsent(other).is_none();
    let state = match failed {
        _ if situation.owner.is_none() => ClientCheckState::Idle,
        Some((_, fault)) if fault.kind == FaultKind::Loopback => ClientCheckState::LoopbackOnly,
        Some((_, fault)) if !fault.kind.is_silence() => ClientCheckState::ErrorAnswer,
        Some((failing, _)) if own_failure.is_none() && passes_despite(own, failing) => ClientCheckState::OwnerOnly,
        Some(_) => ClientCheckState::NoAnswer,
        None if has_passed(other) || has_passed(own) && !is_observed => ClientCheckState::Passed,
        None => ClientCheckState::Waiting,
    };
    // Only the owner reacts, and it may have failed.
    let reaction = failed.filter(|_| own.is_some()).map(|(failing, fault)| match own_failure {
        _ if !counts(check, fault.kind) => Reaction::Report,
        None if passes_despite(own, failing) => Reaction::Report,
        _ if !has_passed(own) => Reaction::NeverPassed,
        _ if situation.is_suspended => Reaction::Suspended,
        _ if situation.is_at_limit => Reaction::LimitReached,
        _ => Reaction::Recover,
    });
    let is_overdue = own_failure.is_some_and(|((_, report), _)| report.is_overdue);
    let probe = |(node, report): NodeReport<'_>| {
        let failure = report.fault.clone().map(|fault| fault.text.into());
        Some(ProbeStatus { node: node.clone(), at: report.at?, response_us: report.response_us, failure })
    };
    let describe = |((node, _), fault): (NodeReport<'_>, &RequestFault)| {
        sentence!("{target} from {node}: {fault}", target = check.target(), node, fault = fault.text).into()
    };
    let status = ClientCheckStatus {
        name: check.name.clone(),
        kind: check.kind.name().to_owned(),
        target: check.target(),
        state,
        cause: failed.map(describe),
        unsent: unsent(own).or(unsent(other)).map(describe),
        since: failed.and_then(|((_, report), _)| report.failing_since),
        reaction,
        probes: own.into_iter().chain(other).filter_map(probe).collect(),
        gap: gap(reports, state == ClientCheckState::Passed),
    };
    (status, is_overdue && reaction == Some(Reaction::Recover))
}

/// Of the nodes that saw the latest gap, the one that was most like a client.
fn gap(reports: &[NodeReport<'_>], passes: bool) -> Option<Gap> {
    let end = |gap: &Gap| gap.first_answer.unwrap_or(Time(u64::MAX));
    let seen = reports.iter().filter_map(|(_, report)| Some((report.gap?, report.is_gap_remote)));
    let seen = seen.filter(|(gap, is_remote)| *is_remote || !passes || gap.first_answer.is_some());
    let latest = seen.clone().map(|(gap, _)| gap.first_failure).max()?;
    let same = seen.filter(|(gap, _)| end(gap) >= latest);
    same.max_by_key(|(gap, is_remote)| (gap.last_answer.is_some(), *is_remote, gap.last_answer)).map(|(gap, _)| gap)
}
