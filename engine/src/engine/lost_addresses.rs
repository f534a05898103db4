//! Whether this node may put back a floating IP address that another program has removed. The driver asks just before
//! it does so, and handles no event in between.

use model::ids::{ResourceName, ServiceName, Time};

use crate::engine::Engine;
use crate::runner::assignment::LocalQuorum;

impl Engine {
    /// Whether the resource has started on this node and is to stay there. That is also true for a frozen service.
    pub fn keeps_started(&self, service: &ServiceName, resource: &ResourceName) -> bool {
        let may_run = self.quorum_here() != LocalQuorum::No || self.is_alone();
        may_run && self.joined.is_some() && self.runner.keeps_started(service, resource)
    }

    /// Whether another node may have taken the addresses of the service. Only a service without fencing can be taken
    /// from a node that still runs it. `was_silent`: an address was missing for long enough to fail a probe.
    pub fn may_be_replaced(&self, now: Time, service: &ServiceName, was_silent: bool) -> bool {
        let skips_fencing = self.conf().is_some_and(|conf| conf.skips_fencing(service));
        skips_fencing && (self.hears_claim(now, service) || (was_silent && self.is_divided()))
    }
}
