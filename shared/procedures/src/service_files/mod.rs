//! Declares the files that follow a service, and gives all nodes those of one node, or an earlier version. Each node
//! keeps what is replaced.

mod premise;
mod review;
mod versions;

use std::collections::BTreeSet;

use calls::claims::Claim;
use management::wire::service_files::{FilesAction, FilesStep};
use model::conf::edit::Edit;
use model::conf::services::service_files::{EXCEPT, FILES, FileSet, write_paths};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::model;
use crate::runner::context::{Context, saved};
use crate::runner::failure::Result;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

pub use review::{FileChoice, NONE, PROPOSED, proposed};
pub use versions::{FileVersions, StoredFileVersion, versions};

steps! {
    Declare = "files-declare": "Save the paths",
    Choose = "files-choose": "Record the files",
    Take = "files-take": "Copy and test the files",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncFiles {
    pub service: ServiceName,
    /// Empty: nothing follows the service any longer.
    pub(crate) files: FileSet,
    pub(crate) from: NodeName,
    version: Option<String>,
    also: BTreeSet<String>,
    /// The other nodes, the owner first.
    pub(crate) others: Vec<NodeName>,
    /// The declaration that the review has found.
    former: FileSet,
    /// Each node remembers its files under this number.
    review: u32,
}

impl SyncFiles {
    async fn act(&self, ctx: &Context<'_>, node: &NodeName, action: FilesAction) -> Result<Text> {
        let step = FilesStep { service: self.service.clone(), files: self.files.clone(), action, review: self.review };
        Ok(ctx.cluster.call(node, calls::FILES_STEP, &step).await?.text)
    }

    /// Must precede the declaration. A standby without a version would take the files of the owner.
    pub(crate) async fn keep_source(&self, ctx: &Context<'_>) -> Result<Text> {
        self.act(ctx, &self.from, FilesAction::Keep).await
    }

    async fn declare(&self, ctx: &Context<'_>) -> Result<Text> {
        if self.edits(&ctx.cluster.conf().await?)?.is_empty() {
            return Ok(saved(None));
        }
        if !self.files.is_empty() {
            self.keep_source(ctx).await?;
        }
        let message = sentence!("{subject} changed", subject = self.service);
        ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
    }

    /// None if the files are declared already.
    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        if model(text)?.service(&self.service).is_some_and(|service| service.files == self.files) {
            return Ok(Vec::new());
        }
        let attributes = [(FILES, &self.files.paths), (EXCEPT, &self.files.except)];
        let attributes = attributes.into_iter().map(|(name, paths)| (name.to_owned(), write_paths(paths))).collect();
        Ok(vec![Edit::SetService { name: self.service.clone(), attributes, resources: None }])
    }
}

impl Procedure for SyncFiles {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!(
            "Synchronizing the files of {name} in {cluster}",
            name = self.service.bare(),
            cluster = called(cluster)
        )
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages = vec![Stage::once(Step::Declare)];
        if !self.files.is_empty() {
            stages.push(Stage::at(Step::Choose, &self.from));
            stages.extend(self.others.iter().map(|node| Stage::at(Step::Take, node)));
        }
        stages
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// Only files that the review has shown are replaced.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        self.require_reviewed(step, ctx).await
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let action = match step {
            Step::Declare => return self.declare(ctx).await,
            Step::Choose => FilesAction::Choose { version: self.version.clone(), also: self.also.clone() },
            Step::Take => FilesAction::Take { from: self.from.clone(), also: self.also.clone() },
        };
        self.act(ctx, ctx.node()?, action).await
    }
}
