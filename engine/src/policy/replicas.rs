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
    /// What the choice of a primary waits for. `ranked`: the nodes that could be promoted now.
    pub(super) fn await_replicas(&self, service: &Service, ranked: &[Rank], now: Time) -> Option<Wait> {
        if !service.promotes() {
            return None;
        }
        let is_starting = |node: NodeId| self.state.is_replica_pending(self.conf, self.name, node);
        if self.untried_nodes().any(|node| self.is_worth_waiting_for(node, ranked) && is_starting(node)) {
            return Some(Wait::OwnCopies);
        }
        let until = self.score_deadline(ranked).filter(|at| now < *at)?;
        self.look_again(Some(until));
        Some(Wait::PromotionScore)
    }

    fn untried_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.eligible_nodes.iter().copied().filter(|node| !self.record.round.tried.contains(node))
    }

    /// Whether the choice waits for a copy that is starting on this node.
    fn is_worth_waiting_for(&self, node: NodeId, ranked: &[Rank]) -> bool {
        let record = self.record;
        // At a first start, such as after a boot, the slowest node may have the newest data.
        if record.state != ServiceState::Recovering {
            return true;
        }
        // A failover in which no copy can be promoted yet has nothing to lose.
        if ranked.is_empty() {
            return true;
        }
        // Otherwise only the chosen node counts: the target of a move, or the owner after another resource than the
        // primary has failed its check.
        let restarts_on = record.last_owner.filter(|_| record.round.check_failed && !record.has_primary_failed());
        record.round.prefer.or(restarts_on) == Some(node)
    }

    /// Until when a request waits, if copies run but none has a score. An enable after a total outage is an example.
    fn score_deadline(&self, ranked: &[Rank]) -> Option<Time> {
        let order = self.record.order.as_ref()?;
        let lacks_score = ranked.is_empty() && self.untried_nodes().any(|node| self.record.copies.runs_on(node));
        lacks_score.then(|| order.since.plus_ms(SCORE_PATIENCE_MS))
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
