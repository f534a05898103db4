//! Gives the projects of a service a store. The task proves and prepares the place, and restarts the service with the
//! attribute. The agent moves the volumes in that start, so the move completes on whichever node starts next.

use calls::claims::Claim;
use management::setup::applications::{ApplicationStep, edits, store};
use management::setup::review::Review;
use model::conf::services::compose::{Application, NO_STORE};
use model::conf::types::Service;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use super::leave::owner;
use super::run_each;
use super::store::{Search, question};
use crate::databases::add::require_in_service;
use crate::folders;
use crate::runner::cluster::{self, Cluster, model};
use crate::runner::context::{Context, saved};
use crate::runner::entries::nodes_of;
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::services::Start;

steps! {
    /// Proves and prepares the stores, stops the service, and saves.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveVolumes {
    pub service: ServiceName,
    /// With their stores.
    projects: Vec<Application>,
    owner: NodeName,
}

/// `entry`: the store that the administrator has entered.
async fn choose(search: &Search<'_>, service: &Service, entry: &str) -> Result<String> {
    let directory = &search.application.directory;
    let mut given = None;
    for other in Application::all_of(service) {
        given = store::parse(entry, &other.directory)?;
    }
    let store = match given.or_else(|| store::of_folder(service, directory)) {
        Some(store) if store == NO_STORE => return Err(Failure::refused(store::overlap_text())),
        Some(store) => store,
        None => search.in_service(service).await?.ok_or_else(|| Failure::refused(question(directory)))?,
    };
    search.inspect(&store).await.map(|_| store)
}

fn changes(application: &Application) -> impl Iterator<Item = Sentence> {
    let from = application.without_store().data_folder();
    let to = application.data_folder();
    [sentence!("Move {from} to {to}", from, to)].into_iter().chain(store::backup_text(application))
}

impl MoveVolumes {
    /// `entry`: the store; empty for the default. There are no steps if every project has a store.
    pub async fn plan(cluster: &dyn Cluster, service: &ServiceName, entry: &str) -> Result<(Review, Option<Self>)> {
        let conf = model(&cluster.conf().await?)?;
        let name = service.bare();
        let own = conf.service(service).filter(|it| Application::all_of(it).next().is_some());
        let own = own.ok_or_else(|| Failure::NoSuch { what: "application", name: name.to_owned() })?;
        let (moved, mut projects): (Vec<_>, Vec<_>) =
            Application::all_of(own).partition(|it| it.store_path().is_some());
        if projects.is_empty() {
            let Some(other) = moved.iter().find(|it| !entry.is_empty() && it.store_path() != Some(entry)) else {
                return Ok((Review::default(), None));
            };
            let name = &other.project;
            let path = other.data_folder();
            return Err(Failure::refused(sentence!("The volumes of {name} are in {path}", name, path)));
        }
        let nodes = nodes_of(&conf, std::slice::from_ref(service));
        require_in_service(cluster, &nodes).await?;
        let stopped = || {
            Failure::refused(sentence!("the volumes can be moved only while {name} is running and not frozen", name))
        };
        let owner = owner(&cluster.view().await, service).cloned().ok_or_else(stopped)?;
        for application in &mut projects {
            application.store = Some(choose(&Search { cluster, nodes: &nodes, application }, own, entry).await?);
        }
        let all = projects.iter().flat_map(changes).chain([sentence!("Restart the service {name}", name)]);
        let review = Review { changes: all.map(Text::from).collect(), ..Review::default() };
        Ok((review, Some(Self { service: service.clone(), projects, owner })))
    }

    /// Fails if a project has left, or has got another directory or store.
    async fn is_saved(&self, cluster: &dyn Cluster) -> Result<bool> {
        let conf = model(&cluster.conf().await?)?;
        let mut is_saved = true;
        for planned in &self.projects {
            let now = edits::find(&conf, &self.service, &planned.project).ok_or_else(outdated)?.application;
            if now.directory != planned.directory || (now.store_path().is_some() && now.store != planned.store) {
                return Err(outdated());
            }
            is_saved &= now.store == planned.store;
        }
        Ok(is_saved)
    }

    /// Every node must read what the owner has written, unless the service mounts the store.
    async fn prove(&self, ctx: &Context<'_>) -> Result<()> {
        let conf = model(&ctx.cluster.conf().await?)?;
        let own = conf.service(&self.service).ok_or_else(outdated)?;
        let mark = || ctx.task.id().to_owned();
        for project in &self.projects {
            if project.store_path().is_some_and(|it| store::follows(own, it)) {
                continue;
            }
            super::run(ctx, ApplicationStep::MarkStore { application: project.clone(), mark: mark() }).await?;
            let check = ApplicationStep::CheckStore { application: project.clone(), mark: mark() };
            for node in nodes_of(&conf, std::slice::from_ref(&self.service)) {
                ctx.cluster.call(&node, calls::APPLICATION_STEP, &check).await?;
            }
        }
        Ok(())
    }

    async fn switch(&self, ctx: &Context<'_>) -> Result<Text> {
        if self.is_saved(ctx.cluster).await? {
            return Ok(saved(None));
        }
        let service = &self.service;
        let name = self.service.bare();
        // An earlier attempt may have left it disabled, and only the owner has the files.
        folders::enable_again(ctx, service).await?;
        Start { ctx, service }.until(folders::STOP_WAIT, &|own| !cluster::is_changing(own)).await?;
        if owner(&ctx.cluster.view().await, service) != Some(&self.owner) {
            return Err(outdated());
        }
        self.prove(ctx).await?;
        run_each(ctx, &self.projects, &|application| ApplicationStep::PrepareStore { application }).await?;
        let stopped = async { Ok(sentence!("containers stopped").into()) };
        folders::while_paused(ctx, self.copy_name(), service, stopped).await?;
        let version = ctx.change_conf(sentence!("volumes of {name} moved", name), &|text| self.edits(text)).await;
        version.map(saved).map_err(|error| folders::left_disabled(error, service))
    }

    fn copy_name(&self) -> &str {
        self.projects.first().map_or("", |it| &it.project)
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(edits::set_stores(Document::parse(text).0, &model(text)?, &self.service, &self.projects)?)
    }
}

impl Procedure for MoveVolumes {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Moving the volumes of {name} in {cluster}", name = self.service.bare(), cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        [Step::Move, Step::Start].map(|step| Stage::at(step, &self.owner)).into()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        if self.is_saved(preview.cluster).await? {
            return Ok(());
        }
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The projects are where the review found them, and every member would look for the volumes in the store.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        match (step, self.is_saved(ctx.cluster).await?) {
            (Step::Start, false) => Err(outdated()),
            _ => Ok(()),
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Move => Box::pin(self.switch(ctx)).await,
            Step::Start => folders::resume(ctx, &self.service).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        // A copy in the start belongs to the agent, and must go on.
        if ctx.step.name == Step::Start.name() {
            return folders::enable_again(ctx, &self.service).await;
        }
        folders::roll_back(ctx, self.copy_name(), &self.service).await
    }
}
