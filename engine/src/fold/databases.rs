//! Replicated databases in the shared state (`state::databases::replication`): rosters, reports of copies, promotions
//! and the requests of operators.

use std::collections::BTreeSet;

use model::conf::services::databases::{ELEMENT, ReplicationMode};
use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{NodeId, ResourceName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Command, FactKind, FactSeverity, Failure, with_cause};

use crate::database::{Condition, FirstData, Roster, RosterVersion, SavedRoster, Timeline};
use crate::fold::membership::names;
use crate::fold::step::{FoldEffects, Step};
use crate::message::{DatabaseMessage, RosterChange};
use crate::state::databases::replication::{CopyReport, JobPurpose, PrimaryVacancy, Promotion, Replication};
use crate::state::databases::view::{DatabaseView, could_have_quorum};
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// Applies one change to the database of a service.
    fn change_database(
        &mut self,
        (at, conf, service): (Time, &Conf, &ServiceName),
        folded: &mut FoldEffects,
        change: impl FnOnce(&mut Replication, &mut Step<'_>),
    ) {
        self.step(at, conf, service, folded, |record, step| {
            if let Some(replication) = &mut record.database {
                replication.heard_at = at;
                change(replication, step);
            }
        });
    }

    /// Applies what a member reports about a database.
    pub(crate) fn fold_database_news(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        (database, news): (&str, DatabaseMessage),
        folded: &mut FoldEffects,
    ) {
        let has_it = |name: &&ServiceName| self.database(conf, name).is_some_and(|it| it.replication.name == database);
        let Some(service) = conf.services_with_database().iter().find(has_it) else { return };
        let prefers_successor = self.supports(Feature::LateSuccessors);
        self.change_database((at, conf, service), folded, |replication, step| match news {
            DatabaseMessage::Disk(saved) => {
                if prefers_successor && saved.as_ref().is_some_and(|saved| replication.is_overruled_by(&saved.roster)) {
                    replication.withdraw_roster();
                }
                replication.note_disk(from, saved);
            }
            DatabaseMessage::Saved { roster, failed } if replication.roster.as_ref() == Some(&roster) => {
                replication.saved_by.insert(from, failed.is_none());
                if let Some(why) = failed {
                    let node = step.name_of(from);
                    let text = sentence!(
                        "{node} cannot save the current roles (primary and replicas) of database {database}: \
                             {why}",
                        node,
                        database,
                        why
                    );
                    step.fact(FactSeverity::Error, FactKind::DatabaseChanged, text, None);
                }
            }
            DatabaseMessage::Saved { .. } => {}
            DatabaseMessage::Copy(report) => replication.note_report(step, from, report),
        });
    }

    /// A node joins, or has discarded its state: it reports everything again.
    pub(crate) fn forget_database_reports(&mut self, conf: &Conf, node: NodeId) {
        for name in conf.services_with_database() {
            if let Some(replication) = self.services.get_mut(name).as_mut().and_then(|it| it.database.as_mut()) {
                replication.disks.remove(&node);
                replication.saved_by.remove(&node);
                replication.reports.remove(&node);
            }
        }
    }

    /// Members have left the group.
    pub(crate) fn note_database_losses(&mut self, conf: &Conf) {
        for name in conf.services_with_database() {
            if let Some(replication) = self.services.get_mut(name).as_mut().and_then(|it| it.database.as_mut()) {
                replication.changes = replication.changes.saturating_add(1);
                // The operator has decided with other copies in view.
                replication.vacancy.iter_mut().for_each(|vacancy| vacancy.accepts_loss = false);
            }
        }
    }

    /// Gives every service with a `<database>` its state, and removes it from the others.
    pub(crate) fn match_databases(&mut self, conf: &Conf) {
        let configured = |name: &ServiceName| Some(&conf.service(name)?.database.as_ref()?.name);
        for name in self.services.select(|name, record| record.database.as_ref().map(|it| &it.name) != configured(name))
        {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            let vacancy = record.owner.is_none().then(PrimaryVacancy::default);
            record.database = configured(&name)
                .map(|name| Box::new(Replication { name: name.clone(), vacancy, ..Replication::default() }));
        }
    }

    /// Sets `Replication::may_have_roster` of every database.
    pub(crate) fn expect_rosters(&mut self, conf: &Conf, nodes: &BTreeSet<NodeId>) {
        for name in conf.services_with_database() {
            if let Some(replication) = self.services.get_mut(name).as_mut().and_then(|it| it.database.as_mut()) {
                replication.may_have_roster.clone_from(nodes);
            }
        }
    }

    /// Draws the consequences of a change for the databases. Called after every change.
    pub(crate) fn note_databases(&mut self, conf: &Conf, folded: &mut FoldEffects) {
        for name in conf.services_with_database() {
            for _ in 0..CONSEQUENCES_MAX {
                let Some((at, consequence)) = self.database(conf, name).and_then(Consequence::next) else { break };
                let members: BTreeSet<NodeId> = self.holders().collect();
                self.step(at, conf, name, folded, |record, step| {
                    if let (Consequence::Crash(failure), Some(owner)) = (&consequence, record.owner) {
                        record.round.check_failed = record.state == ServiceState::Started;
                        if record.round.check_failed {
                            record.round.tried.clear();
                        } else {
                            record.round.tried.insert(owner);
                        }
                        record.fail(step, owner, failure);
                    }
                    record.database.iter_mut().for_each(|replication| replication.draw(&consequence, &members));
                });
            }
        }
    }

    /// The service starts on a node: its copy is promoted in a new term.
    pub(crate) fn fold_promotion(
        &mut self,
        at: Time,
        conf: &Conf,
        name: &ServiceName,
        on: NodeId,
        folded: &mut FoldEffects,
    ) {
        let Some(view) = self.database(conf, name) else { return };
        let Some(mut roster) = view.replication.roster.clone() else { return };
        let position = view.replication.waiting_log(on).map(|log| log.position).unwrap_or_default();
        let is_forced = !view.is_complete(on);
        if is_forced {
            let may_have_more = |node: &NodeId| view.replication.position(*node).is_none_or(|own| own > position);
            roster.doubtful.extend(view.copy_nodes().into_iter().chain(roster.informants()).filter(may_have_more));
            roster.doubtful.remove(&on);
        }
        roster.acknowledgers = &view.first_acknowledgers(on) - &roster.doubtful;
        roster.guarantors = roster.acknowledgers.iter().copied().chain([on]).collect();
        roster.is_synchronous = view.database.mode != ReplicationMode::Async;
        roster.primary = on;
        roster.term = roster.term.saturating_add(1);
        roster.timeline = None;
        self.change_database((at, conf, name), folded, |replication, step| {
            let database = &replication.name;
            let node = step.name_of(on);
            let term = roster.term;
            let (severity, text) = if is_forced {
                let text = sentence!(
                    "Promoting {node} to primary of database {database}; committed transactions may be lost",
                    node,
                    database
                );
                (FactSeverity::Warning, text)
            } else {
                (
                    FactSeverity::Info,
                    sentence!("Promoting {node} to primary of database {database} (term {term})", node, database, term),
                )
            };
            step.fact(severity, FactKind::DatabaseChanged, text, None);
            replication.vacancy = None;
            replication.promotion = Some(Promotion { at, position, conf_version: conf.version });
            replication.erasures.remove(&on);
            replication.write(roster);
        });
    }

    /// Applies a lawful `Decision::Roster`.
    pub(crate) fn fold_roster(
        &mut self,
        place: (Time, &Conf, &ServiceName),
        change: &RosterChange,
        folded: &mut FoldEffects,
    ) {
        self.change_database(place, folded, |replication, step| {
            let Some(before) = replication.roster.clone() else { return };
            let RosterChange { guarantors, acknowledgers, is_synchronous, doubtful, .. } = change.clone();
            let database = &replication.name;
            let node = step.name_of(before.primary);
            if acknowledgers != before.acknowledgers {
                let nodes = names(step.conf, acknowledgers.iter().copied());
                let (severity, text) = match acknowledgers.is_empty() {
                    true => (
                        FactSeverity::Warning,
                        sentence!("Database {database} on {node} has no replica", database, node),
                    ),
                    false => {
                        (FactSeverity::Info, sentence!("Replicas of database {database}: {nodes}", database, nodes))
                    }
                };
                step.fact(severity, FactKind::DatabaseChanged, text, None);
            }
            if is_synchronous && before.guarantors.contains(&before.primary) && !guarantors.contains(&before.primary) {
                let text = sentence!(
                    "Every committed transaction of database {database} is now stored on two nodes",
                    database
                );
                step.fact(FactSeverity::Info, FactKind::DatabaseChanged, text, None);
            }
            let timeline = before.timeline.or(replication.unrecorded_timeline());
            replication.write(Roster { guarantors, acknowledgers, is_synchronous, doubtful, timeline, ..before });
        });
    }

    /// Why a request about the database of a service is refused; `None`: it is accepted.
    pub(crate) fn refuse_database_request(&self, conf: &Conf, command: &Command) -> Option<Sentence> {
        let service = command.service()?;
        let Some(view) = self.database(conf, service) else {
            return Some(sentence!("{service} has no replicated database", service));
        };
        if view.record.frozen {
            return Some(sentence!("unfreeze the service first (clusvcadm -U)"));
        }
        if matches!(command, Command::StartEmpty { .. }) {
            let text = sentence!(
                "starting with an empty database is allowed only when the database cannot start because its \
                     data is lost; to see its current state, run clustat --why"
            );
            return (!view.can_start_empty()).then_some(text);
        }
        let (Command::RebuildCopy { node: name, .. } | Command::DiscardData { node: name, .. }) = command else {
            let text = sentence!(
                "the database is not waiting for anything that accepting data loss would resolve; see clustat --why"
            );
            return (!view.can_accept_loss()).then_some(text);
        };
        let Some(node) = conf.node(name).map(|node| node.id).filter(|node| view.is_copy_node(*node)) else {
            return Some(sentence!("{name} has no instance of the database", name));
        };
        if view.replication.links().is_none() {
            Some(sentence!("a new replica needs a running primary; start the service first"))
        } else if view.record.owner == Some(node) {
            Some(sentence!("{name} is running the primary database; relocate the service to another node first", name))
        } else if !view.can_host_copy(node) {
            Some(sentence!("{name} cannot run services now; check its status with clustat", name))
        } else if matches!(command, Command::RebuildCopy { .. }) && view.needs_discard(node) {
            Some(sentence!(
                "{name} holds data that the primary database may not have; back up what you need from that \
                     node, then discard its data",
                name
            ))
        } else {
            None
        }
    }

    /// Carries out an accepted request about a database.
    pub(crate) fn fold_database_request(&mut self, at: Time, conf: &Conf, command: &Command, folded: &mut FoldEffects) {
        let Some(service) = command.service() else { return };
        let Some(view) = self.database(conf, service) else { return };
        let absent: Vec<NodeId> = view
            .copy_nodes()
            .into_iter()
            .filter(|node| view.replication.disks.get(node).is_none_or(Option::is_none))
            .collect();
        let survivor = view.survivor();
        let first_source = view.source_without_absent_nodes();
        let lacks_votes = !could_have_quorum(conf, |node| self.is_held_by(node));
        let fallback = view.fallback_source().filter(|_| view.obstacle().is_some_and(|why| why.has_no_data()));
        let first_data = match command {
            Command::StartEmpty { .. } => Some(FirstData::Empty),
            _ => view.has_other_data().then_some(FirstData::Any),
        };
        self.change_database((at, conf, service), folded, |replication, step| match command {
            Command::RebuildCopy { node, .. } | Command::DiscardData { node, .. } => {
                let keeps_folder = matches!(command, Command::RebuildCopy { .. });
                replication.erasures.extend(conf.node(node).map(|node| (node.id, keeps_folder)));
            }
            _ if let Some(node) = first_source => {
                replication.begin_without_absent_nodes(step, node);
                replication.ignores_votes |= lacks_votes;
            }
            _ => match (fallback, survivor) {
                (Some(node), _) => {
                    replication.give_up_data(step, node, first_data);
                    replication.ignores_votes |= lacks_votes;
                }
                (None, Some(node)) => replication.continue_with(node),
                (None, None) => replication.accept_loss(&absent, lacks_votes),
            },
        });
    }
}

/// Each consequence removes its own cause, so one change has only a few. The rest would follow with the next change.
const CONSEQUENCES_MAX: usize = 32;

/// What follows from the state without a decision.
enum Consequence {
    /// Nodes that are no longer members have reports.
    Departure,
    /// The new value of `PrimaryVacancy::timeline`.
    Timeline(Option<Timeline>),
    /// The primary has failed.
    Crash(Failure),
    Vacancy {
        has_crashed: bool,
    },
    /// The service was stopped before an accepted loss took effect.
    Withdrawal,
    /// The roster on the disk of this node is about data that was given up.
    OutdatedRoster(NodeId),
    /// The newest roster on the disks is taken over, or the first one is created with this primary.
    Takeover(NodeId),
    /// The roster is saved. `has_votes`: on enough nodes.
    Saved {
        has_votes: bool,
    },
    /// cluster.conf names another node as the source before the first promotion.
    Source(NodeId),
    /// A sole guarantor has begun this term without the others, whose roster has a later version.
    SoleTerm(u64),
}

impl Consequence {
    fn next(view: DatabaseView<'_>) -> Option<(Time, Self)> {
        let replication = view.replication;
        let mut nodes = replication.disks.keys().chain(replication.reports.keys());
        let timeline = replication.timeline_to_keep();
        let consequence = if nodes.any(|node| !view.state.is_held_by(*node)) {
            Some(Self::Departure)
        } else if replication.vacancy.as_ref().is_some_and(|vacancy| vacancy.timeline != timeline) {
            Some(Self::Timeline(timeline))
        } else {
            Self::of_primary(view).or_else(|| Self::of_roster(view))
        };
        Some((replication.heard_at, consequence?))
    }

    fn of_primary(view: DatabaseView<'_>) -> Option<Self> {
        let DatabaseView { replication, record, .. } = view;
        if let Some(vacancy) = &replication.vacancy {
            return (vacancy.accepts_loss && !view.is_wanted()).then_some(Self::Withdrawal);
        }
        let Some(owner) =
            record.owner.filter(|_| matches!(record.state, ServiceState::Starting | ServiceState::Started))
        else {
            let is_off = record.owner.is_none() && record.state == ServiceState::Recovering;
            return Some(Self::Vacancy { has_crashed: is_off });
        };
        // The standbys stop receiving while the node is being fenced.
        if view.state.lost.get(&owner).is_some_and(|lost| lost.victim) {
            return Some(Self::Vacancy { has_crashed: true });
        }
        let is_other = replication.roster.as_ref().is_some_and(|roster| roster.term == 0 || roster.primary != owner);
        let report = replication.report(owner).map(|report| (report.purpose, &report.observation.condition));
        match report {
            _ if is_other => Some(Self::Vacancy { has_crashed: false }),
            Some((JobPurpose::Demote | JobPurpose::Stop, _)) => Some(Self::Vacancy { has_crashed: false }),
            _ if record.frozen => None,
            Some((JobPurpose::Lead(_), Condition::Failed(cause))) => Some(Self::Crash(Failure {
                at: replication.heard_at,
                node: node_name(view.conf, owner),
                resource: ResourceName(format!("{ELEMENT}:{}", replication.name)),
                operation: if record.state == ServiceState::Started { "monitor" } else { "start" }.to_owned(),
                code: Some(1),
                output: with_cause("", cause.lines().next_back().unwrap_or_default()),
            })),
            Some((JobPurpose::Watch, condition)) if replication.roster.is_none() => {
                let runs = matches!(condition, Condition::Primary { .. } | Condition::Starting);
                (!runs).then_some(Self::Vacancy { has_crashed: false })
            }
            _ => None,
        }
    }

    fn of_roster(view: DatabaseView<'_>) -> Option<Self> {
        let Some(roster) = &view.replication.roster else {
            let takeover = || view.source().filter(|_| view.doubts_roster().is_none()).map(Self::Takeover);
            return view.node_with_outdated_roster().map(Self::OutdatedRoster).or_else(takeover);
        };
        if let Some(term) = view.replication.term_of_sole() {
            return Some(Self::SoleTerm(term));
        }
        if !view.replication.is_in_force {
            return view.unsaved(roster).is_none().then(|| Self::Saved { has_votes: view.has_votes() });
        }
        let may_change = roster.term == 0 && view.state.lost.is_empty() && !view.keeps_survivor(roster);
        let is_new = |source: &NodeId| *source != roster.primary && view.source_without_copy().is_none();
        view.source().filter(|source| may_change && is_new(source)).map(Self::Source)
    }
}

impl Replication {
    fn draw(&mut self, consequence: &Consequence, members: &BTreeSet<NodeId>) {
        match *consequence {
            Consequence::Departure => {
                self.disks.retain(|node, _| members.contains(node));
                self.reports.retain(|node, _| members.contains(node));
                self.erasures.retain(|node, _| members.contains(node));
            }
            Consequence::Timeline(timeline) => self.vacancy.iter_mut().for_each(|vacancy| vacancy.timeline = timeline),
            Consequence::Crash(_) => {
                self.vacancy = Some(PrimaryVacancy { has_crashed: true, ..PrimaryVacancy::default() })
            }
            Consequence::Vacancy { has_crashed } => {
                self.vacancy = Some(PrimaryVacancy { has_crashed, ..PrimaryVacancy::default() })
            }
            Consequence::Withdrawal => self.vacancy.iter_mut().for_each(|vacancy| vacancy.accepts_loss = false),
            Consequence::OutdatedRoster(node) => {
                if let Some(Some(saved)) = self.disks.get_mut(&node) {
                    saved.roster.version = RosterVersion::default();
                    saved.is_sole = false;
                }
            }
            Consequence::Takeover(source) => self.take_over(source),
            Consequence::Saved { has_votes } => {
                self.ignores_votes &= !has_votes;
                match self.roster.clone() {
                    Some(roster) if roster.version.round != roster.round => self.write(roster),
                    roster => {
                        self.is_in_force = true;
                        self.sole = roster.filter(Roster::is_sole).map(|roster| roster.primary);
                    }
                }
            }
            Consequence::SoleTerm(term) => self.adopt_term(term),
            Consequence::Source(primary) => {
                if let Some(vacancy) = &mut self.vacancy {
                    vacancy.positions.clear();
                    vacancy.first_data = None;
                }
                if let Some(roster) = self.roster.clone() {
                    self.write(Roster { primary, guarantors: BTreeSet::from([primary]), ..roster });
                }
            }
        }
    }

    /// The term on the disk of the sole guarantor, if the roster that was taken over lacks it.
    fn term_of_sole(&self) -> Option<u64> {
        let roster = self.roster.as_ref().filter(|roster| roster.is_sole() && self.vacancy.is_some())?;
        let own = &self.disks.get(&roster.primary)?.as_ref().filter(|saved| saved.is_sole)?.roster;
        let history = |it: &Roster| (it.lineage, it.version.forced, it.primary);
        (history(own) == history(roster) && own.term > roster.term).then_some(own.term)
    }

    fn adopt_term(&mut self, term: u64) {
        self.vacancy.iter_mut().for_each(|vacancy| vacancy.timeline = None);
        if let Some(roster) = self.roster.clone() {
            self.propose(Roster { term, timeline: None, ..roster });
        }
    }

    /// Makes the members save a changed roster.
    fn propose(&mut self, roster: Roster) {
        self.roster = Some(roster);
        self.saved_by.clear();
        self.is_in_force = false;
    }

    /// Proposes a roster under the next version.
    fn write(&mut self, mut roster: Roster) {
        self.changes = self.changes.saturating_add(1);
        roster.version = RosterVersion { round: roster.round, change: self.changes, ..roster.version };
        self.propose(roster);
    }

    /// Opens a new round for the newest roster on the disks. The time keeps the rounds of separate clusters apart.
    fn take_over(&mut self, source: NodeId) {
        let rounds = self.disks.values().flatten().map(|saved| saved.roster.round.saturating_add(1));
        let round = rounds.fold(self.heard_at.0.max(1), u64::max);
        let roster = self.newest().cloned().unwrap_or_else(|| Roster::first(round, source));
        let own = self.disks.get(&roster.primary).and_then(Option::as_ref);
        self.sole = own.filter(|saved| saved.is_sole).map(|_| roster.primary);
        self.propose(Roster { round, ..roster });
        self.may_have_roster.clear();
        // Copies that reported before were not counted.
        let reporters: Vec<NodeId> = self.reports.keys().copied().collect();
        reporters.into_iter().for_each(|node| self.count_position(node));
    }

    /// Begins a new lineage with the data of this node. The other copies keep their data until it is discarded.
    fn continue_with(&mut self, primary: NodeId) {
        self.take_over(primary);
        let Some(mut roster) = self.roster.clone() else { return };
        roster.version.forced = roster.version.forced.saturating_add(1);
        self.vacancy.iter_mut().for_each(|vacancy| vacancy.positions.clear());
        self.propose(Roster { lineage: roster.round, primary, guarantors: BTreeSet::from([primary]), ..roster });
    }

    /// The absent nodes get their copies when they return. Those with data keep it until it is discarded.
    fn begin_without_absent_nodes(&mut self, step: &mut Step<'_>, primary: NodeId) {
        if self.roster.is_none() {
            self.continue_with(primary);
        } else {
            self.give_up_data(step, primary, None);
        }
    }

    /// Begins a new lineage on this node, without the absent ones. Without `first_data`, it still needs the recorded
    /// data, or a restore.
    fn give_up_data(&mut self, step: &mut Step<'_>, primary: NodeId, first_data: Option<FirstData>) {
        // The lineage is the round, and must differ from the present one.
        let earlier = self.roster.as_ref().map_or(0, |roster| roster.round);
        self.continue_with(primary);
        let Some(Roster { round, version, .. }) = self.roster else { return };
        let round = round.max(earlier.saturating_add(1));
        self.propose(Roster { version, ..Roster::first(round, primary) });
        self.sole = None;
        self.erasures.clear();
        self.vacancy = Some(PrimaryVacancy { first_data, ..PrimaryVacancy::default() });
        if first_data == Some(FirstData::Empty) {
            let database = &self.name;
            let node = step.name_of(primary);
            let text = sentence!("Starting database {database} on {node} without its former data", database, node);
            step.fact(FactSeverity::Warning, FactKind::DatabaseChanged, text, None);
        }
    }

    fn accept_loss(&mut self, absent: &[NodeId], lacks_votes: bool) {
        let is_guess = self.roster.is_none();
        if let Some(source) = self.newest().map(|roster| roster.primary).filter(|_| is_guess) {
            self.take_over(source);
        }
        let Some(mut roster) = self.roster.clone() else { return };
        roster.version.forced = roster.version.forced.saturating_add(1);
        roster.doubtful.extend(absent.iter().filter(|_| is_guess));
        self.propose(roster);
        self.ignores_votes |= lacks_votes;
        self.vacancy.iter_mut().for_each(|vacancy| vacancy.accepts_loss = true);
    }

    /// Whether an operator has given up the roster of this cluster for another one, and this cluster has promoted no
    /// copy yet. That happens if a node that was given up forms the cluster before its successor joins. The other
    /// roster must have a later term: without a promotion, no commit depends on it.
    fn is_overruled_by(&self, other: &Roster) -> bool {
        let is_unused = self.promotion.is_none() && self.vacancy.as_ref().is_some_and(|vacancy| !vacancy.has_crashed);
        let is_earlier = |own: &Roster| {
            own.lineage == other.lineage && own.version.forced < other.version.forced && own.term < other.term
        };
        is_unused && self.roster.as_ref().is_some_and(is_earlier)
    }

    /// The roster is chosen from the members' disks again, as when the cluster formed.
    fn withdraw_roster(&mut self) {
        self.roster = None;
        self.saved_by.clear();
        self.is_in_force = false;
        self.sole = None;
        self.vacancy = Some(PrimaryVacancy::default());
    }

    fn note_disk(&mut self, from: NodeId, saved: Option<SavedRoster>) {
        if let (Some(mut roster), Some(SavedRoster { roster: theirs, is_sole })) = (self.roster.clone(), &saved) {
            // An operator has made that node continue without this cluster.
            let has_parted = theirs.version.forced > roster.version.forced;
            let is_sole = *is_sole && theirs.lineage == roster.lineage;
            if has_parted || theirs.round > roster.round {
                roster.round = roster.round.max(theirs.round).saturating_add(1);
                roster.version.forced = roster.version.forced.max(theirs.version.forced);
                let leads = from == roster.primary && self.vacancy.is_none();
                // Before the first promotion, data of another lineage is kept anyway, and may be the recorded data.
                let is_unrelated = roster.term == 0 && theirs.lineage != roster.lineage;
                roster.doubtful.extend((has_parted && !leads && !is_unrelated).then_some(from));
                // It may have started terms without the others.
                roster.timeline.take_if(|_| from == roster.primary);
                self.vacancy.iter_mut().filter(|_| from == roster.primary).for_each(|vacancy| vacancy.timeline = None);
                self.propose(roster);
            } else if is_sole && roster.is_sole() && self.vacancy.is_some() && theirs.term > roster.term {
                // A sole guarantor starts new terms without the others.
                self.adopt_term(theirs.term);
            }
        }
        if saved.as_ref().is_none_or(|saved| saved.roster.term == 0) {
            self.may_have_roster.remove(&from);
        }
        self.disks.insert(from, saved);
    }

    fn note_report(&mut self, step: &mut Step<'_>, from: NodeId, report: CopyReport) {
        let before = self.reports.get(&from).map(|report| &report.observation.condition);
        let condition = &report.observation.condition;
        if before != Some(condition) && !matches!(report.purpose, JobPurpose::Lead(_)) {
            let database = &self.name;
            let node = step.name_of(from);
            let told = match condition {
                Condition::Failed(why) => Some((
                    FactSeverity::Error,
                    sentence!("The instance of database {database} on {node} failed: {why}", database, node, why),
                )),
                Condition::Copying => {
                    Some((FactSeverity::Info, sentence!("Copying database {database} to {node}", database, node)))
                }
                Condition::Rewinding => {
                    Some((FactSeverity::Info, sentence!("Rewinding database {database} on {node}", database, node)))
                }
                Condition::Foreign if report.purpose == JobPurpose::Follow => Some((
                    FactSeverity::Warning,
                    sentence!(
                        "The data directory of database {database} on {node} contains data that does not belong \
                         to this database",
                        node,
                        database
                    ),
                )),
                _ => None,
            };
            told.into_iter().for_each(|(severity, text)| step.fact(severity, FactKind::DatabaseChanged, text, None));
        }
        if *condition == Condition::Empty {
            self.erasures.remove(&from);
        }
        // The driver's finding lasts through new terms and failed jobs.
        let is_stray = |this: &Self| this.is_stray(from) || !this.figures_pass(from, |figures| !figures.is_stray);
        let was_stray = is_stray(self);
        self.reports.insert(from, report);
        if is_stray(self) && !was_stray {
            let name = &self.name;
            let node = step.name_of(from);
            let text = sentence!(
                "The instance of {name} on {node} was promoted or changed outside of the cluster",
                name,
                node
            );
            step.fact(FactSeverity::Warning, FactKind::DatabaseChanged, text, None);
        }
        self.count_position(from);
    }

    fn count_position(&mut self, node: NodeId) {
        if let Some((position, vacancy)) = self.uncounted_position(node).zip(self.vacancy.as_mut()) {
            vacancy.positions.insert(node, position);
        }
    }
}
