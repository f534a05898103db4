//! What each copy of a database must be, according to the shared state (`replication`).

use std::collections::{BTreeMap, BTreeSet};

use model::conf::services::addresses::addresses_of;
use model::conf::services::databases::ReplicationMode;
use model::ids::NodeId;
use model::rhel6_text::ServiceState;

use crate::database::{Condition, Position, Repair, Role, Roster, SwitchoverStep};
use crate::state::databases::replication::JobPurpose;
use crate::state::databases::view::DatabaseView;
use crate::state::replicated::node_name;
use crate::types::AfterStop;

impl DatabaseView<'_> {
    /// Whether the service runs or is meant to. Otherwise all copies stop.
    pub(crate) fn is_wanted(&self) -> bool {
        let record = self.record;
        match (record.state, &record.order) {
            (ServiceState::Stopping, _) if matches!(record.stop.after, AfterStop::Disabled | AfterStop::Stopped) => {
                false
            }
            (ServiceState::Stopped | ServiceState::Disabled, Some(order)) => !order.wants_down(),
            (ServiceState::Disabled, None) => false,
            (ServiceState::Stopped, None) if record.pause.parked => record.next_attempt().is_some(),
            (ServiceState::Stopped, None) => {
                self.service.autostart || record.enabled_by_hand || record.last_transition.is_some()
            }
            _ => true,
        }
    }

    /// A node of the failover domain that is in service.
    pub(crate) fn can_host_copy(&self, node: NodeId) -> bool {
        self.state.is_in_service(node) && self.is_copy_node(node)
    }

    /// Whether a copy in service could not follow this node, because its server has an earlier major version.
    pub(crate) fn strands_a_copy(&self, node: NodeId) -> bool {
        let figures = |node: NodeId| self.replication.reports.get(&node).map(|report| &report.observation.figures);
        let primary = self.replication.roster.as_ref().and_then(|roster| figures(roster.primary));
        let staying = self.copy_nodes().into_iter().filter(|other| self.can_host_copy(*other)).filter_map(figures);
        let mut following = staying.filter(|it| primary.is_none_or(|primary| !it.is_older_than(primary)));
        figures(node).is_some_and(|next| following.any(|it| it.is_older_than(next)))
    }

    /// Whether the node has, or recently had, a copy that matters.
    pub(crate) fn involves(&self, node: NodeId) -> bool {
        self.is_copy_node(node) || self.replication.newest().is_some_and(|roster| roster.informants().contains(&node))
    }

    /// The node that creates the data.
    pub(crate) fn source(&self) -> Option<NodeId> {
        let named = self.database.source.as_ref().and_then(|name| self.conf.node(name)).map(|node| node.id);
        named.filter(|node| self.is_copy_node(*node)).or_else(|| self.copy_nodes().first().copied())
    }

    /// Whether the primary sees the standby as up to date.
    pub(crate) fn is_current(&self, node: NodeId) -> bool {
        let link = self.replication.links().and_then(|links| links.get(&node_name(self.conf, node)));
        link.is_some_and(|link| link.is_current) && !self.replication.is_unusable(node)
    }

    /// Whether the copy is the primary, or can become it.
    pub(crate) fn has_data(&self, node: NodeId) -> bool {
        let Some(roster) = &self.replication.roster else { return self.record.owner == Some(node) };
        if self.replication.vacancy.is_some() {
            return self.candidates().contains(&node);
        }
        let is_standby = roster.acknowledgers.contains(&node) && self.is_copy_node(node);
        node == roster.primary || (is_standby && self.is_current(node))
    }

    /// For a service that needs the database: whether it can start on the node.
    pub(crate) fn answers_queries(&self, node: NodeId) -> bool {
        let runs = self.record.state == ServiceState::Started && self.replication.vacancy.is_none();
        runs && self.has_data(node) && !self.is_copy_going(node)
    }

    /// For a service that needs the database: whether it must leave the node. It stays during a failover.
    pub(crate) fn is_copy_going(&self, node: NodeId) -> bool {
        let has_primary = self.replication.vacancy.is_none();
        if has_primary && self.record.owner == Some(node) {
            return false;
        }
        let is_dropped =
            has_primary && self.replication.roster.as_ref().is_some_and(|it| !it.acknowledgers.contains(&node));
        is_dropped || !self.is_wanted() || !self.can_host_copy(node) || self.replication.is_unusable(node)
    }

    /// Whether the owner's resources must wait: they start after the promotion, and stop after the demotion, so that
    /// clients never reach a standby and are told when their connections end.
    pub(crate) fn holds_resources(&self) -> bool {
        match (self.record.state, self.record.owner) {
            (ServiceState::Starting, _) => self.replication.links().is_none(),
            (ServiceState::Stopping | ServiceState::Recoverable, Some(owner)) => {
                let leads = self.replication.roster.as_ref().is_some_and(|roster| roster.primary == owner);
                let has_ended = |purpose| !matches!(purpose, JobPurpose::Lead(_) | JobPurpose::Watch);
                leads && !self.replication.report(owner).is_some_and(|report| has_ended(report.purpose))
            }
            _ => false,
        }
    }

    /// The standbys that should be up to date.
    fn wanted_standbys(&self, roster: &Roster) -> Vec<NodeId> {
        let is_wanted =
            |node: &NodeId| *node != roster.primary && self.can_host_copy(*node) && !self.needs_discard(*node);
        self.copy_nodes().into_iter().filter(is_wanted).collect()
    }

    /// The copy that restarts next for changed settings: one standby at a time, and the primary last. A standby leaves
    /// the acknowledgers first, and stays the next one until it has restarted. A setting with which a standby does not
    /// start reaches no other copy, so without a standby the primary restarts only on request.
    pub(crate) fn next_restart(&self) -> Option<NodeId> {
        let replication = self.replication;
        let roster = replication.in_force()?;
        let needs_restart = |node: &NodeId| replication.report(*node).is_some_and(|it| it.observation.needs_restart);
        let mut standbys = self.wanted_standbys(roster);
        standbys.sort_by_key(|node| roster.acknowledgers.contains(node));
        let next = standbys.iter().copied().chain([roster.primary]).find(needs_restart)?;
        let is_untried = standbys.is_empty() && self.copy_nodes().len() > 1;
        if is_untried && replication.figures_pass(next, |figures| figures.restart >= self.database.restart()) {
            return None;
        }
        let is_spare = next != roster.primary && !roster.acknowledgers.contains(&next);
        let is_ready = |node: &NodeId| {
            let runs = replication.report(*node).is_some_and(|report| {
                report.conf_version == self.conf.version
                    && matches!(report.observation.condition, Condition::Standby { .. })
            });
            // An earlier report of the primary may still show the link from before the restart of this standby.
            let confirms = roster.acknowledgers.contains(node) && replication.is_settled() && self.is_current(*node);
            runs && (is_spare || confirms)
        };
        standbys.iter().filter(|node| **node != next).all(is_ready).then_some(next)
    }

    /// The present settings with which the copies of other nodes cannot run, each with the cause.
    pub(crate) fn settings_refused_beside(&self, node: NodeId) -> BTreeMap<String, String> {
        let others = self.replication.reports.iter().filter(|(other, _)| **other != node);
        let figures = others.map(|(_, report)| &report.observation.figures);
        let refusing = figures.filter(|it| !it.refused_settings.is_empty());
        let current = refusing.filter(|it| it.settings_id == Some(self.database.settings_id()));
        current.flat_map(|it| it.refused_settings.clone()).collect()
    }

    /// Whether the primary runs under a release that would restart it with a setting that a standby has taken back.
    pub(crate) fn has_older_primary(&self) -> bool {
        let mut observations = self.replication.reports.values().map(|report| &report.observation);
        observations.any(|it| matches!(it.condition, Condition::Primary { .. }) && it.figures.settings_id.is_none())
    }

    /// Commits never wait for a restart, except for the only standby of a database with always two copies.
    fn may_restart(&self, node: NodeId, roster: &Roster) -> bool {
        let is_required = self.database.mode == ReplicationMode::Strict && self.wanted_standbys(roster) == [node];
        self.next_restart() == Some(node) && (is_required || !roster.guarantors.contains(&node))
    }

    /// What the copy of a member must be. `None`: it stays as it is for now.
    pub(crate) fn role(&self, node: NodeId) -> Option<(Role, JobPurpose)> {
        let leads = self.replication.vacancy.is_none() && self.record.owner == Some(node);
        let is_leaving = self.state.members.get(&node).is_none_or(|member| member.leaving);
        if self.record.frozen {
            return Some(if is_leaving && !leads {
                (Role::Stop, JobPurpose::Stop)
            } else {
                (Role::Watch, JobPurpose::Watch)
            });
        }
        if leads {
            return self.primary_role();
        }
        if self.replication.vacancy.is_some() {
            return self.role_in_vacancy(node);
        }
        let roster = self.replication.in_force()?;
        if !self.keeps_running(node, &roster.guarantors) {
            return Some((Role::Stop, JobPurpose::Stop));
        }
        let may_change = !roster.guarantors.contains(&node) && self.record.state == ServiceState::Started;
        let role = match self.replication.erasures.get(&node) {
            Some(&keeps_folder) if may_change => Role::Erase { keeps_folder },
            _ if roster.doubtful.contains(&node) => frozen(false),
            _ => Role::Standby {
                source: Some(node_name(self.conf, roster.primary)),
                repair: match (may_change && !self.awaits_turn(node, roster), roster.is_synchronous) {
                    (false, _) => Repair::Never,
                    (true, true) => Repair::Replace,
                    (true, false) => Repair::SetAside,
                },
                may_restart: self.may_restart(node, roster),
            },
        };
        Some((role, JobPurpose::Follow))
    }

    /// What a copy with this role does for its clients. Nothing is paused unless a primary can follow.
    pub(crate) fn switchover_step(&self, node: NodeId, role: &Role) -> Option<SwitchoverStep> {
        let record = self.record;
        let is_calm = self.state.lost.is_empty() && !self.replication.vacancy.as_ref().is_some_and(|it| it.has_crashed);
        match (role, record.state, record.stop.after) {
            (Role::Primary { .. }, ServiceState::Started, _) => {
                let next = record.copies.next.filter(|it| it.switchover_since.is_some())?;
                Some(SwitchoverStep::Prepare(node_name(self.conf, next.on)))
            }
            (
                Role::Demote,
                ServiceState::Stopping,
                AfterStop::Relocate { .. } | AfterStop::Restart { .. } | AfterStop::Recover,
            ) if is_calm && record.owner == Some(node) => {
                let has_next = self.copy_nodes().into_iter().any(|other| self.can_host_copy(other));
                has_next.then(|| SwitchoverStep::Drain(addresses_of(self.service)))
            }
            _ => None,
        }
    }

    /// Whether the primary reports that the standby on this node could take over at once.
    pub(crate) fn is_ready_successor(&self, node: NodeId) -> bool {
        let report = self.record.owner.and_then(|owner| self.replication.report(owner));
        report.is_some_and(|it| it.observation.ready_successor == Some(node_name(self.conf, node)))
    }

    /// Copies that have data are replaced one at a time, so that a fault of the source cannot ruin all of them.
    fn awaits_turn(&self, node: NodeId, roster: &Roster) -> bool {
        let is_first = |other: NodeId| match self.replication.condition(other) {
            Some(Condition::Copying) => other != node,
            Some(Condition::Diverged) => other < node && !roster.guarantors.contains(&other),
            _ => false,
        };
        self.replication.condition(node) == Some(&Condition::Diverged)
            && self.wanted_standbys(roster).into_iter().any(is_first)
    }

    fn primary_role(&self) -> Option<(Role, JobPurpose)> {
        if self.replication.roster.is_none() {
            return Some((Role::Watch, JobPurpose::Watch));
        }
        let roster = self.replication.in_force()?;
        let promotion = self.replication.promotion.filter(|_| self.record.state == ServiceState::Starting);
        let is_strict = self.database.mode == ReplicationMode::Strict;
        let role = Role::Primary {
            promote: promotion.map(|promotion| promotion.position),
            acknowledgers: self.names(roster.acknowledgers.iter().copied()).into_iter().collect(),
            waits: roster.is_synchronous && (is_strict || !roster.acknowledgers.is_empty()),
        };
        Some((role, JobPurpose::Lead(roster.version)))
    }

    /// A copy that is no longer wanted runs for as long as the others need it.
    fn keeps_running(&self, node: NodeId, needed: &BTreeSet<NodeId>) -> bool {
        let others_stay = || self.copy_nodes().into_iter().any(|other| self.can_host_copy(other));
        self.can_host_copy(node) || (needed.contains(&node) && others_stay())
    }

    fn role_in_vacancy(&self, node: NodeId) -> Option<(Role, JobPurpose)> {
        let replication = self.replication;
        let Some(roster) = replication.newest() else {
            return (!self.can_host_copy(node)).then_some((Role::Stop, JobPurpose::Stop));
        };
        let is_going_down = !replication.has_stepped_down(roster.primary);
        if node == roster.primary && is_going_down {
            return Some((Role::Demote, JobPurpose::Demote));
        }
        // The standbys receive the end of the log first.
        let has_crashed = replication.vacancy.as_ref().is_some_and(|vacancy| vacancy.has_crashed);
        let owner = self.record.owner.filter(|owner| self.state.members.contains_key(owner));
        if is_going_down && !has_crashed && owner == Some(roster.primary) {
            return None;
        }
        if !self.is_wanted() || !self.keeps_running(node, &roster.informants()) {
            return Some((Role::Stop, JobPurpose::Stop));
        }
        // Without a roster, the lineage can still change, and a position would be that of the previous one.
        if roster.term == 0 && (node == roster.primary || replication.roster.is_none()) {
            return replication.in_force().map(|_| (Role::Create, JobPurpose::Freeze));
        }
        let is_behind = |best: Position| match replication.position(node) {
            Some(own) => own < best,
            None => replication.report(node).is_some_and(|report| report.purpose == JobPurpose::CatchUp),
        };
        let ahead = replication.best().filter(|&(best, position)| {
            let may_follow = !replication.is_doubtful(node) && !replication.is_stray(node);
            best != node && is_behind(position) && may_follow && self.candidates().contains(&best)
        });
        Some(match ahead {
            Some((best, _)) => {
                let source = Some(node_name(self.conf, best));
                (Role::Standby { source, repair: Repair::Never, may_restart: false }, JobPurpose::CatchUp)
            }
            None => (frozen(node == roster.primary), JobPurpose::Freeze),
        })
    }

    /// The standbys that confirm commits from the start of the next term, if this node is promoted.
    pub(crate) fn first_acknowledgers(&self, primary: NodeId) -> BTreeSet<NodeId> {
        let (Some(roster), Some(vacancy)) = (&self.replication.roster, &self.replication.vacancy) else {
            return BTreeSet::new();
        };
        // A crashed primary must recover and may need a rewind. Commits do not wait for that.
        let previous = (!vacancy.has_crashed).then_some(roster.primary);
        let is_fit =
            |node: &NodeId| *node != primary && self.can_host_copy(*node) && !self.replication.is_unusable(*node);
        roster.acknowledgers.iter().copied().chain(previous).filter(is_fit).collect()
    }

    /// Whether the copy must be replaced, which is not done to a guarantor.
    pub(crate) fn needs_repair(&self, node: NodeId) -> bool {
        self.replication.erasures.contains_key(&node)
            || self.replication.is_doubtful(node)
            || self.replication.is_stray(node)
            || matches!(
                self.replication.condition(node),
                Some(Condition::Empty | Condition::Diverged | Condition::Foreign)
            )
    }

    /// Whether the node has data that only the request `discard-data` may replace.
    pub(crate) fn needs_discard(&self, node: NodeId) -> bool {
        match self.replication.condition(node) {
            Some(Condition::Foreign) => true,
            Some(Condition::Empty) => false,
            _ => self.replication.is_doubtful(node),
        }
    }
}

fn frozen(may_restart: bool) -> Role {
    Role::Standby { source: None, repair: Repair::Never, may_restart }
}
