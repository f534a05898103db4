//! Enlarges a replicated folder while it is in use.

use calls::claims::Claim;
use management::setup::folders::{self, FolderQuery, FolderStep};
use management::setup::review::Review;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::Cluster;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::storage::refuse_errors;

steps! {
    Enlarge = "folder-enlarge": "Enlarge the replica",
    Resize = "folder-resize": "Enlarge the file system",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowFolder {
    pub name: String,
    /// Afterwards.
    pub size_mb: u64,
    nodes: Vec<NodeName>,
}

async fn check(cluster: &dyn Cluster, name: &str, size_mb: u64) -> Result<(Review, Vec<NodeName>)> {
    let query = FolderQuery { name: name.to_owned(), mountpoint: None };
    Ok(folders::review_growth(name, size_mb, &super::survey(cluster, &cluster.nodes().await?, &query).await?))
}

impl GrowFolder {
    /// There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, name: &str, size: &str) -> Result<(Review, Option<Self>)> {
        let name = folders::resource_name(name);
        let size_mb = folders::parse_size(size)?;
        let (review, nodes) = check(cluster, &name, size_mb).await?;
        let plan = (!review.has_errors()).then_some(Self { name, size_mb, nodes });
        Ok((review, plan))
    }

    /// On the primary, which can have changed since the review.
    async fn resize(&self, ctx: &Context<'_>) -> Result<Text> {
        let (review, nodes) = check(ctx.cluster, &self.name, self.size_mb).await?;
        refuse_errors(&review.findings)?;
        let node = nodes.first().ok_or_else(|| Failure::refused("this task has no such step"))?;
        Ok(ctx.cluster.call(node, calls::FOLDER_STEP, &FolderStep::Resize { name: self.name.clone() }).await?.text)
    }
}

impl Procedure for GrowFolder {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Enlarging the replicated folder {name} in {cluster}", name = self.name, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        vec![Stage::on(Step::Enlarge, &self.nodes), Stage::once(Step::Resize)]
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        refuse_errors(&check(cluster, &self.name, self.size_mb).await?.0.findings)
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// The copies and the file system only grow.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Enlarge => {
                super::run(ctx, FolderStep::Enlarge { name: self.name.clone(), size_mb: self.size_mb }).await
            }
            Step::Resize => self.resize(ctx).await,
        }
    }
}
