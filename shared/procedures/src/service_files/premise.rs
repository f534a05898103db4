//! A task replaces only the files and paths that its review has seen, however late it runs.

use management::wire::service_files::{FileDifferences, file_list};
use model::ids::NodeName;
use model::sentence;

use super::{Step, SyncFiles};
use crate::runner::cluster::model;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, outdated};

fn require_unedited(node: &NodeName, edited: &[String]) -> Result<()> {
    let text = sentence!(
        "these files on {node} were edited after the preview: {files}; cancel this task, and start it again",
        node,
        files = file_list(edited)
    );
    if edited.is_empty() { Ok(()) } else { Err(Failure::refused(text)) }
}

impl SyncFiles {
    /// The first two steps concern all nodes, because standbys then take the files by themselves.
    pub(super) async fn require_reviewed(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        let conf = model(&ctx.cluster.conf().await?)?;
        let declared = &conf.service(&self.service).ok_or_else(outdated)?.files;
        if *declared != self.files && (step != Step::Declare || *declared != self.former) {
            return Err(outdated());
        }
        if self.files.is_empty() {
            return Ok(());
        }
        let nodes = match step {
            Step::Take => vec![ctx.node()?],
            Step::Declare | Step::Choose => self.others.iter().chain([&self.from]).collect(),
        };
        for node in nodes {
            let found = self.compare_again(ctx.cluster, node, None).await?;
            if found.is_review_lost {
                return Err(outdated());
            }
            if *node != self.from || self.version.is_some() {
                require_unedited(node, &found.edited)?;
            }
        }
        // A node that has joined since may have made versions.
        let view = ctx.cluster.view().await;
        let owner = view.live().and_then(|status| status.service(&self.service)?.owner.as_ref());
        if owner.is_none_or(|node| *node == self.from || self.others.contains(node)) { Ok(()) } else { Err(outdated()) }
    }

    /// For a template. It edits the settings itself, so only what a retry would replace counts.
    pub(crate) async fn require_reviewed_differences(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.is_reviewed && !ctx.is_resumed {
            return Ok(());
        }
        self.compare_again(ctx.cluster, &self.from, None).await?;
        for node in &self.others {
            let FileDifferences { replaced, mut edited, is_review_lost, .. } =
                self.compare_again(ctx.cluster, node, Some(&self.from)).await?;
            if is_review_lost && !replaced.is_empty() {
                return Err(outdated());
            }
            edited.retain(|path| replaced.contains(path));
            require_unedited(node, &edited)?;
        }
        Ok(())
    }
}
