//! The state of a container, as far as the cluster cares.

use anyhow::Result;
use node::compose::{self, Record, SERVICE};
use node::docker::{self, Container, Details};
use shared::conf::compose::Application;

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

pub(crate) struct Seen {
    pub(crate) container: Container,
    pub(crate) details: Details,
    pub(crate) state: State,
}

/// The containers of the application, without those of `docker compose run`.
pub(crate) async fn observe(application: &Application, record: &Record) -> Result<Vec<Seen>> {
    let mut all = Vec::new();
    for container in super::tool::containers(application).await?.into_iter().filter(|it| !compose::is_one_off(it)) {
        let may_end = record.parts.get(container.label(SERVICE)).is_some_and(|part| part.may_end);
        let details = docker::details(&container.id).await?;
        all.extend(details.map(|details| Seen { state: State::of(&details, may_end), container, details }));
    }
    Ok(all)
}

impl Seen {
    /// For a container that is not in order: its state, and the end of its output.
    pub(super) async fn describe(&self) -> String {
        let log = docker::log(&self.container.id).await.unwrap_or_default();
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
