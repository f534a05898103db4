//! The premises of steps that delete, overwrite or switch data, for `Procedure::guard`. Each is asked of the nodes as
//! they are now. What a node can know alone, its ricci checks again.

use management::setup::folders::{DataState, FolderData, FolderQuery, state_text};
use model::ids::NodeName;
use model::sentence;

use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, outdated};

pub(crate) async fn inspect(ctx: &Context<'_>, node: &NodeName, query: &FolderQuery) -> Result<FolderData> {
    ctx.cluster.call(node, calls::FOLDER_DATA, query).await
}

/// Like `inspect`, without a look at the mount point.
pub(crate) async fn folder_data(ctx: &Context<'_>, node: &NodeName, name: &str) -> Result<FolderData> {
    inspect(ctx, node, &FolderQuery { name: name.to_owned(), mountpoint: None }).await
}

/// The consent to a loss covers only the data that the review has shown.
pub(crate) fn require_consent(ctx: &Context<'_>) -> Result<()> {
    let text = sentence!(
        "this step discards data and cannot be retried, because the data may have changed since you \
             confirmed; cancel this task, and start it again"
    );
    if ctx.is_reviewed { Ok(()) } else { Err(Failure::refused(text)) }
}

/// No service has used the folder on the node of the step.
pub(crate) async fn require_unserved(ctx: &Context<'_>, name: &str) -> Result<()> {
    match folder_data(ctx, ctx.node()?, name).await?.contents.state {
        state if state.may_fill() => Ok(()),
        DataState::Missing => Err(outdated()),
        _ => Err(Failure::refused(state_text::has_served(name))),
    }
}

/// The folder on the node of the step has this data, and is no later one with the same name.
pub(crate) async fn require_identity(ctx: &Context<'_>, name: &str, id: &str) -> Result<()> {
    if folder_data(ctx, ctx.node()?, name).await?.contents.id == id { Ok(()) } else { Err(outdated()) }
}

/// `keeper` has a plain copy of any files that its folder has now.
pub(crate) async fn require_copied(ctx: &Context<'_>, name: &str, keeper: &NodeName) -> Result<()> {
    let data = folder_data(ctx, keeper, name).await?;
    if data.copied_to.is_none() && data.contents.state.has_files() {
        return Err(Failure::refused(state_text::not_copied(name)));
    }
    Ok(())
}
