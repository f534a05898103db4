//! Task steps. Each first checks whether it is already done, so it can be repeated after a crash at any point, and
//! returns a sentence for the page.

use std::time::Duration;

use management::api::{HostOperationKind, NodeReport, PutConf, StartCluster, StopCluster};
use shared::conf::{Document, sealed};
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::Text;
use shared::status::Membership;

use super::{drills, fence_tests, maintenance, services, storage, take_over, witness};
use crate::app::tasks::{Input, WHOLE_CLUSTER, input};
use crate::app::{App, AppError, conf};
use crate::clock;
use crate::ids::ClusterId;
use crate::repo::clusters::ClusterState;
use crate::repo::nodes::{NewNode, Node};
use crate::repo::tasks::{Step, StepKind, Task, TaskKind};
use crate::repo::versions::{Origin, StoredConf};
use crate::ricci_client::{RicciError, STORE_OF_TASK};
use crate::tls::spoken_fingerprint;
use crate::watcher::Snapshot;

/// How long a node may take to become a member: its daemons start, and a node that must first stop something takes
/// longer.
const MEMBER_WAIT: Duration = Duration::from_secs(180);
/// Timeout for a node to move its services away and stop.
const LEAVE_WAIT: Duration = Duration::from_secs(300);
/// Polling interval while a node stops.
const LEAVE_LOOK: Duration = Duration::from_secs(2);

pub(super) async fn perform(app: &App, task: &Task, step: &Step) -> Result<Text, AppError> {
    if task.kind == TaskKind::Drill {
        return Box::pin(drills::perform(app, task, step.step)).await;
    }
    if step.step == StepKind::StorageCompare {
        return storage::compare(app, task).await;
    }
    if matches!(step.step, StepKind::ServiceSave | StepKind::ServiceStart) {
        return Box::pin(services::perform(app, task, step)).await;
    }
    if step.step == StepKind::WitnessConf {
        return Box::pin(witness::configure(app, task)).await;
    }
    if step.node == WHOLE_CLUSTER && matches!(task.kind, TaskKind::TakeOver | TaskKind::HandBack) {
        return Box::pin(take_over::perform(app, task, step)).await;
    }
    if step.node == WHOLE_CLUSTER {
        return cluster_conf(app, task).await;
    }
    let node = app.repo.node(step.node).await?;
    let node = node.ok_or_else(|| AppError::Conflict("this node was removed from luci".into()))?;
    match step.step {
        StepKind::Contact => contact(app, &node).await,
        StepKind::Pair => pair(app, task, &node).await,
        StepKind::Adopt => adopt(app, task, &node, &[]).await,
        StepKind::MakeKey => {
            app.clients.paired(&node)?.make_key().await?;
            Ok("cluster key installed".into())
        }
        StepKind::Key => key(app, task, &node).await,
        StepKind::Conf => offline_conf(app, task, &node).await,
        StepKind::Start => {
            app.clients.paired(&node)?.start_cluster(&StartCluster { enable: true }).await?;
            Ok("started and enabled at boot".into())
        }
        StepKind::Member => member(app, task, &node).await,
        StepKind::Leave => leave(app, task, &node).await,
        StepKind::Forget => forget(app, &node).await,
        StepKind::WitnessCertificate => witness::certificate(app, task, &node).await,
        StepKind::WitnessConf => Box::pin(witness::configure(app, task)).await,
        StepKind::WitnessVote => witness::vote(app, &node).await,
        StepKind::ClusterConf => cluster_conf(app, task).await,
        StepKind::CauseFailure | StepKind::ObserveRecovery | StepKind::AwaitNode | StepKind::RestorePlacement => {
            Box::pin(drills::perform(app, task, step.step)).await
        }
        StepKind::FenceTest => fence_tests::test_from(app, task, &node).await,
        StepKind::Drain => fence_tests::drain(app, task, &node).await,
        StepKind::PowerCycle => fence_tests::power_cycle(app, task, &node).await,
        StepKind::ComeBack => fence_tests::come_back(app, task, &node).await,
        StepKind::Standby | StepKind::UpdatePackages | StepKind::Reboot | StepKind::Healthy | StepKind::EndStandby => {
            Box::pin(maintenance::perform(app, task, step, &node)).await
        }
        StepKind::ServerStop
        | StepKind::ServerData
        | StepKind::ServerConfigure
        | StepKind::DatabaseCopy
        | StepKind::ServiceSave
        | StepKind::ServiceStart => Box::pin(services::perform(app, task, step)).await,
        StepKind::Storage | StepKind::StorageCompare => storage::perform(app, task, &node, step.stage).await,
        StepKind::TakeOverCheck
        | StepKind::TakeOverRecheck
        | StepKind::TakeOverHold
        | StepKind::StopPacemaker
        | StepKind::StartRgmanager
        | StepKind::TakeOverEnd
        | StepKind::HandBackCheck
        | StepKind::HandBackRelease
        | StepKind::StartPacemaker
        | StepKind::HandBackEnd => Box::pin(take_over::perform(app, task, step)).await,
    }
}

fn cluster_of(task: &Task) -> Result<ClusterId, AppError> {
    task.cluster_id.ok_or_else(|| AppError::Internal("the task has no cluster".into()))
}

async fn contact(app: &App, node: &Node) -> Result<Text, AppError> {
    let (alive, fingerprint) = app.clients.look(&node.name, &node.host, node.port).await?;
    // A paired node keeps its pinned certificate; a different one must be reviewed and confirmed first.
    if node.fingerprint.as_ref() != Some(&fingerprint) {
        app.repo.set_fingerprint(node.id, &fingerprint).await?;
    }
    Ok(sentence!(
        "ricci {version}; certificate {fingerprint}",
        version = alive.version,
        fingerprint = spoken_fingerprint(&fingerprint)
    )
    .into())
}

async fn pair(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let ricci = app.clients.of(node)?;
    // The credential may have been consumed just before luci was killed.
    let report = match ricci.wait_node_report().await {
        Ok(report) => report,
        Err(RicciError::Problem { .. }) => {
            let secret = app.secrets.of(&task.id, node.id).ok_or_else(|| {
                AppError::Conflict(sentence!("luci was restarted and does not store passwords; enter the password or a token for {node} again", node = node.name).into())
            })?;
            ricci.pair(&secret.request("luci")).await?;
            ricci.wait_node_report().await?
        }
        Err(error) => return Err(error.into()),
    };
    refuse_other_cluster(app, task, node, &report).await?;
    app.repo.set_paired(node.id, clock::now_ms()).await?;
    app.repo.store_report(node.id, &report, clock::now_ms()).await?;
    if let Some(cluster) = task.cluster_id {
        app.watchers.nudge(cluster);
    }
    if task.cluster_id.is_some() && report.other_cluster.is_some() {
        return Ok(sentence!(
            "paired with {hostname}. The default configuration of its corosync package will be replaced",
            hostname = report.hostname
        )
        .into());
    }
    Ok(sentence!("paired with {hostname}", hostname = report.hostname).into())
}

/// Rejects a node that is running in another cluster.
async fn refuse_other_cluster(app: &App, task: &Task, node: &Node, report: &NodeReport) -> Result<(), AppError> {
    let Some(cluster) = task.cluster_id else { return Ok(()) };
    let own = app.repo.cluster(cluster).await?.map(|cluster| cluster.name);
    let packaged = report.other_cluster.as_ref().is_some_and(|other| other.packaged);
    let running = report.rgmanager.running || (report.corosync.running && !packaged);
    match (&report.conf, &report.other_cluster) {
        (_, Some(other)) if !packaged => Err(AppError::Conflict(sentence!("{node} already belongs to the corosync cluster {cluster} (members: {members}). Remove it from that cluster first, or choose \
             another node", node = node.name, cluster = other.name, members = other.members.join(", ")).into())),
        (Some(conf), _) if Some(&conf.cluster) != own.as_ref() && running => Err(AppError::Conflict(sentence!("{node} already belongs to cluster {cluster}; remove it from that cluster first, or add that cluster with “Add \
                    existing”", node = node.name, cluster = conf.cluster).into())),
        _ => Ok(()),
    }
}

/// Copies the key from a paired node to this node.
async fn key(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let cluster = cluster_of(task)?;
    let mut why = None;
    for other in app.repo.nodes_of(cluster).await? {
        if other.id == node.id || other.paired_at.is_none() {
            continue;
        }
        match app.clients.paired(&other)?.key().await {
            Ok(key) => {
                app.clients.paired(node)?.put_key(&key).await?;
                Box::pin(witness::hand_on(app, cluster, &other, node)).await?;
                return Ok(sentence!("cluster key copied from {other}", other = other.name).into());
            }
            Err(error) => why = Some(error),
        }
    }
    Err(match why {
        Some(error) => error.into(),
        None => AppError::Unreachable("no other node of the cluster is paired with luci".into()),
    })
}

async fn offline_conf(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let cluster = cluster_of(task)?;
    let conf = app.repo.newest_conf(cluster).await?;
    let conf = conf.ok_or_else(|| AppError::Internal("the cluster has no configuration".into()))?;
    let ricci = app.clients.paired(node)?;
    give_secrets(app, cluster, node, &conf.text).await?;
    let origin = format!("{} via luci", task.user_name);
    let put = PutConf { text: conf.text, origin, offline: true, despite_agents: false };
    match ricci.put_conf(&put, STORE_OF_TASK).await {
        Ok(accepted) => Ok(sentence!("configuration version {version} saved", version = accepted.version).into()),
        // The cluster is already running on the node, so this step and the following ones have already completed.
        Err(error) if error.problem().is_some_and(|p| p.code == management::api::ProblemCode::ClusterRunning) => {
            let there = ricci.conf().await?;
            if there.digest == conf.digest { Ok("configuration is active".into()) } else { Err(error.into()) }
        }
        Err(error) => Err(error.into()),
    }
}

/// Copies secrets to a node before the configuration that refers to them.
async fn give_secrets(app: &App, cluster: ClusterId, node: &Node, text: &str) -> Result<(), AppError> {
    let references = sealed::references(&Document::parse(text).0);
    if references.is_empty() {
        return Ok(());
    }
    let names: Vec<String> =
        references.iter().filter_map(|found| sealed::referred(&found.value)).map(str::to_owned).collect();
    let left = app.hand_on_secrets(cluster, &node.name, &names).await?;
    if !left.is_empty() {
        // Not fatal: the node works otherwise, its report lists the missing secrets, and other nodes can still fence.
        let left = left.join(", ");
        tracing::warn!(node = %node.name, left, "no node has these secrets");
    }
    Ok(())
}

async fn member(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let cluster = cluster_of(task)?;
    app.watchers.nudge(cluster);
    let name = node.name.clone();
    let since = u64::try_from(task.at).unwrap_or(0);
    let is_member = |snapshot: &Snapshot| {
        let status = snapshot.live().and_then(|status| status.node(&name));
        status.is_some_and(|node| node.online && node.member == Membership::Member)
    };
    // The start is accepted immediately; a failure appears in the node's report.
    let failure = |snapshot: &Snapshot| {
        let operation = snapshot.nodes.get(&name)?.report.as_ref()?.operation.as_ref()?;
        let ours = operation.kind == HostOperationKind::Start && operation.since_ms >= since;
        operation.failure.clone().filter(|_| ours)
    };
    let found =
        wait_for(app, cluster, MEMBER_WAIT, |snapshot| is_member(snapshot) || failure(snapshot).is_some()).await;
    match found {
        Some(snapshot) if is_member(&snapshot) => Ok("member of the cluster".into()),
        Some(snapshot) => Err(AppError::Unreachable(sentence!("the cluster software failed to start on {name}: {failure}", name, failure = failure(&snapshot).unwrap_or_default()).into())),
        None => Err(AppError::Unreachable(sentence!("{name} did not join the cluster within {seconds} s; check the logs of corosync and rgmanager on the node, \
                then try again", name, seconds = MEMBER_WAIT.as_secs()).into())),
    }
}

async fn leave(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let ricci = app.clients.paired(node)?;
    ricci.stop_cluster(&StopCluster { disable: true }).await?;
    let until = tokio::time::Instant::now() + LEAVE_WAIT;
    loop {
        let report = ricci.wait_node_report().await?;
        if !report.rgmanager.running && !report.corosync.running {
            if let Some(cluster) = task.cluster_id {
                app.watchers.nudge(cluster);
            }
            return Ok("cluster software stopped".into());
        }
        let stop = report.operation.filter(|operation| operation.kind == HostOperationKind::Stop);
        if let Some(failure) = stop.and_then(|stop| stop.failure) {
            return Err(AppError::Unreachable(
                sentence!("the cluster software failed to stop on {node}: {failure}", node = node.name, failure).into(),
            ));
        }
        if tokio::time::Instant::now() > until {
            return Err(AppError::Unreachable(sentence!("the cluster software on {node} did not stop within {seconds} s; check for services that fail to stop", node = node.name, seconds = LEAVE_WAIT.as_secs()).into()));
        }
        tokio::time::sleep(LEAVE_LOOK).await;
    }
}

async fn forget(app: &App, node: &Node) -> Result<Text, AppError> {
    let ricci = app.clients.paired(node)?;
    match ricci.forget_cluster().await {
        Ok(()) => {}
        Err(error) if error.problem().is_some_and(|p| p.code == management::api::ProblemCode::NotFound) => {}
        Err(RicciError::Older { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    ricci.unpair().await?;
    Ok("key and configuration deleted".into())
}

/// Creates the version that adds or removes the node.
async fn cluster_conf(app: &App, task: &Task) -> Result<Text, AppError> {
    let id = cluster_of(task)?;
    let cluster = app.repo.cluster(id).await?;
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let version = match input(task)? {
        Input::AddNode { node } => {
            let row = app.repo.node(node).await?;
            let row = row.ok_or_else(|| AppError::Conflict("this node was removed from luci".into()))?;
            conf::add_node(app, &cluster, &task.user_name, &row.name).await?
        }
        Input::DeleteNode { name, .. } => conf::delete_node(app, &cluster, &task.user_name, &name).await?,
        _ => return Err(AppError::Internal("this task does not change the configuration".into())),
    };
    Ok(match version {
        Some(version) => sentence!("configuration version {version} saved on all members", version).into(),
        None => "no configuration change needed".into(),
    })
}

/// Imports the cluster that a node belongs to. `paired`: other nodes of it that luci already knows.
pub(super) async fn adopt(app: &App, task: &Task, node: &Node, paired: &[Node]) -> Result<Text, AppError> {
    let ricci = app.clients.paired(node)?;
    let document = ricci.conf().await?;
    let report = ricci.wait_node_report().await?;
    let (cluster_name, names) = conf::cluster_and_nodes(&document.text)?;
    let id = match node.cluster {
        Some(id) => id,
        None => app.repo.add_cluster(&cluster_name, ClusterState::Managed).await?.ok_or_else(|| {
            AppError::Conflict(sentence!("luci already manages a cluster named {cluster_name}", cluster_name).into())
        })?,
    };
    let own = own_name(&report, node, &names);
    app.repo.set_node_cluster(node.id, id, &own).await?;
    for other in paired {
        app.repo.set_node_cluster(other.id, id, &other.name).await?;
    }
    for name in names.iter().filter(|name| **name != own) {
        let other = NewNode { name: name.clone(), host: name.to_string(), port: management::api::PORT };
        // No effect if an earlier attempt added the node.
        app.repo.add_node(Some(id), &other).await?;
    }
    let conf = StoredConf {
        version: document.version,
        digest: document.digest,
        text: document.text,
        author: None,
        message: sentence!("read from {own} when the cluster was added", own).into(),
        origin: Origin::Node,
        at: clock::now_ms(),
        accepted: true,
    };
    app.repo.store_conf(id, &conf).await?;
    app.repo.set_task_cluster(&task.id, id).await?;
    app.watchers.start(id).await?;
    app.watchers.nudge(id);
    let rest = names.len().saturating_sub(1 + paired.len());
    Ok(match rest {
        0 => sentence!("cluster {cluster_name} added", cluster_name).into(),
        _ => {
            sentence!("cluster {cluster_name} added; nodes still to pair on the Nodes page: {rest}", cluster_name, rest)
                .into()
        }
    })
}

/// Finds this node's name in the configuration.
fn own_name(report: &NodeReport, node: &Node, names: &[NodeName]) -> NodeName {
    let short = |name: &str| name.split('.').next().unwrap_or(name).to_owned();
    names
        .iter()
        .find(|name| name.as_str() == report.hostname)
        .or_else(|| names.iter().find(|name| **name == node.name))
        .or_else(|| names.iter().find(|name| name.as_str() == node.host))
        .or_else(|| names.iter().find(|name| short(name.as_str()) == short(&report.hostname)))
        .cloned()
        .unwrap_or_else(|| node.name.clone())
}

/// Waits until the cluster's snapshot satisfies `wish`; `None` on timeout.
pub(super) async fn wait_for(
    app: &App,
    cluster: ClusterId,
    limit: Duration,
    wish: impl Fn(&Snapshot) -> bool,
) -> Option<Snapshot> {
    let mut changes = app.watchers.subscribe(cluster)?;
    match tokio::time::timeout(limit, changes.wait_for(|snapshot| wish(snapshot))).await {
        Ok(Ok(snapshot)) => Some(snapshot.clone()),
        _ => None,
    }
}
