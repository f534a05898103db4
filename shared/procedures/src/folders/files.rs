//! The files on their way into a folder and out of it, on the node of the step. A first pass copies while they are in
//! use, and the last one only what has changed. Both belong in one step, so that a retry repeats both.

use futures_util::future::{Either, select};
use management::setup::folders::{Contents, FolderStep, state_text};
use management::setup::storage::drbd::{Condition, Resource};
use management::setup::storage::size_text;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use super::run;
use crate::runner::cluster::BoxFuture;
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::guard::folder_data;

/// Shows how far the copy with this name is while `work` runs. Ends early if the task is canceled.
pub(crate) async fn with_progress<T>(
    ctx: &Context<'_>,
    name: &str,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let follow: BoxFuture<'_, Result<std::convert::Infallible>> = Box::pin(async {
        let mut shown = None;
        loop {
            ctx.wait(LOOK_EVERY, None).await?;
            let progress = folder_data(ctx, ctx.node()?, name).await.ok().and_then(|data| data.progress);
            let sizes = progress.map(|progress| (size_text(progress.done_bytes), size_text(progress.total_bytes)));
            if let Some((done, size)) = sizes.as_ref().filter(|_| sizes != shown) {
                ctx.say(sentence!("{done} of {size} copied", done, size)).await?;
                shown = sizes;
            }
        }
    });
    match select(Box::pin(work), follow).await {
        Either::Left((done, _)) => done,
        Either::Right((Err(error), _)) => Err(error),
    }
}

async fn first_pass(ctx: &Context<'_>, name: &str, step: FolderStep) -> Result<()> {
    with_progress(ctx, name, run(ctx, step)).await.map(drop)
}

pub(crate) async fn fill_first(ctx: &Context<'_>, name: &str) -> Result<()> {
    first_pass(ctx, name, FolderStep::PrepareFill { name: name.to_owned() }).await
}

pub(crate) async fn fill_last(ctx: &Context<'_>, name: &str) -> Result<Text> {
    with_progress(ctx, name, run(ctx, FolderStep::Fill { name: name.to_owned() })).await
}

pub(crate) async fn unpack_first(ctx: &Context<'_>, name: &str) -> Result<()> {
    first_pass(ctx, name, FolderStep::PrepareUnpack { name: name.to_owned() }).await
}

pub(crate) async fn unpack_last(ctx: &Context<'_>, name: &str, in_place: bool) -> Result<Text> {
    with_progress(ctx, name, run(ctx, FolderStep::Unpack { name: name.to_owned(), in_place })).await
}

/// Ends a copy that may still be running.
pub(crate) async fn abort(ctx: &Context<'_>, node: &NodeName, name: &str) -> Result<()> {
    ctx.cluster.call(node, calls::FOLDER_STEP, &FolderStep::Abort { name: name.to_owned() }).await.map(drop)
}

/// Whether a copy that has missed the receipt has no writes of its own.
fn is_behind(own: &Contents, drbd: &Resource, kept: &Contents) -> bool {
    let is_earlier = own.id == kept.id && own.last_mount < kept.last_mount;
    match drbd.condition {
        Condition::Receiving | Condition::DiskFailed => is_earlier || own.id.is_empty(),
        Condition::Outdated | Condition::Stopped | Condition::Disconnected => is_earlier && drbd.out_of_sync_bytes == 0,
        Condition::InSync | Condition::Sending | Condition::Alone => false,
    }
}

/// Frees the space after `guard::require_copied`. The keeper comes last, because it has the evidence.
pub(crate) async fn destroy(ctx: &Context<'_>, name: &str, keeper: &NodeName) -> Result<Text> {
    let own = folder_data(ctx, ctx.node()?, name).await?.contents;
    let given_up = Some(own).filter(|own| own.state.has_files());
    let kept = folder_data(ctx, keeper, name).await?;
    if let Some(own) = &given_up {
        let is_covered = *own == kept.contents
            || ctx.call(calls::STORAGE, &()).await?.drbd(name).is_some_and(|drbd| is_behind(own, drbd, &kept.contents));
        if kept.copied_to.is_none() {
            return Err(Failure::refused(state_text::not_copied(name)));
        }
        if !is_covered {
            let node = ctx.node()?;
            return Err(Failure::refused(sentence!(
                "the folder {name} on {node} may contain changes that were not replicated to {keeper}. To \
                     delete it anyway, use: ccs --rmfolder {name} discard={name}",
                name,
                node,
                keeper
            )));
        }
    }
    run(ctx, FolderStep::Destroy { name: name.to_owned(), given_up }).await
}
