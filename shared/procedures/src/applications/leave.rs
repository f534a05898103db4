//! One project leaves a service that keeps running. `remove` has the steps.

use std::net::IpAddr;
use std::path::Path;

use management::setup::applications::edits::ConfiguredProject;
use management::setup::applications::{ApplicationStep, edits};
use model::conf::services::compose::{Application, NONE_NEEDED};
use model::conf::services::start_order::start_order;
use model::conf::types::Service;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use super::run;
use crate::runner::cluster::{View, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, outdated};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeavingProject {
    service: ServiceName,
    resource: ResourceName,
    pub(super) application: Application,
    pub(super) owner: NodeName,
    /// Its new directory, if the present one follows the service.
    to: Option<String>,
}

pub(super) fn owner<'a>(view: &'a View, service: &ServiceName) -> Option<&'a NodeName> {
    let own = view.live().filter(|it| it.quorum.quorate)?.service(service)?;
    own.owner.as_ref().filter(|_| own.state == ServiceState::Started && !own.frozen)
}

impl LeavingProject {
    pub(super) fn plan(
        view: &View,
        service: &Service,
        ConfiguredProject { resource, application, .. }: ConfiguredProject,
    ) -> Result<Self> {
        let name = service.name.bare();
        let Application { project, directory, needed, .. } = &application;
        let Some(owner) = owner(view, &service.name).cloned() else {
            return Err(Failure::refused(sentence!(
                "a Compose project can be removed from {name} only while the service is running and not frozen",
                name
            )));
        };
        if !needed.iter().any(|it| it.eq_ignore_ascii_case(NONE_NEEDED)) {
            return Err(Failure::refused(sentence!(
                "Containers of {project} are treated as required for the service. First set needed=none for \
                     the project and remove its client check, or hand the whole service {name} back to Docker \
                     Compose",
                project,
                name
            )));
        }
        let mut mountpoints = start_order(service).into_iter().filter_map(|it| it.attributes.get("mountpoint"));
        let place =
            mountpoints.find_map(|it| Some((it.trim_end_matches('/'), Path::new(directory).strip_prefix(it).ok()?)));
        let is_below = |it: Application| it.project != *project && Path::new(&it.directory).starts_with(directory);
        if place.is_some_and(|(folder, _)| folder == directory || Application::all_of(service).any(is_below)) {
            return Err(Failure::refused(sentence!(
                "other Compose projects also use {directory}; hand all of {name} back to Docker Compose instead",
                directory,
                name
            )));
        }
        // Compose names a project after the last part of the path.
        let to = place.map(|(folder, rest)| format!("{folder}-local/{}", rest.display()));
        Ok(Self { service: service.name.clone(), resource, application, owner, to })
    }

    pub(super) fn changes(&self) -> Vec<Sentence> {
        let name = self.service.bare();
        let node = &self.owner;
        let Application { project, directory, .. } = &self.application;
        let all = [
            Some(sentence!(
                "Stop {project}, and remove it from the service {name}, whose other containers keep running",
                project,
                name
            )),
            self.to.as_ref().map(|to| {
                sentence!(
                    "Copy {directory} to {to} on {node}, and keep the original under another name",
                    directory,
                    to,
                    node
                )
            }),
            Some(sentence!("Copy the volumes back to Docker on {node}", node)),
            Some(sentence!(
                "Start {project} on {node} with docker compose up. The projects that stay in the service can \
                     reach {project} only while the service runs on {node}",
                project,
                node
            )),
        ];
        all.into_iter().flatten().collect()
    }

    /// Fails if the project has changed.
    pub(super) async fn is_configured(&self, ctx: &Context<'_>) -> Result<bool> {
        match edits::find(&model(&ctx.cluster.conf().await?)?, &self.service, &self.application.project) {
            Some(found) if found.application != self.application => Err(outdated()),
            found => Ok(found.is_some()),
        }
    }

    /// Then no other node runs the project, and this one has its newest data.
    async fn require_owner(&self, ctx: &Context<'_>) -> Result<()> {
        let name = self.service.bare();
        let node = &self.owner;
        if owner(&ctx.cluster.view().await, &self.service) == Some(node) {
            return Ok(());
        }
        Err(Failure::refused(sentence!(
            "No containers were started, because the service {name} is not running on {node}; relocate the \
                 service to that node",
            name,
            node
        )))
    }

    async fn copy(&self, ctx: &Context<'_>, is_last: bool) -> Result<()> {
        let Some(to) = self.to.clone() else { return Ok(()) };
        run(ctx, ApplicationStep::CopyOut { application: self.application.clone(), to, is_last }).await.map(drop)
    }

    /// The engine stops the project when it has left cluster.conf.
    pub(super) async fn save(&self, ctx: &Context<'_>, addresses: Vec<IpAddr>) -> Result<Text> {
        self.require_owner(ctx).await?;
        self.copy(ctx, false).await?;
        run(ctx, ApplicationStep::PrepareReturn { application: self.application.clone(), addresses }).await?;
        self.require_owner(ctx).await?;
        let message = sentence!("{name} handed back to Compose", name = self.application.project);
        ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
    }

    pub(super) async fn start(&self, ctx: &Context<'_>) -> Result<Text> {
        self.require_owner(ctx).await?;
        self.copy(ctx, true).await?;
        let directory = self.to.as_ref().unwrap_or(&self.application.directory).clone();
        run(ctx, ApplicationStep::Return { application: Application { directory, ..self.application.clone() } }).await
    }

    pub(super) fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(edits::leave(&Document::parse(text).0, &self.service, &self.resource)?)
    }
}
