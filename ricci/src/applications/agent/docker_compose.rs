//! Runs `docker compose` and other programs, and finds the containers of an application.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use machine::process::{ProcessError, ProgramOutput, Run};
use machine::systemd::systemctl;
use management::setup::applications::project::Project;
use management::setup::applications::selection;
use model::conf::services::compose::Application;
use node::applications::compose::{self, belongs_to};
use node::applications::docker::{self, Container, Details};
use serde_json::Value;

/// For programs that only read.
pub(crate) const QUERY_WAIT: Duration = Duration::from_secs(90);
pub(crate) const COPY_WAIT: Duration = Duration::from_secs(calls::COPY_S);
/// Compose has no limit for `pre_stop`.
pub(crate) const HOOK_WAIT: Duration = Duration::from_secs(300);

/// Where Compose looks. If a directory has none of them, it would go on to the parents.
pub(crate) const FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// Runs a program that must succeed.
pub(crate) async fn run(program: &str, arguments: &[&str], wait: Duration) -> Result<ProgramOutput> {
    run_with_input(program, arguments, b"", wait).await
}

pub(super) async fn run_with_input(
    program: &str,
    arguments: &[&str],
    stdin: &[u8],
    wait: Duration,
) -> Result<ProgramOutput> {
    succeed(Run { program: Path::new(program), arguments, environment: &[], stdin, wait }).await
}

async fn succeed(run: Run<'_>) -> Result<ProgramOutput> {
    // Docker finds the logins for registries there.
    let environment = [("HOME", "/root".into()), ("COMPOSE_ANSI", "never".into())];
    let run = Run { environment: &environment, ..run };
    let name = run.name();
    let ended = run.end().await?;
    ensure!(ended.is_success(), "{}", last_words(&name.to_string_lossy(), &ended));
    Ok(ended)
}

/// Whether a program or Docker was too slow, which says nothing about the user's files.
pub(super) fn is_timeout(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<ProcessError>(), Some(ProcessError::TooSlow { .. }))
        || matches!(error.downcast_ref::<docker::DockerError>(), Some(docker::DockerError::TooSlow))
}

/// Compose prints its progress first, and the cause last.
fn last_words(program: &str, ended: &ProgramOutput) -> String {
    let is_cause = |line: &&str| !line.trim().is_empty() && !line.starts_with(' ') && !line.contains("level=warning");
    let lines: Vec<&str> = ended.stderr.lines().filter(is_cause).collect();
    match lines[lines.len().saturating_sub(3)..].join("; ") {
        words if words.is_empty() => format!("{program} has failed without a message"),
        words => words,
    }
}

pub(crate) fn has_default_file(directory: &Path) -> bool {
    let names_files =
        || std::fs::read(directory.join(".env")).is_ok_and(|it| String::from_utf8_lossy(&it).contains("COMPOSE_FILE"));
    FILES.iter().any(|name| directory.join(name).exists()) || names_files()
}

/// Runs Compose on the user's files, as if in their directory. With an empty project, Compose chooses the name.
pub(crate) async fn on_files(application: &Application, words: &[&str], wait: Duration) -> Result<ProgramOutput> {
    let Application { directory, project, files, env_files, profiles, .. } = application;
    if files.is_empty() && !has_default_file(Path::new(directory)) {
        bail!("there is no Compose file in {directory}");
    }
    let pwd = format!("PWD={directory}");
    let mut arguments = vec!["--chdir", directory, &pwd, "docker", "compose", "--project-directory", directory];
    arguments.extend(["--project-name", project].into_iter().filter(|_| !project.is_empty()));
    for (option, values) in [("--file", files), ("--env-file", env_files), ("--profile", profiles)] {
        arguments.extend(values.iter().flat_map(|value| [option, value]));
    }
    run("env", &[&arguments, words].concat(), wait).await
}

/// Runs Compose on the containers of a project, which needs no file.
pub(crate) async fn on_containers(application: &Application, words: &[&str], wait: Duration) -> Result<()> {
    run("docker", &[&["compose", "--project-name", &application.project], words].concat(), wait).await.map(drop)
}

/// Runs Compose on the file that the start has generated.
pub(super) async fn on_generated(application: &Application, words: &[&str], wait: Duration) -> Result<()> {
    let file = compose::note(application, "json").display().to_string();
    on_containers(application, &[&["--file", &file], words].concat(), wait).await
}

/// The project as Compose resolves it, without the skipped services.
pub(crate) struct ResolvedProject {
    /// Contains the environment.
    pub(crate) config: Value,
    pub(crate) project: Project,
    pub(crate) warnings: String,
}

/// `options`: of `docker compose config`.
pub(crate) async fn resolve(application: &Application, options: &[&str]) -> Result<ResolvedProject> {
    let ended = on_files(application, &[&["config", "--format", "json"], options].concat(), QUERY_WAIT).await?;
    let mut config =
        serde_json::from_str(&ended.stdout).context("the resolved project is no JSON, or larger than 512 KiB")?;
    selection::remove_skipped(&mut config, application);
    Ok(ResolvedProject { project: Project::read(&config), config, warnings: ended.stderr })
}

pub(crate) async fn start_docker(wait: Duration) -> Result<()> {
    if docker::is_running() {
        return Ok(());
    }
    succeed(systemctl::command(&["start", "docker.service"], wait)).await.map(drop).context("cannot start Docker")
}

/// The oldest first, so that a container comes after those that it depends on.
pub(crate) async fn containers(application: &Application) -> Result<Vec<Container>> {
    Ok(docker::containers().await?.into_iter().filter(|container| belongs_to(container, application)).collect())
}

/// The list of containers lags behind on a busy node, so each one is inspected.
pub(crate) async fn running(application: &Application) -> Result<Vec<(Container, Details)>> {
    let mut all = Vec::new();
    for container in containers(application).await? {
        let details = docker::details(&container.id).await?;
        all.extend(details.filter(Details::runs).map(|details| (container, details)));
    }
    Ok(all)
}

/// The longest that Compose may take to stop the containers, one after the other. `None` if none runs.
pub(crate) async fn stop_time(application: &Application) -> Result<Option<Duration>> {
    let graces = running(application).await?.into_iter().map(|(_, details)| details.stop_grace);
    Ok(graces.reduce(Duration::saturating_add).map(|sum| sum.saturating_add(QUERY_WAIT)))
}

/// Kills and removes the containers.
pub(crate) async fn remove_containers(application: &Application) -> Result<()> {
    let mut last = Ok(());
    for container in containers(application).await? {
        last = docker::remove(&container.id).await.and(last);
    }
    match running(application).await?.first() {
        Some((left, _)) => {
            last.map_err(anyhow::Error::from).and_then(|()| bail!("the container {} still runs", left.name()))
        }
        None => Ok(()),
    }
}

/// rgmanager logs the output of an agent only if it fails.
pub(super) async fn log(application: &Application, text: &str) {
    let line = format!("{}: {text}", application.project);
    drop(run("logger", &["-t", "compose", "-p", "daemon.warning", "--", &line], Duration::from_secs(5)).await);
}
