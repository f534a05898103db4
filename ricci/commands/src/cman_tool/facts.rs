//! Collects data for `cman_tool`: membership, votes and addresses from corosync, version and fencing from rgmanager.
//! Every query has a time limit. Without corosync the command fails; without rgmanager some values are unknown.

use std::time::Duration;

use model::conf::Document;
use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeId, NodeName};
use model::status::{ClusterStatus, Fact, FactKind, Phase, StreamItem, Subject};

use super::layout::{Facts, NodeFacts};
use crate::cluster::client::ask_once;
use crate::cluster::conf_file::{default_path, read};
use crate::cluster::{members, time_limit};
use crate::fencing::fence_domain;
use crate::terminal::clock::Zone;
use node::corosync::Value;
use node::corosync::query::{self, QueryError};

/// The command fails without the answers of corosync, so it waits longer for them.
const COROSYNC_LIMIT: Duration = Duration::from_secs(10);

/// Queries corosync, and then rgmanager within `limit`.
pub(super) fn collect(limit: Duration) -> Result<Facts, String> {
    let mut facts = block_on(of_corosync(COROSYNC_LIMIT))?.map_err(|error| no_corosync(&error))?;
    match watch(limit) {
        Some((status, told)) => {
            add_status(&mut facts, &status);
            add_joins(&mut facts, &told);
            facts.cluster_id = ask_conf(limit).and_then(|text| cluster_id(&text));
        }
        None => facts.cluster_id = read(&default_path()).ok().and_then(|text| cluster_id(&text)),
    }
    Ok(facts)
}

/// The status and the recent events.
fn watch(limit: Duration) -> Option<(ClusterStatus, Vec<Fact>)> {
    match ask_once(&SocketRequest::Watch { since: None }, limit) {
        Ok(Reply::Stream { stream: StreamItem::Whole { status, facts, .. } }) => Some((*status, facts)),
        _ => None,
    }
}

fn ask_conf(limit: Duration) -> Option<String> {
    match ask_once(&SocketRequest::Conf, limit) {
        Ok(Reply::Conf { text, .. }) => Some(text),
        _ => None,
    }
}

/// `<cman cluster_id="…"/>`.
fn cluster_id(text: &str) -> Option<u32> {
    let (document, _) = Document::parse(text);
    let cman = document.child(document.root()?, "cman")?;
    document.attribute(cman, "cluster_id")?.parse().ok()
}

/// Corosync does not report when a node joined, so this uses the events of rgmanager, newest last. As in RHEL 6,
/// nodes that joined before the local node show the time at which the local node joined.
fn add_joins(facts: &mut Facts, told: &[Fact]) {
    let zone = Zone::local();
    let joined = |wanted: Option<&NodeName>| {
        let is_it = |fact: &&Fact| match &fact.subject {
            Subject::Node(name) => fact.kind == FactKind::NodeJoined && Some(name) == wanted,
            Subject::Cluster | Subject::Service(_) => false,
        };
        told.iter().rposition(|fact| is_it(&fact))
    };
    let local = facts.nodes.iter().find(|node| Some(node.id) == facts.local);
    let seen_from_here = joined(local.and_then(|node| node.name.as_ref()));
    for node in facts.nodes.iter_mut().filter(|node| node.is_member) {
        let joined = joined(node.name.as_ref()).max(seen_from_here);
        node.joined = joined.map(|at| zone.date_and_time(told[at].at));
    }
}

/// The message of RHEL 6, the cause and what to do.
pub(super) fn no_corosync(error: &QueryError) -> String {
    let advice = if error.is_busy() {
        "corosync is running but busy; try again, or see 'journalctl -u corosync'"
    } else {
        "start the cluster with 'systemctl start rgmanager'"
    };
    format!("Cannot open connection to cman, is it running ? ({}); {advice}", model::chain(error))
}

/// Runs a corosync query.
pub(crate) fn block_on<T>(question: impl Future<Output = T>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot query corosync: {error}"))?;
    let answer = runtime.block_on(question);
    // Do not wait for queries that hang in corosync.
    runtime.shutdown_background();
    Ok(answer)
}

async fn of_corosync(limit: Duration) -> Result<Facts, QueryError> {
    let limit = time_limit::query_limit(limit);
    let keys = ["totem.cluster_name", "nodelist.node.", "runtime.members.", "quorum.two_node"];
    let (votes, values) = tokio::join!(query::votes(limit), query::values_with(&keys, limit));
    let votes = votes?;
    let values = values?;
    let nodes = votes.nodes.iter().map(|entry| NodeFacts {
        id: entry.node,
        name: name_of(&values, entry.node),
        is_member: entry.is_member,
        votes: entry.votes,
        joined: None,
        joins: number(&values, &format!("runtime.members.{}.join_count", entry.node)).unwrap_or(0),
        addresses: addresses_of(&values, entry.node),
        last_fenced: None,
    });
    Ok(Facts {
        cluster: text(&values, "totem.cluster_name").map(str::to_owned),
        generation: members::ring_number(votes.local),
        local: Some(votes.local),
        quorate: votes.quorate,
        votes_expected: votes.votes_expected,
        votes_total: votes.votes_total,
        quorum: votes.quorum,
        two_node: number(&values, "quorum.two_node") == Some(1),
        nodes: nodes.collect(),
        ..Facts::default()
    })
}

fn add_status(facts: &mut Facts, status: &ClusterStatus) {
    facts.conf_version = status.conf.as_ref().map(|conf| conf.version);
    facts.rgmanager = Some(matches!(status.phase, Phase::Cleaning | Phase::Member));
    for node in &mut facts.nodes {
        let Some(known) = status.nodes.iter().find(|known| known.id == node.id) else { continue };
        node.name.get_or_insert_with(|| known.name.clone());
        node.last_fenced = Some(
            known
                .last_fenced
                .as_ref()
                .map(|outcome| format!("{} {}", Zone::local().ctime(outcome.at), fence_domain::how_text(outcome))),
        );
    }
}

fn value<'v>(values: &'v [(String, Value)], key: &str) -> Option<&'v Value> {
    values.iter().find(|(name, _)| name == key).map(|(_, value)| value)
}

fn number(values: &[(String, Value)], key: &str) -> Option<u32> {
    value(values, key)?.as_u64().and_then(|number| u32::try_from(number).ok())
}

fn text<'v>(values: &'v [(String, Value)], key: &str) -> Option<&'v str> {
    match value(values, key)? {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

/// `nodelist.node.N` of the node with this id.
fn entry_of(listed: &[(String, Value)], id: NodeId) -> Option<&str> {
    listed.iter().find_map(|(key, value)| {
        let entry = key.strip_suffix(".nodeid")?;
        (value.as_u64() == Some(u64::from(id.0))).then_some(entry)
    })
}

fn name_of(listed: &[(String, Value)], id: NodeId) -> Option<NodeName> {
    text(listed, &format!("{}.name", entry_of(listed, id)?)).map(NodeName::from)
}

/// The current addresses. For an offline node, the addresses in corosync.conf.
fn addresses_of(values: &[(String, Value)], id: NodeId) -> Vec<String> {
    if let Some(used) = text(values, &format!("runtime.members.{id}.ip")) {
        return addresses_in(used);
    }
    let Some(entry) = entry_of(values, id) else { return Vec::new() };
    (0..8).filter_map(|link| text(values, &format!("{entry}.ring{link}_addr")).map(str::to_owned)).collect()
}

/// The addresses in `r(0) ip(10.0.0.1) r(1) ip(10.1.0.1) `.
fn addresses_in(text: &str) -> Vec<String> {
    text.split("ip(").skip(1).filter_map(|rest| rest.split(')').next()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use model::ids::Time;
    use model::status::FactSeverity;

    use super::*;

    #[test]
    fn join_time_is_the_latest_join_of_a_member() {
        let fact = |at, name: &str, kind| Fact {
            at: Time(at),
            subject: Subject::Node(NodeName::from(name)),
            severity: FactSeverity::Info,
            kind,
            text: String::new().into(),
            reason: None,
            detail: None,
        };
        let node = |id, name: &str, is_member| NodeFacts {
            id: NodeId(id),
            name: Some(NodeName::from(name)),
            is_member,
            votes: 1,
            joins: 1,
            joined: None,
            addresses: Vec::new(),
            last_fenced: None,
        };
        let facts = Facts {
            nodes: vec![node(1, "node1", true), node(2, "node2", true), node(3, "node3", false)],
            ..Facts::default()
        };
        let told = [
            fact(1000, "node1", FactKind::NodeJoined),
            fact(1_793_872_800_000, "node1", FactKind::NodeJoined),
            fact(1_793_872_900_000, "node1", FactKind::NodeLeft),
            fact(1_793_872_800_000, "node3", FactKind::NodeJoined),
        ];
        let joined = |mut facts: Facts| -> Vec<Option<String>> {
            add_joins(&mut facts, &told);
            facts.nodes.into_iter().map(|node| node.joined).collect()
        };
        let at = |ms| Some(Zone::local().date_and_time(Time(ms)));
        assert_eq!(joined(facts.clone()), [at(1_793_872_800_000), None, None]);
        let seen_from_node1 = Facts { local: Some(NodeId(1)), ..facts };
        let expected = [at(1_793_872_800_000), at(1_793_872_800_000), None];
        assert_eq!(joined(seen_from_node1), expected, "node2 was there when node1 joined");
    }

    #[test]
    fn cluster_id_is_read_from_cluster_conf() {
        assert_eq!(cluster_id("<cluster name='a'><cman cluster_id=\"7\" two_node='1'/></cluster>"), Some(7));
        assert_eq!(cluster_id("<cluster name='a'><cman/></cluster>"), None);
        assert_eq!(cluster_id("garbage"), None);
    }

    #[test]
    fn addresses_of_all_links_are_parsed() {
        assert_eq!(addresses_in("r(0) ip(10.0.0.1) r(1) ip(fd00::1) "), ["10.0.0.1", "fd00::1"]);
        assert!(addresses_in("").is_empty());
    }
}
