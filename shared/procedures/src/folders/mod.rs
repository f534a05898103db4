//! Replicated folders: `add`, `grow` and `remove` are procedures. Templates and Compose applications create a folder
//! with the functions of this file. `management::setup::folders` has the checks.

pub mod add;
mod files;
pub mod grow;
pub mod remove;

use std::time::Duration;

use futures_util::future::join_all;
use management::setup::folders::{FolderQuery, FolderStep, Layout, Space, Survey, secret_name, state_text};
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{Command, FolderProtection, ServiceStatus};

use crate::runner::cluster::{Cluster, is_changing, model};
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::task::NoteKey;
use crate::steps::services::{Start, generate_secrets};
use crate::steps::storage;

pub(crate) use files::*;

/// A database can be slow to stop.
pub(crate) const STOP_WAIT: Duration = Duration::from_secs(900);
/// The nodes report a new folder within seconds.
const REPORT_WAIT: Duration = Duration::from_secs(60);

/// The storage of all nodes, and the place of a folder on these.
pub(crate) async fn survey(cluster: &dyn Cluster, nodes: &[NodeName], query: &FolderQuery) -> Result<Survey> {
    let facts = join_all(nodes.iter().map(|node| cluster.call(node, calls::INSPECT_FOLDER, query))).await;
    let folders = nodes.iter().cloned().zip(facts.into_iter().map(|facts| facts.map_err(|error| error.text())));
    Ok(Survey { folders: folders.collect(), storage: storage::facts(cluster).await? })
}

/// Where the service runs, or last ran.
pub(crate) async fn last_node(cluster: &dyn Cluster, service: &ServiceName) -> Option<NodeName> {
    let view = cluster.view().await;
    let own = view.live()?.service(service)?;
    own.owner.clone().or_else(|| own.last_owner.clone())
}

pub(crate) async fn store_key(ctx: &Context<'_>, layout: &Layout) -> Result<Text> {
    generate_secrets(ctx, &[secret_name(layout.name())], &layout.nodes()).await
}

/// On the node of the step.
pub(crate) async fn create(ctx: &Context<'_>, layout: &Layout) -> Result<Text> {
    let mut space =
        layout.spaces.get(ctx.node()?).cloned().ok_or_else(|| Failure::refused("this task has no such step"))?;
    if let Space::Disk { erase, .. } = &mut space {
        // In a retry, the disk may have other data than the administrator has given up.
        *erase &= ctx.is_reviewed;
    }
    let definition = Box::new(layout.definition.clone());
    let mountpoint = layout.mountpoint.clone();
    run(ctx, FolderStep::Create { definition, mountpoint, space, size_mb: layout.size_mb }).await
}

/// On the node of the step.
pub(crate) async fn run(ctx: &Context<'_>, step: FolderStep) -> Result<Text> {
    Ok(ctx.call(calls::FOLDER_STEP, &step).await?.text)
}

/// Adds to the result of a start where the writes go.
pub(crate) async fn with_protection(start: &Start<'_>, answer: Text) -> Result<Text> {
    let is_safe = |own: &ServiceStatus| own.folders.iter().all(|it| it.protection() == FolderProtection::TwoNodes);
    start.until(REPORT_WAIT, &is_safe).await?;
    let folders = start.until(Duration::ZERO, &|_| true).await?.map(|own| own.folders).unwrap_or_default();
    Ok(Text::clauses([answer].into_iter().chain(folders.iter().map(|folder| state_text::protection(folder).into()))))
}

/// Whether the task has stopped the service, and owes it a start. It starts on the node that moves the files.
fn was_enabled<'a>(ctx: &'a Context<'_>) -> NoteKey<'a> {
    NoteKey::OfStep("folder-move", ctx.step.node.as_ref())
}

/// Disables a service, so that its files are at rest.
pub(crate) async fn pause(ctx: &Context<'_>, service: &ServiceName) -> Result<()> {
    let start = Start { ctx, service };
    let name = service.bare();
    let own = start.until(REPORT_WAIT, &|_| true).await?;
    let own =
        own.ok_or_else(|| Failure::refused(sentence!("the cluster is not running, or has no service {name}", name)))?;
    if own.frozen {
        return Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)")));
    }
    if own.state != ServiceState::Disabled || ctx.recall::<bool>(was_enabled(ctx)).await?.is_none() {
        ctx.keep(was_enabled(ctx), &(own.state != ServiceState::Disabled)).await?;
    }
    ctx.request(Command::Disable { service: service.clone() }).await?;
    let is_down = |own: &ServiceStatus| own.state == ServiceState::Disabled && own.request.is_none();
    match start.until(STOP_WAIT, &|own| is_down(own) || own.state == ServiceState::Failed).await? {
        Some(own) if is_down(&own) && own.unstopped_on.is_none() => Ok(()),
        _ => Err(Failure::refused(sentence!("{name} did not stop; see: clustat --why {name}", name))),
    }
}

/// Undoes `pause`, on the node of the step. Ends with a client's answer.
pub(crate) async fn resume(ctx: &Context<'_>, service: &ServiceName) -> Result<Text> {
    if model(&ctx.cluster.conf().await?)?.service(service).is_none() {
        return Ok(sentence!("{name} deleted", name = service.bare()).into());
    }
    if ctx.recall(was_enabled(ctx)).await? == Some(false) && is_disabled(ctx, service).await {
        return Ok(sentence!("{name} stays disabled", name = service.bare()).into());
    }
    let start = Start { ctx, service };
    let answer = start.run().await?;
    with_protection(&start, answer).await
}

async fn is_disabled(ctx: &Context<'_>, service: &ServiceName) -> bool {
    let view = ctx.cluster.view().await;
    view.live().and_then(|status| status.service(service)).is_none_or(|own| own.state == ServiceState::Disabled)
}

/// Between the last pass and the switch. Nothing keeps an operator from enabling the service.
async fn require_paused(ctx: &Context<'_>, service: &ServiceName) -> Result<()> {
    let text = sentence!(
        "the service {name} was enabled while its files were being copied, so it still uses the original \
             files instead of the copy",
        name = service.bare()
    );
    if is_disabled(ctx, service).await { Ok(()) } else { Err(Failure::refused(text)) }
}

/// Adds to a failure that the task has left the service stopped.
pub(crate) fn left_disabled(error: Failure, service: &ServiceName) -> Failure {
    if matches!(error, Failure::Store(_) | Failure::Canceled) {
        return error;
    }
    let advice =
        sentence!("{name} may still be disabled. To start it, run: clusvcadm -e {name}", name = service.bare());
    Failure::refused(Text::sentences([error.text(), advice.into()]))
}

/// Ends the copy on the node of the step, and starts the service if the task has stopped it. Whether or not the switch
/// was saved, cluster.conf names the place of the newest files.
pub(crate) async fn roll_back(ctx: &Context<'_>, name: &str, service: &ServiceName) -> Result<()> {
    let aborted = abort(ctx, ctx.node()?, name).await;
    if ctx.recall(was_enabled(ctx)).await? != Some(true) {
        return Ok(());
    }
    aborted.map_err(|error| left_disabled(error, service))?;
    enable_again(ctx, service).await.map_err(|error| left_disabled(error, service))
}

/// Waits for a stop that is in progress, also in a canceled task.
pub(crate) async fn enable_again(ctx: &Context<'_>, service: &ServiceName) -> Result<()> {
    if ctx.recall(was_enabled(ctx)).await? != Some(true) {
        return Ok(());
    }
    let enable = Command::Enable { service: service.clone(), on: ctx.step.node.clone(), by_domain: false };
    let deadline = ctx.cluster.deadline(STOP_WAIT);
    loop {
        let view = ctx.cluster.view().await;
        match view.live().map(|status| status.service(service)) {
            Some(Some(own)) if is_changing(own) && !deadline.has_passed(ctx.cluster) => {
                ctx.cluster.wait(LOOK_EVERY, Some(view.revision)).await;
            }
            Some(own) if own.is_none_or(|own| own.state == ServiceState::Started) => break,
            _ => break ctx.request(enable).await?,
        }
    }
    ctx.keep(was_enabled(ctx), &false).await
}

/// Stops the service for the last pass. If that fails, the service runs again as before.
pub(crate) async fn while_paused(
    ctx: &Context<'_>,
    name: &str,
    service: &ServiceName,
    last_pass: impl Future<Output = Result<Text>>,
) -> Result<Text> {
    let work = async {
        pause(ctx, service).await?;
        let copied = last_pass.await?;
        require_paused(ctx, service).await.map(|()| copied)
    };
    match Box::pin(work).await {
        Err(error) if !matches!(error, Failure::Store(_) | Failure::Canceled) => {
            // A ricci that has responded copies no longer.
            let is_over = error.code().is_some() || matches!(error, Failure::Refused(_));
            let undone = if is_over { enable_again(ctx, service).await } else { roll_back(ctx, name, service).await };
            Err(if undone.is_ok() { error } else { left_disabled(error, service) })
        }
        result => result,
    }
}
