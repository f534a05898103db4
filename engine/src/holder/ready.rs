//! The resources that this node keeps ready for a service on another node (`shared::conf::overlap`). `readiness`
//! decides what to do with them.

use shared::ids::Time;
use shared::status::Failure;
use shared::tree::start_order;

use crate::holder::checks::Check;
use crate::holder::local::Local;
use crate::holder::walk::Walk;

/// Resources that run here although their service runs on another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ready {
    pub(crate) walk: Walk,
    /// When all resources had started.
    pub(crate) since: Option<Time>,
    pub(crate) checks: Vec<Check>,
    /// A failure found by a check.
    pub(crate) failure: Option<Failure>,
}

impl Ready {
    pub(crate) fn new(walk: Walk) -> Self {
        Self { walk, since: None, checks: Vec::new(), failure: None }
    }

    /// Everything has started.
    pub(crate) fn begin_checks(&mut self, local: &mut Local, now: Time) {
        self.checks = start_order(&local.service).into_iter().map(|resource| Check::new(resource, now)).collect();
        self.since = Some(now);
        local.attempts.failure = None;
    }

    /// The result of a check or start. Here, non-critical resources are treated like any other: they should be ready,
    /// too.
    pub(crate) fn first_failure(&self) -> Option<&Failure> {
        let skipped = self.walk.skipped.first().map(|(_, failure)| failure);
        let of_start = self.walk.failure.as_ref().or(skipped).filter(|_| self.walk.current.is_none());
        self.failure.as_ref().or(of_start)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.first_failure().is_some()
    }
}
