//! The status of a replicated database, and the reports that a prediction assumes of its copies. Read only.

use std::collections::BTreeMap;

use model::conf::services::databases::ReplicationMode;
use model::ids::{NodeId, NodeName};
use model::status::{CopyFigures, CopyRole, CopyStatus, DatabaseReason, DatabaseStatus, Protection};

use crate::database::{Condition, Link, Observation, Position, Repair, Role, SwitchoverStep};
use crate::message::DatabaseMessage;
use crate::state::databases::replication::{CopyReport, JobPurpose};
use crate::state::databases::view::DatabaseView;
use crate::state::replicated::node_name;

impl DatabaseView<'_> {
    pub(super) fn status(&self) -> DatabaseStatus {
        let nodes = self.conf.nodes.iter().map(|node| node.id).filter(|node| self.involves(*node));
        DatabaseStatus {
            name: self.database.name.clone(),
            kind: self.database.kind,
            mode: self.database.mode,
            term: self.replication.term(),
            primary: self.primary().map(|node| node_name(self.conf, node)),
            protection: self.protection(),
            waits_for: self.waits_for(),
            can_accept_loss: self.can_accept_loss(),
            can_start_empty: self.can_start_empty(),
            irreplaceable: self.names(self.conf.nodes.iter().filter_map(|node| self.only_copy_among(&[node.id]))),
            copies: nodes.map(|node| self.copy_status(node)).collect(),
        }
    }

    /// What a service that should run is waiting for.
    pub(super) fn waits_for(&self) -> Option<DatabaseReason> {
        // The copies of a frozen database are only watched, so none of them is starting or stopping.
        let awaits_copies =
            |why: &DatabaseReason| matches!(why, DatabaseReason::Reports { .. } | DatabaseReason::OldPrimary { .. });
        self.obstacle().filter(|why| self.is_wanted() && !(self.record.frozen && awaits_copies(why)))
    }

    fn primary(&self) -> Option<NodeId> {
        self.record.owner.filter(|_| self.replication.links().is_some())
    }

    pub(super) fn protection(&self) -> Protection {
        let Some(roster) = self.replication.newest().filter(|_| self.primary().is_some()) else {
            return Protection::NoPrimary;
        };
        let is_there = |node: &NodeId| self.state.members.contains_key(node) && self.is_current(*node);
        let has_standby = roster.acknowledgers.iter().any(is_there);
        // The primary stops waiting for a lost standby only when the roster without it is in force.
        let awaits_roster = !self.replication.is_in_force && self.replication.sole != Some(roster.primary);
        let waits = self.database.mode == ReplicationMode::Strict || !roster.acknowledgers.is_empty() || awaits_roster;
        match (roster.is_synchronous, has_standby) {
            (true, false) if waits => Protection::CommitsWait,
            (true, true) if !roster.guarantors.contains(&roster.primary) => Protection::TwoNodes,
            (false, true) => Protection::Asynchronous,
            _ => Protection::Alone,
        }
    }

    /// Whether a member has a replica that has not caught up with the primary.
    pub(super) fn awaits_replica(&self) -> bool {
        let Some(primary) = self.primary() else { return false };
        let mut replicas = self.state.members.keys().filter(|node| **node != primary && self.involves(**node));
        replicas.any(|node| !self.is_current(*node) || self.protection() == Protection::Alone)
    }

    fn copy_status(&self, node: NodeId) -> CopyStatus {
        let name = node_name(self.conf, node);
        let is_member = self.state.members.contains_key(&node);
        let link = self.replication.links().and_then(|links| links.get(&name)).filter(|_| is_member);
        let observation = self.replication.reports.get(&node).map(|report| &report.observation);
        let condition = observation.map(|observation| &observation.condition);
        let role = match condition {
            _ if !is_member => CopyRole::Offline,
            Some(Condition::Failed(_)) => CopyRole::Failed,
            Some(Condition::Primary { .. }) => CopyRole::Primary,
            _ if self.needs_discard(node)
                && self.replication.term() > 0
                && !self.replication.erasures.contains_key(&node) =>
            {
                CopyRole::NeedsDiscard
            }
            Some(Condition::Standby { .. }) => match link {
                Some(link) if link.is_current => CopyRole::Streaming,
                Some(_) => CopyRole::CatchingUp,
                None => CopyRole::Waiting,
            },
            Some(Condition::Diverged | Condition::Foreign) => CopyRole::Waiting,
            Some(Condition::Copying) => CopyRole::Copying,
            Some(Condition::Rewinding) => CopyRole::Rewinding,
            Some(Condition::Empty) => CopyRole::Empty,
            Some(Condition::Starting) => CopyRole::Starting,
            None | Some(Condition::Stopped { .. }) => match self.role(node) {
                Some((Role::Stop | Role::Watch, _)) => CopyRole::Stopped,
                _ => CopyRole::Starting,
            },
        };
        let figures = observation.map(|observation| (*observation.figures).clone()).unwrap_or_default();
        CopyStatus {
            node: name,
            role,
            is_guarantor: self.replication.newest().is_some_and(|roster| roster.guarantors.contains(&node)),
            can_take_over: is_member && self.primary() != Some(node) && self.has_data(node),
            lag_bytes: link.and_then(|link| link.lag_bytes),
            lag_us: link.and_then(|link| link.lag_us),
            failure: match condition {
                Some(Condition::Failed(why)) => Some(why.clone()),
                _ => None,
            },
            figures: CopyFigures { is_stray: figures.is_stray || self.replication.is_stray(node), ..figures },
        }
    }

    pub(super) fn has_diverged(&self, node: NodeId) -> bool {
        self.replication.reports.get(&node).is_some_and(|it| it.observation.condition == Condition::Diverged)
    }

    /// The next report of a member if its disk and its driver succeed at once. Copies that are broken stay so.
    /// `returns_diverged`: the node has rejoined with a diverged copy, whose report the state has forgotten.
    pub(super) fn predicted_news(&self, node: NodeId, returns_diverged: bool) -> Option<DatabaseMessage> {
        let replication = self.replication;
        if !replication.disks.contains_key(&node) {
            return Some(DatabaseMessage::Disk(None));
        }
        if let Some(roster) = replication.roster.clone().filter(|_| !replication.saved_by.contains_key(&node)) {
            return Some(DatabaseMessage::Saved { roster, failed: None });
        }
        if replication.roster.is_none() && replication.term() == 0 {
            let conf_version = self.conf.version;
            let observation = Condition::Empty.into();
            let report = CopyReport { term: 0, conf_version, purpose: JobPurpose::Demote, observation };
            let is_due = self.involves(node) && !replication.reports.contains_key(&node);
            return is_due.then_some(DatabaseMessage::Copy(report));
        }
        let (role, purpose) = self.role(node).filter(|_| self.involves(node))?;
        let before = replication.reports.get(&node);
        if let Some(before) = before.filter(|_| purpose == JobPurpose::Freeze && replication.is_stray(node)) {
            return (before.purpose != purpose)
                .then(|| DatabaseMessage::Copy(CopyReport { purpose, ..before.clone() }));
        }
        let standby = |position| Condition::Standby { position, is_complete: true };
        let condition = match (&role, before.map(|report| (report.purpose, &report.observation.condition))) {
            (Role::Watch, _) => return None,
            (Role::Primary { .. }, _) => Condition::Primary { is_settled: true, standbys: self.predicted_links() },
            (Role::Create, Some((_, missing))) if self.lacks_data() => missing.clone(),
            (Role::Create, _) => standby(self.predicted_end()),
            (Role::Erase { .. }, _) => Condition::Empty,
            (Role::Demote, None | Some((_, Condition::Diverged))) if returns_diverged => Condition::Diverged,
            (Role::Demote, _) => Condition::Stopped { position: None },
            (_, Some((_, broken @ (Condition::Foreign | Condition::Failed(_))))) => broken.clone(),
            (Role::Standby { repair: Repair::Never, .. }, Some((_, Condition::Diverged))) => Condition::Diverged,
            (Role::Standby { source: Some(_), .. }, _) if purpose == JobPurpose::Follow => standby(Position::default()),
            (_, Some((_, Condition::Empty | Condition::Copying | Condition::Rewinding))) => Condition::Empty,
            (Role::Stop, _) => Condition::Stopped { position: None },
            (_, Some((JobPurpose::Freeze, known @ Condition::Standby { .. }))) if purpose == JobPurpose::Freeze => {
                known.clone()
            }
            (_, last) => {
                let has_caught_up = purpose == JobPurpose::CatchUp || matches!(last, Some((JobPurpose::CatchUp, _)));
                standby(if has_caught_up || self.is_assumed_complete(node) {
                    self.predicted_end()
                } else {
                    Position::default()
                })
            }
        };
        let term = replication.term();
        let conf_version = self.conf.version;
        let figures = before.map(|report| report.observation.figures.clone()).unwrap_or_default();
        let ready_successor = match self.switchover_step(node, &role) {
            Some(SwitchoverStep::Prepare(successor)) => Some(successor),
            _ => None,
        };
        let observation = Observation { figures, ready_successor, ..condition.into() };
        let report = CopyReport { term, conf_version, purpose, observation };
        (before != Some(&report)).then_some(DatabaseMessage::Copy(report))
    }

    /// A guarantor that is behind catches up with another one. It cannot do so with a copy that is being removed.
    fn is_assumed_complete(&self, node: NodeId) -> bool {
        let Some(roster) = self.replication.newest() else { return false };
        let is_removed = |other: &NodeId| *other != roster.primary && !self.is_copy_node(*other);
        let may_stay_behind = roster.is_synchronous && !is_removed(&node) && roster.guarantors.iter().any(is_removed);
        node == roster.primary || (roster.guarantors.contains(&node) && !may_stay_behind)
    }

    /// Stands for the end of the log.
    fn predicted_end(&self) -> Position {
        let counted = self.replication.vacancy.iter().flat_map(|vacancy| vacancy.positions.values().copied());
        let best = self.replication.best().map(|(_, position)| position);
        counted.chain(best).fold(Position { timeline: 0, offset: 1 }, Position::max)
    }

    fn predicted_links(&self) -> BTreeMap<NodeName, Link> {
        let follows = |node: &NodeId| {
            self.replication.report(*node).is_some_and(|report| report.purpose == JobPurpose::Follow)
                && !self.replication.is_unusable(*node)
        };
        let names = self.names(self.copy_nodes().into_iter().filter(follows));
        names.into_iter().map(|name| (name, Link { is_current: true, ..Link::default() })).collect()
    }
}
