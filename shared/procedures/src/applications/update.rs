//! Updates a Compose application: every node gets the images before the containers restart. It never returns to the
//! former images unasked, because the new ones may have migrated the data.

use std::time::Duration;

use calls::claims::Claim;
use management::formats::commands;
use management::setup::applications::edits::ConfiguredProject;
use management::setup::applications::{ApplicationStep, ApplicationStepResult, ImageSource, edits};
use management::setup::review::Review;
use model::conf::services::compose::{Application, Images, write_images};
use model::conf::{Document, Edit};
use model::ids::{NodeName, ResourceName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ProbeStatus, ResourceState, ServiceStatus};
use serde::{Deserialize, Serialize};

use super::{answer_patiently, run};
use crate::databases::add::require_in_service;
use crate::runner::cluster::{Cluster, is_changing, model};
use crate::runner::context::{Context, saved};
use crate::runner::entries::nodes_of;
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::runner::task::NoteKey;
use crate::steps::services::Start;

/// For the stop and the start of all containers.
const RESTART_WAIT: Duration = Duration::from_secs(900);
/// The longest usual interval of a client check, with room for a slow server.
const ANSWER_WAIT: Duration = Duration::from_secs(60);

steps! {
    Renew = "images-renew": "Get the images",
    Fetch = "images-copy": "Copy the images",
    Save = "images-save": "Switch the service to the selected images",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateApplication {
    pub service: ServiceName,
    pub source: ImageSource,
    /// With the images to use, unless the owner gets new ones.
    application: Application,
    owner: Option<NodeName>,
    nodes: Vec<NodeName>,
}

/// When the containers last changed their state before the update.
const BEFORE: NoteKey<'static> = NoteKey::OfStep(Step::Save.name(), None);

/// When the containers started, if they run.
fn started_at(own: &ServiceStatus, resource: &ResourceName) -> Option<Time> {
    let resource = own.resources.iter().find(|it| it.name == *resource)?;
    (resource.state == ResourceState::Started).then_some(resource.at)
}

impl UpdateApplication {
    pub async fn plan(cluster: &dyn Cluster, service: &ServiceName, source: ImageSource) -> Result<(Review, Self)> {
        Self::plan_project(cluster, service, "", source).await
    }

    /// `project`: one of several. Empty: the one with which the service was created.
    pub async fn plan_project(
        cluster: &dyn Cluster,
        service: &ServiceName,
        project: &str,
        source: ImageSource,
    ) -> Result<(Review, Self)> {
        let conf = model(&cluster.conf().await?)?;
        let view = cluster.view().await;
        let name = service.bare();
        let missing = || Failure::NoSuch {
            what: "application",
            name: if project.is_empty() { name } else { project }.to_owned(),
        };
        let ConfiguredProject { mut application, former, .. } =
            edits::find(&conf, service, project).ok_or_else(missing)?;
        let nodes = nodes_of(&conf, std::slice::from_ref(service));
        require_in_service(cluster, &nodes).await?;
        let own = view.require_live()?.service(service).ok_or_else(missing)?;
        if own.frozen && source != ImageSource::Same {
            return Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)")));
        }
        let owner = own.owner.clone().filter(|_| own.state == ServiceState::Started);
        let first = match (source, &owner) {
            (ImageSource::Pull, Some(node)) => Some(sentence!("Pull and build the images on {node}", node)),
            (ImageSource::Local, Some(node)) => {
                Some(sentence!("Use the container images that are already on {node}", node))
            }
            (ImageSource::Pull | ImageSource::Local, None) => {
                return Err(Failure::refused(sentence!(
                    "{name} must be running to update its images; start it, or roll back to the previous images",
                    name
                )));
            }
            (ImageSource::Former, _) if former.is_empty() => {
                return Err(Failure::refused(sentence!(
                    "{name} has no previous container images to roll back to",
                    name
                )));
            }
            (ImageSource::Former, _) => {
                application.images = former;
                Some(sentence!(
                    "Roll back to the images {images}. The data is not rolled back",
                    images = write_images(&application.images)
                ))
            }
            (ImageSource::Same, _) => None,
        };
        let restart = (source != ImageSource::Same)
            .then(|| sentence!("Restart the containers of {name}", name = application.project));
        let changes = [first, Some(sentence!("Copy the images to the nodes that do not have them")), restart];
        let review = Review { changes: changes.into_iter().flatten().map(Text::from).collect(), ..Review::default() };
        Ok((review, Self { service: service.clone(), source, application, owner, nodes }))
    }

    fn renews(&self) -> bool {
        matches!(self.source, ImageSource::Pull | ImageSource::Local)
    }

    fn renewed(&self) -> NoteKey<'_> {
        NoteKey::OfStep(Step::Renew.name(), self.owner.as_ref())
    }

    async fn chosen(&self, ctx: &Context<'_>) -> Result<ApplicationStepResult> {
        if self.renews() {
            return ctx.recall(self.renewed()).await?.ok_or_else(outdated);
        }
        Ok(ApplicationStepResult { images: self.application.images.clone(), ..ApplicationStepResult::default() })
    }

    async fn renew(&self, ctx: &Context<'_>) -> Result<Text> {
        let step =
            ApplicationStep::Renew { application: self.application.clone(), pulls: self.source == ImageSource::Pull };
        let done = ctx.call(calls::APPLICATION_STEP, &step).await?;
        ctx.keep(self.renewed(), &done).await?;
        Ok(done.text)
    }

    async fn fetch(&self, ctx: &Context<'_>) -> Result<Text> {
        let ApplicationStepResult { images, tags, .. } = self.chosen(ctx).await?;
        let own = ctx.node()?;
        let mut from: Vec<NodeName> = self.nodes.iter().filter(|node| *node != own).cloned().collect();
        from.sort_by_key(|node| Some(node) != self.owner.as_ref());
        run(
            ctx,
            ApplicationStep::Fetch {
                application: Application { images, ..self.application.clone() },
                from,
                tags,
                mark: None,
            },
        )
        .await
    }

    async fn configured(&self, ctx: &Context<'_>) -> Result<ConfiguredProject> {
        edits::find(&model(&ctx.cluster.conf().await?)?, &self.service, &self.application.project).ok_or_else(outdated)
    }

    fn edits(&self, text: &str, images: &Images) -> Result<Vec<Edit>> {
        let found = edits::find(&model(text)?, &self.service, &self.application.project).ok_or_else(outdated)?;
        Ok(edits::update(&Document::parse(text).0, &self.service, &found.resource, images)?)
    }

    async fn save(&self, ctx: &Context<'_>) -> Result<Text> {
        let images: Images = self.chosen(ctx).await?.images;
        let service = &self.service;
        let ConfiguredProject { resource, application, .. } = self.configured(ctx).await?;
        // Another save would restart the containers, perhaps during their migration.
        let are_other_images = !self.renews() || images != self.application.images;
        if are_other_images && application.images == images && ctx.task.note(BEFORE).await?.is_some() {
            return Ok(saved(None));
        }
        let before = ctx.cluster.view().await.live().and_then(|status| started_at(status.service(service)?, &resource));
        ctx.keep(BEFORE, &before).await?;
        ctx.change_conf(sentence!("images of {name} updated", name = service.bare()), &|text| self.edits(text, &images))
            .await
            .map(saved)
    }

    /// The status still has the answers of the former containers at first.
    async fn answer(&self, ctx: &Context<'_>) -> Result<Text> {
        let start = Start { ctx, service: &self.service };
        let before = ctx.recall::<Option<Time>>(BEFORE).await?.flatten();
        let resource = self.configured(ctx).await?.resource;
        let has_restarted = |own: &ServiceStatus| match own.state {
            ServiceState::Started => started_at(own, &resource).is_some_and(|at| Some(at) != before),
            _ => !is_changing(own) && own.state != ServiceState::Recovering,
        };
        let has_given_up = |own: &ServiceStatus| {
            before.is_some()
                && own.partial
                && own.failure.as_ref().is_some_and(|it| it.resource == resource && Some(it.at) > before)
        };
        let limit = RESTART_WAIT + self.application.start_wait();
        let own = start.until(limit, &|own| has_restarted(own) || has_given_up(own)).await?;
        if let Some(failure) = own
            .as_ref()
            .filter(|own| (before.is_some() && own.owner.is_none()) || has_given_up(own))
            .and_then(|own| own.failure.as_ref())
        {
            return Err(Failure::refused(sentence!(
                "{name} did not start: {cause}",
                name = self.service.bare(),
                cause = failure.sentence()
            )));
        }
        // A check counts as passed until several of its requests have failed.
        let is_asked = |own: &ServiceStatus| {
            own.checks.iter().all(|check| {
                let is_new = |it: &&ProbeStatus| {
                    Some(&it.node) == own.owner.as_ref() && Some(it.at) > started_at(own, &resource)
                };
                check.probes.iter().filter(is_new).any(|it| it.failure.is_none() || check.cause.is_some())
            })
        };
        start.until(ANSWER_WAIT, &|own| own.owner.is_none() || is_asked(own)).await?;
        answer_patiently(&start).await
    }

    /// Adds the way back to a failure.
    async fn offer_former(&self, ctx: &Context<'_>, failure: Failure) -> Result<Text> {
        let has_changed = self.renews()
            && !self.application.images.is_empty()
            && self.chosen(ctx).await?.images != self.application.images;
        let (Failure::Refused(_), Some(node), true) = (&failure, self.nodes.first(), has_changed) else {
            return Err(failure);
        };
        let name = self.service.bare();
        let project = format!("project={}", self.application.project);
        let words = ["ccs", "-h", node.as_str(), "--updateapp", name, "images=former"];
        let command = commands::line(words.into_iter().chain((self.application.project != name).then_some(&*project)));
        let advice = sentence!(
            "If the new images have not converted the data to a new format, you can roll back to the previous \
                 images: {command}",
            command
        );
        Err(Failure::refused(Text::sentences([failure.text(), advice.into()])))
    }
}

impl Procedure for UpdateApplication {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Updating {name} in {cluster}", name = self.service.bare(), cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let renew = self.owner.as_ref().filter(|_| self.renews()).map(|owner| Stage::at(Step::Renew, owner));
        let restart =
            [Step::Save, Step::Start].into_iter().filter(|_| self.source != ImageSource::Same).map(Stage::once);
        renew.into_iter().chain([Stage::on(Step::Fetch, &self.nodes)]).chain(restart).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let mut now = Self::plan_project(cluster, &self.service, &self.application.project, self.source).await?.1;
        if self.source == ImageSource::Local {
            // The owner may have recorded the same images meanwhile. `guard` refuses others.
            now.application.images.clone_from(&self.application.images);
        }
        if now == *self { Ok(()) } else { Err(outdated()) }
    }

    /// The IDs of new images are known only after the first step, so the present ones stand in for them.
    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        if self.source == ImageSource::Same {
            return Ok(());
        }
        preview.change_conf(&|text| self.edits(text, &self.application.images)).await
    }

    /// The images of a later update may have migrated the data.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step != Step::Save {
            return Ok(());
        }
        let ConfiguredProject { application, former, .. } = self.configured(ctx).await?;
        let is_as_reviewed = self.application.images == *if self.renews() { &application.images } else { &former };
        if is_as_reviewed || application.images == self.chosen(ctx).await?.images { Ok(()) } else { Err(outdated()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Renew => self.renew(ctx).await,
            Step::Fetch => self.fetch(ctx).await,
            Step::Save => self.save(ctx).await,
            Step::Start => match self.answer(ctx).await {
                Err(failure) => self.offer_former(ctx, failure).await,
                answer => answer,
            },
        }
    }
}
