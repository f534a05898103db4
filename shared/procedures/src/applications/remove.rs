//! Hands the projects of a service back to plain Compose on one node. They start there only when the service has stopped
//! everywhere and has left cluster.conf, and when that node has its newest data.

use std::net::IpAddr;
use std::time::Duration;

use calls::claims::Claim;
use management::setup::applications::{ApplicationStep, edits};
use management::setup::folders::{self, FolderQuery};
use management::setup::review::Review;
use model::conf::services::compose::{Application, ELEMENT};
use model::conf::services::databases;
use model::conf::services::prerequisites::Prerequisite;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource, Service};
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use super::leave::LeavingProject;
use super::{run_each, with_advice};
use crate::databases::add::{digest, require_same};
use crate::runner::cluster::{Cluster, View, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::entries::nodes_of;
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::guard;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

/// For the fencing of a node that has just failed.
const GONE_WAIT: Duration = Duration::from_secs(120);

steps! {
    /// Copies, stops the service, copies the rest, and saves.
    Move = "folder-move": "Move the files",
    Start = "compose-start": "Start with plain Compose",
    Destroy = "folder-destroy": "Free the space",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveApplication {
    pub service: ServiceName,
    /// In start order.
    projects: Vec<Application>,
    addresses: Vec<IpAddr>,
    /// The first one runs the projects afterwards. The others have a copy of the folder.
    nodes: Vec<NodeName>,
    folder: Option<Folder>,
    /// If only one of several projects leaves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leaving: Option<Box<LeavingProject>>,
    /// The `digest` of the review.
    accepted: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Folder {
    name: String,
    /// Of its data.
    id: String,
}

/// The name of the replicated folder. Fails if the service has anything that plain Compose would lack.
fn folder_of(service: &Service) -> Result<Option<&String>> {
    let found = service.prerequisites.iter().find_map(|it| match it {
        Prerequisite::Folder { name, mountpoint } => Some((name, mountpoint.as_ref())),
        Prerequisite::Application { .. } => None,
    });
    let is_known = |it: &Resource| match (it.kind.as_str(), found) {
        ("drbd", Some((name, _))) => it.attributes.get("resource") == Some(name),
        ("fs", Some((_, mountpoint))) => it.attributes.get("mountpoint") == mountpoint,
        (kind, _) => matches!(kind, "ip" | ELEMENT),
    };
    let other = start_order(service).into_iter().find(|it| !is_known(it)).map(|it| it.name.as_str());
    match other.or(service.database.as_ref().map(|_| databases::ELEMENT)) {
        Some(resource) => Err(Failure::refused(sentence!(
            "{name} also contains the resource {resource}, which Docker Compose cannot start; remove that \
                 resource from the service first",
            name = service.name.bare(),
            resource
        ))),
        None => Ok(found.map(|(name, _)| name)),
    }
}

/// The owner, the last one, or any member that may run the service.
async fn preferred_node(cluster: &dyn Cluster, conf: &Conf, service: &ServiceName) -> Result<NodeName> {
    let view = cluster.view().await;
    let own = view.require_live()?.service(service).ok_or_else(outdated)?;
    if own.frozen {
        return Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)")));
    }
    let all = Vec::from_iter(
        own.owner.iter().chain(&own.last_owner).cloned().chain(nodes_of(conf, std::slice::from_ref(service))),
    );
    all.iter().find(|node| view.is_member(node)).or(all.first()).cloned().ok_or_else(outdated)
}

/// A node that has failed may run the service until it is fenced.
fn is_gone(view: &View, service: &ServiceName) -> bool {
    view.live().is_some_and(|it| {
        it.quorum.quorate && it.nodes.iter().all(|node| node.fencing.is_none()) && it.service(service).is_none()
    })
}

impl RemoveApplication {
    /// There are no steps if the review has errors. `project`: one of several; empty: all.
    pub async fn plan(cluster: &dyn Cluster, service: &ServiceName, project: &str) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let name = service.bare();
        let conf = model(&text)?;
        let own = conf.service(service).filter(|it| Application::all_of(it).next().is_some());
        let own = own.ok_or_else(|| Failure::NoSuch { what: "application", name: name.to_owned() })?;
        let found = edits::find(&conf, service, project);
        let found = found.ok_or_else(|| Failure::NoSuch { what: "application", name: project.to_owned() })?;
        if !project.is_empty() && Application::all_of(own).count() > 1 {
            let leaving = LeavingProject::plan(&cluster.view().await, own, found)?;
            let review =
                Review { changes: leaving.changes().into_iter().map(Text::from).collect(), ..Review::default() };
            let plan = Self {
                service: service.clone(),
                projects: vec![leaving.application.clone()],
                addresses: edits::addresses(own),
                nodes: vec![leaving.owner.clone()],
                folder: None,
                leaving: Some(Box::new(leaving)),
                accepted: digest(&review),
            };
            return Ok((review, Some(plan)));
        }
        check_edits(&text, &edits::remove(&conf, service))?;
        let mut review = Review::default();
        let mut nodes = vec![preferred_node(cluster, &conf, service).await?];
        let mut folder = None;
        if let Some(name) = folder_of(own)? {
            let query = FolderQuery { name: name.clone(), mountpoint: None };
            let survey = crate::folders::survey(cluster, &cluster.nodes().await?, &query).await?;
            (review, nodes) = folders::review_removal(name, &conf, &survey, false);
            let id = nodes.first().and_then(|node| survey.data(node)).map(|data| data.contents.id.clone());
            folder = Some(Folder { name: name.clone(), id: id.unwrap_or_default() });
        }
        let Some(node) = nodes.first().filter(|_| !review.has_errors()) else { return Ok((review, None)) };
        let projects = Vec::from_iter(Application::all_of(own));
        let addresses = edits::addresses(own);
        let names = Vec::from_iter(projects.iter().map(|it| it.project.as_str())).join(", ");
        let changes = [
            sentence!("Stop the service {name}, and remove it from the cluster", name),
            sentence!("Copy the volumes back to Docker on {node}", node),
            sentence!(
                "Start {names} on {node} with docker compose up. Clients must then connect to the address of \
                     that node",
                names,
                node
            ),
        ];
        let freed = folder.as_ref().map(|it| {
            sentence!(
                "Remove the replicated folder {name} to free its disk space, but keep its files on {node}",
                name = it.name,
                node
            )
        });
        review.changes = changes.into_iter().chain(freed).map(Text::from).collect();
        let accepted = digest(&review);
        Ok((
            review,
            Some(Self { service: service.clone(), projects, addresses, nodes, folder, leaving: None, accepted }),
        ))
    }

    fn project(&self) -> Option<&str> {
        self.leaving.as_ref().map(|it| it.application.project.as_str())
    }

    fn keeper(&self) -> Result<&NodeName> {
        self.nodes.first().ok_or_else(outdated)
    }

    /// The name under which ricci copies.
    fn copy_name(&self) -> &str {
        self.folder
            .as_ref()
            .map(|it| &it.name)
            .or(self.projects.first().map(|it| &it.project))
            .map_or("", String::as_str)
    }

    /// Fails if the projects have changed, because their images may have migrated the data.
    async fn is_configured(&self, ctx: &Context<'_>) -> Result<bool> {
        if let Some(leaving) = &self.leaving {
            return leaving.is_configured(ctx).await;
        }
        let conf = model(&ctx.cluster.conf().await?)?;
        let Some(own) = conf.service(&self.service) else { return Ok(false) };
        let is_same = Application::all_of(own).eq(self.projects.iter().cloned())
            && folder_of(own)?.is_none_or(|name| self.folder.as_ref().is_some_and(|it| it.name == *name));
        if is_same { Ok(true) } else { Err(outdated()) }
    }

    /// The folder, while a service has it.
    async fn mounted(&self, ctx: &Context<'_>) -> Result<Option<&Folder>> {
        let conf = model(&ctx.cluster.conf().await?)?;
        Ok(self.folder.as_ref().filter(|it| folders::find(&conf, &it.name).is_some()))
    }

    fn folder_edits(&self, text: &str, name: &str) -> Result<Vec<Edit>> {
        let mut all = folders::edits::remove(&Document::parse(text).0, &self.service, name, self.keeper()?)?;
        all.extend(self.service_edits(text)?.into_iter().filter(|edit| matches!(edit, Edit::RemoveDomain { .. })));
        Ok(all)
    }

    fn service_edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(edits::remove(&model(text)?, &self.service))
    }

    /// The folder leaves in a version of its own, so that undoing the last one does not bring its older files back.
    async fn save(&self, ctx: &Context<'_>, mounted: Option<&Folder>) -> Result<Text> {
        let service = &self.service;
        if let Some(Folder { name, .. }) = mounted {
            let message = sentence!("folder {name} removed from {service}", name, service = service.bare());
            ctx.change_conf(message, &|text| self.folder_edits(text, name)).await?;
        }
        ctx.change_conf(sentence!("{name} handed back to Compose", name = service.bare()), &|text| {
            self.service_edits(text)
        })
        .await
        .map(saved)
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        if !self.is_configured(ctx).await? {
            return Ok(saved(None));
        }
        let service = &self.service;
        let node = ctx.node()?;
        if let Some(leaving) = &self.leaving {
            return leaving.save(ctx, self.addresses.clone()).await;
        }
        let prepare = |application| ApplicationStep::PrepareReturn { application, addresses: self.addresses.clone() };
        let owner = ctx.cluster.view().await.live().and_then(|status| status.service(service)?.owner.clone());
        let mounted = self.mounted(ctx).await?;
        let has_files = mounted.is_none() || owner.as_ref() == Some(node);
        if has_files {
            run_each(ctx, &self.projects, &prepare).await?;
        }
        if let Some(Folder { name, .. }) = mounted {
            crate::folders::unpack_first(ctx, name).await?;
        }
        let last_pass = Box::pin(async {
            let Some(Folder { name, .. }) = mounted else { return Ok(sentence!("containers stopped").into()) };
            let copied = crate::folders::unpack_last(ctx, name, true).await?;
            if !has_files {
                run_each(ctx, &self.projects, &prepare).await?;
            }
            Ok(copied)
        });
        let copied = crate::folders::while_paused(ctx, self.copy_name(), service, last_pass).await?;
        let version = self.save(ctx, mounted).await.map_err(|error| crate::folders::left_disabled(error, service))?;
        Ok(Text::clauses([copied, version]))
    }

    async fn start(&self, ctx: &Context<'_>) -> Result<Text> {
        if let Some(leaving) = &self.leaving {
            return Box::pin(leaving.start(ctx)).await;
        }
        if ctx.until(GONE_WAIT, &|view| is_gone(view, &self.service)).await?.is_none() {
            let name = self.service.bare();
            return Err(Failure::refused(sentence!(
                "{name} may still be running on a node, so the containers were not started with Docker Compose",
                name
            )));
        }
        run_each(ctx, &self.projects, &|application| ApplicationStep::Return { application }).await
    }

    fn left_down(&self) -> Sentence {
        sentence!(
            "{name} is no longer managed by the cluster and may be down. Retry the task to copy its volumes \
                 back to Docker",
            name = self.project().unwrap_or(self.service.bare())
        )
    }
}

impl Procedure for RemoveApplication {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = self.project().unwrap_or(self.service.bare());
        sentence!("Handing {name} of {cluster} back to Compose", name, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let keeper = self.nodes.get(..1).unwrap_or_default();
        let free = self.nodes.iter().rev().filter(|_| self.folder.is_some()).map(|node| Stage::at(Step::Destroy, node));
        [Stage::on(Step::Move, keeper), Stage::on(Step::Start, keeper)].into_iter().chain(free).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (review, now) = Self::plan(cluster, &self.service, self.project().unwrap_or_default()).await?;
        require_same(&review, &self.accepted)?;
        if now.as_ref() == Some(self) { Ok(()) } else { Err(outdated()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        if let Some(leaving) = &self.leaving {
            return preview.change_conf(&|text| leaving.edits(text)).await;
        }
        if let Some(Folder { name, .. }) = &self.folder {
            preview.change_conf(&|text| self.folder_edits(text, name)).await?;
        }
        preview.change_conf(&|text| self.service_edits(text)).await
    }

    /// The reviewed data is copied. Plain Compose starts, and space is freed, only with that copy and without the service.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        let is_configured = self.is_configured(ctx).await?;
        let is_mounted = self.mounted(ctx).await?.is_some();
        match &self.folder {
            _ if (is_configured && step != Step::Move) || (is_mounted && !is_configured) => Err(outdated()),
            Some(Folder { name, id }) if is_mounted => guard::require_identity(ctx, name, id).await,
            Some(Folder { name, .. }) => guard::require_copied(ctx, name, self.keeper()?).await,
            None => Ok(()),
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Move => Box::pin(self.move_files(ctx)).await,
            Step::Start => self.start(ctx).await.map_err(|error| with_advice(error, self.left_down())),
            Step::Destroy => crate::folders::destroy(ctx, self.copy_name(), self.keeper()?).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.step.name == Step::Destroy.name() || (ctx.step.name == Step::Move.name() && !ctx.step.has_begun) {
            return Ok(());
        }
        let conf = model(&ctx.cluster.conf().await?)?;
        if let Some(project) = self.project() {
            if edits::find(&conf, &self.service, project).is_some() {
                return Ok(());
            }
            return self.start(ctx).await.map(drop).map_err(|it| with_advice(it, self.left_down()));
        }
        if conf.service(&self.service).is_some() {
            return crate::folders::roll_back(ctx, self.copy_name(), &self.service).await;
        }
        // There is no service to return to, and a canceled task of luci cannot be retried.
        self.guard(Step::Start, ctx).await?;
        if !is_gone(&ctx.cluster.view().await, &self.service) {
            return Err(Failure::refused(self.left_down()));
        }
        for application in self.projects.clone() {
            super::run(ctx, ApplicationStep::Return { application })
                .await
                .map_err(|it| with_advice(it, self.left_down()))?;
        }
        Ok(())
    }
}
