//! Services follow their connectivity targets: a service moves to a node that has been reaching more of them for long
//! enough, and does not return to a node that reaches fewer. Nothing moves while a node has not reported, or if all
//! nodes lose the same target.

use model::conf::types::Service;
use model::ids::{NodeId, Time};
use model::status::Reason;

use crate::message::Decision;
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, Rank, rank};
use crate::state::replicated::node_name;

impl ServiceView<'_> {
    /// Moves a started service to a node that reaches more of its targets.
    pub(super) fn follow_targets(
        &self,
        service: &Service,
        owner: NodeId,
        load: &Load<'_>,
        now: Time,
    ) -> Option<(Decision, Reason)> {
        let reachability = load.reachability()?;
        let rules = &self.conf.connectivity;
        let targets = self.conf.targets_of(service);
        let able =
            rules.moves_services && rules.max_moves > 0 && !targets.is_empty() && self.eligible_nodes.contains(&owner);
        if !able || obstacle(self.state, self.conf, self.name, self.record).is_some() {
            return None;
        }
        let mut soonest: Option<Time> = None;
        let mut ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        ranked.retain(|rank| !self.awaits_carrier(service, rank.node));
        // A move that is being prepared keeps its destination.
        ranked.sort_by_key(|rank| self.record.copies.next.is_none_or(|it| it.on != rank.node));
        for Rank { node, .. } in ranked {
            let more = |here: u32, there: u32| there > here;
            let Some(since) = reachability.since(&targets, (owner, node), more) else { continue };
            let due = since.plus_ms(rules.hold_ms).max(self.may_move_at(node, now));
            if due <= now {
                let better = load.more_targets(service, node, owner);
                let node_name = node_name(self.conf, node);
                return self.move_to(service, node, Reason::BetterNode { node: node_name, targets: better });
            }
            soonest = Some(soonest.map_or(due, |soonest| soonest.min(due)));
        }
        self.look_again(soonest);
        None
    }

    /// Rate limit: when the service may next move to this node for connectivity.
    fn may_move_at(&self, node: NodeId, now: Time) -> Time {
        let rules = &self.conf.connectivity;
        let forgotten = |at: Time| at.plus_ms(rules.window_ms);
        let moves = || self.record.moves.for_targets.iter().filter(|made| forgotten(made.at) > now);
        let surplus = moves().count().checked_sub(rules.max_moves as usize);
        let braked = surplus.and_then(|surplus| moves().nth(surplus));
        let failed = moves().rfind(|made| made.failed && made.to == node);
        braked.into_iter().chain(failed).map(|made| forgotten(made.at)).max().unwrap_or_default()
    }

    /// Whether the service may return to a node that it prefers: the node has been reaching at least as many targets
    /// for long enough, and the service has not moved too often.
    pub(super) fn may_return_to(
        &self,
        service: &Service,
        node: NodeId,
        owner: NodeId,
        load: &Load<'_>,
        now: Time,
    ) -> bool {
        if self.awaits_carrier(service, node) {
            return false;
        }
        let Some(reachability) = load.reachability() else { return true };
        let targets = self.conf.targets_of(service);
        let rules = &self.conf.connectivity;
        if targets.is_empty() || !rules.moves_services {
            return true;
        }
        let no_fewer = |here: u32, there: u32| there >= here;
        let Some(since) = reachability.since(&targets, (owner, node), no_fewer) else { return false };
        // One move is kept in reserve in case the next node loses its targets, too.
        let moves = &self.record.moves.for_targets;
        let most = (rules.max_moves as usize).saturating_sub(1).max(1);
        let unrest = moves.len().checked_sub(most).and_then(|surplus| moves.get(surplus));
        let calm = unrest.map(|made| made.at.plus_ms(rules.window_ms)).unwrap_or_default();
        let due = since.plus_ms(rules.hold_ms).max(calm);
        self.look_again((due > now).then_some(due));
        due <= now
    }
}
