//! The premises of steps that delete, overwrite or switch data, for `Procedure::guard`. Each is asked of the nodes as
//! they are now. What a node can know alone, its ricci checks again.

use management::setup::folders::{DataState, FolderData, FolderQuery, state_text};
use management::wire::api::ProblemCode;
use model::ids::NodeName;
use model::sentence;

use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, outdated};

/// `None` from a ricci that is too old to identify data.
pub(crate) async fn inspect(ctx: &Context<'_>, node: &NodeName, query: &FolderQuery) -> Result<Option<FolderData>> {
    match ctx.cluster.call(node, calls::FOLDER_DATA, query).await {
        Err(error) if error.code() == Some(ProblemCode::NotFound) => Ok(None),
        result => result.map(Some),
    }
}

/// Like `inspect`, without a look at the mount point.
pub(crate) async fn folder_data(ctx: &Context<'_>, node: &NodeName, name: &str) -> Result<Option<FolderData>> {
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

pub(crate) fn too_old(node: &NodeName) -> Failure {
    Failure::refused(sentence!(
        "ricci on {node} is too old to inspect the data on that node; upgrade ricci, then retry",
        node
    ))
}

/// An older ricci gives no evidence but the review.
pub(crate) fn require_review(ctx: &Context<'_>, node: &NodeName) -> Result<()> {
    if ctx.is_reviewed { Ok(()) } else { Err(too_old(node)) }
}

/// No service has used the folder on the node of the step.
pub(crate) async fn require_unserved(ctx: &Context<'_>, name: &str) -> Result<()> {
    match folder_data(ctx, ctx.node()?, name).await?.map(|data| data.contents.state) {
        None => require_review(ctx, ctx.node()?),
        Some(state) if state.may_fill() => Ok(()),
        Some(DataState::Missing) => Err(outdated()),
        Some(_) => Err(Failure::refused(state_text::has_served(name))),
    }
}

/// The folder on the node of the step has this data, and is no later one with the same name.
pub(crate) async fn require_identity(ctx: &Context<'_>, name: &str, id: &str) -> Result<()> {
    match folder_data(ctx, ctx.node()?, name).await? {
        Some(data) if data.contents.id != id => Err(outdated()),
        _ => Ok(()),
    }
}

/// `keeper` has a plain copy of any files that its folder has now.
pub(crate) async fn require_copied(ctx: &Context<'_>, name: &str, keeper: &NodeName) -> Result<()> {
    match folder_data(ctx, keeper, name).await? {
        None => require_review(ctx, keeper),
        Some(data) if data.copied_to.is_some() || !data.contents.state.has_files() => Ok(()),
        Some(_) => Err(Failure::refused(state_text::not_copied(name))),
    }
}
