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

/// A Compose service that the cluster has started. Two things are decided about it:
///
/// | it is | `is_needed` | `part.may_end` |
/// |---|---|---|
/// | a job, such as a migration | no | yes |
/// | listed in the attribute `needed` | yes | no |
/// | any other | only if that attribute is empty and clients depend on it | as its Compose file says |
pub(super) struct ExpectedService {
    pub(super) part: ComposeService,
    /// Its failure is a failure of the cluster's service.
    pub(super) is_needed: bool,
}

pub(super) fn expected(application: &Application, record: &ComposeRecord) -> Vec<ExpectedService> {
    let project = record.project.as_ref();
    let needed = project.map(|project| selection::needed(project, application));
    let mut all = Vec::new();
    for (name, &ExpectedContainers { replicas, may_end }) in &record.parts {
        let described = project.and_then(|project| project.part(name)).cloned().unwrap_or_default();
        let mut part = ComposeService { name: name.clone(), replicas, ..described };
        let is_job = part.is_awaited || application.jobs.contains(name);
        if is_job {
            part.may_end = true;
            all.push(ExpectedService { part, is_needed: false });
        } else {
            part.may_end = may_end && !application.needed.contains(name);
            // A record without its project does not say what clients depend on.
            let is_needed = needed.as_ref().is_none_or(|needed| needed.contains(name));
            all.push(ExpectedService { part, is_needed });
        }
    }
    all
}

/// The containers of the application, without those of `docker compose run`.
pub(crate) async fn observe(application: &Application, record: &ComposeRecord) -> Result<Vec<ContainerObservation>> {
    let expected = expected(application, record);
    let containers = super::docker_compose::containers(application).await?;
    let mut all = Vec::new();
    for container in containers.into_iter().filter(|it| !compose::is_one_off(it)) {
        let Some(details) = docker::details(&container.id).await? else { continue };
        let service = expected.iter().find(|it| it.part.name == container.label(SERVICE));
        let part = service.map(|service| service.part.clone());
        let is_needed = service.is_some_and(|service| service.is_needed);
        let state = State::of(&details, part.as_ref().is_none_or(|part| part.may_end));
        let mut observation = ContainerObservation { container, details, state, part, is_needed };
        if observation.is_between_rounds() {
            observation.state = State::Finished;
        }
        all.push(observation);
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
