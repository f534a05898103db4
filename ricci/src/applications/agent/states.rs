//! The state of a container, as far as the cluster cares.

use anyhow::Result;
use management::formats::masking::Mask;
use management::setup::applications::project::{ComposeService, Restart};
use management::setup::applications::selection;
use model::conf::secrets::masking::is_secret;
use model::conf::services::compose::Application;
use node::applications::compose::{self, ComposeRecord, ExpectedContainers, SERVICE};
use node::applications::docker::{self, Container, Details};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Without a health check.
    Running,
    Healthy,
    /// Its health check has not passed yet.
    Starting,
    Unhealthy,
    Paused,
    /// It has done its job.
    Finished,
    Failed,
}

impl State {
    fn of(details: &Details, may_end: bool) -> Self {
        match (details.state.as_str(), details.health.as_str()) {
            ("running", "healthy") => Self::Healthy,
            ("running", "unhealthy") => Self::Unhealthy,
            ("running", "starting") | ("restarting", _) => Self::Starting,
            ("running", _) => Self::Running,
            ("paused", _) => Self::Paused,
            ("exited", _) if may_end && details.exit_code == 0 => Self::Finished,
            _ => Self::Failed,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Healthy => "healthy",
            Self::Starting => "starting",
            Self::Unhealthy => "unhealthy",
            Self::Paused => "paused",
            Self::Finished => "finished",
            Self::Failed => "failed",
        }
    }
}

pub(crate) struct ContainerObservation {
    pub(crate) container: Container,
    pub(crate) details: Details,
    pub(crate) state: State,
    /// `None`: the cluster has not started its service.
    pub(super) part: Option<ComposeService>,
    pub(crate) is_needed: bool,
}

/// The services that were started, and whether clients need each to keep running.
pub(super) fn expected(application: &Application, record: &ComposeRecord) -> Vec<(ComposeService, bool)> {
    let needed = record.project.as_ref().map(|project| selection::needed(project, application));
    let all = record.parts.iter().map(|(name, &ExpectedContainers { replicas, may_end })| {
        let part = record.project.as_ref().and_then(|it| it.part(name)).cloned().unwrap_or_default();
        let is_job = part.is_awaited || application.jobs.contains(name);
        let is_needed = !is_job && needed.as_ref().is_none_or(|needed| needed.contains(name));
        let may_end = is_job || (may_end && !application.needed.contains(name));
        (ComposeService { name: name.clone(), replicas, may_end, ..part }, is_needed)
    });
    all.collect()
}

/// The containers of the application, without those of `docker compose run`.
pub(crate) async fn observe(application: &Application, record: &ComposeRecord) -> Result<Vec<ContainerObservation>> {
    let (expected, mut all) = (expected(application, record), Vec::new());
    for container in
        super::docker_compose::containers(application).await?.into_iter().filter(|it| !compose::is_one_off(it))
    {
        let Some(details) = docker::details(&container.id).await? else { continue };
        let (part, is_needed) = expected.iter().find(|(it, _)| it.name == container.label(SERVICE)).cloned().unzip();
        let state = State::of(&details, part.as_ref().is_none_or(|part| part.may_end));
        let seen = ContainerObservation { container, details, state, part, is_needed: is_needed == Some(true) };
        all.push(if seen.is_between_rounds() { ContainerObservation { state: State::Finished, ..seen } } else { seen });
    }
    Ok(all)
}

/// The value of `NAME=VALUE`, if the name is that of a secret.
fn secret_of(variable: &str) -> Option<&str> {
    let (name, value) = variable.split_once('=')?;
    let last = name.rsplit('_').next().unwrap_or_default().to_ascii_lowercase();
    let is_switch = ["0", "1", "yes", "no", "true", "false"].contains(&value);
    let is_named = is_secret(name) || ["pass", "pw", "pwd", "key", "token", "salt"].contains(&last.as_str());
    (is_named && !is_switch).then_some(value)
}

impl ContainerObservation {
    pub(super) fn has_started(&self) -> bool {
        self.details.state != "created"
    }

    /// A worker that has done a round of work, and relies on its restart policy for the next one.
    pub(super) fn is_between_rounds(&self) -> bool {
        let is_worker = self.part.as_ref().is_some_and(|it| it.restart == Restart::Always && it.ports.is_empty());
        is_worker && !self.is_needed && self.details.state == "exited" && self.details.exit_code == 0
    }

    /// It lives, and has not been ready yet.
    pub(super) fn is_warming_up(&self, record: &ComposeRecord) -> bool {
        match self.state {
            State::Starting | State::Unhealthy => !record.were_healthy.contains(&self.container.id),
            State::Running => {
                self.part.as_ref().is_some_and(|it| it.is_awaited) || self.details.listens() == Some(false)
            }
            _ => false,
        }
    }

    /// The end of its output, without labelled secrets and those of its environment.
    pub(crate) async fn log(&self) -> Result<String> {
        let mask = Mask::of(self.details.environment.iter().filter_map(|variable| secret_of(variable)));
        Ok(mask.hide(&docker::log(&self.container.id).await?))
    }

    /// For a container that is not in order: its state, and the end of its output.
    pub(super) async fn describe(&self) -> String {
        let log = self.log().await.unwrap_or_default();
        let last = log.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or_default();
        let output =
            if last.is_empty() { String::new() } else { format!(" ({})", last.chars().take(200).collect::<String>()) };
        match self.state {
            State::Failed => format!(
                "the container {} has exited with code {}{output}",
                self.container.name(),
                self.details.exit_code
            ),
            state => format!("the container {} is {}{output}", self.container.name(), state.name()),
        }
    }
}
