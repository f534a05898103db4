//! One of two nodes boots while the other one is off. It gets no quorum (`wait_for_all`), but after a waiting time it
//! forms a provisional state in which only the services without fencing run.

use model::conf::types::Conf;
use model::ids::Time;
use model::sentence;

use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::runner::ServicesToKeep;
use crate::runner::assignment::LocalQuorum;
use crate::runner::without_fencing::Holding;

impl Engine {
    /// Whether this node runs services without quorum.
    pub fn is_alone(&self) -> bool {
        self.replicated().is_some_and(|state| state.is_alone)
    }

    /// Whether this partition may decide and start services.
    pub(crate) fn may_decide(&self) -> bool {
        self.is_quorate() || self.is_alone()
    }

    /// The configuration, if it lets this node run services without quorum.
    pub(crate) fn lone_conf(&self) -> Option<&Conf> {
        let conf = self.conf().filter(|_| self.quorum_here() == LocalQuorum::No && self.stage != DaemonPhase::Cut)?;
        conf.start_alone_ms().map(|_| &**conf)
    }

    /// Whether services run here that must stop without quorum.
    pub(crate) fn runs_services_needing_quorum(&self) -> bool {
        match self.lone_conf() {
            Some(conf) => self.runner.not_stopped().iter().any(|name| !conf.starts_without_fencing(name)),
            None => !self.runner.is_idle(),
        }
    }

    /// When this node forms its provisional state. A daemon that finds such services running continues at once.
    pub(crate) fn start_alone_at(&self) -> Option<Time> {
        if !self.joining.phase.is_waiting() || self.joining.awaits_all || !self.is_only_node() {
            return None;
        }
        let conf = self.lone_conf()?;
        let is_serving = conf.services_without_fencing().any(|it| self.runner.holding(&it.name) == Holding::Yes);
        Some(self.view_at.plus_ms(if is_serving { 0 } else { conf.start_alone_ms()? }))
    }

    fn is_only_node(&self) -> bool {
        self.ring.members == [self.me] && !self.view.is_empty() && self.view.iter().all(|it| it.node == self.me)
    }

    /// With quorum or another node, the cluster forms as usual. It finds the services that run here.
    pub(crate) fn end_being_alone(&mut self, now: Time, has_company: bool, out: &mut EngineOutput) {
        if !self.is_alone() || (!has_company && self.quorum_here() == LocalQuorum::No) {
            return;
        }
        let text = sentence!(
            "{node} is no longer isolated from the cluster; its services keep running",
            node = self.name_of(self.me)
        );
        self.discard_state(now, text, ServicesToKeep::Running, out);
    }
}
