//! Restores a database to a point in time, or tests that in a scratch folder.
//!
//! The service keeps running until the restored data is complete. One version of cluster.conf then replaces the data:
//! from that version on, no node counts data from before the restore as a copy, so only the restored data can be
//! promoted (architecture.md#restores).

use std::time::Duration;

use calls::claims::Claim;
use management::formats::period::Clock;
use management::setup::databases::backups::{self, RestoreEntries, RestoreReview, Restoring, Setup, Work, WorkKind};
use management::setup::databases::words;
use serde::{Deserialize, Serialize};
use shared::conf::backup::RESTORED;
use shared::conf::{Document, Edit};
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::{Command, CopyRole, ServiceStatus};
use shared::text::ServiceState;

use crate::backup::{carry_out, database, inspect, primary, store_key};
use crate::cluster::{Cluster, View, check_edits, model};
use crate::context::{Context, LOOK_EVERY, saved};
use crate::database::{answer, follow, require_in_service};
use crate::failure::{Failure, Result};
use crate::procedure::{Procedure, Stage, Terms, called};
use crate::service::Start;
use crate::task::Note;

/// A stop writes all changed pages, and a start syncs all files.
const SERVER_WAIT: Duration = Duration::from_secs(1800);
/// Between two requests for the same thing.
const REQUEST_EVERY: Duration = Duration::from_secs(10);
/// The node repeats a failed start by itself.
const FAILURE_WAIT: Duration = Duration::from_secs(60);
/// Whether this task has stopped the service.
const HAS_STOPPED: Note<'static> = Note::OfStep("restore-replace", None);

steps! {
    Passwords = "service-passwords": "Store the passwords",
    Flush = "restore-flush": "Archive the latest commits",
    Test = "restore-test": "Test the restore",
    Restore = "restore-data": "Restore beside the present data",
    Replace = "restore-replace": "Stop the database and replace its data",
    Promote = "restore-promote": "Start the restored primary",
    Copy = "database-copy": "Make the copy",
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
    number: u64,
    /// The nodes that get a new copy at once.
    others: Vec<NodeName>,
    /// The primary may have commits before the target that are not archived yet.
    flushes: bool,
}

fn refuse_frozen(view: &View, service: &ServiceName) -> Result<()> {
    match view.require_live()?.service(service).is_some_and(|own| own.frozen) {
        true => Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)"))),
        false => Ok(()),
    }
}

impl Restore {
    /// Checks a restore, or with `is_test` a test of one. `clock` reads the entered time. There are no steps if the
    /// review has errors. The task needs `entries.backup.secret_key()` as the secret of its first step.
    pub async fn plan(
        cluster: &dyn Cluster,
        service: &ServiceName,
        entries: &RestoreEntries,
        clock: Clock,
        is_test: bool,
    ) -> Result<(RestoreReview, Option<Self>)> {
        let (text, view) = (cluster.conf().await?, cluster.view().await);
        let conf = model(&text)?;
        let (own, configured) = backups::find(&conf, service)?;
        let (target_us, chosen) = (entries.target_us(clock, is_test)?, entries.node(&conf, own)?);
        let setup = entries.backup.parse(configured, cluster.unique())?;
        if !is_test {
            refuse_frozen(&view, service)?;
        }
        require_in_service(cluster, chosen.as_slice()).await?;
        let status = database(&view, service);
        let primary = status.and_then(|database| database.primary.as_ref());
        let serves = |node: &NodeName| view.is_member(node) && view.node(node).is_some_and(|it| !it.standby);
        let (mut nodes, absent): (Vec<_>, Vec<_>) = conf.copy_nodes(own).map(|it| it.name.clone()).partition(serves);
        nodes.sort_by_key(|node| (Some(node) != chosen.as_ref(), (Some(node) == primary) == is_test));
        nodes.truncate(if is_test { 1 } else { nodes.len() });
        let none = || Failure::refused(sentence!("no node with a copy of {name} is in service", name = service.bare()));
        let (node, others) = nodes.split_first().ok_or_else(none)?;
        let reports = inspect(cluster, &nodes, &setup.query(entries.backup.secret_key())).await;
        // Reinstalled nodes have the repository in cluster.conf, but an empty database.
        let mut answers = reports.iter().filter_map(|report| report.facts.as_ref().ok());
        let has_other =
            answers.any(|it| it.system.as_ref().zip(it.catalog.as_ref()).is_some_and(|(own, it)| *own != it.system));
        let is_archiving = primary.is_some() && setup.is_repository_of(configured) && !has_other;
        let restoring =
            Restoring { database: configured, setup: &setup, target_us, is_test, is_archiving, absent: &absent };
        let review = backups::review_restore(restoring, &reports);
        if review.review.has_errors() {
            return Ok((review, None));
        }
        let has_other_data = |node: &NodeName| {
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
            others: others.iter().filter(|node| !has_other_data(node)).cloned().collect(),
            flushes: is_archiving && (target_us.is_some() || !is_test),
            setup,
        };
        check_edits(&text, &restore.edits(&text, false))?;
        Ok((review, Some(restore)))
    }

    /// `is_new`: the database has never had a primary, so only its source can get one.
    fn edits(&self, text: &str, is_new: bool) -> Vec<Edit> {
        let mut more = vec![(RESTORED, self.number.to_string())];
        more.extend(is_new.then(|| ("source", self.node.to_string())));
        backups::edit(&Document::parse(text).0, &self.service, &self.setup, &more)
    }

    fn work(&self, kind: WorkKind) -> Work {
        Work { repository: self.setup.query(None), number: self.number, kind }
    }

    async fn on_node(&self, ctx: &Context<'_>, kind: WorkKind) -> Result<Text> {
        Ok(carry_out(ctx, &self.node, &self.work(kind)).await?.0)
    }

    /// Whether the data is replaced already. Fails if a later restore has replaced it.
    fn is_saved(&self, text: &str) -> Result<bool> {
        let restored = backups::find(&model(text)?, &self.service)?.1.restored();
        if restored > self.number {
            return Err(Failure::refused(sentence!("{name} was restored again meanwhile", name = self.service.bare())));
        }
        Ok(restored == self.number)
    }

    /// A broken primary is a reason for a restore. The restore itself finds out whether its target is archived.
    async fn flush(&self, ctx: &Context<'_>) -> Result<Text> {
        let flush =
            async { carry_out(ctx, &primary(ctx.cluster, &self.service).await?, &self.work(WorkKind::Flush)).await };
        match flush.await {
            Ok((text, _)) => Ok(text),
            Err(error @ (Failure::Store(_) | Failure::Canceled)) => Err(error),
            Err(error) if self.target_us.is_none() => Err(error),
            Err(error) => Ok(sentence!("continuing with the archive as it is: {why}", why = error.text()).into()),
        }
    }

    async fn stop(&self, ctx: &Context<'_>) -> Result<()> {
        let (view, name) = (ctx.cluster.view().await, self.service.bare());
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
        self.stop(ctx).await?;
        self.on_node(ctx, WorkKind::Release { target_us: self.target_us }).await?;
        let is_new = database(&ctx.cluster.view().await, &self.service).is_some_and(|database| database.term == 0);
        let target = backups::words::target(self.target_us);
        let message = sentence!("{name} restored up to {target}", name = self.service.bare(), target);
        let edits = |text: &str| self.is_saved(text).map(|_| self.edits(text, is_new));
        ctx.change_conf(message, &edits).await.map(saved)
    }

    /// The engine may ask for the commits of the former primary. Giving them up is what a restore is.
    async fn promote(&self, ctx: &Context<'_>) -> Result<Text> {
        let (cluster, service, text) = (ctx.cluster, &self.service, ctx.cluster.conf().await?);
        if !self.is_saved(&text)? {
            return Err(Failure::refused(sentence!("cluster.conf no longer has this restore; start a new one")));
        }
        let (version, deadline) = (model(&text)?.version, cluster.deadline(SERVER_WAIT));
        let (mut pause, mut patience) = (cluster.deadline(Duration::ZERO), cluster.deadline(FAILURE_WAIT));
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
                state = Text::clauses(copy.map(words::state).into_iter().chain([words::protection(database).into()]));
                if copy.is_some_and(|copy| !matches!(copy.role, CopyRole::Failed | CopyRole::Offline | CopyRole::Empty))
                {
                    patience = cluster.deadline(FAILURE_WAIT);
                }
                let command = match own.state {
                    _ if database.can_accept_loss => Some(Command::AcceptLoss { service: service.clone() }),
                    ServiceState::Disabled if own.request.is_none() => {
                        Some(Command::Enable { service: service.clone(), on: None, by_domain: true })
                    }
                    _ => None,
                };
                // The status shows what comes of it.
                if let Some(command) = command.filter(|_| pause.has_passed(cluster)) {
                    let is_enable = matches!(command, Command::Enable { .. });
                    ctx.task.send(&ctx.new_word(&command), command).await?;
                    pause = cluster.deadline(if is_enable { LOOK_EVERY } else { REQUEST_EVERY });
                }
            }
            ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
        Err(Failure::refused(sentence!("{name} did not start: {cause}", name = service.bare(), cause = state)))
    }
}

impl Procedure for Restore {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let (name, cluster) = (self.service.bare(), called(cluster));
        match self.is_test {
            true => sentence!("Testing a restore of {name} in {cluster}", name, cluster),
            false => sentence!("Restoring {name} in {cluster}", name, cluster),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages: Vec<_> = self.setup.new_secret.iter().map(|_| Stage::once(Step::Passwords)).collect();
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

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Terms {
        Terms::of(if self.is_test { Claim::Nothing } else { Claim::Cluster })
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        self.is_saved(&cluster.conf().await?)?;
        require_in_service(cluster, std::slice::from_ref(&self.node)).await
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let target_us = self.target_us;
        match step {
            Step::Passwords => {
                store_key(ctx, &self.setup, &[&self.others[..], std::slice::from_ref(&self.node)].concat()).await
            }
            Step::Flush => self.flush(ctx).await,
            Step::Test => self.on_node(ctx, WorkKind::Test { target_us }).await,
            Step::Restore => self.on_node(ctx, WorkKind::Restore { target_us }).await,
            Step::Replace => match self.replace(ctx).await {
                Err(error) if !matches!(error, Failure::Store(_) | Failure::Canceled) => {
                    // The first error is the one to show.
                    let _ = self.resume(ctx).await;
                    Err(error)
                }
                result => result,
            },
            Step::Promote => self.promote(ctx).await,
            Step::Copy => follow(ctx, &self.service).await,
            Step::Start => answer(ctx, &self.service).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if self.is_saved(&ctx.cluster.conf().await?).unwrap_or(true) {
            return Ok(());
        }
        self.resume(ctx).await?;
        ctx.cluster.call(&self.node, calls::BACKUP_WORK, &self.work(WorkKind::Discard)).await.map(drop)
    }
}
