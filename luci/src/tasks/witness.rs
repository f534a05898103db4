//! The steps that set up or remove a witness: the certificate on each node, the configuration, and the vote.

use management::witness::WitnessCertificate;
use shared::sentence;
use shared::sentence::Text;

use crate::app::tasks::{Input, PairSecret, WHOLE_CLUSTER, input};
use crate::app::{App, AppError, conf};
use crate::ids::ClusterId;
use crate::repo::nodes::Node;
use crate::repo::tasks::Task;

/// The new witness; `None` if the task removes it.
fn host(task: &Task) -> Result<Option<String>, AppError> {
    match input(task)? {
        Input::Witness { host, .. } => Ok(host),
        _ => Err(AppError::Internal("this task does not change the configuration".into())),
    }
}

pub(super) async fn certificate(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let ricci = app.clients.paired(node)?;
    if host(task)?.is_none() {
        ricci.delete_witness_certificate().await?;
        return Ok("certificate deleted".into());
    }
    let Some(PairSecret::Password(text)) = app.secrets.of(&task.id, WHOLE_CLUSTER) else {
        let text =
            "luci was restarted and does not store the certificate; cancel this task and set up the witness again";
        return Err(AppError::Conflict(text.into()));
    };
    ricci.put_witness_certificate(&WitnessCertificate { text }).await?;
    Ok("certificate installed".into())
}

pub(super) async fn configure(app: &App, task: &Task) -> Result<Text, AppError> {
    let cluster = match task.cluster_id {
        Some(id) => app.repo.cluster(id).await?,
        None => None,
    };
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    // A retry can come long after the checks.
    let (present, _) = app.conf_for_witness(&cluster).await?;
    let Some(edit) = management::witness::edit(&present, host(task)?.as_deref()) else {
        return Ok("no configuration change needed".into());
    };
    let version = conf::change_witness(app, &cluster, &task.user_name, edit).await?;
    Ok(sentence!("configuration version {version} saved on all members", version).into())
}

pub(super) async fn vote(app: &App, node: &Node) -> Result<Text, AppError> {
    let vote = app.clients.paired(node)?.witness_vote().await?;
    vote.outcome(&node.name).map(Text::from).map_err(|why| AppError::Conflict(why.into()))
}

/// Copies the certificate of the witness, if the cluster has one, to a node that is being added.
pub(super) async fn hand_on(app: &App, cluster: ClusterId, from: &Node, to: &Node) -> Result<(), AppError> {
    if app.known_conf(cluster).await?.is_some_and(|conf| conf.qdevice.is_some())
        && let Some(certificate) = app.clients.paired(from)?.witness_certificate().await?
    {
        app.clients.paired(to)?.put_witness_certificate(&certificate).await?;
    }
    Ok(())
}
