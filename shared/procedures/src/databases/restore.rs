//! Restores a database to a point in time, or tests that in a scratch folder.
//!
//! The service keeps running until the restored data is complete. One version of cluster.conf then replaces the data:
//! from that version on, no node counts data from before the restore as a copy, so only the restored data can be
//! promoted (architecture.md#restores).

use std::time::Duration;

use calls::claims::Claim;
use management::formats::period::Clock;
use management::setup::databases::backups::{
    self, BackupWorkRequest, Configuration, RepositoryFacts, RepositoryQuery, RepositoryReport, RestoreContext,
    RestoreEntries, RestoreOptions, RestoreReview, Setup, WorkKind, Writer,
};
use management::setup::databases::state_text;
use model::conf::services::backups::RESTORED;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Command, CopyRole, DatabaseStatus, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::databases::add::{answer, follow, require_in_service};
use crate::databases::backups::{carry_out, database, find_rival, inspect, primary, store_key};
use crate::runner::cluster::{Cluster, View, check_edits, model};
use crate::runner::context::{Context, LOOK_EVERY, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::runner::task::{NoteKey, TaskControl};
use crate::steps::services::Start;

/// A stop writes all changed pages, and a start syncs all files.
const SERVER_WAIT: Duration = Duration::from_secs(1800);
/// Between two requests for the same thing.
const REQUEST_EVERY: Duration = Duration::from_secs(10);
/// The node repeats a failed start by itself.
const FAILURE_WAIT: Duration = Duration::from_secs(60);
/// Whether this task has stopped the service.
const HAS_STOPPED: NoteKey<'static> = NoteKey::OfStep("restore-replace", None);
/// The term of the database and the time, when its data was replaced.
const REPLACED: NoteKey<'static> = NoteKey::OfStep("restore-promote", None);

steps! {
    Passwords = "service-passwords": "Store the passwords",
    Flush = "restore-flush": "Archive the latest commits",
    Test = "restore-test": "Test the restore",
    Restore = "restore-data": "Restore the backup into a separate directory",
    Replace = "restore-replace": "Stop the database and replace its data",
    Promote = "restore-promote": "Start the restored primary",
    Copy = "database-copy": "Make the replica",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    pub service: ServiceName,
    /// Microseconds since 1970; `None` for the end of the archive.
    pub target_us: Option<u64>,
    /// It does the work, and gets the primary.
    pub node: NodeName,
    pub is_test: bool,
    setup: Setup,
    /// Higher than that of any earlier restore.
    pub number: u64,
    /// The nodes that get a new copy at once.
    others: Vec<NodeName>,
    /// The primary may have commits before the target that are not archived yet.
    flushes: bool,
    #[serde(default)]
    options: RestoreOptions,
    /// From the repository, for fresh nodes.
    #[serde(default)]
    configuration: Box<Configuration>,
}

fn refuse_frozen(view: &View, service: &ServiceName) -> Result<()> {
    match view.require_live()?.service(service).is_some_and(|own| own.frozen) {
        true => Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)"))),
        false => Ok(()),
    }
}

/// Reinstalled nodes have the repository in cluster.conf, but not its data. A standby may only be waiting for its copy.
fn has_other_data(report: &RepositoryReport, primary: Option<&NodeName>) -> bool {
    let Ok(RepositoryFacts { system, catalog: Some(catalog), .. }) = &report.facts else { return false };
    system.as_ref().is_some_and(|own| *own != catalog.system)
        || (catalog.has_other_history && primary == Some(&report.node))
}

impl Restore {
    /// Checks a restore, or with `is_test` a test of one. `clock` reads the entered time. There are no steps if the
    /// review has errors. The task needs `entries.backup.secrets()` as the secret of its first step.
    pub async fn plan(
        cluster: &dyn Cluster,
        service: &ServiceName,
        entries: &RestoreEntries,
        clock: Clock,
        is_test: bool,
    ) -> Result<(RestoreReview, Option<Self>)> {
        let text = cluster.conf().await?;
        let view = cluster.view().await;
        let conf = model(&text)?;
        let (own, configured) = backups::find(&conf, service)?;
        let target_us = entries.target_us(clock, is_test)?;
        let chosen = entries.node(&conf, own)?;
        let mut setup = entries.backup.parse(configured, cluster.unique())?;
        let stay_s = entries.stay_s(is_test)?;
        let is_clone = entries.clone && !is_test;
        if !is_test {
            refuse_frozen(&view, service)?;
        }
        require_in_service(cluster, chosen.as_slice()).await?;
        let status = database(&view, service);
        let primary = status.and_then(|database| database.primary.as_ref());
        let serves = |node: &NodeName| view.is_member(node) && view.node(node).is_some_and(|it| !it.standby);
        let (mut nodes, absent): (Vec<_>, Vec<_>) = conf.copy_nodes(own).map(|it| it.name.clone()).partition(serves);
        // The first node does the work. A test keeps its load away from the primary.
        let is_preferred = |node: &NodeName| if is_test { Some(node) != primary } else { Some(node) == primary };
        nodes.sort_by_key(|node| (Some(node) != chosen.as_ref(), !is_preferred(node)));
        nodes.truncate(if is_test { 1 } else { nodes.len() });
        let none = || {
            Failure::refused(sentence!(
                "every node with an instance of {name} is offline or in standby",
                name = service.bare()
            ))
        };
        let (node, others) = nodes.split_first().ok_or_else(none)?;
        let query = RepositoryQuery { only_reads: is_test || is_clone, ..setup.query(entries.backup.secrets()) };
        let reports = inspect(cluster, &nodes, &query).await;
        // Our last primary may be out of service, with the only data.
        let is_own =
            |it: &Writer| setup.is_repository_of(configured) && absent.iter().any(|node| node.as_str() == it.node);
        let other_writer = backups::other_writer(&reports);
        let former_writer =
            other_writer.as_ref().filter(|it| !query.only_reads && !is_own(it)).map(|it| (it.lineage, it.at));
        let rival = if former_writer.is_some() { find_rival(cluster, &reports, &query).await } else { None };
        let has_other = reports.iter().any(|report| has_other_data(report, primary));
        let is_archiving = primary.is_some() && setup.is_repository_of(configured) && !has_other;
        let catches_up = is_archiving && !is_test && target_us.is_none();
        let options = RestoreOptions { is_clone, catches_up, stay_s, former_writer };
        // Machines from one image have the same system identifier.
        let last_writer =
            reports.iter().find_map(|report| report.facts.as_ref().ok()?.catalog.as_ref()?.writers.last());
        let is_of_others =
            !setup.is_repository_of(configured) && last_writer.is_none_or(|it| Some(it) == other_writer.as_ref());
        let is_fresh =
            has_other || is_of_others || status.is_some_and(|it| it.term == 0 && configured.backup().is_none());
        // cluster.conf may come from an old archive, unless this cluster was the last to write to the repository.
        let is_last_writer = last_writer.is_some_and(|it| Some(it) != other_writer.as_ref() || is_own(it));
        let knows_retention = is_archiving || (setup.is_repository_of(configured) && is_last_writer);
        let unknown_retention = match query.only_reads || knows_retention {
            true => None,
            false => setup.inherit_retention(&entries.backup, configured, &reports),
        };
        let restoring = RestoreContext {
            database: configured,
            setup: &setup,
            target_us,
            is_test,
            is_archiving,
            absent: &absent,
            options,
            rival: rival.as_ref(),
            is_fresh,
        };
        let mut review = backups::review_restore(restoring, &reports);
        if review.review.has_errors() {
            return Ok((review, None));
        }
        review.review.findings.extend(unknown_retention);
        let needs_discard = |node: &NodeName| {
            status
                .iter()
                .flat_map(|it| &it.copies)
                .any(|copy| copy.node == *node && copy.role == CopyRole::NeedsDiscard)
        };
        let restore = Self {
            service: service.clone(),
            target_us,
            node: node.clone(),
            is_test,
            number: cluster.now().0.max(configured.restored().saturating_add(1)),
            others: others.iter().filter(|node| !needs_discard(node)).cloned().collect(),
            flushes: is_archiving && (target_us.is_some() || stay_s.is_some() || !is_test),
            options,
            configuration: Box::new(restoring.configuration(&reports).unwrap_or_default()),
            setup,
        };
        check_edits(&text, &restore.edits(&text, false)?)?;
        Ok((review, Some(restore)))
    }

    /// `is_new`: the database has never had a primary, so only its source can get one.
    fn edits(&self, text: &str, is_new: bool) -> Result<Vec<Edit>> {
        let mut more = vec![(RESTORED, self.number.to_string())];
        more.extend(is_new.then(|| ("source", self.node.to_string())));
        let added = self.configuration.clone().missing_in(backups::find(&model(text)?, &self.service)?.1);
        let setup = (!self.options.is_clone).then_some(&self.setup);
        Ok(backups::restore_edit(&Document::parse(text).0, &self.service, setup, &added, &more))
    }

    fn work(&self, kind: WorkKind) -> BackupWorkRequest {
        BackupWorkRequest { repository: self.setup.query(None), number: self.number, kind, options: self.options }
    }

    async fn on_node(&self, ctx: &Context<'_>, kind: WorkKind) -> Result<Text> {
        Ok(carry_out(ctx, &self.node, &self.work(kind)).await?.0)
    }

    async fn on_primary(&self, ctx: &Context<'_>, kind: WorkKind) -> Result<Text> {
        Ok(carry_out(ctx, &primary(ctx.cluster, &self.service).await?, &self.work(kind)).await?.0)
    }

    /// Ends when the status no longer shows the times that the test has found damaged.
    async fn test(&self, ctx: &Context<'_>) -> Result<Text> {
        let result = self.on_node(ctx, WorkKind::Test { target_us: self.target_us }).await;
        if self.options.stay_s.is_some() || matches!(result, Err(Failure::Store(_) | Failure::Canceled)) {
            return result;
        }
        match self.on_primary(ctx, WorkKind::Survey).await {
            Err(error @ (Failure::Store(_) | Failure::Canceled)) => Err(error),
            // A primary also finds the result by itself, a little later.
            _ => result,
        }
    }

    /// Whether the data is replaced already. Fails if a later restore has replaced it.
    fn is_saved(&self, text: &str) -> Result<bool> {
        let restored = backups::find(&model(text)?, &self.service)?.1.restored();
        if restored > self.number {
            return Err(Failure::refused(sentence!(
                "another restore of {name} has run in the meantime",
                name = self.service.bare()
            )));
        }
        Ok(restored == self.number)
    }

    /// A broken primary is a reason for a restore. The restore itself finds out whether its target is archived.
    async fn flush(&self, ctx: &Context<'_>) -> Result<Text> {
        match self.on_primary(ctx, WorkKind::Flush).await {
            Ok(text) => Ok(text),
            Err(error @ (Failure::Store(_) | Failure::Canceled)) => Err(error),
            Err(error) if self.target_us.is_none() => Err(error),
            Err(error) => Ok(sentence!(
                "the latest commits could not be archived, so the restore uses the existing archive: {why}",
                why = error.text()
            )
            .into()),
        }
    }

    async fn stop(&self, ctx: &Context<'_>) -> Result<()> {
        let view = ctx.cluster.view().await;
        let name = self.service.bare();
        refuse_frozen(&view, &self.service)?;
        let is_disabled = |own: &ServiceStatus| own.state == ServiceState::Disabled && own.request.is_none();
        if !view.require_live()?.service(&self.service).is_some_and(is_disabled) {
            ctx.keep(HAS_STOPPED, &true).await?;
            ctx.request(Command::Disable { service: self.service.clone() }).await?;
        }
        let stopped = Start { ctx, service: &self.service }.until(SERVER_WAIT, &is_disabled).await?;
        stopped.map(drop).ok_or_else(|| Failure::refused(sentence!("{name} did not stop; see clustat", name)))
    }

    /// Starts the service again with its present data, if this task has stopped it.
    async fn resume(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.recall(HAS_STOPPED).await? == Some(true) && !self.is_saved(&ctx.cluster.conf().await?)? {
            // The cluster refuses the request while the service stops.
            let is_busy = |view: View| {
                view.live().and_then(|it| it.service(&self.service)).is_some_and(|it| it.request.is_some())
            };
            let deadline = ctx.cluster.deadline(FAILURE_WAIT);
            while is_busy(ctx.cluster.view().await) && !deadline.has_passed(ctx.cluster) {
                ctx.cluster.wait(LOOK_EVERY / 4, None).await;
            }
            ctx.request(Command::Enable { service: self.service.clone(), on: None, by_domain: true }).await?;
            ctx.keep(HAS_STOPPED, &false).await?;
        }
        Ok(())
    }

    /// One step, so that a retry never replaces data of a database that has run since the release.
    async fn replace(&self, ctx: &Context<'_>) -> Result<Text> {
        if self.is_saved(&ctx.cluster.conf().await?)? {
            return Ok(saved(None));
        }
        if ctx.is_resumed || ctx.step.has_begun {
            // If the restore must be repeated, the database still runs meanwhile.
            self.on_node(ctx, WorkKind::Restore { target_us: self.target_us }).await?;
        }
        self.stop(ctx).await?;
        let released = self.on_node(ctx, WorkKind::Release { target_us: self.target_us }).await?;
        if ctx.task.wish().await? == TaskControl::Cancel {
            return Err(Failure::Canceled);
        }
        let term = database(&ctx.cluster.view().await, &self.service).map(|database| database.term);
        ctx.keep(REPLACED, &(term.unwrap_or_default(), ctx.cluster.now())).await?;
        let is_new = term == Some(0);
        let target = backups::state_text::target(self.target_us);
        let message = sentence!("{name} restored up to {target}", name = self.service.bare(), target);
        let edits = |text: &str| self.is_saved(text).and_then(|_| self.edits(text, is_new));
        let text = saved(ctx.change_conf(message, &edits).await?);
        // Such a replay has ended only now, so its last commit and its warnings are new.
        Ok(if self.options.catches_up { Text::clauses([released, text]) } else { text })
    }

    /// Whether no copy has been promoted since this term. The node with the restored data would know of it.
    fn is_still_in(&self, term: u64, database: &DatabaseStatus) -> bool {
        let is_present = database.copies.iter().any(|copy| copy.node == self.node && copy.role != CopyRole::Offline);
        term > 0 && database.term == term && is_present
    }

    /// The engine may ask for the commits of the former primary. Giving them up is what a restore is, but only until
    /// the restored database has run. A cancellation does not end this, because it would leave the service down.
    async fn promote(&self, ctx: &Context<'_>, limit: Duration) -> Result<Text> {
        let (term, replaced): (u64, Time) = ctx.recall(REPLACED).await?.unwrap_or_default();
        let is_at_once =
            !ctx.step.has_begun && Duration::from_millis(ctx.cluster.now().since_ms(replaced)) < REQUEST_EVERY;
        let cluster = ctx.cluster;
        let service = &self.service;
        let text = ctx.cluster.conf().await?;
        let version = model(&text)?.version;
        let deadline = cluster.deadline(limit);
        let mut pause = cluster.deadline(Duration::ZERO);
        let mut patience = cluster.deadline(FAILURE_WAIT);
        // Of the last request.
        let mut is_enable = false;
        let mut state = Text::from("waiting for status from the cluster");
        while !deadline.has_passed(cluster) && !patience.has_passed(cluster) {
            let view = cluster.view().await;
            let own = view
                .live()
                .filter(|status| status.conf.as_ref().is_some_and(|conf| conf.version >= version))
                .and_then(|status| status.service(service));
            if let Some((own, database)) = own.and_then(|own| Some((own, own.database.as_deref()?))) {
                if let Some(node) = &database.primary {
                    return Ok(sentence!("the primary is on {node}", node).into());
                }
                let copy = database.copies.iter().find(|copy| copy.node == self.node);
                state = Text::clauses(
                    copy.map(state_text::state).into_iter().chain([state_text::protection(database).into()]),
                );
                if copy.is_some_and(|copy| !matches!(copy.role, CopyRole::Failed | CopyRole::Offline | CopyRole::Empty))
                {
                    patience = cluster.deadline(FAILURE_WAIT);
                }
                if database.can_accept_loss && !is_at_once && !self.is_still_in(term, database) {
                    return Err(Failure::refused(sentence!(
                        "{name} may have newer commits on a node that is unavailable. Bring that node back, \
                             or accept losing those commits with: clusvcadm --accept-loss {name}",
                        name = service.bare()
                    )));
                }
                let command = match own.state {
                    _ if database.can_accept_loss => Some(Command::AcceptLoss { service: service.clone() }),
                    ServiceState::Disabled if own.request.is_none() => {
                        Some(Command::Enable { service: service.clone(), on: None, by_domain: true })
                    }
                    _ => None,
                };
                // The status shows what comes of it.
                let is_next = is_enable && database.can_accept_loss;
                if let Some(command) = command.filter(|_| is_next || pause.has_passed(cluster)) {
                    is_enable = matches!(command, Command::Enable { .. });
                    ctx.task.send(&ctx.new_word(&command), command).await?;
                    pause = cluster.deadline(if is_enable { LOOK_EVERY } else { REQUEST_EVERY });
                }
            }
            cluster.wait(LOOK_EVERY, Some(view.revision)).await;
        }
        Err(Failure::refused(sentence!("{name} did not start: {cause}", name = service.bare(), cause = state)))
    }
}

impl Procedure for Restore {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = self.service.bare();
        let cluster = called(cluster);
        match self.is_test {
            true => sentence!("Testing a restore of {name} in {cluster}", name, cluster),
            false => sentence!("Restoring {name} in {cluster}", name, cluster),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages: Vec<_> =
            self.setup.new_secrets().iter().take(1).map(|_| Stage::once(Step::Passwords)).collect();
        stages.extend(self.flushes.then(|| Stage::once(Step::Flush)));
        if self.is_test {
            stages.push(Stage::at(Step::Test, &self.node));
            return stages;
        }
        stages.extend([Stage::at(Step::Restore, &self.node), Stage::once(Step::Replace), Stage::once(Step::Promote)]);
        stages.extend((!self.others.is_empty()).then(|| Stage::on(Step::Copy, &self.others)));
        stages.push(Stage::once(Step::Start));
        stages
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(if self.is_test { Claim::Nothing } else { Claim::Cluster })
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        self.is_saved(&cluster.conf().await?)?;
        require_in_service(cluster, std::slice::from_ref(&self.node)).await
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        if self.is_test {
            return Ok(());
        }
        let is_new = database(&preview.cluster.view().await, &self.service).is_some_and(|database| database.term == 0);
        preview.change_conf(&|text| self.edits(text, is_new)).await
    }

    /// No later restore has replaced the data, and only the data of this one is promoted.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if !matches!(step, Step::Restore | Step::Replace | Step::Promote) {
            return Ok(());
        }
        let is_saved = self.is_saved(&ctx.cluster.conf().await?)?;
        if step == Step::Promote && !is_saved {
            return Err(Failure::refused(sentence!(
                "this restore is no longer recorded in cluster.conf; start a new restore"
            )));
        }
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let target_us = self.target_us;
        match step {
            Step::Passwords => {
                store_key(ctx, &self.setup, &[&self.others[..], std::slice::from_ref(&self.node)].concat()).await
            }
            Step::Flush => self.flush(ctx).await,
            Step::Test => self.test(ctx).await,
            Step::Restore => self.on_node(ctx, WorkKind::Restore { target_us }).await,
            Step::Replace => match self.replace(ctx).await {
                Err(error) if !matches!(error, Failure::Store(_) | Failure::Canceled) => {
                    // The first error is the one to show.
                    let _ = self.resume(ctx).await;
                    Err(error)
                }
                result => result,
            },
            Step::Promote => self.promote(ctx, SERVER_WAIT).await,
            Step::Copy => follow(ctx, &self.service).await,
            Step::Start => answer(ctx, &self.service).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if self.is_saved(&ctx.cluster.conf().await?).unwrap_or(true) {
            // The data is replaced, so the service can only start with the restored data.
            let replaced: Option<(u64, Time)> = ctx.recall(REPLACED).await?;
            let term = database(&ctx.cluster.view().await, &self.service).map(|database| database.term);
            if replaced.is_some_and(|(earlier, _)| Some(earlier) == term) {
                self.guard(Step::Promote, ctx).await?;
                self.promote(ctx, FAILURE_WAIT).await?;
            }
            return Ok(());
        }
        self.resume(ctx).await?;
        ctx.cluster.call(&self.node, calls::BACKUP_WORK, &self.work(WorkKind::Discard)).await.map(drop)
    }
}
