//! The fence handler for DRBD (`fence-peer` in drbd.conf(5)): waits until rgmanager has fenced it. DRBD keeps the data
//! blocked until then.
//!
//! A node whose own data may be outdated does not fence the other one.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use model::control_socket::{Reply, SocketRequest};
use model::ids::NodeId;

use super::proof::{self, Victim, wait_until_fenced};
use crate::cluster::client::Client;
use crate::terminal::clock;

/// Time limit for connections and queries.
const QUICK: Duration = Duration::from_secs(5);

/// Returns when the node is fenced. `states` is the file in which DRBD reports the state of the volumes.
pub fn run(socket: &Path, peer: &str, states: &Path, minors: &[String]) -> anyhow::Result<()> {
    let volumes = || -> anyhow::Result<Vec<String>> {
        let text = fs::read_to_string(states).with_context(|| format!("cannot read {}", states.display()))?;
        minors.iter().map(|minor| volume(&text, minor)).collect()
    };
    if !volumes()?.iter().all(|line| line.contains("ds:UpToDate/")) {
        bail!("the data on this node may be outdated; {peer} is not fenced");
    }
    let victim = Victim { node: find(socket, peer)?, failed: clock::now() };
    let is_cut = || volumes().is_ok_and(|lines| lines.iter().any(|line| !line.contains("cs:Connected")));
    wait_until_fenced(socket, victim, &proof::Client { name: "DRBD", is_waiting: &is_cut })
}

/// The line of a volume: ` 0: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----`.
fn volume(states: &str, minor: &str) -> anyhow::Result<String> {
    let line = states.lines().find(|line| line.trim_start().starts_with(&format!("{minor}: cs:")));
    line.map(str::to_owned).with_context(|| format!("DRBD does not report the state of volume {minor}"))
}

/// DRBD identifies a node by its host name, which can be longer or shorter than its name in cluster.conf.
fn find(socket: &Path, peer: &str) -> anyhow::Result<NodeId> {
    let Reply::Status { status } = Client::connect(socket, QUICK)?.ask(&SocketRequest::Status, QUICK)? else {
        bail!("rgmanager does not report its status");
    };
    let short = |name: &str| name.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let node = status.nodes.iter().find(|node| short(&node.name.0) == short(peer));
    node.map(|node| node.id).with_context(|| format!("cluster.conf has no node {peer}"))
}
