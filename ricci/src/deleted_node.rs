//! Completes the deletion of this node, if it was removed from cluster.conf while it was off, or by a plain edit. With
//! its old configuration, it could start services or fence the remaining nodes.
//!
//! ricci queries the nodes that are not online here. Only a member with quorum, the same key and a newer version of
//! the same cluster counts. The data of services stays.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use commands::cluster::peer_client::{PeerClient, address_of, body};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use machine::atomic_files::off_loop;
use machine::ticks;
use management::wire::api::HostOperationKind;
use management::wire::managers::KeyProof;
use management::wire::node_list::{NodeList, NodeListAnswer};
use model::conf::types::{Conf, Node};
use model::conf::{digest, load_view};
use model::control_socket::{Reply, SocketRequest};
use model::ids::{ConfDigest, NodeName};
use model::status::{ClusterStatus, Phase};
use node::corosync::addresses::Addresses;
use node::corosync::conf::{hostname, own_node};

use crate::app::App;
use crate::cluster::conf;
use crate::cluster::peers::{check_proof, places};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::leave;

const TOPIC: &str = "node list";
/// Well within the 30 s after which a node starts services alone.
const EVERY: Duration = Duration::from_secs(5);
/// Nodes that were deleted together can have quorum among themselves.
const WITH_QUORUM_EVERY: Duration = Duration::from_mins(1);
const AFTER_FAILURE: Duration = Duration::from_secs(15);
const ANSWER_WAIT: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: usize = 64 * 1024;
const STOP_POLL: Duration = Duration::from_millis(250);
/// The time for which systemd lets rgmanager stop its services.
const STOP_LIMIT: Duration = Duration::from_mins(15);

/// Runs as long as ricci.
pub(crate) async fn follow(app: Arc<App>) {
    let mut parsed = None;
    loop {
        let mut pause = EVERY;
        if let Some((digest, conf)) = own_conf(&app, &mut parsed).await
            && let Some(own) = this_machine(&app, conf).await
        {
            let status = quorate_status(&app).await;
            if status.is_some() {
                pause = WITH_QUORUM_EVERY;
            }
            if let Some(who) = Box::pin(find_deletion(&app, conf, &own, status.as_deref())).await
                && let Err(error) = Box::pin(withdraw(&app, &who, digest)).await
            {
                tracing::error!("this node was deleted from its cluster, but cannot leave it: {}", error.told());
                pause = AFTER_FAILURE;
            }
        }
        ticks::sleep(pause).await;
    }
}

/// Parsing a large configuration takes time, so `parsed` keeps the last one.
async fn own_conf<'a>(app: &App, parsed: &'a mut Option<(ConfDigest, Conf)>) -> Option<&'a (ConfDigest, Conf)> {
    let text = tokio::fs::read_to_string(&app.options.conf).await.ok()?;
    let digest = digest(&text);
    if parsed.as_ref().is_none_or(|(known, _)| *known != digest) {
        *parsed = off_loop(move || load_view(&text)).await.map(|conf| (digest, conf));
    }
    parsed.as_ref()
}

async fn this_machine(app: &App, conf: &Conf) -> Option<Node> {
    let corosync_dir = app.options.corosync_dir.clone();
    let addresses = off_loop(move || Addresses::read(&corosync_dir)).await;
    own_node(conf, &hostname(), &addresses).cloned()
}

async fn quorate_status(app: &App) -> Option<Box<ClusterStatus>> {
    let Ok(Reply::Status { status }) = app.rgmanager.ask(&SocketRequest::Status, ANSWER_WAIT).await else {
        return None;
    };
    (status.phase == Phase::Member && status.quorum.quorate).then_some(status)
}

/// Describes the version that no longer has this node.
async fn find_deletion(app: &App, conf: &Conf, own: &Node, status: Option<&ClusterStatus>) -> Option<String> {
    let key = places(app).corosync_key().await?;
    let is_online = |node: &Node| status.and_then(|status| status.node(&node.name)).is_some_and(|it| it.online);
    let mut answers = FuturesUnordered::new();
    for node in conf.machines().filter(|node| node.id != own.id && !is_online(node)) {
        answers.push(query(app, &key, &node.name));
    }
    while let Some(answer) = answers.next().await {
        if let Some(list) = answer.filter(|list| is_deleted(conf, own, list))
            && !has_other_name(app, conf, own, &list).await
        {
            return Some(format!("version {} of cluster.conf, which does not list {}", list.version, own.name));
        }
    }
    None
}

fn is_deleted(conf: &Conf, own: &Node, list: &NodeList) -> bool {
    list.cluster == conf.name && list.version > conf.version && !list.nodes.contains(&own.name)
}

/// Whether the list has this machine under a new name. It then only lacks the new version.
async fn has_other_name(app: &App, conf: &Conf, own: &Node, list: &NodeList) -> bool {
    let new = list.nodes.iter().filter(|name| conf.machine(name).is_none());
    let renamed = Conf {
        nodes: new.map(|name| Node { name: name.clone(), ..own.clone() }).collect(),
        voter: None,
        ..conf.clone()
    };
    let corosync_dir = app.options.corosync_dir.clone();
    off_loop(move || {
        let mut addresses = Addresses::read(&corosync_dir);
        addresses.resolve(renamed.nodes.iter().map(|node| node.name.as_str()));
        own_node(&renamed, &hostname(), &addresses).is_some()
    })
    .await
}

async fn query(app: &App, key: &[u8], node: &NodeName) -> Option<NodeList> {
    let address = address_of(&app.options.corosync_dir, node, app.options.listen.port()).await?;
    let peer = PeerClient::connect(address, TOPIC).await?;
    let request = peer.post(calls::PEER_NODES.spec.path).json(&KeyProof { proof: peer.proof(key) });
    let answer: NodeListAnswer = body(request.timeout(ANSWER_WAIT).send().await.ok()?, ANSWER_BYTES_MAX).await?;
    answer.active.filter(|_| peer.has_key(key, &answer.proof))
}

async fn withdraw(app: &Arc<App>, who: &str, digest: &ConfDigest) -> Result<(), ApiError> {
    if conf::on_disk(app).await?.is_none_or(|conf| conf.digest != *digest) {
        return Ok(());
    }
    tracing::warn!("this node was deleted from its cluster, and now stops and deletes its key: {who}");
    // Disabling the daemons can take longer than the wait before services without fencing start, so that comes last.
    app.operations.begin(app, HostOperationKind::Stop, false, who).await?;
    let stop = async {
        while app.operations.last().await.is_some_and(|operation| operation.ended_ms.is_none()) {
            tokio::time::sleep(STOP_POLL).await;
        }
    };
    // The next step fails if a daemon still runs.
    let _ = tokio::time::timeout(STOP_LIMIT, stop).await;
    leave::leave_if_unchanged(app, who, digest).await
}

pub(crate) async fn answer_peer(
    State(app): State<Arc<App>>,
    JsonBody(question): JsonBody<KeyProof>,
) -> Result<Json<NodeListAnswer>, ApiError> {
    let (_, KeyProof { proof }) = check_proof(&app, TOPIC, &question.proof).await?;
    let active = quorate_status(&app).await.and_then(|status| {
        let nodes = status.machines().filter(|node| node.configured).map(|node| node.name.clone()).collect();
        Some(NodeList { version: status.conf.as_ref()?.version, cluster: status.cluster, nodes })
    });
    Ok(Json(NodeListAnswer { proof, active }))
}

#[cfg(test)]
mod tests {
    use model::ids::ConfVersion;

    use super::*;

    #[test]
    fn only_a_newer_version_of_the_same_cluster_deletes_a_node() {
        let nodes = "<clusternode name='n1' nodeid='1'/><clusternode name='n2' nodeid='2'/>";
        let text = format!("<cluster name='alpha' config_version='5'><clusternodes>{nodes}</clusternodes></cluster>");
        let conf = load_view(&text).unwrap();
        for (cluster, version, nodes, expected) in [
            ("alpha", 6, "n1", true),
            ("alpha", 6, "n1 n2", false),
            ("alpha", 5, "n1", false),
            ("alpha", 4, "n1", false),
            ("beta", 6, "n1", false),
        ] {
            let nodes = nodes.split(' ').map(NodeName::from).collect();
            let list = NodeList { cluster: cluster.to_owned(), version: ConfVersion(version), nodes };
            assert_eq!(is_deleted(&conf, &conf.nodes[1], &list), expected, "{list:?}");
        }
    }
}
