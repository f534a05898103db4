//! Turns the user's files into what the cluster would start, and tests that while the application runs. Touches no
//! container.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use management::formats::masking::Mask;
use management::formats::quotes;
use management::setup::applications::project::{Project, managed};
use management::setup::applications::selection;
use model::conf::services::compose::Application;
use node::applications::compose::{ComposeRecord, FileCheck, Notice, SERVICE, uptime};
use serde_json::Value;

use super::last_start::ProjectRecord;
use super::states::ContainerObservation;
use super::{by_hand, docker_compose, images};

/// The stamp does not cover files that are included from other folders.
const AGAIN_S: u64 = 300;
/// The cause may be a missing image or network.
const AGAIN_AFTER_REFUSAL_S: u64 = 30;
const REFUSAL_MAX: usize = 400;

/// A project whose images this node has.
pub(super) struct PreparedProject {
    pub(super) config: Value,
    pub(super) project: Project,
    pub(super) images: BTreeMap<String, String>,
}

impl PreparedProject {
    pub(super) async fn of(application: &Application, mut config: Value) -> Result<Self> {
        let mut reduced = application.clone();
        reduced.skip.extend(Box::pin(ProjectRecord::examined(application, &config)).await?.withheld(application));
        selection::remove_skipped(&mut config, &reduced);
        let mut project = Project::read(&config);
        ensure!(!project.parts.is_empty(), "the Compose file has no service for these profiles");
        let images = images::choose(application, &mut project).await?;
        Ok(Self { config, project, images })
    }

    pub(super) async fn of_files(application: &Application) -> Result<Self> {
        Self::of(application, docker_compose::resolve(application, &[]).await?.config).await
    }
}

/// Fails if Compose refuses the file that the agent would give it.
pub(crate) async fn try_generated(application: &Application, config: &Value) -> Result<()> {
    let project = Project::read(config);
    let text = managed(config.clone(), &project.images(), &project.kept()).to_string();
    let words = ["compose", "--project-name", &application.project, "--file", "-", "config", "--quiet"];
    let tried = docker_compose::run_with_input("docker", &words, text.as_bytes(), docker_compose::QUERY_WAIT).await;
    match tried {
        Err(error) if docker_compose::is_timeout(&error) => Err(error),
        tried => tried.map(drop).context("Compose refuses the project as the cluster would run it"),
    }
}

/// Changes with the Compose files and the files of variables.
pub(super) fn stamp(application: &Application) -> String {
    let root = Path::new(&application.directory);
    let names =
        std::fs::read_dir(root).into_iter().flatten().flatten().filter_map(|it| it.file_name().into_string().ok());
    let names =
        names.filter(|name| name.starts_with(".env") || [".env", ".yml", ".yaml"].iter().any(|it| name.ends_with(it)));
    let identities = names.chain(application.files.iter().chain(&application.env_files).cloned()).map(|name| {
        let identity = root.join(&name).metadata().ok().map(|it| (it.len(), it.ctime(), it.ctime_nsec()));
        (name, identity)
    });
    model::conf::digest(&format!("{:?}", BTreeMap::from_iter(identities))).0
}

/// Compose quotes lines of the files.
pub(super) fn refusal(error: &anyhow::Error) -> String {
    let text = quotes::hide(&Mask::default().hide(&format!("{error:#}")));
    let advice =
        if text.contains(quotes::HIDDEN) { "; for the full message, run: docker compose config -q" } else { "" };
    text.chars().take(REFUSAL_MAX).chain(advice.chars()).collect()
}

/// The file of a secret or a config that is gone. Compose notices that only when it creates the container.
pub(super) fn missing_file(config: &Value) -> Option<String> {
    Project::read(config).files.into_iter().find(|it| Path::new(it).is_absolute() && !Path::new(it).exists())
}

async fn try_files(application: &Application, record: &mut ComposeRecord) -> Result<()> {
    let PreparedProject { config, project, images } = PreparedProject::of_files(application).await?;
    let mut memory = ProjectRecord::read(application);
    if memory.config.as_ref() != Some(&config) {
        try_generated(application, &config).await?;
    }
    memory.provide_networks(&project.external_networks).await?;
    images::restore_names(application, record.project.as_ref().unwrap_or(&project), &images).await;
    record.files.services = selection::started(&project, application);
    record.files.changed_mounts = record.project.as_ref().map(|it| it.changed_mounts(&project)).unwrap_or_default();
    if !application.skip.is_empty() {
        let whole = Application { skip: Vec::new(), ..application.clone() };
        let parts = docker_compose::resolve(&whole, &[]).await?.project.parts.into_iter();
        let servers = parts.filter(|it| !it.may_end && project.part(&it.name).is_none());
        record.files.skipped_servers = servers.map(|it| it.name).collect();
    }
    let missing = missing_file(&config);
    // 0.4.0 has started the containers, and has noted neither.
    if record.project.is_none() {
        memory.config = Some(config);
        record.project = Some(project);
    }
    memory.write(application);
    missing.map_or(Ok(()), |path| Err(anyhow!("{path} does not exist")))
}

/// Where the next start would differ from what runs.
pub(super) fn notices(record: &ComposeRecord, all: &[ContainerObservation]) -> Vec<Notice> {
    let runs = |part: &&String| all.iter().any(|it| it.details.runs() && it.container.label(SERVICE) == part.as_str());
    let skipped = record.files.skipped_servers.iter().filter(runs).map(|part| Notice::Skipped { part: part.clone() });
    // After `docker compose up`, the containers follow the files already.
    let is_applied = all.iter().any(|it| by_hand::is_replacement(it, record));
    let mounts = record.files.changed_mounts.join(", ");
    skipped.chain((!is_applied && !mounts.is_empty()).then_some(Notice::MountsChanged { mounts })).collect()
}

/// Tests the files if they have changed, and from time to time.
pub(super) async fn check(application: &Application, record: &mut ComposeRecord) {
    let stamp = stamp(application);
    let at_s = uptime().as_secs();
    let last = &record.files;
    let pause_s = if last.refusal.is_some() { AGAIN_AFTER_REFUSAL_S } else { AGAIN_S };
    if stamp != last.stamp || (!last.is_from_start && at_s.saturating_sub(last.at_s) >= pause_s) {
        record.files = FileCheck { stamp, at_s, ..FileCheck::default() };
        let error = Box::pin(try_files(application, record)).await.err();
        record.files.refusal = error.as_ref().map(refusal);
        record.files.is_timeout = error.as_ref().is_some_and(docker_compose::is_timeout);
    }
}
