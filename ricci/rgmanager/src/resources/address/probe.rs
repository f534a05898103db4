//! Checks whether another machine already has the address of a service. Otherwise that machine would lose its
//! connections, and a node its cluster.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine::Operation;
use machine::links;
use machine::process::{self, ProcessResult, Program, Termination, essentials};
use model::agents::footprint::parse_address;
use model::conf::services::addresses::{AddressUse, address_uses};
use model::conf::{Finding, LoadedConf, load};
use node::corosync::monitor;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::resources::run::{OCF_ERR_GENERIC, OCF_NOT_RUNNING, OCF_SUCCESS, RunSpec, Runner};

/// `ping -w 1` ends after a second.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Total timeout for resolving all node names.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// corosync answers at once or hangs, and a service waits meanwhile.
const LINKS_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum new addresses checked per configuration. Only generated files have more.
const ADDRESSES_MAX: usize = 64;

/// An address that has not answered counts as free for this long.
const FREE_FOR: Duration = Duration::from_secs(10);

/// Whether another machine responds at an address. Unresponsive or unreachable machines are not detected.
pub(crate) async fn is_taken(ping: &Path, address: IpAddr, abort: CancellationToken) -> bool {
    // The address may have been added to this node manually.
    if matches!(links::find(address), Ok(Some(_))) {
        return false;
    }
    let ended = run(ping, &["-n", "-q", "-c", "1", "-w", "1"], address, abort).await;
    matches!(ended.how, Termination::Exited(0))
}

/// When these addresses were found free, before their turn to start.
fn found_free() -> MutexGuard<'static, BTreeMap<IpAddr, Instant>> {
    static FREE: Mutex<BTreeMap<IpAddr, Instant>> = Mutex::new(BTreeMap::new());
    FREE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Like `is_taken`. A free address takes a second to find, so the other addresses of the service are pinged meanwhile.
pub(crate) async fn is_taken_at_first_start(
    ping: &Path,
    (address, others): (IpAddr, &[IpAddr]),
    abort: &CancellationToken,
) -> bool {
    if found_free().remove(&address).is_some_and(|at| at.elapsed() < FREE_FOR) {
        return false;
    }
    let mut looks = JoinSet::new();
    let later = others.iter().skip_while(|other| **other != address).skip(1);
    for &other in later.take(ADDRESSES_MAX) {
        let ping = ping.to_owned();
        let abort = abort.clone();
        looks.spawn(async move { (!is_taken(&ping, other, abort).await).then_some(other) });
    }
    let is_taken = is_taken(ping, address, abort.clone()).await;
    if !is_taken {
        let free = looks.join_all().await.into_iter().flatten().filter(|_| !abort.is_cancelled());
        found_free().extend(free.map(|other| (other, Instant::now())));
    }
    is_taken
}

/// Pings the address. A machine whose firewall drops pings still answers the ARP request or neighbor solicitation that
/// precedes the ping, so it appears in the kernel's neighbor table.
async fn probe(ping: &Path, address: IpAddr, used: AddressUse) -> Option<Finding> {
    let ip = async |words: &[&str]| run(Path::new("ip"), words, address, CancellationToken::new()).await;
    // The kernel would use a cached entry without sending a request.
    ip(&["neighbor", "flush", "to"]).await;
    if is_taken(ping, address, CancellationToken::new()).await {
        return Some(used.of_machine(address));
    }
    let entry = ip(&["neighbor", "show", "nud", "reachable", "to"]).await.output;
    let mac = entry.split_whitespace().skip_while(|word| *word != "lladdr").nth(1)?;
    Some(used.of_neighbor(address, mac))
}

/// Runs a program with the address as its last argument.
async fn run(path: &Path, words: &[&str], address: IpAddr, abort: CancellationToken) -> ProcessResult {
    let program = Program {
        path: path.to_owned(),
        arguments: words.iter().map(OsString::from).chain([address.to_string().into()]).collect(),
        environment: essentials(),
        stdin: None,
        timeout: Some(PING_TIMEOUT),
    };
    process::run(program, abort).await
}

/// The address that a run is about.
pub(crate) fn address_of(spec: &RunSpec) -> Option<IpAddr> {
    match &spec.runner {
        Runner::Ocf { kind, .. } if matches!(kind.as_str(), "IPaddr2" | "IPaddr") => {
            parse_address(spec.parameters.get("ip")?)
        }
        _ => None,
    }
}

/// Like `address_of`, and also that of the agent IPv6addr.
pub(super) fn any_address_of(spec: &RunSpec) -> Option<IpAddr> {
    match &spec.runner {
        Runner::Ocf { kind, .. } if kind == "IPv6addr" => parse_address(spec.parameters.get("ipv6addr")?),
        _ => address_of(spec),
    }
}

/// Whether corosync on this node uses the address. Without corosync no service runs.
pub(crate) async fn is_of_corosync(address: IpAddr) -> bool {
    let nodes = monitor::link_status(LINKS_TIMEOUT).await.unwrap_or_default();
    let mut links = nodes.iter().flat_map(|node| &node.links);
    links.any(|link| parse_address(&link.from_address) == Some(address))
}

/// The result of a run for one of the node's own addresses. No service ever owns it, so a stop never removes it.
pub(crate) fn leave_alone(operation: Operation, address: IpAddr) -> (i32, String) {
    match operation {
        Operation::Stop => (OCF_SUCCESS, format!("keeping {address}: it is the address of this node")),
        Operation::Monitor => (OCF_NOT_RUNNING, format!("{address} is the address of this node, not of a service")),
        _ => (
            OCF_ERR_GENERIC,
            format!("{address} is the address of this node; use an address that only this service has"),
        ),
    }
}

/// Addresses that services would get with the next configuration although a node or another machine has them.
pub async fn taken_addresses(ping: &Path, next: &str, present: Option<&str>) -> Vec<Finding> {
    let next = load(next);
    let mut new = address_uses(&next);
    for known in present.map(|text| address_uses(&load(text))).unwrap_or_default().keys() {
        new.remove(known);
    }
    if new.is_empty() {
        return Vec::new();
    }
    let of_nodes = node_addresses(&next).await;
    let mut looks = JoinSet::new();
    for (address, used) in new.into_iter().take(ADDRESSES_MAX) {
        let ping = ping.to_owned();
        let node = of_nodes.get(&address).cloned();
        looks.spawn(async move {
            match node {
                Some(node) => Some(used.of_node(address, &node)),
                None => probe(&ping, address, used).await,
            }
        });
    }
    let mut found: Vec<Finding> = looks.join_all().await.into_iter().flatten().collect();
    found.sort_by_key(|finding| (finding.place.line, finding.place.column));
    found
}

/// The addresses behind the names of the nodes, as far as this node can resolve them.
async fn node_addresses(conf: &LoadedConf) -> BTreeMap<IpAddr, String> {
    let nodes = conf.conf.iter().flat_map(|conf| &conf.nodes);
    let names = nodes.flat_map(|node| [Some(&node.name.0), node.altname.as_ref()].into_iter().flatten().cloned());
    let mut lookups: JoinSet<(String, Vec<IpAddr>)> = JoinSet::new();
    for name in names {
        lookups.spawn(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await;
            let found = found.map(|all| all.map(|address| address.ip().to_canonical()).collect());
            (name, found.unwrap_or_default())
        });
    }
    let mut known = BTreeMap::new();
    let _ = tokio::time::timeout(LOOKUP_TIMEOUT, async {
        while let Some(Ok((name, addresses))) = lookups.join_next().await {
            known.extend(addresses.into_iter().map(|address| (address, name.clone())));
        }
    })
    .await;
    known
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_the_node_is_neither_started_nor_stopped_nor_found() {
        let address = "10.0.0.1".parse().unwrap();
        let code = |operation| leave_alone(operation, address).0;
        assert_eq!([Operation::Start, Operation::Monitor, Operation::Stop].map(code), [1, 7, 0]);
    }
}
