//! Ends the replication of a folder. One node keeps the files, and its space is freed only after they are copied.

use calls::claims::Claim;
use management::setup::folders::{self, FolderQuery, FolderStep, edits};
use management::setup::review::Review;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::databases::add::{digest, require_same};
use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::guard;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

steps! {
    /// Copies, stops the service, copies the rest, and saves.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
    Destroy = "folder-destroy": "Free the space",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveFolder {
    pub name: String,
    /// `None`: no service uses the folder. Its files are then put beside the mount point, which may have newer ones.
    pub service: Option<ServiceName>,
    /// The first one keeps the files.
    nodes: Vec<NodeName>,
    /// The ID of the data. Release 0.4.0 did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// The files are not copied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    discards: bool,
    /// The `digest` of the review.
    accepted: String,
}

impl RemoveFolder {
    /// There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, name: &str) -> Result<(Review, Option<Self>)> {
        Self::check(cluster, name, false).await
    }

    /// Like `plan`, without a copy. `typed`: the name of the folder again.
    pub async fn discard(cluster: &dyn Cluster, name: &str, typed: &str) -> Result<(Review, Option<Self>)> {
        if folders::resource_name(typed) != folders::resource_name(name) {
            return Err(Failure::field("discard", sentence!("type the name {name} to confirm", name)));
        }
        Self::check(cluster, name, true).await
    }

    async fn check(cluster: &dyn Cluster, name: &str, discards: bool) -> Result<(Review, Option<Self>)> {
        let name = folders::resource_name(name);
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let query = FolderQuery { name: name.clone(), mountpoint: None };
        let survey = super::survey(cluster, &cluster.nodes().await?, &query).await?;
        let (review, nodes) = folders::review_removal(&name, &conf, &survey, discards);
        let Some(keeper) = nodes.first().filter(|_| !review.has_errors()) else { return Ok((review, None)) };
        let service = folders::find(&conf, &name).map(|(service, _)| service.name.clone());
        if let Some(service) = &service {
            let after = check_edits(&text, &edits::remove(&Document::parse(&text).0, service, &name, keeper)?)?;
            if folders::find(&after, &name).is_some() {
                let text = sentence!(
                    "the folder {name} is defined as a shared resource; move its definition into the service \
                         that uses it first",
                    name
                );
                return Err(Failure::refused(text));
            }
        }
        let id = survey.data(keeper).map(|data| data.contents.id.clone());
        let accepted = digest(&review);
        Ok((review, Some(Self { name, service, nodes, id, discards, accepted })))
    }

    fn keeper(&self) -> Result<&NodeName> {
        self.nodes.first().ok_or_else(outdated)
    }

    /// The service that has the folder now.
    async fn user(&self, ctx: &Context<'_>) -> Result<Option<ServiceName>> {
        Ok(folders::find(&model(&ctx.cluster.conf().await?)?, &self.name).map(|(service, _)| service.name.clone()))
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        let name = &self.name;
        let Some(service) = &self.service else { return super::unpack_last(ctx, name, false).await };
        if self.user(ctx).await?.is_none() {
            return Ok(saved(None));
        }
        super::unpack_first(ctx, name).await?;
        let copied = super::while_paused(ctx, name, service, Box::pin(super::unpack_last(ctx, name, true))).await?;
        let message = sentence!("folder {name} removed from {service}", name, service = service.bare());
        let version = ctx
            .change_conf(message, &|text| self.edits(text))
            .await
            .map_err(|error| super::left_disabled(error, service))?;
        Ok(Text::clauses([copied, saved(version)]))
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let Some(service) = &self.service else { return Ok(Vec::new()) };
        Ok(edits::remove(&Document::parse(text).0, service, &self.name, self.keeper()?)?)
    }
}

impl Procedure for RemoveFolder {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Removing the replicated folder {name} in {cluster}", name = self.name, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let keeper = self.nodes.get(..1).unwrap_or_default();
        let copy = (!self.discards).then(|| Stage::on(Step::Move, keeper));
        let start = self.service.as_ref().map(|_| Stage::on(Step::Start, keeper));
        copy.into_iter()
            .chain(start)
            .chain(self.nodes.iter().rev().map(|node| Stage::at(Step::Destroy, node)))
            .collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (review, now) = Self::check(cluster, &self.name, self.discards).await?;
        require_same(&review, &self.accepted)?;
        if self.id.is_none() || now.is_some_and(|now| now.id == self.id) { Ok(()) } else { Err(outdated()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The reviewed data is copied. Space is freed only if no service uses it, and its files are copied or given up.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        let user = self.user(ctx).await?;
        let will_copy = step == Step::Move && user == self.service;
        match &self.id {
            Some(id) if will_copy => guard::require_identity(ctx, &self.name, id).await,
            None if will_copy => Ok(()),
            _ if user.is_some() => Err(outdated()),
            _ if self.discards => guard::require_consent(ctx),
            // That cluster.conf lacks the folder does not prove that it was copied.
            _ => guard::require_copied(ctx, &self.name, self.keeper()?).await,
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, &self.service) {
            (Step::Move, _) => self.move_files(ctx).await,
            (Step::Start, Some(service)) => super::resume(ctx, service).await,
            (Step::Start, None) => Err(Failure::refused("this task has no such step")),
            (Step::Destroy, _) if self.discards => {
                let given_up = Some(guard::folder_data(ctx, ctx.node()?, &self.name).await?.contents);
                super::run(ctx, FolderStep::Destroy { name: self.name.clone(), given_up }).await
            }
            (Step::Destroy, _) => super::destroy(ctx, &self.name, self.keeper()?).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.step.name == Step::Destroy.name() {
            return Ok(());
        }
        let Some(service) = &self.service else { return super::abort(ctx, self.keeper()?, &self.name).await };
        if self.user(ctx).await?.is_none() {
            guard::require_copied(ctx, &self.name, self.keeper()?).await?;
        }
        super::roll_back(ctx, &self.name, service).await
    }
}
