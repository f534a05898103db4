//! The steps that add a replicated database: set other data aside, save the configuration, and follow each copy. The
//! cluster makes the copies; `services` then waits for the client check.

use std::time::Duration;

use management::databases::Creation;
use management::databases::progress::{Follower, Progress};
use shared::conf::edit::ServiceSpec;
use shared::sentence;
use shared::sentence::Text;

use crate::app::databases::check_edits;
use crate::app::{App, AppError, conf};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::{Step, StepKind, Task};

/// The time limits of a copy are also tested while the status does not change.
const RECHECK: Duration = Duration::from_secs(5);

pub(super) async fn perform(
    app: &App,
    (task, step): (&Task, &Step),
    cluster: &Cluster,
    creation: &Creation,
    node: Option<Node>,
) -> Result<Text, AppError> {
    match (step.step, node) {
        (StepKind::ServiceSave, _) => Box::pin(save(app, task, cluster, creation)).await,
        (StepKind::DatabaseCopy, Some(node)) => Box::pin(follow(app, (task, step), cluster, creation, node)).await,
        (_, Some(node)) => {
            // A task can be retried long after its review, when another database has taken the node.
            check_edits(&app.current_conf(cluster).await?.stored.text, &creation.edits)?;
            Ok(app.clients.paired(&node)?.set_copy_aside(&creation.query).await?.text)
        }
        (_, None) => Err(AppError::Conflict("this node was removed from luci".into())),
    }
}

async fn save(app: &App, task: &Task, cluster: &Cluster, creation: &Creation) -> Result<Text, AppError> {
    let service = &creation.service;
    if ServiceSpec::read(&app.current_conf(cluster).await?.loaded.document, &service.name).as_ref() == Some(service) {
        return Ok("no configuration change needed".into());
    }
    let version = conf::add_service(app, cluster, &task.user_name, &service.name, &creation.edits).await?;
    Ok(sentence!("configuration version {version} saved on all members", version).into())
}

async fn follow(
    app: &App,
    (task, step): (&Task, &Step),
    cluster: &Cluster,
    creation: &Creation,
    node: Node,
) -> Result<Text, AppError> {
    let gone = || AppError::Conflict("luci no longer manages this cluster".into());
    let mut changes = app.watchers.subscribe(cluster.id).ok_or_else(gone)?;
    let now = || clock::time(clock::now_ms());
    let mut follower = Follower::new(node.name, now());
    loop {
        let snapshot = changes.borrow_and_update().clone();
        let database = snapshot.live().and_then(|status| status.service(&creation.service.name)?.database.as_deref());
        match follower.observe(database, now()) {
            Progress::Done(text) => return Ok(text),
            Progress::Failed(text) => return Err(AppError::Conflict(text)),
            Progress::Changed(text) => {
                app.repo.set_step_text(&task.id, step, &text).await?;
                app.watchers.touch(task.cluster_id);
            }
            Progress::Unchanged => {}
        }
        if let Ok(Err(_)) = tokio::time::timeout(RECHECK, changes.changed()).await {
            return Err(gone());
        }
    }
}
