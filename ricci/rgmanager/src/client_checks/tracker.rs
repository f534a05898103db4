//! What one node knows about one client check from its own requests, and when it sends the next one. No clock and no
//! network: `prober` provides both.

use std::sync::Arc;

use model::conf::services::client_checks::{CheckKind, ClientCheck};
use model::ids::{NodeName, Time};
use model::status::Gap;
use node::client_checks::{FaultKind, RequestFault};
use serde::{Deserialize, Serialize};

/// Pause between requests while the exact time of a change matters.
pub(super) const QUICK_MS: u64 = 100;
/// Pause between requests that confirm a failure, and between those of a long silence.
const BRISK_MS: u64 = 1_000;
/// Requests are quick for this time after a change of the service or the first failure.
const QUICK_FOR_MS: u64 = 120_000;
/// A failure is reported when it has lasted this long.
const CONFIRM_MS: u64 = 2_000;
/// The same before the first answer after a start: many servers need some seconds to open their port.
const WARM_UP_MS: u64 = 8_000;

/// What this node has to do for a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CheckAssignment {
    pub(super) check: Arc<ClientCheck>,
    pub(super) role: Role,
    pub(super) phase: Phase,
    /// The service is frozen, locked or incomplete: failures do not count for a recovery.
    pub(super) is_suspended: bool,
    /// Since when the check fails on the other node that runs it, by the clock of that node.
    pub(super) peer_failing: Option<Time>,
    /// The server belongs to another service and runs already, so a start of this one needs no time to warm up.
    pub(super) is_only_address: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Role {
    Owner,
    /// The node that stands for the clients.
    Observer,
    /// Neither any more. The node only measures the end of a gap that it has seen begin.
    #[default]
    #[serde(other)]
    Former,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Phase {
    Started {
        owner: NodeName,
        at: Option<Time>,
    },
    /// The service starts, stops, moves or waits for recovery.
    Changing,
    Off,
}

/// The results of one node, as all members get them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CheckReport {
    pub(super) role: Role,
    /// The owner of the started service that the results describe.
    pub(super) owner: Option<NodeName>,
    /// The end of the last request.
    pub(super) at: Option<Time>,
    pub(super) response_us: Option<u32>,
    pub(super) fault: Option<RequestFault>,
    pub(super) failing_since: Option<Time>,
    /// The failure has lasted long enough to be reported.
    pub(super) is_confirmed: bool,
    /// The failure has lasted long enough for a recovery.
    pub(super) is_overdue: bool,
    /// A request has succeeded since the service started, or should have, because the service has only addresses.
    pub(super) has_passed: bool,
    /// `CheckAssignment::peer_failing` before the last request, if that succeeded. It shows without a common clock
    /// that the request came after the failure on the other node.
    pub(super) passed_despite: Option<Time>,
    pub(super) gap: Option<Gap>,
    /// This node was not the owner when the gap began.
    pub(super) is_gap_remote: bool,
}

impl CheckReport {
    /// Whether more differs than the details of the last request.
    pub(super) fn is_news(&self, before: &Self) -> bool {
        let essence = |report: &Self| {
            let kind = report.fault.as_ref().map(|fault| fault.kind);
            (kind, Self { at: None, response_us: None, fault: None, ..report.clone() })
        };
        essence(self) != essence(before)
    }
}

/// One finished request.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) begun: Time,
    pub(super) ended: Time,
    pub(super) response_us: u32,
    pub(super) result: Result<(), RequestFault>,
}

#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) duty: CheckAssignment,
    pub(super) report: CheckReport,
    /// When the phase began.
    changed: Time,
    last_answer: Option<Time>,
    /// The first of the failures in a row that count for a recovery.
    counted_since: Option<Time>,
    /// A request has succeeded, also before the last start, so the check itself is right.
    is_proven: bool,
}

impl Tracker {
    pub(super) fn new(duty: CheckAssignment, now: Time) -> Self {
        let report = CheckReport::default();
        let mut tracker = Self { duty, report, changed: now, last_answer: None, counted_since: None, is_proven: false };
        tracker.restart(now);
        tracker
    }

    /// Forgets everything but the gap.
    fn restart(&mut self, now: Time) {
        let owner = match &self.duty.phase {
            Phase::Started { owner, .. } => Some(owner.clone()),
            Phase::Changing | Phase::Off => None,
        };
        let CheckReport { gap, is_gap_remote, .. } = self.report;
        self.report = CheckReport { role: self.duty.role, owner, gap, is_gap_remote, ..CheckReport::default() };
        self.changed = now;
        self.counted_since = None;
    }

    /// Takes a new assignment. Returns whether a request is due at once.
    pub(super) fn follow(&mut self, duty: CheckAssignment, now: Time) -> bool {
        let before = std::mem::replace(&mut self.duty, duty);
        let is_new = self.duty.is_other_work(&before);
        self.is_proven &= self.duty.check == before.check;
        if is_new {
            self.restart(now);
        }
        if self.duty.is_suspended {
            self.counted_since = None;
            self.report.is_overdue = false;
        }
        if self.duty.role == Role::Former && !self.is_in_gap() {
            self.last_answer = None;
        }
        is_new || before.peer_failing != self.duty.peer_failing
    }

    fn is_in_gap(&self) -> bool {
        self.report.gap.is_some_and(|gap| gap.first_answer.is_none())
    }

    /// Whether the node has nothing to do until its assignment changes.
    pub(super) fn is_idle(&self) -> bool {
        self.duty.phase == Phase::Off || self.duty.role == Role::Former && !self.is_in_gap()
    }

    /// Takes the result of a request that was sent under the current assignment.
    pub(super) fn take(&mut self, Sample { begun, ended, response_us, result }: Sample) {
        if result.as_ref().is_err_and(|fault| fault.kind == FaultKind::Unsent) {
            self.restart(self.changed);
            // This node cannot measure the end of a gap, or the begin of the next.
            self.report.gap.take_if(|gap| gap.first_answer.is_none());
            self.report.at = Some(ended);
            self.report.fault = result.err();
            self.last_answer = None;
            return;
        }
        let was_in_gap = self.is_in_gap();
        let duty = &self.duty;
        let report = &mut self.report;
        report.at = Some(ended);
        report.response_us = Some(response_us);
        let Err(fault) = result else {
            // After a failure here, the other node has probably not noticed yet that the server is back.
            report.passed_despite = duty.peer_failing.filter(|_| !report.is_confirmed);
            report.fault = None;
            report.failing_since = None;
            self.counted_since = None;
            report.has_passed = true;
            self.is_proven = true;
            report.is_confirmed = false;
            report.is_overdue = false;
            if let Some(gap) = &mut report.gap {
                gap.first_answer.get_or_insert(ended);
            }
            self.last_answer = (duty.role != Role::Former).then_some(ended);
            return;
        };
        if !was_in_gap {
            report.gap = Some(Gap { last_answer: self.last_answer, first_failure: begun, first_answer: None });
            report.is_gap_remote = duty.role != Role::Owner;
        }
        let patience_ms = if report.has_passed { CONFIRM_MS } else { WARM_UP_MS };
        // A single request never decides, however long it took.
        let has_lasted = |since: Option<Time>, ms: u64| since.is_some_and(|since| ended.since_ms(since) >= ms);
        report.is_confirmed |= fault.kind == FaultKind::Denied || has_lasted(report.failing_since, patience_ms);
        report.failing_since.get_or_insert(begun);
        let counts = counts(&duty.check, fault.kind) && !duty.is_suspended;
        report.is_overdue = counts && has_lasted(self.counted_since, duty.check.recover_after_ms);
        report.has_passed |= report.is_overdue && self.is_proven && duty.is_only_address;
        report.is_confirmed |= report.is_overdue && report.has_passed;
        self.counted_since = counts.then(|| self.counted_since.unwrap_or(begun));
        report.passed_despite = None;
        report.response_us = report.response_us.filter(|_| matches!(fault.kind, FaultKind::Error | FaultKind::Denied));
        report.fault = Some(fault);
    }

    /// The pause before the next request. `is_alert`: a node may have failed.
    pub(super) fn pause_ms(&self, now: Time, is_alert: bool) -> u64 {
        let check = &self.duty.check;
        let report = &self.report;
        let since = report.failing_since.unwrap_or(self.changed);
        let hurried = if now.since_ms(since) < QUICK_FOR_MS { QUICK_MS } else { BRISK_MS };
        let is_changing = self.duty.phase == Phase::Changing;
        let pause_ms = match report.fault.as_ref().map(|fault| fault.kind) {
            Some(FaultKind::Denied) => check.interval_ms,
            Some(FaultKind::Unsent) => BRISK_MS,
            Some(FaultKind::Silent | FaultKind::Refused) => hurried,
            _ if is_changing => hurried,
            None if self.is_in_gap() => hurried,
            None if is_alert && self.duty.role != Role::Owner => QUICK_MS,
            None => check.interval_ms,
            Some(FaultKind::Error) if !report.has_passed && !report.is_confirmed => QUICK_MS,
            Some(_) if !report.is_confirmed => BRISK_MS,
            Some(_) => check.interval_ms,
        };
        match check.kind {
            // Each request starts a process.
            CheckKind::Program if pause_ms == BRISK_MS && report.is_confirmed => check.interval_ms,
            CheckKind::Program => pause_ms.max(BRISK_MS),
            _ => pause_ms,
        }
    }
}

impl CheckAssignment {
    /// Whether the results of the other assignment, and a request that was sent under it, have no meaning for this one.
    pub(super) fn is_other_work(&self, other: &Self) -> bool {
        (&self.check, self.role, &self.phase) != (&other.check, other.role, &other.phase)
    }
}

/// Whether such a failure can lead to a recovery.
pub(super) fn counts(check: &ClientCheck, kind: FaultKind) -> bool {
    match kind {
        FaultKind::Silent | FaultKind::Refused => check.recovers,
        FaultKind::Error | FaultKind::Denied => check.recovers_errors,
        FaultKind::Loopback | FaultKind::Unsent => false,
    }
}
