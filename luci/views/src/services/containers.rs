//! The containers of a Compose application on the page of its service, and the log of one.

use askama::Template;
use backend::language::filters;
use management::setup::applications::ContainerStatus;
use model::ids::NodeName;
use model::sentence::Text;

use crate::Shell;
use crate::components::badge::{Badge, Kind};
use crate::layout::header::HeadPanel;

/// Updated live.
#[derive(Debug, Template)]
#[template(path = "services/containers.html")]
pub struct ContainersCard {
    /// The owner with its containers, or why there are none to show.
    pub found: Result<(NodeName, Vec<ContainerStatus>), Text>,
    /// Path of the service's page.
    pub path: String,
    pub operator: bool,
    pub administrator: bool,
}

impl ContainersCard {
    pub fn badge(container: &ContainerStatus) -> Badge {
        let (kind, word) = match container.state.as_str() {
            "running" => (Kind::Ok, "running"),
            "healthy" => (Kind::Ok, "healthy"),
            "starting" => (Kind::Busy, "starting"),
            "finished" => (Kind::Off, "finished"),
            "paused" => (Kind::Warn, "paused"),
            "unhealthy" => (Kind::Bad, "unhealthy"),
            "failed" => (Kind::Bad, "failed"),
            _ => (Kind::Off, "unknown"),
        };
        Badge { kind, word }
    }
}

#[derive(Debug, Template)]
#[template(path = "services/container_log.html")]
pub struct ContainerLogPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub heading: Text,
    pub log: String,
    /// Path of the service's page.
    pub back: String,
}
