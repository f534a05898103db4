//! Storage task steps: runs each node's step, then compares the storage that the nodes report.

use management::storage::{Step, StepRequest, compare as compare_nodes};
use shared::sentence;
use shared::sentence::Text;

use crate::app::tasks::{Input, PairSecret, input};
use crate::app::{App, AppError, conf};
use crate::repo::nodes::Node;
use crate::repo::tasks::Task;

/// The step of a node in a stage; stages count from 1.
pub(super) async fn perform(app: &App, task: &Task, node: &Node, stage: i64) -> Result<Text, AppError> {
    let Input::Storage { stages, .. } = input(task)? else { return Err(other_task()) };
    let stage = usize::try_from(stage - 1).ok().and_then(|place| stages.into_iter().nth(place)).unwrap_or_default();
    let step = stage.into_iter().find(|(row, _)| *row == node.id).map(|(_, step)| step).ok_or_else(other_task)?;
    let password = match app.secrets.of(&task.id, node.id) {
        Some(PairSecret::Password(password)) => Some(password),
        _ => None,
    };
    if password.is_none() && matches!(step, Step::LogIn { user: Some(_), .. }) {
        let text = "luci was restarted and does not store passwords; cancel this task and log in to the target again";
        return Err(AppError::Conflict(text.into()));
    }
    Ok(app.clients.paired(node)?.storage_step(&StepRequest { step, password }).await?.text)
}

/// Storage created on one node must be visible on all nodes before the configuration refers to it.
pub(super) async fn compare(app: &App, task: &Task) -> Result<Text, AppError> {
    let Input::Storage { plan, .. } = input(task)? else { return Err(other_task()) };
    let cluster = match task.cluster_id {
        Some(id) => app.repo.cluster(id).await?,
        None => None,
    };
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let facts = app.storage(&cluster).await?;
    let findings = compare_nodes(&plan, &facts);
    if !findings.is_empty() {
        let told = findings.iter().map(|finding| Text::sentences([finding.text.clone(), finding.remedy.clone()]));
        return Err(AppError::Conflict(Text::join(&told.collect::<Vec<_>>(), |first, rest| {
            sentence!("{first} {rest}", first, rest)
        })));
    }
    Ok(match conf::add_volume(app, &cluster, &task.user_name, &plan, &facts).await? {
        Some(version) => sentence!("configuration version {version} saved on all members", version).into(),
        None => "all nodes see the same storage".into(),
    })
}

fn other_task() -> AppError {
    AppError::Internal("this task does not change the storage".into())
}
