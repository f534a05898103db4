//! Services with `<replicated>`: when the choice of a primary waits, and when a primary must go.

use model::conf::types::Service;
use model::ids::{NodeId, Time};
use model::placement::promotion::{PromotionObstacle, score};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::next::Wait;
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, Rank};
use crate::state::replicated::node_name;
use crate::types::AfterStop;

/// How long a request waits for a score. Agents compare their copies during several checks before they give one.
const SCORE_PATIENCE_MS: u64 = 90_000;

impl ServiceView<'_> {
    /// A first start waits for all copies. A failover waits only if no copy can be promoted yet.
    pub(super) fn await_replicas(&self, service: &Service, ranked: &[Rank], now: Time) -> Option<Wait> {
        if !service.promotes() {
            return None;
        }
        let record = self.record;
        let restarts_on = record.last_owner.filter(|_| record.round.check_failed && !record.has_primary_failed());
        let waits_for_all = ranked.is_empty() || record.state != ServiceState::Recovering;
        let is_awaited = |node: NodeId| waits_for_all || record.round.prefer.or(restarts_on) == Some(node);
        let mut nodes = self.eligible_nodes.iter().copied().filter(|node| !record.round.tried.contains(node));
        if nodes.clone().any(|node| is_awaited(node) && self.state.is_replica_pending(self.conf, self.name, node)) {
            return Some(Wait::OwnCopies);
        }
        let until = record.order.as_ref().map(|order| order.since.plus_ms(SCORE_PATIENCE_MS));
        let until = until.filter(|at| now < *at && ranked.is_empty() && nodes.any(|node| record.copies.runs_on(node)));
        self.look_again(until);
        until.map(|_| Wait::PromotionScore)
    }

    /// A missing score is no reason: scores are lost when all daemons restart, and the next check sets them again.
    pub(super) fn demote(&self, service: &Service, owner: NodeId, load: &Load<'_>) -> Option<(Decision, Reason)> {
        let is_forbidden =
            matches!(score(service, owner, load), Err(PromotionObstacle::Banned(_) | PromotionObstacle::Negative(_)));
        if !is_forbidden || !self.state.lost.is_empty() || self.state.locked {
            return None;
        }
        self.stop(AfterStop::Recover, Reason::Demoted { node: node_name(self.conf, owner) })
    }
}
