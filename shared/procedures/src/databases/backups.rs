//! Sets up the backups of a database, or has one made now. The primary makes every backup; the steps only prepare the
//! repository, save the configuration and follow the status. `management::setup::databases::backups` has the checks.

use std::time::Duration;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::health::titles;
use management::setup::databases::backups::{
    self, BackupEntries, BackupWorkRequest, RepositoryQuery, RepositoryReport, Setup, WorkKind, WorkState, Writer,
    state_text,
};
use management::setup::databases::state_text::bytes_text;
use management::setup::review::Review;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName, Time};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{BackupStatus, DatabaseStatus};
use serde::{Deserialize, Serialize};

use crate::databases::add::require_in_service;
use crate::runner::cluster::{Cluster, View, check_edits, model};
use crate::runner::context::{Context, LOOK_EVERY, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::services::store_secrets;

/// For a failover, and for the restarts that turn the archive on.
const BEGIN_WAIT: Duration = Duration::from_secs(900);
/// pgBackRest is ended long before, if it makes no progress.
pub(crate) const WORK_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);
/// A restart of ricci is over sooner.
const SILENCE_WAIT: Duration = Duration::from_secs(60);

steps! {
    Passwords = "service-passwords": "Store the passwords",
    Prepare = "backup-prepare": "Prepare the repository",
    Reach = "backup-reach": "Check the repository",
    Save = "service-save": "Save the service",
    BackUp = "backup-make": "Make a backup",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackUp {
    pub service: ServiceName,
    /// `None`: only a backup is made.
    pub setup: Option<Setup>,
    /// The nodes with a copy.
    nodes: Vec<NodeName>,
    makes_backup: bool,
}

pub(crate) fn database<'v>(view: &'v View, service: &ServiceName) -> Option<&'v DatabaseStatus> {
    view.live()?.service(service)?.database.as_deref()
}

pub(crate) async fn primary(cluster: &dyn Cluster, service: &ServiceName) -> Result<NodeName> {
    let primary = database(&cluster.view().await, service).and_then(|database| database.primary.clone());
    primary.ok_or_else(|| Failure::refused(sentence!("{name} is not running; start it first", name = service.bare())))
}

/// What each of the nodes finds in a repository.
pub async fn inspect(cluster: &dyn Cluster, nodes: &[NodeName], query: &RepositoryQuery) -> Vec<RepositoryReport> {
    let one = async |node: &NodeName| {
        let facts = cluster.call(node, calls::INSPECT_REPOSITORY, query).await;
        RepositoryReport { node: node.clone(), facts: facts.map_err(|error| error.text()) }
    };
    join_all(nodes.iter().map(one)).await
}

/// Shows the progress of work on a node until it is done. Returns its result, and the time of the node.
pub(crate) async fn carry_out(ctx: &Context<'_>, node: &NodeName, work: &BackupWorkRequest) -> Result<(Text, Time)> {
    let cluster = ctx.cluster;
    let mut shown = Text::default();
    let deadline = cluster.deadline(WORK_WAIT);
    let mut patience = None;
    while !deadline.has_passed(cluster) {
        // ricci waits for the end of the work, so only a quick response needs a pause.
        let pause = cluster.deadline(LOOK_EVERY / 4);
        match cluster.call(node, calls::BACKUP_WORK, work).await {
            Ok(WorkState::Done { text, at }) => return Ok((text, at)),
            Ok(WorkState::Failed { text }) => return Err(Failure::refused(text)),
            Ok(WorkState::Running { text }) => {
                if text != shown {
                    ctx.say(&text).await?;
                }
                shown = text;
                patience = Some(cluster.deadline(SILENCE_WAIT));
            }
            Err(error) if error.is_about_the_node() && patience.is_some_and(|it| !it.has_passed(cluster)) => {}
            Err(error) => return Err(error),
        }
        ctx.wait(pause.left(cluster), None).await?;
    }
    Err(Failure::refused(sentence!("no progress: {text}", text = shown)))
}

/// Another cluster that still writes to the repository. If one wrote just now, waits whether it does so again.
pub async fn find_rival(
    cluster: &dyn Cluster,
    reports: &[RepositoryReport],
    query: &RepositoryQuery,
) -> Option<Writer> {
    let earlier = backups::other_writer(reports)?;
    let (node, facts) = reports.iter().find_map(|report| Some((&report.node, report.facts.as_ref().ok()?)))?;
    let is_unrecorded = earlier.lineage == Writer::UNRECORDED;
    let gone_after_ms = if is_unrecorded { Writer::UNRECORDED_GONE_AFTER_MS } else { Writer::GONE_AFTER_MS };
    let left_ms = gone_after_ms.saturating_sub(facts.now.0.saturating_sub(earlier.at.0));
    let deadline = cluster.deadline(Duration::from_millis(left_ms));
    while !deadline.has_passed(cluster) {
        cluster.wait(deadline.left(cluster).min(LOOK_EVERY * 3), None).await;
        let catalog = cluster.call(node, calls::INSPECT_REPOSITORY, query).await.ok().and_then(|facts| facts.catalog);
        if is_unrecorded && catalog.as_ref().is_some_and(|it| it.unrecorded_write > Some(earlier.at)) {
            return Some(earlier);
        }
        let mut writers = catalog.into_iter().flat_map(|catalog| catalog.writers);
        if let Some(rival) = writers.find(|it| it.lineage == earlier.lineage && it.at != earlier.at) {
            return Some(rival);
        }
    }
    None
}

/// Stores the secret key and the passphrase that the user has entered.
pub(crate) async fn store_key(ctx: &Context<'_>, setup: &Setup, nodes: &[NodeName]) -> Result<Text> {
    let lost = || {
        Failure::refused(sentence!(
            "the secret key or passphrase for the backups was not saved with this task; start a new task and enter it \
         again"
        ))
    };
    let secrets = ctx.task.secret(ctx.step).unwrap_or_default();
    let mut text = Text::default();
    for (line, (_, name)) in setup.new_secrets().into_iter().enumerate() {
        let value = || secrets.lines().nth(line).map(str::to_owned).ok_or_else(lost);
        text = store_secrets(ctx, std::slice::from_ref(name), nodes, &value).await?;
    }
    Ok(text)
}

/// The present backups of a database.
async fn configured(cluster: &dyn Cluster, service: &ServiceName) -> Result<Setup> {
    let conf = model(&cluster.conf().await?)?;
    Ok(BackupEntries::default().parse(backups::find(&conf, service)?.1, 0)?)
}

impl BackUp {
    /// Checks new or changed backups on the nodes. There are no steps if the review has errors. The task needs
    /// `entries.secrets()` as the secret of its first step.
    pub async fn plan(
        cluster: &dyn Cluster,
        service: &ServiceName,
        entries: &BackupEntries,
    ) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let (own, database) = backups::find(&conf, service)?;
        let mut setup = entries.parse(database, cluster.unique())?;
        let mut nodes: Vec<NodeName> = conf.copy_nodes(own).map(|node| node.name.clone()).collect();
        require_in_service(cluster, &nodes).await?;
        let primary = primary(cluster, service).await?;
        nodes.sort_by_key(|node| *node != primary);
        let query = setup.query(entries.secrets());
        let reports = inspect(cluster, &nodes, &query).await;
        let rival = if setup.is_repository_of(database) { None } else { find_rival(cluster, &reports, &query).await };
        let unknown_retention =
            if setup.is_repository_of(database) { None } else { setup.inherit_retention(entries, database, &reports) };
        let mut review = backups::review_setup(database, &setup, &reports, rival.as_ref());
        if review.has_errors() {
            return Ok((review, None));
        }
        review.findings.extend(unknown_retention);
        let is_empty = |report: &RepositoryReport| {
            report.facts.as_ref().is_ok_and(|it| it.catalog.as_ref().is_none_or(|it| it.backups.is_empty()))
        };
        let makes_backup = !setup.is_repository_of(database) || reports.iter().any(is_empty);
        let plan = Self { service: service.clone(), setup: Some(setup), nodes, makes_backup };
        check_edits(&text, &plan.edits(&text)?)?;
        Ok((review, Some(plan)))
    }

    /// A backup outside of the schedule.
    pub async fn now(cluster: &dyn Cluster, service: &ServiceName) -> Result<Self> {
        configured(cluster, service).await?;
        primary(cluster, service).await?;
        Ok(Self { service: service.clone(), setup: None, nodes: Vec::new(), makes_backup: true })
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let Some(setup) = &self.setup else { return Ok(Vec::new()) };
        backups::find(&model(text)?, &self.service)?;
        Ok(backups::edit(&Document::parse(text).0, &self.service, setup))
    }

    /// A folder of the same name on each node would pass every other check.
    async fn reach(ctx: &Context<'_>, setup: &Setup) -> Result<Text> {
        let facts = ctx.call(calls::INSPECT_REPOSITORY, &setup.query(None)).await?;
        let repository = setup.repository();
        match (facts.failure, facts.catalog) {
            (Some(why), _) => Err(Failure::refused(why)),
            (None, None) => Err(Failure::refused(sentence!(
                "{repository} on {node} is not the backup folder that the primary writes to; mount the same \
                     shared folder on all nodes",
                repository,
                node = ctx.node()?
            ))),
            (None, Some(_)) => Ok(Text::default()),
        }
    }

    /// Requests a backup from each primary, until one that began after the first request is complete.
    async fn back_up(&self, ctx: &Context<'_>) -> Result<Text> {
        let cluster = ctx.cluster;
        let mut shown = Text::default();
        // The primary begins the first backup by itself.
        let number = if self.setup.is_some() && !ctx.step.has_begun { ctx.task.started().0 } else { u64::MAX };
        let work = BackupWorkRequest {
            repository: configured(cluster, &self.service).await?.query(None),
            number,
            kind: WorkKind::BackUp,
            options: Default::default(),
        };
        let deadline = cluster.deadline(WORK_WAIT);
        let mut patience = cluster.deadline(BEGIN_WAIT);
        let mut asked = None;
        let mut since = None;
        while !deadline.has_passed(cluster) && !patience.has_passed(cluster) {
            let view = cluster.view().await;
            let database = database(&view, &self.service).filter(|database| database.primary.is_some());
            let backup = database.and_then(DatabaseStatus::backup);
            if let Some(result) = backup.zip(since).and_then(|(backup, since)| result(backup, since)) {
                return result;
            }
            let primary = database.and_then(|database| database.primary.as_ref());
            if let Some(node) = primary.filter(|node| asked.as_ref() != Some(*node)) {
                since = since.or(Some(carry_out(ctx, node, &work).await?.1));
                asked = Some(node.clone());
            }
            let text = Text::from(match backup.filter(|backup| backup.running_since.is_some()) {
                Some(backup) => {
                    patience = cluster.deadline(BEGIN_WAIT);
                    sentence!("{percent} % copied", percent = backup.percent.unwrap_or(0))
                }
                None => sentence!("waiting for the primary to start archiving its write-ahead log (WAL)"),
            });
            if text != shown {
                ctx.say(&text).await?;
                shown = text;
            }
            ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
        Err(Failure::refused(sentence!("no progress: {text}", text = shown)))
    }
}

/// Of a backup that was requested at this time.
fn result(backup: &BackupStatus, since: Time) -> Option<Result<Text>> {
    // pgBackRest records whole seconds.
    if let Some(last) = backup.last.as_ref().filter(|last| last.started.0 / 1000 >= since.0 / 1000) {
        let size = bytes_text(last.size_bytes);
        let periods = state_text::periods(&backup.periods);
        let saved =
            sentence!("{size} backed up; you can restore to any time in these periods: {periods}", size, periods)
                .into();
        let warning = sentence!("warning: the database has damaged pages; see clustat --problems").into();
        return Some(Ok(if last.has_page_errors { Text::clauses([saved, warning]) } else { saved }));
    }
    backup.failure.as_ref().filter(|failure| failure.at >= since).map(|failure| Err(Failure::refused(&failure.why)))
}

impl Procedure for BackUp {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = self.service.bare();
        let cluster = called(cluster);
        match self.setup {
            Some(_) => titles::backup_setup(name, &cluster),
            None => sentence!("Backing up {name} in {cluster}", name, cluster),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages = Vec::new();
        if let Some(setup) = &self.setup {
            stages.extend(setup.new_secrets().first().map(|_| Stage::once(Step::Passwords)));
            stages.extend([Stage::once(Step::Prepare), Stage::on(Step::Reach, &self.nodes), Stage::once(Step::Save)]);
        }
        stages.extend(self.makes_backup.then(|| Stage::once(Step::BackUp)));
        stages
    }

    /// A backup can take hours, and must not keep a restore waiting.
    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(if step == Step::BackUp { Claim::Nothing } else { Claim::Configuration })
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The steps only add to a repository. Old backups are expired by the primary, as cluster.conf says.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, &self.setup) {
            (Step::BackUp, _) | (_, None) => self.back_up(ctx).await,
            (Step::Passwords, Some(setup)) => store_key(ctx, setup, &self.nodes).await,
            (Step::Prepare, Some(setup)) => {
                let work = BackupWorkRequest {
                    repository: setup.query(None),
                    number: 0,
                    kind: WorkKind::Prepare,
                    options: Default::default(),
                };
                Ok(carry_out(ctx, &primary(ctx.cluster, &self.service).await?, &work).await?.0)
            }
            (Step::Reach, Some(setup)) => Self::reach(ctx, setup).await,
            (Step::Save, Some(_)) => {
                let message = sentence!("backups of {name} set up", name = self.service.bare());
                ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
            }
        }
    }
}
