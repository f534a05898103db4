//! Creates the containers of an application, waits for those that clients need, and stops them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use management::setup::applications::project::{ManagedVolume, managed};
use management::setup::applications::selection::{self, Names};
use model::conf::services::compose::Application;
use node::applications::compose::{self, ComposeRecord, ExpectedContainers, FileCheck, Phase, SERVICE, uptime};
use node::applications::docker::{self, Container};
use node::corosync::conf;

use super::budget::Budget;
use super::docker_compose::{self, COPY_WAIT, HOOK_WAIT, QUERY_WAIT};
use super::last_start::ProjectRecord;
use super::states::{ContainerObservation, State, observe};
use super::trial::{self, PreparedProject};
use super::{images, repairs, volumes};

/// Compose gives up if a container that another one waits for fails once.
const UP_RETRIES: u32 = 3;
/// Many containers exit until their database is ready, and rely on Docker to start them again.
const RESTARTS_MAX: u32 = 10;
/// Docker has no way to wait for several containers at once. The pause grows with the wait.
const POLL: Duration = Duration::from_millis(100);
const POLL_MAX: Duration = Duration::from_secs(1);

/// One action of the agent.
pub(super) struct Action<'a> {
    pub(super) application: &'a Application,
    pub(super) budget: &'a Budget,
    /// The attribute of that name.
    pub(super) updates: String,
}

impl Action<'_> {
    /// Stops the containers in the reverse order of their dependencies, and removes them with their networks.
    pub(super) async fn take_down(&self, record: &ComposeRecord) -> Result<()> {
        let application = self.application;
        let words = ["down", "--remove-orphans"];
        // Only the file has the hooks. If one fails, Compose leaves its container running.
        if record.project.iter().flat_map(|it| &it.parts).any(|part| part.has_stop_hook)
            && let Some(wait) = docker_compose::stop_time(application).await?
            && let Err(error) =
                docker_compose::on_generated(application, &words, self.budget.allow(wait + HOOK_WAIT)).await
        {
            docker_compose::log(application, &format!("{error:#}; stopping without hooks")).await;
        }
        if let Some(wait) = docker_compose::stop_time(application).await? {
            drop(docker_compose::on_containers(application, &words, self.budget.allow(wait)).await);
        }
        docker_compose::remove_containers(application).await
    }

    /// Replaces all containers. If the present files are refused before anything of theirs has run, the project that
    /// last ran takes their place, with the present images.
    pub(super) async fn launch(&self, record: &mut ComposeRecord) -> Result<()> {
        let application = self.application;
        let last = ProjectRecord::read(application).config;
        let stamp = trial::stamp(application);
        record.files = FileCheck::default();
        images::follow_update(application, &self.updates)?;
        let (error, is_from_start) = match PreparedProject::of_files(application).await {
            Ok(present) => {
                let is_same = last.as_ref() == Some(&present.config);
                let mut services = present.config["services"].as_object().into_iter().flatten();
                let has_hook = services.any(|(_, it)| it.get("pre_start").is_some());
                match Box::pin(self.run(record, present)).await {
                    // A hook may have migrated the data, and leaves no container of its own.
                    Err(error) if has_hook && !docker_compose::containers(application).await?.is_empty() => {
                        return Err(error);
                    }
                    Err(error) if !is_same && !self.has_any_run().await? => (error, true),
                    result => return result,
                }
            }
            Err(error) => (error, false),
        };
        let Some(last) = last else { return Err(error) };
        let last = PreparedProject::of(application, last).await?;
        let why = trial::refusal(&error);
        docker_compose::log(application, &format!("{why}; starting the project that last ran")).await;
        record.files = FileCheck {
            stamp,
            at_s: uptime().as_secs(),
            refusal: Some(why),
            is_timeout: docker_compose::is_timeout(&error),
            is_from_start,
            ..FileCheck::default()
        };
        Box::pin(self.run(record, last)).await
    }

    async fn has_any_run(&self) -> Result<bool> {
        let all = docker_compose::containers(self.application).await?;
        Ok(all.iter().any(|it| it.state != "created") || !docker_compose::running(self.application).await?.is_empty())
    }

    async fn run(
        &self,
        record: &mut ComposeRecord,
        PreparedProject { config, project, images }: PreparedProject,
    ) -> Result<()> {
        let application = self.application;
        let mut kept = project.kept();
        let before = volumes::started_containers(application).await?;
        volumes::note_newer_of(application, &kept, !record.parts.is_empty(), &before).await?;
        volumes::require_data(application, &kept).await?;
        images::note_others(application, &project)?;
        record.phase = Phase::Removing;
        record.write(application)?;
        self.take_down(record).await?;
        self.keep_unnamed_volumes(&kept, &before).await;
        self.store_volumes().await?;
        // The newer volume may have been removed meanwhile.
        volumes::require_data(application, &kept).await?;
        let mut memory = ProjectRecord::read(application);
        if memory.node != conf::hostname() {
            images::take_names(application).await?;
        }
        memory.provide_networks(&project.external_networks).await?;
        for volume in &mut kept {
            volume.name = volumes::provide(application, volume).await?;
        }
        let is_update = memory.updates.as_ref().is_some_and(|it| *it != self.updates);
        let usual = selection::started(&project, application);
        let started = project.parts.iter().filter(|part| is_update || usual.contains(&part.name));
        record.parts = started
            .map(|it| (it.name.clone(), ExpectedContainers { replicas: it.replicas, may_end: it.may_end }))
            .collect();
        if is_update || memory.names.is_empty() {
            memory.names = project.images();
        }
        memory.config = Some(config.clone());
        memory.updates = Some(self.updates.clone());
        memory.node = conf::hostname();
        memory.bound = kept.iter().map(|it| it.name.clone()).collect();
        memory.write(application);
        compose::write_note(application, "json", &managed(config, &images, &kept).to_string())?;
        record.project = Some(project);
        record.phase = Phase::Starting;
        record.changed_at = Some(uptime());
        record.changing = None;
        record.restarts.clear();
        record.deployed = None;
        record.additions = None;
        record.write(application)?;
        self.bring_up(record).await
    }

    /// After the stop of containers that somebody has started while the service did not run here. Their unnamed volumes
    /// are new ones, which no later start would find.
    pub(super) async fn store_volumes_of(&self, removed: &[Container]) -> Result<()> {
        let application = self.application;
        let Some(config) = ProjectRecord::read(application).config else { return Ok(()) };
        let mut kept = PreparedProject::of(application, config).await?.project.kept();
        kept.retain(|volume| volume.anonymous.is_some());
        self.keep_unnamed_volumes(&kept, removed).await;
        Ok(())
    }

    /// If that fails, the data stays in Docker's own folder.
    async fn keep_unnamed_volumes(&self, kept: &[ManagedVolume], removed: &[Container]) {
        self.budget.allow(COPY_WAIT);
        if let Err(error) = Box::pin(volumes::keep_unnamed(self.application, kept, removed)).await {
            docker_compose::log(self.application, &format!("cannot store an unnamed volume: {error:#}")).await;
        }
        self.budget.allow(Duration::ZERO);
    }

    /// Copies the volumes that have newer data into the data folder. No container may run.
    pub(super) async fn store_volumes(&self) -> Result<()> {
        for name in volumes::newer(self.application)?.into_keys() {
            self.budget.allow(COPY_WAIT);
            if let Err(error) = Box::pin(volumes::store(self.application, &name)).await {
                docker_compose::log(self.application, &format!("cannot store the volume {name}: {error:#}")).await;
            }
            self.budget.allow(Duration::ZERO);
        }
        Ok(())
    }

    /// `words`: further options, and the services.
    pub(super) async fn up(&self, words: impl IntoIterator<Item = &str>, wait: Duration) -> Result<()> {
        let Application { directory, env_files, .. } = self.application;
        let env_files = env_files.iter().map(|it| Path::new(directory).join(it)).filter(|it| it.exists());
        let env_files = Vec::from_iter(env_files.map(|it| it.display().to_string()));
        let mut all = vec!["--project-directory", directory];
        // Only secrets and configs still take variables from these files, which may have the typo.
        let config = ProjectRecord::read(self.application).config.unwrap_or_default();
        let mut sources = ["secrets", "configs"].into_iter().filter_map(|it| config[it].as_object()).flatten();
        match config.is_null() || sources.any(|(_, it)| it.get("environment").is_some()) {
            true => all.extend(env_files.iter().flat_map(|file| ["--env-file", file])),
            false => all.extend(["--env-file", "/dev/null"]),
        }
        all.extend(["up", "--detach", "--pull", "never", "--no-build", "--no-recreate"]);
        let words = Vec::from_iter(words);
        docker_compose::on_generated(self.application, &[&all[..], &words].concat(), self.budget.allow(wait)).await
    }

    /// Returns when the containers that clients need are ready. `up --wait` would refuse jobs, and wait for the others.
    pub(super) async fn bring_up(&self, record: &mut ComposeRecord) -> Result<()> {
        let application = self.application;
        let project = record.project.clone().unwrap_or_default();
        let all = Names::from_iter(record.parts.keys().cloned());
        let needed = selection::needed(&project, application);
        let vital = selection::with_dependencies(&project, |it| needed.contains(&it.name) && all.contains(&it.name));
        let periods =
            Duration::from_secs(project.parts.iter().map(|it| it.start_period_s).fold(0, u64::saturating_add));
        let deadline = Instant::now() + self.budget.allow(application.start_wait().saturating_add(periods));
        let mut start = Start { action: self, record, deadline, troubles: BTreeMap::new() };
        let mut result = start.up(&all).await;
        let is_partial = result.is_err();
        // Without needed containers, Compose must still get past a dependency that is slow.
        let awaited = if vital.is_empty() { &all } else { &vital };
        for retry in 0..UP_RETRIES {
            match &result {
                Err(error) if error.to_string().contains("dependency failed") => {}
                Err(_) if retry == 0 && *awaited != all => {}
                _ => break,
            }
            start.wait(|it| vital.contains(it.container.label(SERVICE)) && is_pending(it)).await?;
            result = start.up(awaited).await;
        }
        if result.is_err() && (!vital.is_empty() || !self.has_any_run().await?) {
            return result;
        }
        if is_partial {
            start.start_rest(&(&all - &vital)).await?;
        }
        // Its health check may be wrong. The checks give it the rest of its time.
        let serves = |it: &ContainerObservation| it.state == State::Unhealthy && it.details.listens() == Some(true);
        start.wait(|it| it.is_needed && is_pending(it) && !serves(it)).await?;
        record.phase = Phase::Running;
        Ok(record.write(application)?)
    }
}

fn is_pending(seen: &ContainerObservation) -> bool {
    matches!(seen.state, State::Starting | State::Unhealthy)
        || (seen.state == State::Failed && seen.is_needed && seen.has_started())
}

/// Containers that are starting.
struct Start<'a> {
    action: &'a Action<'a>,
    record: &'a mut ComposeRecord,
    deadline: Instant,
    /// For each needed container: its restarts, and since when it is down.
    troubles: BTreeMap<String, (u32, Option<Instant>)>,
}

impl Start<'_> {
    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Compose waits for dependencies, which may need a restart or a report meanwhile.
    async fn up(&mut self, services: &Names) -> Result<()> {
        let action = self.action;
        let wait = self.left().max(2 * QUERY_WAIT);
        let mut up = Box::pin(action.up(services.iter().map(String::as_str), wait));
        loop {
            match tokio::time::timeout(2 * POLL_MAX, &mut up).await {
                Ok(result) => return result,
                Err(_) => drop(self.tend().await?),
            }
        }
    }

    /// Compose has given up on all services because of one.
    async fn start_rest(&mut self, services: &Names) -> Result<()> {
        let all = self.tend().await?;
        let has_started = |name: &str| all.iter().any(|it| it.container.label(SERVICE) == name && it.has_started());
        for name in services.iter().filter(|name| !has_started(name)) {
            if let Err(error) = self.action.up([name.as_str()], QUERY_WAIT).await {
                docker_compose::log(self.action.application, &format!("cannot start {name}: {error:#}")).await;
            }
        }
        Ok(())
    }

    /// Restarts what has exited, and reports what is slow.
    async fn tend(&mut self) -> Result<Vec<ContainerObservation>> {
        let application = self.action.application;
        let before = self.record.clone();
        let all = observe(application, self.record).await?;
        // A crash may be due to a database that is still recovering.
        let is_excused = all.iter().any(|it| it.is_needed && matches!(it.state, State::Starting | State::Unhealthy));
        for seen in all.iter().filter(|seen| seen.state == State::Failed && seen.has_started()) {
            if !seen.is_needed {
                repairs::follow_policy(application, self.record, seen).await?;
                continue;
            }
            let (restarts, since) = self.troubles.entry(seen.container.id.clone()).or_default();
            if *restarts >= RESTARTS_MAX {
                bail!("{}", seen.describe().await);
            }
            if since.get_or_insert_with(Instant::now).elapsed() >= repairs::PAUSE * 2_u32.pow((*restarts).min(6)) {
                *restarts = *restarts + u32::from(!is_excused || *restarts < 6);
                *since = None;
                docker::start(&seen.container.id).await?;
            }
        }
        repairs::note_pids(self.record, &all);
        self.record.notices = repairs::notices(application, self.record, &all);
        if *self.record != before {
            self.record.write(application)?;
        }
        Ok(all)
    }

    async fn wait(&mut self, blocks: impl Fn(&ContainerObservation) -> bool) -> Result<()> {
        let begun = Instant::now();
        loop {
            self.action.budget.allow(Duration::ZERO);
            match self.tend().await?.iter().find(|seen| blocks(seen)) {
                None => return Ok(()),
                Some(seen) if self.left().is_zero() => bail!("{}", seen.describe().await),
                Some(_) => tokio::time::sleep((begun.elapsed() / 20).clamp(POLL, POLL_MAX)).await,
            }
        }
    }
}
