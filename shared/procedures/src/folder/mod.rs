//! Replicated folders: `add`, `grow` and `remove` are procedures. Templates and Compose applications create a folder
//! with the functions of this file. `management::setup::folders` has the checks.

pub mod add;
pub mod grow;
pub mod remove;

use std::time::Duration;

use futures_util::future::join_all;
use management::setup::folders::{FolderQuery, FolderStep, Layout, Survey, secret_name, words};
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{Command, FolderProtection, ServiceStatus};
use shared::text::ServiceState;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::failure::{Failure, Result};
use crate::service::{Start, generate_secrets};
use crate::storage;
use crate::task::Note;

/// A database can be slow to stop.
const STOP_WAIT: Duration = Duration::from_secs(900);
/// The nodes report a new folder within seconds.
const REPORT_WAIT: Duration = Duration::from_secs(60);

/// The storage of all nodes, and the place of a folder on these.
pub(crate) async fn survey(cluster: &dyn Cluster, nodes: &[NodeName], query: &FolderQuery) -> Result<Survey> {
    let facts = join_all(nodes.iter().map(|node| cluster.call(node, calls::INSPECT_FOLDER, query))).await;
    let folders = nodes.iter().cloned().zip(facts.into_iter().map(|facts| facts.map_err(|error| error.text())));
    Ok(Survey { folders: folders.collect(), storage: storage::facts(cluster).await? })
}

pub(crate) async fn store_key(ctx: &Context<'_>, layout: &Layout) -> Result<Text> {
    generate_secrets(ctx, &[secret_name(layout.name())], &layout.nodes()).await
}

/// On the node of the step.
pub(crate) async fn create(ctx: &Context<'_>, layout: &Layout) -> Result<Text> {
    let space =
        layout.spaces.get(ctx.node()?).cloned().ok_or_else(|| Failure::refused("this task has no such step"))?;
    let (definition, mountpoint) = (Box::new(layout.definition.clone()), layout.mountpoint.clone());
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
    Ok(Text::clauses([answer].into_iter().chain(folders.iter().map(|folder| words::protection(folder).into()))))
}

/// Whether the service ran before the task stopped it. It starts on the node that moves the files.
fn was_enabled<'a>(ctx: &'a Context<'_>) -> Note<'a> {
    Note::OfStep("folder-move", ctx.step.node.as_ref())
}

/// Disables a service, so that its files are at rest.
async fn pause(ctx: &Context<'_>, service: &ServiceName) -> Result<()> {
    let (start, name) = (Start { ctx, service }, service.bare());
    let own = start.until(REPORT_WAIT, &|_| true).await?;
    let own =
        own.ok_or_else(|| Failure::refused(sentence!("the cluster is not running, or has no service {name}", name)))?;
    if own.frozen {
        return Err(Failure::refused(sentence!("unfreeze the service first (clusvcadm -U)")));
    }
    if ctx.recall::<bool>(was_enabled(ctx)).await?.is_none() {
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
async fn resume(ctx: &Context<'_>, service: &ServiceName) -> Result<Text> {
    if ctx.recall(was_enabled(ctx)).await? == Some(false) {
        return Ok(sentence!("{name} stays disabled", name = service.bare()).into());
    }
    let start = Start { ctx, service };
    let answer = start.run().await?;
    with_protection(&start, answer).await
}

/// After a failed copy, the service runs again as before. The failure of the copy is the one to report.
async fn resume_after(ctx: &Context<'_>, service: &ServiceName, copied: Result<Text>) -> Result<Text> {
    if matches!(&copied, Err(error) if error.code().is_some()) {
        drop(resume(ctx, service).await);
    }
    copied
}
