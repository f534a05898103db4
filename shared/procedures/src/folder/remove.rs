//! Ends the replication of a folder. One node keeps the files, and its space is freed only after they are copied.

use calls::claims::Claim;
use management::setup::databases::Review;
use management::setup::folders::{self, FolderQuery, FolderStep, edits};
use serde::{Deserialize, Serialize};
use shared::conf::Document;
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::{Sentence, Text};

use crate::cluster::{Cluster, check_edits, model};
use crate::context::{Context, saved};
use crate::database::{digest, require_same};
use crate::failure::{Failure, Result, outdated};
use crate::procedure::{Procedure, Stage, Terms, called};

steps! {
    /// Stops the service, copies, and saves.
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
    /// The `digest` of the review.
    accepted: String,
}

impl RemoveFolder {
    /// There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, name: &str) -> Result<(Review, Option<Self>)> {
        let (name, text) = (folders::resource_name(name), cluster.conf().await?);
        let (conf, query) = (model(&text)?, FolderQuery { name: name.clone(), mountpoint: None });
        let survey = super::survey(cluster, &cluster.nodes().await?, &query).await?;
        let (review, nodes) = folders::review_removal(&name, &conf, &survey);
        let Some(keeper) = nodes.first().filter(|_| !review.has_errors()) else { return Ok((review, None)) };
        let service = folders::find(&conf, &name).map(|(service, _)| service.name.clone());
        if let Some(service) = &service {
            let after = check_edits(&text, &edits::remove(&Document::parse(&text).0, service, &name, keeper)?)?;
            if folders::find(&after, &name).is_some() {
                let text =
                    sentence!("the folder {name} is a shared resource; define it inside its service first", name);
                return Err(Failure::refused(text));
            }
        }
        let accepted = digest(&review);
        Ok((review, Some(Self { name, service, nodes, accepted })))
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        let (name, keeper) = (&self.name, ctx.node()?);
        let unpack = FolderStep::Unpack { name: name.clone(), in_place: self.service.is_some() };
        let user = folders::find(&model(&ctx.cluster.conf().await?)?, name).map(|(service, _)| service.name.clone());
        let service = match (&self.service, &user) {
            (None, None) => return super::run(ctx, unpack).await,
            (Some(_), None) => return Ok(saved(None)),
            (Some(service), Some(user)) if service == user => service,
            _ => return Err(outdated()),
        };
        super::pause(ctx, service).await?;
        let copied = super::resume_after(ctx, service, super::run(ctx, unpack).await).await?;
        let remove = |text: &str| Ok(edits::remove(&Document::parse(text).0, service, name, keeper)?);
        let message = sentence!("folder {name} removed from {service}", name, service = service.bare());
        Ok(Text::clauses([copied, saved(ctx.change_conf(message, &remove).await?)]))
    }
}

impl Procedure for RemoveFolder {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Removing the folder {name} in {cluster}", name = self.name, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let keeper = self.nodes.get(..1).unwrap_or_default();
        let start = self.service.as_ref().map(|_| Stage::on(Step::Start, keeper));
        [Stage::on(Step::Move, keeper)]
            .into_iter()
            .chain(start)
            .chain([Stage::on(Step::Destroy, &self.nodes)])
            .collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Terms {
        Terms::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        require_same(&Self::plan(cluster, &self.name).await?.0, &self.accepted)
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, &self.service) {
            (Step::Move, _) => self.move_files(ctx).await,
            (Step::Start, Some(service)) => super::resume(ctx, service).await,
            (Step::Start, None) => Err(Failure::refused("this task has no such step")),
            (Step::Destroy, _) => super::run(ctx, FolderStep::Destroy { name: self.name.clone() }).await,
        }
    }
}
