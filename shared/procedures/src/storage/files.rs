//! Moves the files of a service onto its new volume, in the same two passes as into a replicated folder.

use management::setup::folders::{FolderStep, VolumePass};
use management::setup::storage::{self, Plan, ReceivedInspection};
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use serde::{Deserialize, Serialize};

use super::{Step, Storage};
use crate::folders;
use crate::runner::cluster::{Cluster, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::task::NoteKey;
use crate::steps::storage::{facts, refuse_all};

/// The files at the mount point that a new volume gets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileCopy {
    pub(super) service: ServiceName,
    /// It creates the volume group, so that it may activate it.
    pub(super) source: NodeName,
    /// Where the service last ran before the review.
    last_node: Option<NodeName>,
    group: String,
    volume: String,
    mountpoint: String,
}

impl FileCopy {
    /// `None` if there is nothing to copy, or it cannot be copied; the checks then report the files.
    pub(super) async fn plan(cluster: &dyn Cluster, plan: &Plan, nodes: &[ReceivedInspection]) -> Option<Self> {
        let Plan::CreateVolume { group, volume, mountpoint, service: Some(service), .. } = plan.clone() else {
            return None;
        };
        // A service that exists only in a draft cannot be stopped and started.
        cluster.view().await.live()?.service(&service)?;
        let last_node = folders::last_node(cluster, &service).await;
        let source = storage::source_of_files(plan, nodes, last_node.as_ref())?.clone();
        Some(Self { service, source, last_node, group, volume, mountpoint })
    }

    /// For the preview.
    pub fn changes(&self) -> Vec<Text> {
        let copy = sentence!(
            "Copy {directory} from {node} to the new volume",
            directory = self.mountpoint,
            node = self.source
        );
        vec![copy.into(), sentence!("Stop {service} to copy the last changes", service = self.service.bare()).into()]
    }

    fn name(&self) -> String {
        VolumePass::copy_name(&self.group, &self.volume)
    }

    async fn pass(&self, ctx: &Context<'_>, pass: VolumePass) -> Result<Text> {
        let Self { group, volume, mountpoint, .. } = self.clone();
        let step = FolderStep::FillVolume { group, volume, mountpoint, pass };
        folders::with_progress(ctx, &self.name(), folders::run(ctx, step)).await
    }

    /// Without the volume, a service writes to whichever node it runs on.
    async fn require_no_newer_files(&self, ctx: &Context<'_>) -> Result<()> {
        let last = folders::last_node(ctx.cluster, &self.service).await;
        let Some(node) = last.filter(|it| *it != self.source && Some(it) != self.last_node.as_ref()) else {
            return Ok(());
        };
        Err(Failure::refused(sentence!(
            "{name} may have written to {mountpoint} on {node} since the preview; cancel this task, and start it again",
            name = self.service.bare(),
            mountpoint = self.mountpoint,
            node
        )))
    }

    /// A pass replaces what the volume has. After a change of cluster.conf, a service may have used the volume.
    async fn require_only_own_copy(&self, ctx: &Context<'_>, version: ConfVersion) -> Result<()> {
        let note = || NoteKey::OfStep(Step::Move.name(), ctx.step.node.as_ref());
        if ctx.recall(note()).await? != Some(version) {
            self.pass(ctx, VolumePass::RequireEmpty).await?;
            ctx.keep(note(), &version).await?;
        }
        Ok(())
    }

    /// Copies, stops the service, copies the rest, and saves. A repetition does all that again.
    pub(super) async fn move_files(&self, storage: &Storage, ctx: &Context<'_>) -> Result<Text> {
        let text = ctx.cluster.conf().await?;
        if storage.edits(&text, &[])?.is_empty() {
            return Ok(saved(None));
        }
        refuse_all(storage::compare(&storage.plan, &facts(ctx.cluster).await?).iter())?;
        self.require_no_newer_files(ctx).await?;
        self.require_only_own_copy(ctx, model(&text)?.version).await?;
        self.pass(ctx, VolumePass::First).await?;
        self.require_no_newer_files(ctx).await?;
        let last_pass = async {
            let copied = self.pass(ctx, VolumePass::Last).await?;
            self.require_no_newer_files(ctx).await.map(|()| copied)
        };
        let copied = folders::while_paused(ctx, &self.name(), &self.service, Box::pin(last_pass)).await?;
        let version = ctx.change_conf(sentence!("volume added to its service"), &|text| storage.edits(text, &[])).await;
        Ok(Text::clauses([copied, saved(version.map_err(|error| folders::left_disabled(error, &self.service))?)]))
    }

    pub(super) async fn roll_back(&self, ctx: &Context<'_>) -> Result<()> {
        folders::roll_back(ctx, &self.name(), &self.service).await
    }
}
