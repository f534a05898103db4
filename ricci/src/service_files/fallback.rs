//! A start has failed with files with which no server has run: the next start on this node gets the last version that
//! has served. If that start fails too, the files were not the cause, and return. Each version is tried once.

use std::collections::BTreeSet;
use std::sync::Arc;

use commands::terminal::clock;
use management::wire::service_files::{file_list, sync_command};
use model::sentence;
use node::service_files::Result;
use node::service_files::change::FileChange;
use node::service_files::messages::ScanResponse;
use node::service_files::store::StartMark;
use node::service_files::version::Tree;

use super::context::{Context, ScanHistory};
use super::local::fallback::Fallback;
use super::local::replica::Replica;
use super::local::served::Usage;
use super::served::is_stable;

/// The files with which the last starts on this node have failed.
pub(super) struct FailedFiles {
    disk: Arc<Tree>,
    count: u32,
    /// The server has passed its client checks before it failed.
    had_served: bool,
    /// The IDs of the versions that have replaced them already.
    tried: Vec<String>,
}

pub(super) async fn after_failed_start(
    ctx: &Context,
    memory: &mut ScanHistory,
    mark: StartMark,
    had_served: bool,
) -> Result<ScanResponse> {
    if had_served {
        ctx.replica(|replica, _| replica.confirm_fallback()).await?;
    }
    let tried = Box::pin(restore_edit(ctx, mark)).await?;
    let disk = ctx.replica(|replica, ctx| replica.scan(&ctx.files)).await?;
    memory.failed.take_if(|failed| failed.disk != disk);
    let failed = memory.failed.get_or_insert(FailedFiles { disk, count: 0, had_served, tried: Vec::new() });
    failed.count += 1;
    failed.had_served = had_served;
    let response = if tried.is_some() { ScanResponse::Fine } else { ScanResponse::Later };
    failed.tried.extend(tried);
    Ok(response)
}

pub(super) async fn before_start(ctx: &Context, memory: &ScanHistory, mark: StartMark) -> Result<ScanResponse> {
    let Some(failed) = &memory.failed else { return Ok(ScanResponse::Later) };
    let look = ctx.replica(|replica, ctx| {
        let options = replica.fallback_options(&ctx.files, &ctx.node_names(&BTreeSet::new()))?;
        Ok((options, replica.scan(&ctx.files)?))
    });
    let (options, disk) = look.await?;
    let is_suspect = match options.usage {
        Some(Usage::Started) => false,
        None if !failed.had_served => true,
        // Files that have worked are not replaced for a single failure.
        None | Some(Usage::Running) => failed.count > 1,
    };
    let untried = options.versions.into_iter().find(|it| !failed.tried.iter().any(|id| id == it.version.id()));
    let Some(earlier) = untried.filter(|_| is_suspect && disk == failed.disk) else { return Ok(ScanResponse::Later) };
    let id = earlier.version.id().to_owned();
    let files = file_list(&earlier.plan.take);
    Box::pin(write(ctx, mark, move |replica, _, may_go_on| replica.fall_back(&earlier, clock::now(), may_go_on)))
        .await?;
    tracing::warn!("{} did not start with the changes to {files}; going back to version {id} of its files", ctx.name);
    Ok(ctx.replica(problem).await?.unwrap_or(ScanResponse::Later))
}

/// Undoes a fallback with which the service has not served. Returns the ID of its version.
async fn restore_edit(ctx: &Context, mark: StartMark) -> Result<Option<String>> {
    let fallback = ctx.replica(|replica, _| Ok(replica.fallback())).await?;
    let Some(Fallback { used, has_served: false, .. }) = fallback else { return Ok(None) };
    Box::pin(write(ctx, mark, |replica, ctx, may_go_on| replica.end_fallback(&ctx.files, may_go_on))).await?;
    tracing::warn!("{} did not serve with version {used} of its files either; the changes are back in place", ctx.name);
    Ok(Some(used))
}

/// Replaces files as a whole, and only until rgmanager begins the next start.
async fn write<F>(ctx: &Context, mark: StartMark, apply: F) -> Result<()>
where
    F: FnOnce(&mut Replica, &Context, &dyn Fn() -> bool) -> Result<(FileChange, Option<Fallback>)> + Send + 'static,
{
    let store = ctx.store.clone();
    let may_go_on = move || store.last_start() == mark;
    let may_write = may_go_on.clone();
    let written = async {
        let (change, fallback) = ctx.replica(move |replica, ctx| apply(replica, ctx, &may_write)).await?;
        Box::pin(change.reload_units()).await?;
        ctx.replica(move |replica, _| replica.complete_fallback(&change, fallback, &may_go_on)).await
    };
    match written.await {
        Ok(()) => Ok(()),
        Err(why) => Box::pin(ctx.store.undo()).await.and(Err(why)),
    }
}

/// Ends the recovery, once the service is stable on any node.
pub(super) async fn settle(ctx: &Context, memory: &mut ScanHistory) -> Result<()> {
    let mark = ctx.store.last_start();
    if !is_stable(ctx) {
        return Ok(());
    }
    let has_failed = memory.failed.is_some() || ctx.replica(|replica, _| Ok(replica.fallback().is_some())).await?;
    if !has_failed {
        return Ok(());
    }
    // The status of a routine look can be older than the last failure.
    let ctx = &ctx.renewed().await?;
    if !is_stable(ctx) {
        return Ok(());
    }
    memory.failed = None;
    if ctx.owner() == Some(&ctx.me) {
        ctx.replica(|replica, _| replica.confirm_fallback()).await
    } else {
        Box::pin(restore_edit(ctx, mark)).await.map(drop)
    }
}

/// Lasts until each reverted file is edited again, or an administrator chooses a version.
pub(super) fn problem(replica: &mut Replica, ctx: &Context) -> Result<Option<ScanResponse>> {
    let Some(fallback) = replica.fallback() else { return Ok(None) };
    let disk = replica.scan(&ctx.files)?;
    let reverted = fallback.reverted(&disk);
    if reverted.is_empty() {
        return replica.forget_fallback().map(|()| None);
    }
    let keep = sync_command(&ctx.name, ctx.owner().unwrap_or(&ctx.me));
    let folder = replica.set_aside_folder(&fallback.replaced).to_string_lossy().into_owned();
    // The remaining changes may be harmless, and the replaced version would undo the correction.
    if replica.is_edited_since(&fallback, &disk)? {
        let cause = sentence!(
            "{name} failed to start on {node}, so the cluster went back to version {id} of its synchronized \
                 files. Your changes to {files} have not been applied again since then",
            node = ctx.me,
            name = ctx.name.bare(),
            id = fallback.used,
            files = file_list(&reverted)
        );
        let remedy = sentence!(
            "Your changes are saved in {folder} on {node}. Apply them again on the node that runs the service.",
            folder,
            node = ctx.me
        )
        .with_command(sentence!("To discard your changes, run:"), keep);
        return Ok(Some(ScanResponse::Problem { cause, remedy, source: None }));
    }
    let cause = sentence!(
        "{name} did not start on {node} with the changes to {files}, so the cluster went back to version {id} of its files",
        name = ctx.name.bare(),
        node = ctx.me,
        files = file_list(&fallback.paths()),
        id = fallback.used
    );
    let restore = format!("{} version={}", sync_command(&ctx.name, &ctx.me), fallback.replaced);
    let remedy = sentence!(
        "Your changes are saved in {folder} on {node}. Correct them, and apply them again on the node that \
             runs the service.",
        folder,
        node = ctx.me
    )
    .with_command(sentence!("To restore your changes without correcting them, run:"), restore)
    .with_command(sentence!("To discard your changes, run:"), keep);
    Ok(Some(ScanResponse::Problem { cause, remedy, source: None }))
}
