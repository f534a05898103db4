//! Predicts for a confirmation page which services an action on a node or a request moves or stops.

use std::time::Duration;

use backend::app::{App, AppError};
use backend::clock::seconds;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::Event;
use backend::watcher::StreamState;
use management::health;
use model::ids::{NodeId, NodeName, ServiceName};
use model::placement::why::{Assumption, PredictedChange};
use model::placement::{RatingContext, level};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{Command, FactKind, Membership, NodeStatus, ServiceStatus};
use procedures::runner::quorum::is_lost_without;
use views::components::moves::costs;

/// A confirmation must also open while the cluster does not respond.
const WAIT: Duration = Duration::from_secs(2);

/// One sentence per affected service. Empty for actions that the engine does not predict.
pub(in crate::http) async fn consequences(
    app: &App,
    cluster: &Cluster,
    node: &str,
    order: &str,
) -> Result<Vec<Text>, AppError> {
    let predict =
        async |assumption| Some(tokio::time::timeout(WAIT, app.predict(cluster, &assumption)).await.ok()?.ok()?.what);
    let standby = Assumption::Request { command: Command::Standby { node: node.into() } };
    let prediction = match order {
        "standby" | "delete" => predict(standby).await,
        "unstandby" => predict(Assumption::Request { command: Command::Unstandby { node: node.into() } }).await,
        "join" => return of_joining(app, cluster, &[node.to_owned()]).await,
        "fence" => predict(Assumption::Request { command: Command::Fence { node: node.into() } }).await,
        // Services move as for standby, but the node also takes its vote with it.
        "leave" | "reboot" => {
            let (lost, moved) = tokio::join!(predict(Assumption::NodeLost { node: node.into() }), predict(standby));
            lost.filter(|lost| lost.steps.iter().any(|step| step.kind == FactKind::QuorumLost)).or(moved)
        }
        _ => return Ok(Vec::new()),
    };
    let Some(prediction) = prediction else { return Ok(unknown_effect(app, cluster)) };
    // The downtime of a fencing depends on the device, so earlier moves give no estimate.
    let events = if order == "fence" { Default::default() } else { app.latest_events(cluster).await? };
    let mut texts = describe_all(&prediction.changes, &events);
    if !texts.is_empty() {
        texts.extend(failed_trials(app, cluster, &[Command::Standby { node: node.into() }]));
    }
    Ok(texts)
}

/// The failed trials on the nodes to which these requests can move services.
pub(in crate::http) fn failed_trials(app: &App, cluster: &Cluster, requests: &[Command]) -> Vec<Text> {
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    snapshot.live().map(|status| health::failed_trials(status, requests)).unwrap_or_default()
}

/// The warning if the other nodes would have no quorum after this action, or if that is unknown.
pub(in crate::http) async fn quorum_warning(
    app: &App,
    cluster: &Cluster,
    nodes: &[String],
    order: &str,
) -> Option<Text> {
    if !matches!(order, "leave" | "reboot" | "fence") || is_stopped(app, cluster) {
        return None;
    }
    let names = Vec::from_iter(nodes.iter().map(|node| NodeName::from(node.as_str())));
    let node = nodes.join(", ");
    Some(Text::from(match tokio::time::timeout(WAIT, is_lost_without(&app.reach(cluster), &names)).await {
        Ok(Ok(false)) => return None,
        Ok(Ok(true)) => sentence!("The cluster loses quorum without {node}, and all services stop.", node),
        _ => sentence!(
            "luci cannot tell whether the cluster keeps its quorum without {node}. If it does not, all services stop.",
            node
        ),
    }))
}

fn is_stopped(app: &App, cluster: &Cluster) -> bool {
    matches!(app.watchers.snapshot_or_unknown(cluster).link, StreamState::NotRunning { .. })
}

/// A missing prediction must not look like one in which nothing happens.
fn unknown_effect(app: &App, cluster: &Cluster) -> Vec<Text> {
    let text = "The effect on the services is unknown, because the cluster did not respond.";
    Vec::from_iter((!is_stopped(app, cluster)).then(|| text.into()))
}

/// As `consequences`, for a request about a service. A request that the cluster would refuse gives the reason.
pub(in crate::http) async fn of_request(
    app: &App,
    cluster: &Cluster,
    command: &Command,
) -> Result<Vec<Text>, AppError> {
    let assumption = Assumption::Request { command: command.clone() };
    let Ok(Ok(told)) = tokio::time::timeout(WAIT, app.predict(cluster, &assumption)).await else {
        return Ok(unknown_effect(app, cluster));
    };
    if let Some(refusal) = told.what.refused {
        let why = if refusal.text.is_empty() { refusal.code.text().into() } else { refusal.text };
        return Ok(vec![sentence!("The cluster would refuse this: {why}", why).into()]);
    }
    // A virtual machine does not stop while it migrates.
    let migrates = matches!(command, Command::Migrate { .. });
    let events = if migrates { Default::default() } else { app.latest_events(cluster).await? };
    Ok(describe_all(&told.what.changes, &events))
}

/// What to make sure of before a failed service is disabled: the cluster then takes it as stopped.
pub(in crate::http) fn caution(app: &App, cluster: &Cluster, commands: &[Command]) -> Option<Text> {
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let status = snapshot.live()?;
    let has_failed = |name: &ServiceName| status.service(name).is_some_and(|it| it.state == ServiceState::Failed);
    let resets = |command: &Command| matches!(command, Command::Disable { service } if has_failed(service));
    commands.iter().any(resets).then(|| {
        "This service failed to stop. Make sure that it is no longer running on its last owner, then disable it.".into()
    })
}

fn describe_all(changes: &[PredictedChange], events: &[Event]) -> Vec<Text> {
    let costs = costs(events);
    let downtime_ms = |change: &PredictedChange| costs.get(change.service.as_str())?.total_ms();
    changes.iter().filter_map(|change| describe(change, downtime_ms(change))).collect()
}

fn describe(change: &PredictedChange, downtime_ms: Option<i64>) -> Option<Text> {
    let service = change.service.bare();
    let owner = change.from.1.as_ref()?;
    match (&change.to.1, downtime_ms.map(seconds)) {
        (None, _) => Some(sentence!("{service} will stop and stay down.", service).into()),
        (Some(node), _) if node == owner => None,
        (Some(node), None) => Some(sentence!("{service} will move to {node}.", service, node).into()),
        (Some(node), Some(time)) => Some(
            sentence!("{service} will be down for about {time} while it moves to {node}.", service, time, node).into(),
        ),
    }
}

/// The services that their failover domain would move to these nodes when they join.
pub(in crate::http) async fn of_joining(app: &App, cluster: &Cluster, nodes: &[String]) -> Result<Vec<Text>, AppError> {
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let conf = app.known_conf(cluster.id).await?;
    let (Some(status), Some(conf)) = (snapshot.live(), conf) else { return Ok(Vec::new()) };
    let joins = |node: &NodeStatus| !node.standby && nodes.iter().any(|name| name == node.name.as_str());
    let is_online = |node: &&NodeStatus| joins(node) || (node.member == Membership::Member && !node.standby);
    let online: Vec<NodeId> = status.nodes.iter().filter(is_online).map(|node| node.id).collect();
    let failback = |service: &ServiceStatus| {
        let own = conf.service(&service.name)?;
        let owner = status.node(service.owner.as_ref()?)?.id;
        let rating = |node: NodeId| {
            level(&conf, own, node, RatingContext { online: &online, owner: Some(owner), running: true })
        };
        let best = status.nodes.iter().filter(|node| joins(node)).max_by_key(|node| rating(node.id))?;
        let service = service.name.bare();
        let node = &best.name;
        (rating(best.id) > rating(owner))
            .then(|| Text::from(sentence!("{service} will move to {node}.", service, node)))
    };
    Ok(status.services.iter().filter(|service| !service.frozen && !status.locked).filter_map(failback).collect())
}
