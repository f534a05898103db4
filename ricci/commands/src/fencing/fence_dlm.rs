//! The fence handler for dlm (`fence_all` of dlm.conf(5)): waits until rgmanager has fenced it. dlm keeps GFS2 blocked
//! until then.

use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context as _;
use model::ids::{NodeId, Time};

use super::proof::{Client, Victim, wait_until_fenced};

/// Returns when the node is fenced. The request is on stdin.
pub fn run(socket: &Path) -> anyhow::Result<()> {
    let mut request = String::new();
    io::stdin().read_to_string(&mut request).context("cannot read the request of dlm")?;
    let victim = parse(&request).context("dlm named no node on stdin")?;
    wait_until_fenced(socket, victim, &Client { name: "dlm", is_waiting: &|| true })
}

/// `node=2` and `fail_time=1796000000`, one per line.
fn parse(request: &str) -> Option<Victim> {
    let value = |name: &str| {
        let mut pairs = request.lines().filter_map(|line| line.split_once('='));
        pairs.find(|(key, _)| key.trim() == name).map(|(_, value)| value.trim())
    };
    let failed_s: u64 = value("fail_time").and_then(|text| text.parse().ok()).unwrap_or_default();
    Some(Victim { node: NodeId(value("node")?.parse().ok()?), failed: Time(failed_s.saturating_mul(1000)) })
}
