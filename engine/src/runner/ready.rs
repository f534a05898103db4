//! The resources that this node keeps ready for a service on another node (`model::conf::services::overlap`).
//! `readiness` decides what to do with them.

use model::conf::services::start_order::start_order;
use model::ids::{Epoch, Time};
use model::status::Failure;

use crate::runner::checks::Check;
use crate::runner::local::LocalServiceData;
use crate::runner::sequence::Sequence;

/// Resources that run here although their service runs on another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadyResources {
    pub(crate) sequence: Sequence,
    /// When all resources had started.
    pub(crate) since: Option<Time>,
    pub(crate) checks: Vec<Check>,
    /// A failure found by a check.
    pub(crate) failure: Option<Failure>,
    /// The epoch in which this node has reported the stop of the rest of the service.
    pub(crate) demoted_in: Option<Epoch>,
}

impl ReadyResources {
    pub(crate) fn new(sequence: Sequence) -> Self {
        Self { sequence, since: None, checks: Vec::new(), failure: None, demoted_in: None }
    }

    /// Everything has started.
    pub(crate) fn begin_checks(&mut self, local: &mut LocalServiceData, now: Time) {
        self.checks = start_order(&local.service).into_iter().map(|resource| Check::new(resource, now)).collect();
        self.since = Some(now);
        local.attempts.failure = None;
    }

    /// The result of a check or start. Here, non-critical resources are treated like any other: they should be ready,
    /// too.
    pub(crate) fn first_failure(&self) -> Option<&Failure> {
        let skipped = self.sequence.skipped.first().map(|(_, failure)| failure);
        let of_start = self.sequence.failure.as_ref().or(skipped).filter(|_| self.sequence.current.is_none());
        self.failure.as_ref().or(of_start)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.first_failure().is_some()
    }
}
