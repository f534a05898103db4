//! Resolves the names of the nodes, and finds out which of them this machine is.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs as _, UdpSocket};

use management::health::diagnosis::facts::NodeAddress;
use model::ids::NodeName;

/// Any port works: nothing is sent.
const PORT: u16 = 5405;

/// `nodes` has the addresses of corosync.conf, `in_use` those of the running corosync.
pub(super) async fn resolve(
    nodes: Vec<(NodeName, Option<String>)>,
    in_use: &BTreeMap<NodeName, String>,
) -> Vec<NodeAddress> {
    let look_up = |name: NodeName| super::within(move || (name.as_str(), PORT).to_socket_addrs().ok());
    let lookups: Vec<_> = nodes.iter().map(|(name, _)| look_up(name.clone())).collect();
    let mut addresses = Vec::new();
    for ((node, stored), lookup) in nodes.into_iter().zip(lookups) {
        let resolved: Vec<IpAddr> = lookup.await.flatten().into_iter().flatten().map(|found| found.ip()).collect();
        let known = in_use.get(&node).cloned().or(stored);
        let local = match resolved.is_empty() {
            true => known.as_ref().and_then(|known| known.parse().ok()).is_some_and(is_local),
            false => resolved.iter().copied().any(is_local),
        };
        addresses.push(NodeAddress { node, resolved: resolved.iter().map(IpAddr::to_string).collect(), known, local });
    }
    addresses
}

/// Binding to an address proves nothing with `ip_nonlocal_bind`. IPv4 then still refuses a route from a foreign
/// address, and IPv6 chooses a local destination as the source.
fn is_local(address: IpAddr) -> bool {
    let from = if address.is_ipv4() { address } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind((from, 0)).and_then(|socket| socket.connect((address, PORT)).and(socket.local_addr()));
    address.is_loopback() || source.is_ok_and(|source| source.ip() == address)
}
