//! Brings one copy into the state that its job demands, and reports on it until the next job. The same for every kind
//! of server; `Server` has the differences.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use engine::database::{
    Condition, FirstData, Job, JobId, Observation, Position, Repair, Role, StrayCopy, SwitchoverStep,
};
use model::conf::services::databases::{Database, ReplicationMode};
use model::ids::NodeName;
use tokio::sync::watch;

use super::disk::DiskWatch;
use super::folder::{self, Folder, FolderContents, STRAY_SUFFIX};
use super::lags::Lags;
use super::reporter::Reporter;
use super::server::{
    ANSWER_WAIT, Context, DriverEnvironment, FollowAbility, Server, ServerObservation, State, run_folder,
};
use super::settings_history::{Candidate, SettingsHistory};
use super::switchover::{self, CatchUp};
use super::{DriverResult, restarts, unit};

/// Between two looks while the cluster waits for a change, and for how long after a new job.
const QUICK: Duration = Duration::from_millis(20);
const QUICK_FOR: Duration = Duration::from_secs(3);
/// Between two looks while a standby is missing or a commit may be waiting.
const ATTENTIVE: Duration = Duration::from_millis(200);
const CALM: Duration = Duration::from_secs(1);
/// How long a standby may be without a stream before it is compared with its source again.
const STREAM_WAIT: Duration = Duration::from_secs(3);
const TEND_EVERY: Duration = Duration::from_secs(10);
const MEASURE_EVERY: Duration = Duration::from_secs(60);
/// A standby that is without a stream for this long is reported.
const STREAM_USUALLY: Duration = Duration::from_secs(15);
/// For the answer of a server that has just kept another step waiting for `ANSWER_WAIT`.
const LAST_ANSWER_WAIT: Duration = Duration::from_secs(10);
/// A server that cannot write may hang in its stop.
const UNWRITABLE_STOP_WAIT: Duration = Duration::from_secs(3);
/// A copy that needs more new copies in one term and within this time would need the next one, too.
const REBUILDS_MAX: usize = 2;
const REBUILDS_COUNT_FOR: Duration = Duration::from_secs(3600);

/// What the main loop wants.
#[derive(Debug, Clone)]
pub(super) enum WorkerCommand {
    Work(JobId, Box<Job>),
    /// The node no longer has a copy of this database.
    Release {
        job: Box<Job>,
        was_primary: bool,
    },
}

pub(super) struct CopyWorker<S> {
    server: S,
    reporter: Reporter,
    surroundings: DriverEnvironment,
    settings: SettingsHistory,
    lags: Lags,
    measured: Option<Instant>,
    /// Compares the server with its installed program, and ends when that is due again.
    program_check: Option<tokio::task::JoinHandle<()>>,
    disk: Option<DiskWatch>,
    /// The term and the time of each new copy that replaced data without a request.
    rebuilds: Vec<(u64, Instant)>,
    /// The database has taken its first data from this node, and has had no primary yet.
    is_only_copy: bool,
}

impl<S: Server> CopyWorker<S> {
    pub(super) fn new(
        server: S,
        reporter: Reporter,
        surroundings: DriverEnvironment,
        settings: SettingsHistory,
    ) -> Self {
        reporter.note(|figures| figures.settings_id = Some(String::new()));
        Self {
            server,
            reporter,
            surroundings,
            settings,
            lags: Lags::default(),
            measured: None,
            program_check: None,
            disk: None,
            rebuilds: Vec::new(),
            is_only_copy: false,
        }
    }

    /// Runs until `orders` is closed and a release is complete.
    pub(super) async fn run(mut self, mut orders: watch::Receiver<WorkerCommand>) {
        loop {
            let order = orders.borrow_and_update().clone();
            let is_repeated = match order {
                WorkerCommand::Work(id, job) => {
                    self.reporter.begin(id);
                    self.is_only_copy &= job.term == 0;
                    let ctx = self.context(*job);
                    Box::pin(self.work_until_replaced(&ctx, &mut orders)).await
                }
                WorkerCommand::Release { job, was_primary } => {
                    let ctx = self.context(*job);
                    if let Err(why) = Box::pin(self.release(&ctx, was_primary)).await {
                        tracing::error!("database {}: cannot leave a plain server: {why}", ctx.job.database.name);
                    }
                    false
                }
            };
            if !is_repeated && orders.changed().await.is_err() {
                return;
            }
        }
    }

    fn context(&mut self, mut job: Job) -> Context {
        self.settings.correct(&mut job);
        Context { job, surroundings: self.surroundings.clone(), reporter: self.reporter.clone() }
    }

    /// Returns whether the newest order is to be started now.
    async fn work_until_replaced(&mut self, ctx: &Context, orders: &mut watch::Receiver<WorkerCommand>) -> bool {
        let mut work = Box::pin(self.work(ctx));
        loop {
            tokio::select! {
                biased;
                changed = orders.changed() => {
                    if changed.is_err() {
                        return false;
                    }
                    // A copy can take hours, so it continues under a job that would only start it again.
                    let order = orders.borrow().clone();
                    match (order, ctx.reporter.repair()) {
                        (WorkerCommand::Work(id, job), Some(condition)) if is_same_repair(&ctx.job, &job) => {
                            ctx.reporter.begin(id);
                            ctx.reporter.tell(condition);
                        }
                        _ => return true,
                    }
                }
                ended = &mut work => {
                    let Err(why) = ended else { return true };
                    tracing::error!("database {}: {why}", ctx.job.database.name);
                    // The problem lasts during the next attempt.
                    if matches!(ctx.job.role, Role::Standby { source: Some(_), .. }) {
                        ctx.reporter.note(|figures| figures.obstacle = Some(format!("the last attempt failed: {why}")));
                    }
                    ctx.reporter.tell(Condition::Failed(why));
                    return false;
                }
            }
        }
    }

    /// Ends only with a failure, or to be started again after the folder or the usable settings have changed.
    async fn work(&mut self, ctx: &Context) -> DriverResult<()> {
        let folder = match self.folder(&ctx.job) {
            Ok(folder) => folder,
            // A node on which the server is not installed must still be able to leave the cluster.
            Err(_) if matches!(ctx.job.role, Role::Demote | Role::Stop) => {
                unit::stop(&unit::name(&ctx.job.database)).await?;
                ctx.reporter.tell(Condition::Empty);
                return std::future::pending().await;
            }
            Err(why) => return Err(why),
        };
        if self.disk.as_ref().is_none_or(|disk| disk.folder != folder.path) {
            self.disk = Some(DiskWatch::start(folder.path.clone(), ctx.reporter.clone()));
        }
        if !matches!(ctx.job.role, Role::Standby { source: Some(_), .. }) {
            ctx.reporter.note(|figures| figures.obstacle = None);
        }
        let serves = matches!(ctx.job.role, Role::Standby { .. } | Role::Primary { .. });
        if serves && folder.holds == FolderContents::Copy && Box::pin(self.refuse_settings(ctx)).await {
            return Ok(());
        }
        match &ctx.job.role {
            Role::Create | Role::Standby { .. } if folder.has_restored_data(&ctx.job) => self.restore(ctx).await,
            Role::Create if folder.holds == FolderContents::Copy => self.standby(ctx, &folder, None).await,
            Role::Create if ctx.job.first_data == FirstData::Empty => self.create(ctx, &folder).await,
            Role::Create if lacks_recorded_data(&folder, &ctx.job) => self.await_recorded_data(ctx).await,
            Role::Create if folder.holds == FolderContents::Former => {
                Err(format!("{} has data from before the restore; restore again", folder.path.display()))
            }
            Role::Watch => self.watch(ctx, None).await,
            Role::Create => self.create(ctx, &folder).await,
            Role::Standby { source, .. } => self.standby(ctx, &folder, source.as_ref()).await,
            Role::Primary { promote, acknowledgers, waits, .. } => {
                self.become_primary(ctx, &folder, *promote).await?;
                self.lead(ctx, acknowledgers, *waits).await
            }
            Role::Demote => {
                let is_harmless = |seen: ServerObservation| {
                    matches!(seen.state, State::Down | State::Starting | State::Standby { .. })
                };
                // A server that does not respond must be stopped, too.
                let looked = tokio::time::timeout(CALM, self.look(ctx)).await;
                if let Some(SwitchoverStep::Drain(addresses)) = &ctx.job.switchover
                    && matches!(&looked, Ok(Ok(seen)) if matches!(seen.state, State::Primary { .. }))
                    && !ctx.reporter.cannot_write()
                {
                    Box::pin(switchover::drain(&mut self.server, ctx, addresses)).await;
                }
                let position = match looked.is_ok_and(|seen| seen.is_ok_and(is_harmless)) {
                    true => None,
                    false => self.demote(ctx, &folder).await?,
                };
                self.watch(ctx, position).await
            }
            Role::Stop => {
                let position = self.server.stop(ctx).await?;
                self.watch(ctx, position).await
            }
            Role::Erase { keeps_folder } => {
                self.erase(ctx, &folder, *keeps_folder).await?;
                self.watch(ctx, None).await
            }
        }
    }

    /// Tries changed settings before the server gets them. Returns whether one was taken back.
    async fn refuse_settings(&mut self, ctx: &Context) -> bool {
        let wanted = &ctx.job.database.settings;
        let Some(replaced) = self.settings.untried(wanted).filter(|_| !ctx.job.has_older_primary) else { return false };
        if let Err(why) = self.server.try_settings(ctx, &replaced).await {
            for candidate in self.settings.after_failed_trial(wanted, &why) {
                let replaced = Vec::from_iter(replaced.iter().filter(|name| !candidate.takes_back(name)).cloned());
                if self.server.try_settings(&ctx.with_settings(&candidate.settings), &replaced).await.is_ok() {
                    return self.settings.accept(candidate);
                }
            }
        }
        self.settings.accept(Candidate::from(wanted))
    }

    async fn configure(&mut self, ctx: &Context) -> DriverResult<()> {
        self.server.configure(ctx).await?;
        self.settings.note_applied();
        self.settings.save().await;
        Ok(())
    }

    async fn demote(&mut self, ctx: &Context, folder: &Folder) -> DriverResult<Option<Position>> {
        if !ctx.reporter.cannot_write() {
            return self.server.demote(ctx).await;
        }
        // A clean stop would write files into an emptied folder. Only asynchronous standbys need the end of the log.
        if (folder.holds == FolderContents::Copy || ctx.job.database.mode == ReplicationMode::Async)
            && let Ok(demoted) = tokio::time::timeout(UNWRITABLE_STOP_WAIT, self.server.demote(ctx)).await
        {
            return demoted;
        }
        tracing::warn!("database {}: killing the server because it cannot write", ctx.job.database.name);
        kill(ctx).await;
        self.server.stop(ctx).await
    }

    fn folder(&mut self, job: &Job) -> DriverResult<Folder> {
        let (path, contents) = self.server.folder(&job.database)?;
        Ok(Folder::judge(&path, &contents, job))
    }

    /// Looks at the server, and notes in its folder if it accepts writes that the cluster has not allowed.
    async fn look(&mut self, ctx: &Context) -> DriverResult<ServerObservation> {
        let seen = self.server.look(ctx).await?;
        let is_writable = match seen.state {
            State::Primary { .. } | State::Promoting => true,
            State::Down => self.server.has_left_standby(),
            State::Starting | State::Standby { .. } => false,
        };
        let folder = self.folder(&ctx.job)?;
        if is_writable && folder.holds == FolderContents::Copy && folder.note_writes().await? {
            tracing::warn!(
                "database {}: this instance was made writable outside of the cluster",
                ctx.job.database.name
            );
        }
        let is_emptied = folder.holds != FolderContents::Copy && matches!(seen.state, State::Primary { .. });
        ctx.reporter.note_server_error(is_emptied.then(|| lacks_data(&folder)).or_else(|| seen.write_error.clone()));
        let is_stray = folder.is_stray() || seen.has_local_writes;
        let kept = folder.kept_stray().map(|path| path.display().to_string());
        ctx.reporter.note(|figures| {
            figures.is_stray = is_stray;
            figures.stray_folder = kept;
        });
        let restart = restarts::fulfilled(&ctx.job.database);
        let runs = seen.state != State::Down;
        let has_other_settings = runs && self.settings.judge_restart(&ctx.job.database.settings, seen.needs_restart);
        let needs_restart = has_other_settings || (runs && restart < ctx.job.database.restart());
        ctx.reporter.note(|figures| {
            self.settings.report(figures);
            figures.restart = restart;
            figures.awaits_restart = needs_restart;
            figures.replaced_program.take_if(|_| !runs);
            figures.write_refusal = seen.write_refusal.clone().filter(|_| matches!(seen.state, State::Primary { .. }));
        });
        Ok(ServerObservation { has_local_writes: is_stray, needs_restart, ..seen })
    }

    /// If the server does not start with changed settings, it gets previous values until it does.
    async fn start(&mut self, ctx: &Context) -> DriverResult<()> {
        self.program_check.take().inspect(tokio::task::JoinHandle::abort);
        ctx.reporter.note(|figures| figures.replaced_program = None);
        restarts::note_start(&ctx.job.database);
        let wanted = &ctx.job.database.settings;
        self.settings.note_start(Some(Candidate::from(wanted)));
        let Err(why) = self.server.start(ctx).await else { return Ok(()) };
        let unit = unit::name(&ctx.job.database);
        for candidate in self.settings.after_failed_start(wanted, &why) {
            if ctx.job.has_older_primary || unit::is_active(&unit).await? || unit::is_shutting_down().await {
                break;
            }
            let corrected = ctx.with_settings(&candidate.settings);
            self.settings.note_start(Some(candidate));
            if Box::pin(self.server.start(&corrected)).await.is_ok() {
                return Ok(());
            }
        }
        self.settings.note_start(None);
        Err(why)
    }

    /// `stopped`: the end of the log after a clean stop.
    async fn watch(&mut self, ctx: &Context, stopped: Option<Position>) -> DriverResult<()> {
        loop {
            let folder = self.folder(&ctx.job)?;
            let seen = self.look(ctx).await?;
            let condition = match (seen.state.clone(), folder.holds) {
                (State::Promoting, _) => Condition::Primary { is_settled: false, standbys: Default::default() },
                (State::Primary { offset, standbys }, _) => Condition::Primary {
                    is_settled: false,
                    standbys: self.lags.judge(Instant::now(), offset, &standbys),
                },
                (_, FolderContents::Foreign) => Condition::Foreign,
                (
                    _,
                    FolderContents::Nothing
                    | FolderContents::Fresh
                    | FolderContents::Unfinished
                    | FolderContents::Former,
                ) => Condition::Empty,
                (State::Down, FolderContents::Copy) => Condition::Stopped { position: stopped },
                (State::Starting, FolderContents::Copy) => Condition::Starting,
                (State::Standby { position, is_complete, .. }, FolderContents::Copy) => {
                    Condition::Standby { position, is_complete }
                }
            };
            ctx.reporter.observe(observation(condition, &seen), false);
            self.server.pause(CALM).await;
        }
    }

    async fn create(&mut self, ctx: &Context, folder: &Folder) -> DriverResult<()> {
        if let (_, node::databases::Contents::Managed { database }) = self.server.folder(&ctx.job.database)?
            && database != ctx.job.database.name
        {
            return Err(format!("{} belongs to the database {database}; set another directory", folder.path.display()));
        }
        ctx.reporter.tell(Condition::Starting);
        self.server.stop(ctx).await?;
        self.server.claim(ctx).await?;
        // The distribution's server may have run until now.
        let holds = self.folder(&ctx.job)?.holds;
        if ctx.job.first_data == FirstData::Empty && !matches!(holds, FolderContents::Nothing | FolderContents::Fresh) {
            let kept = folder.set_aside("other")?;
            ctx.reporter.note(|figures| figures.set_aside = Some(kept.display().to_string()));
        }
        self.server.forget_data();
        folder.allow_writes().await?;
        self.server.create(ctx).await?;
        self.is_only_copy = true;
        folder.mark(&ctx.job).await
    }

    /// An administrator may mount the disk, or put the data back.
    async fn await_recorded_data(&mut self, ctx: &Context) -> DriverResult<()> {
        self.server.stop(ctx).await?;
        loop {
            let folder = self.folder(&ctx.job)?;
            if !lacks_recorded_data(&folder, &ctx.job) || folder.has_restored_data(&ctx.job) {
                return Ok(());
            }
            ctx.reporter.tell(if folder.holds == FolderContents::Foreign {
                Condition::Foreign
            } else {
                Condition::Empty
            });
            tokio::time::sleep(CALM).await;
        }
    }

    async fn restore(&mut self, ctx: &Context) -> DriverResult<()> {
        ctx.reporter.tell(Condition::Starting);
        self.server.stop(ctx).await?;
        self.server.claim(ctx).await?;
        self.server.forget_data();
        let folder = self.folder(&ctx.job)?;
        let kept = folder.take_restored_data(&ctx.job).await?;
        ctx.reporter.note(|figures| figures.set_aside = kept.map(|path| path.display().to_string()));
        unit::relabel(&folder.path).await
    }

    async fn erase(&mut self, ctx: &Context, folder: &Folder, keeps_folder: bool) -> DriverResult<()> {
        self.rebuilds.clear();
        self.server.stop(ctx).await?;
        self.server.claim(ctx).await?;
        match folder.holds {
            FolderContents::Nothing | FolderContents::Fresh => {}
            _ if keeps_folder => {
                let kept = folder.set_aside("discarded")?;
                ctx.reporter.note(|figures| figures.set_aside = Some(kept.display().to_string()));
            }
            _ => folder.erase().await?,
        }
        Ok(())
    }

    async fn release(&mut self, ctx: &Context, was_primary: bool) -> DriverResult<()> {
        let Database { name, .. } = &ctx.job.database;
        self.server.stop(ctx).await?;
        folder::remove(run_folder(name)).await?;
        self.settings.forget().await?;
        let folder = self.folder(&Job { lineage: 0, ..ctx.job.clone() })?;
        if folder.holds == FolderContents::Foreign {
            return Ok(());
        }
        if folder.holds == FolderContents::Copy {
            folder.unmark().await?;
            tracing::info!("database {name} has left this node; its data stays in {}", folder.path.display());
        }
        let is_newest = (was_primary || self.is_only_copy) && folder.holds == FolderContents::Copy;
        self.server.release(&ctx.job.database, is_newest).await
    }

    async fn standby(&mut self, ctx: &Context, folder: &Folder, source: Option<&NodeName>) -> DriverResult<()> {
        let (repair, may_restart) = match ctx.job.role {
            Role::Standby { repair, may_restart, .. } => (repair, may_restart),
            _ => (Repair::Never, false),
        };
        if folder.holds != FolderContents::Copy {
            if folder.holds == FolderContents::Nothing {
                kill(ctx).await;
            }
            self.server.stop(ctx).await?;
            return match source.filter(|_| repair != Repair::Never && folder.holds != FolderContents::Foreign) {
                Some(source) => self.copy(ctx, source, None).await,
                None => self.await_other_data(ctx, folder.holds).await,
            };
        }
        if let Some(source) = source.filter(|_| !folder.is_stray()) {
            self.server.prepare_following(ctx, source).await;
        }
        let Some(seen) = self.run_as_standby(ctx, may_restart).await? else { return Ok(()) };
        // On a full disk, the copy must still report its position.
        if let Err(why) = folder.forbid_writes().await {
            tracing::warn!("database {}: {why}", ctx.job.database.name);
        }
        let Some(source) = source else {
            self.server.freeze(ctx).await?;
            loop {
                self.observe_standby(ctx, false).await?;
                self.server.pause(CALM).await;
            }
        };
        let receives = matches!(&seen.state, State::Standby { receives_from: Some(node), .. } if node == source);
        let fit = if folder.is_stray() { FollowAbility::Stray } else { self.follow(ctx, source, receives).await? };
        // The server may have been promoted during the comparison.
        let seen = self.look(ctx).await?;
        let fit = if seen.has_local_writes { FollowAbility::Stray } else { fit };
        if repair == Repair::Never {
            return self.await_repair(ctx).await;
        }
        let name = &ctx.job.database.name;
        let may_wait = fit != FollowAbility::NeedsRewind;
        let kept_as = match fit {
            FollowAbility::Stray => Some(STRAY_SUFFIX),
            _ => (repair == Repair::SetAside).then_some("diverged"),
        };
        let why = match fit {
            FollowAbility::Stray => "it has a history that the cluster did not create".to_owned(),
            FollowAbility::NeedsCopy(why) => why,
            _ if repair == Repair::SetAside => format!("it has commits that {source} does not have"),
            _ => match self.rewind(ctx, folder, source).await {
                Ok(()) => return Ok(()),
                Err(why) => format!("the rewind failed: {why}"),
            },
        };
        self.rebuilds.retain(|(term, at)| *term == ctx.job.term && at.elapsed() < REBUILDS_COUNT_FOR);
        if self.rebuilds.len() >= REBUILDS_MAX {
            return Err(format!("{REBUILDS_MAX} rebuilds within an hour have not helped: {why}"));
        }
        if may_wait && ctx.job.copies.len() > 2 {
            // The cluster withdraws this job if it is another copy's turn.
            ctx.reporter.tell(Condition::Diverged);
            tokio::time::sleep(CALM).await;
        }
        tracing::warn!("database {name} needs a new replica on this node: {why}");
        self.copy(ctx, source, kept_as).await?;
        self.rebuilds.push((ctx.job.term, Instant::now()));
        Ok(())
    }

    /// Reports a standby that cannot follow, until the next job.
    async fn await_repair(&mut self, ctx: &Context) -> DriverResult<()> {
        loop {
            let seen = self.look(ctx).await?;
            let State::Standby { position, is_complete, .. } = seen.state else { return Err(left(ctx, &seen.state)) };
            let standby = observation(Condition::Standby { position, is_complete }, &seen);
            ctx.reporter
                .observe(Observation { condition: Condition::Diverged, needs_restart: false, ..standby }, false);
            self.server.pause(CALM).await;
        }
    }

    /// An administrator may move the data away, or back.
    async fn await_other_data(&mut self, ctx: &Context, holds: FolderContents) -> DriverResult<()> {
        ctx.reporter.tell(if holds == FolderContents::Foreign { Condition::Foreign } else { Condition::Empty });
        while self.folder(&ctx.job)?.holds == holds {
            tokio::time::sleep(CALM).await;
        }
        Ok(())
    }

    /// Returns when the server runs as a standby with the configured settings. `None`: its start has taken one back.
    async fn run_as_standby(&mut self, ctx: &Context, may_restart: bool) -> DriverResult<Option<ServerObservation>> {
        let begun = Instant::now();
        let mut has_started = false;
        loop {
            let seen = match self.look(ctx).await {
                Err(why) if !has_started => {
                    tracing::warn!("database {}: {why}; restarting it", ctx.job.database.name);
                    ServerObservation::from(State::Promoting)
                }
                other => other?,
            };
            match seen.state {
                State::Standby { .. } => {
                    if self.settings.confirm_start() {
                        return Ok(None);
                    }
                    self.configure(ctx).await?;
                    if has_started || !may_restart || !self.look(ctx).await?.needs_restart {
                        return Ok(Some(seen));
                    }
                }
                State::Starting => {
                    ctx.reporter.tell(Condition::Starting);
                    // After a switchover on two nodes, commits wait for this start.
                    self.server.pause((begun.elapsed() / 10).clamp(QUICK / 2, ATTENTIVE)).await;
                    continue;
                }
                _ if has_started => return Err(ended(ctx)),
                State::Down | State::Promoting | State::Primary { .. } => {}
            }
            if seen.state != State::Down {
                self.server.stop(ctx).await?;
                // A server that did not respond may have been promoted. The start would remove the evidence.
                self.look(ctx).await?;
            }
            ctx.reporter.tell(Condition::Starting);
            self.server.claim(ctx).await?;
            let started = self.start(ctx).await;
            // systemd starts nothing during a shutdown. That is no failure of the copy.
            if started.is_err() && unit::is_shutting_down().await {
                ctx.reporter.tell(Condition::Stopped { position: None });
                return std::future::pending().await;
            }
            started?;
            has_started = true;
        }
    }

    /// Reports a standby, and returns its position, the node from which it receives, and its
    /// `ServerObservation::obstacle`.
    async fn observe_standby(
        &mut self,
        ctx: &Context,
        is_urgent: bool,
    ) -> DriverResult<(Position, Option<NodeName>, Option<String>)> {
        let seen = self.look(ctx).await?;
        let State::Standby { position, is_complete, receives_from } = seen.state.clone() else {
            return Err(left(ctx, &seen.state));
        };
        // A server keeps running on deleted files, and would confirm commits that it cannot keep.
        let folder = self.folder(&ctx.job)?;
        if folder.holds != FolderContents::Copy {
            kill(ctx).await;
            return Err(lacks_data(&folder));
        }
        self.measure(ctx);
        ctx.reporter.note(|figures| figures.last_commit = seen.last_commit.or(figures.last_commit));
        ctx.reporter.observe(observation(Condition::Standby { position, is_complete }, &seen), is_urgent);
        Ok((position, receives_from, seen.obstacle))
    }

    /// Keeps a standby following. Returns only if it needs a repair.
    async fn follow(&mut self, ctx: &Context, source: &NodeName, receives: bool) -> DriverResult<FollowAbility> {
        let begun = Instant::now();
        let mut fitted = receives.then_some(begun);
        let mut logged = String::new();
        let mut goal = None;
        let mut streamed = begun;
        loop {
            if fitted.is_none_or(|at| at.elapsed() >= STREAM_WAIT) {
                // A driver would make a server that was promoted during the pause a standby again, without a trace.
                if let state @ (State::Primary { .. } | State::Promoting) = self.look(ctx).await?.state {
                    return Err(left(ctx, &state));
                }
                match self.server.follow(ctx, source).await? {
                    FollowAbility::Follows { behind } => {
                        fitted = Some(Instant::now());
                        goal = behind;
                    }
                    FollowAbility::Later(why) if why == logged || begun.elapsed() < QUICK_FOR => {}
                    FollowAbility::Later(why) => {
                        tracing::warn!("database {} cannot follow {source} yet: {why}", ctx.job.database.name);
                        logged = why;
                    }
                    repair => return Ok(repair),
                }
            }
            // Before a promotion, the cluster may wait for this copy to reach the position of another standby.
            let (position, receives_from, obstacle) = self.observe_standby(ctx, goal.is_some()).await?;
            goal = goal.filter(|goal| position < *goal);
            if receives_from.as_ref() == Some(source) {
                fitted = Some(Instant::now());
                streamed = Instant::now();
                logged.clear();
                ctx.reporter.note(|figures| figures.obstacle = obstacle);
            } else if streamed.elapsed() >= STREAM_USUALLY {
                let log = format!("see: journalctl -u {}", unit::name(&ctx.job.database));
                let why = if logged.is_empty() { obstacle.unwrap_or(log) } else { logged.clone() };
                ctx.reporter.note(|figures| figures.obstacle = Some(format!("it cannot follow {source}: {why}")));
            }
            self.steer(ctx).await?;
            let is_awaited = goal.is_some() || (fitted.is_none() && begun.elapsed() < QUICK_FOR);
            self.server.pause(if is_awaited { QUICK } else { CALM }).await;
        }
    }

    async fn rewind(&mut self, ctx: &Context, folder: &Folder, source: &NodeName) -> DriverResult<()> {
        tracing::info!("database {}: rewinding this instance to follow {source}", ctx.job.database.name);
        ctx.reporter.tell(Condition::Rewinding);
        self.server.rewind(ctx, source, folder).await?;
        folder.set_unfinished(false).await
    }

    /// The earlier data stays until the new copy is complete. With `kept_as`, it is renamed then, instead of deleted.
    async fn copy(&mut self, ctx: &Context, source: &NodeName, kept_as: Option<&str>) -> DriverResult<()> {
        tracing::info!("database {}: copying the data from {source}", ctx.job.database.name);
        ctx.reporter.tell(Condition::Copying);
        self.server.stop(ctx).await?;
        self.server.claim(ctx).await?;
        // The distribution's server may have run until now.
        let folder = self.folder(&ctx.job)?;
        if folder.holds == FolderContents::Foreign {
            return Ok(());
        }
        let new = folder.prepare_new().await?;
        if let Err(why) = self.server.copy(ctx, source, &new).await {
            folder::remove(new).await?;
            return Err(format!("cannot copy the data from {source}: {why}"));
        }
        if let Some(kept) = folder.replace(&ctx.job, kept_as).await? {
            ctx.reporter.note(|figures| figures.set_aside = Some(kept.display().to_string()));
        }
        unit::relabel(&folder.path).await?;
        self.start(ctx).await?;
        folder.set_unfinished(false).await
    }

    async fn become_primary(&mut self, ctx: &Context, folder: &Folder, promote: Option<Position>) -> DriverResult<()> {
        if folder.holds != FolderContents::Copy {
            return Err(lacks_data(folder));
        }
        let was_standby = folder.is_standby() || folder.is_stray();
        match (self.server.look(ctx).await?.state, promote) {
            // An administrator was faster, at the position that the cluster has chosen.
            (State::Primary { .. }, Some(_)) if was_standby => {}
            (State::Primary { .. }, _) => return folder.allow_writes().await,
            (State::Promoting, _) => {}
            (State::Standby { .. }, Some(needed)) => {
                if self.server.freeze(ctx).await? < needed {
                    return Err("this instance is behind the position at which it was chosen as the primary".into());
                }
            }
            (State::Down, _) => return Err(ended(ctx)),
            (State::Standby { .. } | State::Starting, _) => return Err("the server is not the primary".into()),
        }
        self.lags = Lags::default();
        folder.allow_writes().await?;
        self.server.promote(ctx).await
    }

    async fn lead(&mut self, ctx: &Context, acknowledgers: &BTreeSet<NodeName>, waits: bool) -> DriverResult<()> {
        let begun = Instant::now();
        let mut needed = None;
        let mut is_settled = false;
        let mut tended = None::<Instant>;
        let mut catch_up = CatchUp::default();
        let successor = if let Some(SwitchoverStep::Prepare(node)) = &ctx.job.switchover { Some(node) } else { None };
        // Only standbys report this time, and an old one would mislead an operator who accepts a loss.
        ctx.reporter.note(|figures| figures.last_commit = None);
        loop {
            let seen = self.look(ctx).await?;
            let State::Primary { offset, standbys } = seen.state.clone() else {
                return Err(if seen.state == State::Down {
                    ended(ctx)
                } else {
                    "the server is no longer the primary".into()
                });
            };
            if let Some(needed) = needed {
                let has_all = |node: &NodeName| standbys.get(node).is_some_and(|standby| standby.saved >= needed);
                is_settled |= acknowledgers.iter().any(has_all) || (!waits && acknowledgers.is_empty());
            }
            let ready_successor = successor.cloned().filter(|node| {
                // Redis applies what it receives at once, but confirms that only once a second.
                let replayed = standbys
                    .get(node)
                    .map(|it| if ctx.job.database.kind.is_like_redis() { offset } else { it.replayed });
                let lag_max = Duration::from_millis(ctx.job.database.switchover_lag_ms());
                catch_up.judge(Instant::now(), (offset, replayed), lag_max)
            });
            let standbys = self.lags.judge(Instant::now(), offset, &standbys);
            let current = standbys.values().filter(|link| link.is_current).count();
            let is_calm = is_settled && successor.is_none() && current + 1 >= ctx.job.copies.len();
            let primary = observation(Condition::Primary { is_settled, standbys }, &seen);
            ctx.reporter.observe(Observation { ready_successor, ..primary }, false);
            if needed.is_none() {
                needed = Some(self.server.require(ctx).await?);
                self.configure(ctx).await?;
                continue;
            }
            self.steer(ctx).await?;
            let is_awaited = (!is_settled || successor.is_some()) && begun.elapsed() < QUICK_FOR;
            if !is_awaited && tended.is_none_or(|at| at.elapsed() >= TEND_EVERY) {
                let tending = *tended.insert(Instant::now());
                self.measure(ctx);
                // If the server responds, clients can still work, so this is no reason for a failover.
                if let Err(why) = self.server.tend(ctx).await {
                    tracing::warn!("database {}: {why}", ctx.job.database.name);
                    self.fail_if_hung(ctx, tending).await?;
                }
            }
            self.server
                .pause(if is_awaited {
                    QUICK
                } else if is_calm {
                    CALM
                } else {
                    ATTENTIVE
                })
                .await;
        }
    }

    /// If the server has ended meanwhile, the error says so.
    async fn steer(&mut self, ctx: &Context) -> DriverResult<()> {
        self.settings.save().await;
        let begun = Instant::now();
        let steered = self.server.steer(ctx).await;
        self.fail_if_hung(ctx, begun).await?;
        let Err(why) = steered else { return Ok(()) };
        Err(if self.server.look(ctx).await?.state == State::Down { ended(ctx) } else { why })
    }

    /// After a step that may have waited for the server in vain, so that the next look does not wait as long again.
    async fn fail_if_hung(&mut self, ctx: &Context, step_begun: Instant) -> DriverResult<()> {
        if step_begun.elapsed() < ANSWER_WAIT {
            return Ok(());
        }
        let looked = tokio::time::timeout(LAST_ANSWER_WAIT, self.server.look(ctx)).await;
        let title = ctx.job.database.kind.title();
        looked.map_err(|_| format!("{title} did not respond for {} s", step_begun.elapsed().as_secs()))?.map(drop)
    }

    /// Updates the size and the state of the program in the background.
    fn measure(&mut self, ctx: &Context) {
        if self.program_check.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
            let unit = unit::name(&ctx.job.database);
            let reporter = ctx.reporter.clone();
            self.program_check = Some(tokio::spawn(async move {
                let program = restarts::replaced_program(&unit).await;
                reporter.note(|figures| figures.replaced_program = program);
                tokio::time::sleep(TEND_EVERY / 2).await;
            }));
        }
        if self.measured.is_some_and(|at| at.elapsed() < MEASURE_EVERY) {
            return;
        }
        self.measured = Some(Instant::now());
        let (Ok(folder), reporter) = (self.folder(&ctx.job), ctx.reporter.clone()) else { return };
        tokio::task::spawn_blocking(move || {
            let size = folder::size(&folder.path);
            reporter.note(|figures| figures.size_bytes = Some(size));
        });
    }
}

/// A stray is never reported as a standby.
fn observation(condition: Condition, seen: &ServerObservation) -> Observation {
    let (condition, stray) = match condition {
        Condition::Standby { position, is_complete } if seen.has_local_writes => {
            (Condition::Diverged, Some(StrayCopy { position, is_complete }))
        }
        other => (other, None),
    };
    Observation { needs_restart: seen.needs_restart, timeline: seen.timeline, stray, ..condition.into() }
}

async fn kill(ctx: &Context) {
    unit::signal(&unit::name(&ctx.job.database), "SIGKILL").await;
}

/// Whether cluster.conf records data that the folder does not have, or only has from before a restore.
fn lacks_recorded_data(folder: &Folder, job: &Job) -> bool {
    let has_it = folder.holds == FolderContents::Copy
        || (folder.holds != FolderContents::Former && folder::may_be_first(&folder.path, job));
    matches!(job.first_data, FirstData::Recorded(_)) && !has_it
}

fn lacks_data(folder: &Folder) -> String {
    format!("{} does not contain the data of this database", folder.path.display())
}

/// Why a standby is none any more.
fn left(ctx: &Context, state: &State) -> String {
    if *state == State::Down { ended(ctx) } else { "the server is no longer a replica".into() }
}

fn ended(ctx: &Context) -> String {
    let unit = unit::name(&ctx.job.database);
    format!("{} has stopped unexpectedly; see: journalctl -u {unit}", ctx.job.database.kind.title())
}

fn is_same_repair(running: &Job, next: &Job) -> bool {
    let repair = |job: &Job| match &job.role {
        Role::Standby { source, repair, .. } => Some((source.clone(), *repair, job.lineage)),
        _ => None,
    };
    repair(running).is_some() && repair(running) == repair(next)
}
