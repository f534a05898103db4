//! Services with a replicated database: which standbys confirm commits, and when and where a copy is promoted.

use std::collections::BTreeSet;

use model::conf::services::databases::ReplicationMode;
use model::conf::types::Service;
use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::status::{CopyFigures, DatabaseReason, Reason};

use crate::database::{Condition, Roster};
use crate::message::{Decision, RosterChange};
use crate::policy::next::{NextStep, PrimaryObstacle, Wait};
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::state::databases::replication::JobPurpose;
use crate::state::databases::view::DatabaseView;
use crate::state::placement::{Load, Rank, rank};
use crate::state::replicated::node_name;
use crate::state::rivals;
use crate::types::AfterStop;

/// After a promotion, commits wait this long for a standby that has not connected yet.
const CONNECT_GRACE_MS: u64 = 5_000;

/// A planned promotion waits this long for the copy of the preferred node.
const CATCH_UP_MS: u64 = 10_000;

type OptionalDecision = Option<(Decision, Reason)>;

fn because(why: DatabaseReason) -> Reason {
    Reason::Database { why }
}

/// The primary does not return to a node just because it is preferred: not while nodes are upgraded one by one, and not
/// at the cost of replication slots.
fn awaits_upgrade(view: DatabaseView<'_>, owner: NodeId, to: NodeId, reason: &Reason) -> Option<PrimaryObstacle> {
    if !matches!(reason, Reason::HomeAgain { .. } | Reason::BetterNode { targets: None, .. }) {
        return None;
    }
    let serves = |node| view.replication.figures_pass(node, |figures| figures.lacks.is_empty());
    // `lacks` is too late for this: it depends on how far the copy had replayed at its last survey.
    let sorts_alike = view
        .replication
        .figures_pass(owner, |primary| view.replication.figures_pass(to, |next| !next.may_sort_unlike(primary)));
    let has_slots = view.replication.figures_pass(owner, |primary| {
        view.replication.figures_pass(to, |next| primary.slots_missing_on(next).is_empty())
    });
    if view.strands_a_copy(to) {
        Some(PrimaryObstacle::NewerServer)
    } else if !has_slots {
        Some(PrimaryObstacle::MissingSlots)
    } else if !sorts_alike {
        Some(PrimaryObstacle::OtherLocales)
    } else {
        (serves(owner) && !serves(to)).then_some(PrimaryObstacle::Lacks)
    }
}

impl ServiceView<'_> {
    /// For a service that is started: turns a move that its database cannot make now into a wait.
    pub(super) fn hold_database_move(&self, load: &Load<'_>, owner: NodeId, decided: NextStep) -> NextStep {
        let view = self.state.database(self.conf, self.name).filter(|view| view.replication.vacancy.is_none());
        let Some(view) = view else { return decided };
        let has_successor = || self.others(view.service, load).next().is_some();
        // The primary of a node in standby stays until a standby has caught up.
        let awaits_standby = |reason: &Reason| {
            matches!(reason, Reason::Standby { .. })
                && view.copy_nodes().into_iter().any(|node| view.can_host_copy(node))
                && !has_successor()
        };
        let hindrance = |to: NodeId, reason: &Reason| {
            let lacks_room = self.record.order.is_none() && !view.replication.figures_pass(to, CopyFigures::has_room);
            if lacks_room { Some(PrimaryObstacle::NoRoom) } else { awaits_upgrade(view, owner, to, reason) }
        };
        match decided {
            NextStep::Do(_, Reason::Standby { .. })
                if let Some(why) = rivals::prevents_next_start(self.state, self.conf, self.name) =>
            {
                NextStep::Wait(Wait::Obstacle(why))
            }
            NextStep::Do(_, reason) if awaits_standby(&reason) => NextStep::Wait(Wait::Successor),
            NextStep::Do(Decision::Stop { after: AfterStop::Relocate { to: Some(to) }, .. }, ref reason)
                if let Some(why) = hindrance(to, reason) =>
            {
                NextStep::Wait(Wait::FitCopy(to, why))
            }
            decided => decided,
        }
    }

    /// For a service that is starting or started. `decided`: its next step if it had no database.
    pub(super) fn decide_database(&self, load: &Load<'_>, now: Time, decided: NextStep) -> NextStep {
        let Some(view) = self.state.database(self.conf, self.name) else { return decided };
        let Some(owner) = self.record.owner.filter(|_| !self.record.frozen) else { return NextStep::Rest };
        if view.replication.vacancy.is_some() {
            let stop = decided.decision().filter(|(decision, _)| matches!(decision, Decision::Stop { .. }));
            return stop.or_else(|| self.stop(AfterStop::Recover, because(DatabaseReason::PrimaryStopped))).into();
        }
        let has_successor = || self.others(view.service, load).next().is_some();
        let decided = decided.or_do(|| self.leave_unwritable(view, load));
        decided.or_do(|| self.change_roster(view, now)).or_do(|| {
            let is_calm = self.record.state == ServiceState::Started
                && self.record.order.is_none()
                && self.eligible_nodes.contains(&owner)
                && obstacle(self.state, self.conf, self.name, self.record).is_none();
            // One attempt per configuration: the service returns here if it fails elsewhere.
            let is_untried = view.replication.promotion.is_none_or(|it| it.conf_version != self.conf.version);
            if is_calm && is_untried && !view.is_copy_node(owner) && has_successor() {
                return self.stop(AfterStop::Relocate { to: None }, Reason::ConfChanged { version: self.conf.version });
            }
            let restarts = is_calm && view.next_restart() == Some(owner);
            self.stop(AfterStop::Restart { on: owner }, because(DatabaseReason::Settings)).filter(|_| restarts)
        })
    }

    /// A primary that cannot write still answers queries. It stops only if a standby with room can take over without
    /// its report, because it may not start again.
    fn leave_unwritable(&self, view: DatabaseView<'_>, load: &Load<'_>) -> OptionalDecision {
        let replication = view.replication;
        let roster = replication.roster.as_ref().filter(|roster| !replication.can_write(roster.primary))?;
        let will_report = |node: &NodeId| {
            *node != roster.primary && self.state.members.contains_key(node) && !replication.is_unusable(*node)
        };
        let is_free = self.record.state == ServiceState::Started
            && self.state.lost.is_empty()
            && obstacle(self.state, self.conf, self.name, self.record).is_none();
        let suits = |node: &NodeId| replication.figures_pass(*node, |it| it.has_room() && it.can_serve());
        let to = self
            .others(view.service, load)
            .find(suits)
            .filter(|_| is_free && roster.guarantors.iter().all(will_report))?;
        let unwritable = Some(node_name(self.conf, roster.primary));
        self.stop(AfterStop::Relocate { to: Some(to) }, because(DatabaseReason::CopiesChanged { unwritable }))
    }

    /// The nodes other than the owner that can run the service, best first.
    fn others(&self, service: &Service, load: &Load<'_>) -> impl Iterator<Item = NodeId> + use<> {
        let ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        let owner = self.record.owner;
        ranked.into_iter().map(|rank| rank.node).filter(move |node| Some(*node) != owner)
    }

    /// Widens the guarantors before the primary changes its acknowledgers, and narrows them afterwards.
    fn change_roster(&self, view: DatabaseView<'_>, now: Time) -> OptionalDecision {
        let replication = view.replication;
        let roster = replication.in_force().filter(|_| self.state.lost.is_empty() && replication.links().is_some())?;
        let acknowledgers = self.acknowledgers(view, roster, now);
        let is_synchronous = view.database.mode != ReplicationMode::Async;
        let mut guarantors = &roster.guarantors | &acknowledgers;
        if acknowledgers.is_empty() {
            guarantors = BTreeSet::from([roster.primary]);
        } else if is_synchronous != roster.is_synchronous {
            guarantors.insert(roster.primary);
        } else if acknowledgers == roster.acknowledgers && replication.is_settled() {
            guarantors.clone_from(&acknowledgers);
        }
        let has_data = |node: &NodeId| replication.condition(*node) != Some(&Condition::Empty);
        let doubtful = roster.doubtful.iter().copied().filter(has_data).collect();
        let change = RosterChange { after: roster.version, guarantors, acknowledgers, is_synchronous, doubtful };
        // Every change records the timeline. A roster of an earlier release may have had its last one.
        let lacks_timeline =
            !roster.guarantors.contains(&roster.primary) && replication.unrecorded_timeline().is_some();
        let decision = (lacks_timeline || change != RosterChange::none(roster)).then(|| Decision::Roster {
            service: self.name.clone(),
            epoch: self.record.epoch,
            change: Box::new(change),
        });
        Some((decision?, because(DatabaseReason::CopiesChanged { unwritable: None })))
    }

    /// The standbys whose confirmation should complete a commit.
    fn acknowledgers(&self, view: DatabaseView<'_>, roster: &Roster, now: Time) -> BTreeSet<NodeId> {
        let replication = view.replication;
        let grace = replication.promotion.map(|it| it.at.plus_ms(CONNECT_GRACE_MS)).filter(|until| now < *until);
        let restarts = view.next_restart();
        let is_fit = |node: &NodeId| {
            if *node == roster.primary
                || Some(*node) == restarts
                || !view.can_host_copy(*node)
                || view.needs_repair(*node)
                || replication.is_unusable(*node)
                || (!replication.can_write(*node) && replication.can_write(roster.primary))
            {
                return false;
            }
            if !roster.acknowledgers.contains(node) {
                // The primary may not have noticed yet that the node was gone.
                let follows = replication.report(*node).is_some_and(|report| {
                    report.purpose == JobPurpose::Follow
                        && matches!(report.observation.condition, Condition::Standby { .. })
                });
                return follows && view.is_current(*node);
            }
            if !view.is_current(*node) {
                self.look_again(grace);
                return grace.is_some();
            }
            true
        };
        let fit: BTreeSet<NodeId> = view.copy_nodes().into_iter().filter(is_fit).collect();
        if fit.is_empty() && view.database.mode == ReplicationMode::Strict {
            // Nothing is acknowledged without them, so they can take over when they return.
            let stays = |node: &NodeId| view.is_copy_node(*node) && !view.needs_repair(*node);
            return roster.acknowledgers.iter().copied().filter(stays).collect();
        }
        fit
    }

    /// The nodes on which the copy may be promoted now, best first. `Err`: what to do instead of choosing one.
    pub(super) fn promotable(&self, service: &Service, load: &Load<'_>, now: Time) -> Result<Vec<Rank>, Box<NextStep>> {
        let ranked = self.ranked(service, load);
        let Some(view) = self.state.database(self.conf, self.name) else { return Ok(ranked) };
        if let Some(why) = view.obstacle() {
            let is_brief = match why {
                DatabaseReason::Saving { .. } => !view.is_first_save_failing(),
                _ => matches!(why, DatabaseReason::Reports { .. } | DatabaseReason::OldPrimary { .. }),
            };
            let is_due = self.record.order.is_some() || self.record.state == ServiceState::Recovering;
            let settled = self.settle(ServiceState::Stopped, because(why.clone())).filter(|_| is_due && !is_brief);
            return Err(Box::new(Wait::Obstacle(because(why)).unless(settled)));
        }
        let replication = view.replication;
        let (Some(roster), Some(vacancy)) = (&replication.roster, &replication.vacancy) else { return Ok(ranked) };
        // Commits that did not wait for a standby are kept, too, if that is possible.
        let last_record =
            vacancy.positions.get(&roster.primary).filter(|_| self.state.members.contains_key(&roster.primary));
        let end = replication.best().map(|(_, position)| position).max(last_record.copied());
        let mut ready: Vec<Rank> =
            ranked.iter().filter(|rank| replication.position(rank.node) >= end).copied().collect();
        let mut possible = load.ignoring_data(|| self.ranked(service, load));
        possible.retain(|rank| {
            let may_lead = rank.node == roster.primary || (view.is_copy_node(rank.node) && !roster.is_sole());
            let may_catch_up = may_lead && !replication.is_unusable(rank.node);
            may_catch_up || ranked.contains(rank)
        });
        // A copy that could not serve clients is the last choice, unless an operator names it.
        let named = self.wanted_node().filter(|_| self.record.order.is_some());
        let serves =
            |rank: &Rank| named == Some(rank.node) || replication.figures_pass(rank.node, CopyFigures::can_serve);
        if possible.iter().any(serves) {
            possible.retain(serves);
            ready.retain(serves);
        }
        // So is one that older copies could not follow. A failover does not wait for another one.
        let keeps_all = |rank: &Rank| named == Some(rank.node) || !view.strands_a_copy(rank.node);
        let choices = if vacancy.has_crashed { &ready } else { &possible };
        if choices.iter().any(|rank| keeps_all(rank) && self.record.round.avoid != Some(rank.node)) {
            possible.retain(keeps_all);
            ready.retain(keeps_all);
        }
        let first = self.choose(service, &possible, now).map(|(node, _)| node);
        let behind = first.filter(|first| ready.iter().all(|rank| rank.node != *first));
        let asked = self.record.order.as_ref().map(|order| order.since);
        let since = self.record.last_transition.max(asked).unwrap_or(self.state.formed_at);
        let until = since.plus_ms(CATCH_UP_MS);
        if let Some(node) = behind
            && (!vacancy.has_crashed || ready.is_empty())
            && now < until
        {
            self.look_again(Some(until));
            return Err(Box::new(NextStep::Wait(Wait::CatchUp(node))));
        }
        let serving: Vec<Rank> = ranked.iter().copied().filter(serves).collect();
        Ok([ready, serving].into_iter().find(|nodes| !nodes.is_empty()).unwrap_or(ranked))
    }

    /// Whether the service leaves its node because its primary has crashed there.
    pub(super) fn has_database_crashed(&self) -> bool {
        self.record.database.as_ref().and_then(|it| it.vacancy.as_ref()).is_some_and(|vacancy| vacancy.has_crashed)
    }

    /// A service that needs a database leaves the node of its primary for an equally suitable standby.
    pub(super) fn leave_primary(&self, service: &Service, owner: NodeId, load: &Load<'_>) -> OptionalDecision {
        let has_failed = matches!(&self.record.reason, Reason::Placed { because, .. } if matches!(**because, Reason::StartFailed { .. }));
        if has_failed || !load.has_needed_primary(service, owner) || !self.eligible_nodes.contains(&owner) {
            return None;
        }
        let best = rank(self.conf, service, self.record, self.eligible_nodes, load).first()?.node;
        let is_free = obstacle(self.state, self.conf, self.name, self.record).is_none();
        let reason = because(DatabaseReason::StandbyReady { node: node_name(self.conf, best) });
        self.move_to(service, best, reason).filter(|_| is_free && !load.has_needed_primary(service, best))
    }
}
