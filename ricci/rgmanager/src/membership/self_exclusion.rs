//! A node that reaches some members but cannot join them makes corosync form one membership after another, and the
//! others complete none (decisions.md#a-node-that-cannot-join-withdraws). Such a node stops its corosync, and this
//! daemon waits here before it ends and systemd starts both again.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use machine::atomic_files;
use model::ids::{NodeId, NodeName, Time};
use model::sentence;
use model::status::{Alarm, AlarmKind};
use node::corosync::query::{self, NodeLinks};
use node::fencing::machines;
use node::start_refusal;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::options::Options;

/// The first pause. It doubles until the node has had quorum again, because every attempt stalls the others.
const PAUSE: Duration = Duration::from_secs(60);
const DOUBLINGS_MAX: usize = 5;
/// Nodes that withdraw together return one after the other.
const PAUSE_PER_NODE: Duration = Duration::from_secs(15);
/// The pause of a voter that keeps dropping out.
const VOTER_PAUSE: Duration = Duration::from_mins(5);
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A decision to withdraw.
pub(crate) struct Withdrawal {
    pub(crate) alarm: Alarm,
    pause: Duration,
    /// The pause ends early if one of these nodes begins or ceases to answer.
    watched: Vec<IpAddr>,
    terminate: Signal,
}

/// Has one byte for each withdrawal since the node last had quorum.
fn counter(options: &Options) -> PathBuf {
    options.socket.with_file_name("withdrawals")
}

/// The node has quorum.
pub(crate) fn reset(options: &Options) {
    // Usually there is no such file.
    let _ = std::fs::remove_file(counter(options));
}

pub(crate) fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeLinks>) -> String {
    let name =
        |node: &NodeLinks| node.name.as_ref().map_or_else(|| format!("node ID {}", node.node), NodeName::to_string);
    nodes.into_iter().map(name).collect::<Vec<_>>().join(", ")
}

impl Withdrawal {
    /// `ring`: the nodes that this one has joined.
    pub(crate) fn new(
        options: &Options,
        host: &NodeName,
        (nodes, ring): (&[NodeLinks], &[NodeId]),
        at: Time,
    ) -> Option<Self> {
        let outside = nodes.iter().filter(|node| !ring.contains(&node.node));
        let (reached, missing): (Vec<_>, Vec<_>) = outside.partition(|node| node.reachable);
        let others = names(reached);
        let absent = names(missing.iter().copied());
        let (cause, advice) = match missing.is_empty() {
            true => (
                sentence!("{host} has temporarily left the cluster, because it cannot join {others}", host, others),
                sentence!(
                    "Check that all nodes have the same corosync node list and the same network MTU. To try to \
                     rejoin the cluster now, run on {host}:",
                    host
                ),
            ),
            false => (
                sentence!(
                    "{host} has temporarily left the cluster, because it reaches {others} but not {absent}",
                    host,
                    others,
                    absent
                ),
                sentence!(
                    "Repair the network between {host} and {absent}. To try to rejoin the cluster now, run on \
                         {host}:",
                    host,
                    absent
                ),
            ),
        };
        let remedy = Alarm::remedy_with(advice, "systemctl restart rgmanager".to_owned());
        let count =
            atomic_files::read(&counter(options)).ok().flatten().map_or(0, |bytes| bytes.len()).min(DOUBLINGS_MAX);
        // Without the file, the pause stays short.
        let _ = std::fs::write(counter(options), ".".repeat(count + 1));
        let place = nodes.iter().position(|node| node.is_local).and_then(|place| u32::try_from(place).ok());
        Some(Self {
            alarm: Alarm::new(AlarmKind::Withdrawn, cause, remedy, at),
            pause: PAUSE * (1 << count) + PAUSE_PER_NODE * place.unwrap_or(0),
            watched: addresses(missing),
            terminate: signal(SignalKind::terminate()).ok()?,
        })
    }

    /// Each loss of the voter stalls the nodes, and two in a row can outlast the leases of their watchdogs.
    pub(crate) fn of_voter(host: &NodeName, nodes: &[NodeLinks], at: Time) -> Option<Self> {
        let cause =
            sentence!("The voter {host} has left the cluster for five minutes, because it keeps dropping out", host);
        let advice = sentence!("Check the network and the load of {host}. To rejoin the cluster now, run there:", host);
        let remedy = Alarm::remedy_with(advice, "systemctl restart rgmanager".to_owned());
        Some(Self {
            alarm: Alarm::new(AlarmKind::Withdrawn, cause, remedy, at),
            pause: VOTER_PAUSE,
            watched: addresses(nodes.iter().filter(|node| !node.is_local)),
            terminate: signal(SignalKind::terminate()).ok()?,
        })
    }

    /// Called when corosync and the services have stopped. Returns whether the node is to join again; otherwise the
    /// daemon was stopped.
    pub(crate) async fn wait(mut self, options: &Options) -> bool {
        if let Err(error) = start_refusal::write(&options.socket, &self.alarm) {
            tracing::warn!("{}", model::chain(&error));
        }
        tracing::info!("trying to join again in {} s, or when the cause ends", self.pause.as_secs());
        let joins = tokio::select! {
            _ = self.terminate.recv() => false,
            _ = tokio::time::timeout(self.pause, cause_ends(options, self.watched)) => true,
        };
        drop(start_refusal::clear(&options.socket));
        joins
    }
}

fn addresses<'a>(nodes: impl IntoIterator<Item = &'a NodeLinks>) -> Vec<IpAddr> {
    nodes.into_iter().filter_map(|node| node.links.first()?.to_address.parse().ok()).collect()
}

/// Waits until other nodes answer than before, cluster.conf is replaced, or somebody starts corosync.
async fn cause_ends(options: &Options, watched: Vec<IpAddr>) {
    let conf = || std::fs::read(&options.paths.cluster_conf).ok();
    let first_conf = conf();
    let answered = count_answers(&watched).await;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        if conf() != first_conf
            || query::local_node(LOOK_EVERY).await.is_ok()
            || count_answers(&watched).await != answered
        {
            return;
        }
    }
}

async fn count_answers(addresses: &[IpAddr]) -> usize {
    let addresses = addresses.to_vec();
    atomic_files::off_loop(move || machines::answering(&addresses).len()).await
}
