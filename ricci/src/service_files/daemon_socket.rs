//! The socket on which rgmanager asks for a look at the files of a service.

use std::sync::Arc;
use std::time::{Duration, Instant};

use model::ids::NodeName;
use node::service_files::Result;
use node::service_files::messages::{ScanRequest, ScanResponse, ScanTrigger, socket_beside};
use node::service_files::store::Store;

use super::context::{Context, STATUS_LIFE, ScanHistory};
use super::{comparison, fallback, owner, standby};
use crate::app::App;
use crate::daemon_requests;

/// For the proposed paths that a declaration leaves out.
const COMPARE_EVERY: Duration = Duration::from_secs(60);
/// A task saves its declaration within this time, or has ended.
const EXPECTED_LIFE: Duration = Duration::from_secs(330);

/// Runs as long as ricci.
pub(crate) async fn listen(app: Arc<App>) {
    for store in Store::all(&app.options.cluster_state_dir, &app.options.socket) {
        if let Err(why) = Box::pin(store.undo()).await {
            tracing::error!("cannot undo a partial copy of files: {why}");
        }
    }
    let path = socket_beside(&app.options.socket);
    let error = daemon_requests::listen(&path, move |request| look(Arc::clone(&app), request)).await;
    tracing::warn!("cannot listen on {}, so no files follow their services: {error}", path.display());
}

/// The look continues if its caller gives up, so that no change stays unfinished.
pub(super) async fn look(app: Arc<App>, look: ScanRequest) -> ScanResponse {
    let work = tokio::spawn(async move { Box::pin(by_role(&app, look)).await.unwrap_or_else(ScanResponse::Unchecked) });
    work.await.unwrap_or_else(|_| {
        ScanResponse::Unchecked(model::sentence!("the test of the synchronized files returned no result"))
    })
}

async fn by_role(app: &Arc<App>, ScanRequest { service, occasion }: ScanRequest) -> Result<ScanResponse> {
    let kept = Context::new(app, &service, STATUS_LIFE).await?.kept;
    let mut memory = kept.memory.lock().await;
    let ctx = &Context::new(app, &service, if occasion == ScanTrigger::Routine { STATUS_LIFE } else { Duration::ZERO })
        .await?;
    memory.expected.take_if(|(files, since)| *files == ctx.files || since.elapsed() > EXPECTED_LIFE);
    match occasion {
        ScanTrigger::FailedStart { mark, had_served } => {
            Box::pin(ctx.store.undo()).await?;
            return Box::pin(fallback::after_failed_start(ctx, &mut memory, mark, had_served)).await;
        }
        ScanTrigger::Retry { mark } => {
            Box::pin(ctx.store.undo()).await?;
            return Box::pin(fallback::before_start(ctx, &memory, mark)).await;
        }
        ScanTrigger::Routine | ScanTrigger::Asked | ScanTrigger::Move => {}
    }
    let Some(owner) = ctx.owner().filter(|owner| ctx.is_member(owner) && memory.expected.is_none()) else {
        return Ok(if ctx.shown().is_some_and(|service| service.is_enabled()) {
            ScanResponse::Later
        } else {
            ScanResponse::Fine
        });
    };
    if ctx.files.is_empty() {
        return Box::pin(comparison::look(ctx, owner, occasion)).await;
    }
    Box::pin(ctx.store.undo()).await?;
    Box::pin(fallback::settle(ctx, &mut memory)).await?;
    let seen = if *owner == ctx.me {
        Box::pin(owner::look(ctx, &mut memory, occasion)).await
    } else {
        Box::pin(as_standby(ctx, &mut memory, owner, occasion)).await
    };
    let reverted = ctx.replica(fallback::problem).await?;
    drop(memory);
    let is_hand_over = *owner == ctx.me && occasion == ScanTrigger::Move;
    let of_standbys = if is_hand_over { owner::hand_over(ctx).await } else { ScanResponse::Fine };
    match seen? {
        ScanResponse::Fine if of_standbys != ScanResponse::Fine => Ok(of_standbys),
        fine @ (ScanResponse::Fine | ScanResponse::Compared { .. }) => Ok(reverted.unwrap_or(fine)),
        other => Ok(other),
    }
}

async fn as_standby(
    ctx: &Context,
    memory: &mut ScanHistory,
    owner: &NodeName,
    occasion: ScanTrigger,
) -> Result<ScanResponse> {
    let seen = Box::pin(standby::look(ctx, memory, owner, occasion)).await?;
    let is_due = occasion == ScanTrigger::Asked || memory.compared.is_none_or(|at| at.elapsed() > COMPARE_EVERY);
    if seen != ScanResponse::Fine || occasion == ScanTrigger::Move || !is_due {
        return Ok(seen);
    }
    let rest = Box::pin(comparison::look(ctx, owner, occasion)).await;
    memory.compared = matches!(rest, Ok(ScanResponse::Fine | ScanResponse::Compared { .. })).then(Instant::now);
    rest
}
