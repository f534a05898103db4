//! The steps of a task that change luci's own records of nodes and clusters: fetch a certificate, pair, and add a
//! cluster that is running.

use management::wire::api::NodeReport;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use procedures::Registration;
use procedures::clusters::join::Step;

use super::cluster::ClusterClient;
use super::inputs::{Input, input};
use crate::app::configuration::conf;
use crate::app::memory::tasks::PairSecret;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::ClusterState;
use crate::repo::configuration::versions::{ConfOrigin, StoredConf};
use crate::repo::nodes::{NewNode, Node};
use crate::repo::tasks::{Task, TaskKind};
use crate::ricci_client::RicciError;
use crate::tls::spoken_fingerprint;

/// `nodes`: the node of the step, or all nodes of the task.
pub(super) async fn register(app: &App, task: &Task, nodes: &[Node], what: Registration) -> Result<Text, AppError> {
    let (node, others) =
        nodes.split_first().ok_or_else(|| AppError::Conflict("this node was removed from luci".into()))?;
    match what {
        Registration::Contact => return contact(app, task, node).await,
        Registration::Pair => return pair(app, task, node).await,
        Registration::Adopt => return Box::pin(adopt(app, task, node, others)).await,
        Registration::Unpair => app.clients.paired(node)?.call(calls::UNPAIR, &()).await?,
        Registration::CheckName(name) => {
            if app.repo.cluster_by_name(&name).await?.is_some() {
                return Err(AppError::Conflict(sentence!("luci already manages a cluster named {name}", name).into()));
            }
        }
    }
    Ok(Text::default())
}

impl App {
    /// A node as a task sees it. While a node of a cluster is paired again, the new address and certificate belong to
    /// the task, so that a typo cannot break the pairing that works.
    pub async fn node_of_task(&self, task: &Task, mut node: Node) -> Result<Node, AppError> {
        let Ok(Input::PairNode { node: main, target: Some(target), .. }) = input(task) else { return Ok(node) };
        if node.id == main {
            let seen = self.repo.step_memo(&task.id, node.id, Step::Contact.name()).await?;
            node = Node {
                host: target.host,
                port: target.port,
                fingerprint: Some(seen).filter(|it| !it.is_empty()),
                ..node
            };
        }
        Ok(node)
    }
}

async fn other_nodes(app: &App, task: &Task, node: &Node) -> Result<Vec<Node>, AppError> {
    let cluster = match task.cluster_id {
        Some(id) => app.repo.cluster(id).await?,
        None => None,
    };
    let mut nodes = ClusterClient { app, cluster, rows: input(task)?.rows() }.known().await?;
    nodes.retain(|other| other.id != node.id);
    Ok(nodes)
}

fn wrong_machine(node: &Node, other: &NodeName) -> AppError {
    let text = sentence!(
        "the machine at {host} is {other}, so it cannot also be {node}; enter the address of {node}",
        host = node.host,
        other,
        node = node.name
    );
    AppError::Conflict(text.into())
}

async fn contact(app: &App, task: &Task, stored: &Node) -> Result<Text, AppError> {
    let node = &app.node_of_task(task, stored.clone()).await?;
    let (alive, fingerprint) = app.clients.look(&node.name, &node.host, node.port).await?;
    // All nodes of a task are contacted at the same time.
    let _one_at_a_time = app.contacting.lock().await;
    let others = other_nodes(app, task, node).await?;
    if let Some(other) = others.iter().find(|other| other.fingerprint.as_ref() == Some(&fingerprint)) {
        return Err(wrong_machine(node, &other.name));
    }
    if matches!(input(task)?, Input::PairNode { node: main, target: Some(_), .. } if main == node.id) {
        app.repo.set_step_memo(&task.id, node.id, Step::Contact.name(), &fingerprint).await?;
    } else if node.fingerprint.as_ref() != Some(&fingerprint) {
        app.repo.set_fingerprint(node.id, &fingerprint).await?;
    }
    Ok(sentence!(
        "ricci {version}; certificate {fingerprint}",
        version = alive.version,
        fingerprint = spoken_fingerprint(&fingerprint)
    )
    .into())
}

/// Whether a machine can be this node of an existing cluster, perhaps after a reinstallation.
async fn may_be(
    app: &App,
    task: &Task,
    stored: &Node,
    fingerprint: Option<&String>,
    report: &NodeReport,
) -> Result<bool, AppError> {
    let Some(cluster) = task.cluster_id else { return Ok(true) };
    let snapshot = app.watchers.snapshot(cluster);
    let status = snapshot.as_ref().and_then(|snapshot| snapshot.live());
    let is_online = status.and_then(|status| status.node(&stored.name)).is_some_and(|node| node.online);
    let own = app.repo.cluster(cluster).await?.map(|cluster| cluster.name);
    let has_conf = report.conf.as_ref().is_some_and(|conf| Some(&conf.cluster) == own.as_ref());
    let first_label = |name: &str| name.split('.').next().map(str::to_lowercase);
    let names = [stored.name.as_str()].into_iter().chain(stored.report.as_ref().map(|it| it.hostname.as_str()));
    let has_name = names.map(first_label).any(|name| name == first_label(&report.hostname));
    Ok(stored.fingerprint.as_ref() == fingerprint || has_conf || (has_name && !is_online))
}

async fn pair(app: &App, task: &Task, stored: &Node) -> Result<Text, AppError> {
    let node = &app.node_of_task(task, stored.clone()).await?;
    let ricci = app.clients.of(node)?;
    let is_trusted = match ricci.call(calls::NODE, &()).await {
        Ok(_) => true,
        Err(RicciError::Problem { .. }) => false,
        Err(error) => return Err(error.into()),
    };
    match app.secrets.of(&task.id, node.id) {
        // A take-over has used its token before the task, to read the configuration.
        Some(PairSecret::Token(_)) if is_trusted && task.kind == TaskKind::TakeOver => {}
        // Also if the node still trusts luci, because the user must prove the right to manage it.
        Some(secret) => {
            ricci.call(calls::PAIR, &secret.request("luci")).await?;
            app.secrets.forget_token(&task.id, node.id);
        }
        // The credential was used just before luci was killed.
        None if is_trusted => {}
        None => {
            let node = &node.name;
            let text = sentence!(
                "luci was restarted and does not store passwords; enter the password or a token for {node} again",
                node
            );
            return Err(AppError::Conflict(text.into()));
        }
    }
    let report = ricci.call(calls::NODE, &()).await?;
    refuse_other_cluster(app, task, node, &report).await?;
    // luci may not know the certificate of the other node yet, but a member knows its own name.
    let status = if report.rgmanager.running { ricci.call(calls::STATUS, &()).await.ok() } else { None };
    let local = status.and_then(|status| status.nodes.into_iter().find(|it| it.local)).map(|it| it.name);
    let own = local.unwrap_or_else(|| report.hostname.as_str().into());
    if other_nodes(app, task, node).await?.iter().any(|other| other.name == own)
        || (task.kind == TaskKind::PairNode && !may_be(app, task, stored, node.fingerprint.as_ref(), &report).await?)
    {
        return Err(wrong_machine(node, &own));
    }
    app.repo.set_endpoint(node).await?;
    app.repo.set_paired(node.id, clock::now_ms()).await?;
    app.repo.store_report(node.id, &report, clock::now_ms()).await?;
    if let Some(cluster) = task.cluster_id {
        app.watchers.nudge(cluster);
    }
    if task.cluster_id.is_some() && report.other_cluster.is_some() {
        return Ok(sentence!(
            "paired with {hostname}. The default corosync configuration on that node will be replaced",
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
    if let Some(obstacle) = report.other_cluster.as_ref().and_then(|other| other.lasting_obstacle(node.name.as_str())) {
        return Err(AppError::Conflict(obstacle.into()));
    }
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

/// Imports the cluster that a node belongs to. `paired`: other nodes of it that luci already knows.
async fn adopt(app: &App, task: &Task, node: &Node, paired: &[Node]) -> Result<Text, AppError> {
    let ricci = app.clients.paired(node)?;
    let document = ricci.call(calls::CONF, &()).await?;
    let report = ricci.call(calls::NODE, &()).await?;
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
        // No effect if an earlier attempt added the node.
        app.repo.add_node(Some(id), &NewNode::named(name)).await?;
    }
    let conf = StoredConf {
        version: document.version,
        digest: document.digest,
        text: document.text,
        author: None,
        message: sentence!("read from {own} when the cluster was added", own).into(),
        origin: ConfOrigin::Node,
        at: clock::now_ms(),
        accepted: true,
    };
    app.repo.store_conf(id, &conf).await?;
    app.repo.set_task_cluster(&task.id, id).await?;
    app.watchers.start(id).await?;
    app.watchers.nudge(id);
    let has_voter = model::conf::load_view(&conf.text).is_some_and(|conf| conf.voter.is_some());
    let rest = (names.len() + usize::from(has_voter)).saturating_sub(1 + paired.len());
    Ok(match rest {
        0 => sentence!("cluster {cluster_name} added", cluster_name).into(),
        _ => sentence!(
            "cluster {cluster_name} added; pair its remaining nodes ({rest}) with luci on the Nodes page",
            cluster_name,
            rest
        )
        .into(),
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
