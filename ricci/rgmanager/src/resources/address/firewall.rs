//! The nftables rules of a move: holding back new TCP connections to an address that leaves the node, and forwarding
//! the older connections of an address that has arrived. The kernel ends both at their limit, also without this daemon.

use std::net::IpAddr;
use std::time::Duration;

use super::temporary::{Setting, Tool};

/// More new connections within the limit are forwarded, too, and reset by the old node.
const NEW_CONNECTIONS_MAX: u32 = 2_000_000;

/// One of our tables for an address.
struct Table {
    name: String,
    address: IpAddr,
    /// nft's words for the protocol of the address, and for its type.
    protocol: &'static str,
    kind: &'static str,
}

impl Table {
    fn new(family: &str, address: IpAddr) -> Self {
        let (protocol, kind) = if address.is_ipv4() { ("ip", "ipv4_addr") } else { ("ip6", "ipv6_addr") };
        let name = format!("{family} rgmanager_{}", address.to_string().replace(['.', ':'], "_"));
        Self { name, address, protocol, kind }
    }

    fn of_hold(address: IpAddr) -> Self {
        Self::new(if address.is_ipv4() { "ip" } else { "ip6" }, address)
    }

    fn of_forwarding(address: IpAddr) -> Self {
        Self::new("netdev", address)
    }

    fn setting(&self) -> Setting {
        Setting::new(Tool::Nft, &self.name.replace(' ', "-"))
    }

    /// The address is in the set `moving` until the limit.
    async fn create(&self, chains: &str, limit: Duration) -> Result<(), String> {
        let Self { name, address, kind, .. } = self;
        let removal = format!("add table {name}\ndelete table {name}\n");
        let seconds = limit.as_secs() + 1;
        let rules = format!(
            "{removal}table {name} {{\nset moving {{ type {kind}; flags timeout; }}\n{chains}\n}}\n\
             add element {name} moving {{ {address} timeout {seconds}s }}\n"
        );
        self.setting().apply(&rules, &removal).await
    }
}

/// Drops connection requests, so that their clients repeat them. Without `nft`, they are let through.
pub(crate) async fn hold(address: IpAddr, limit: Duration) {
    let table = Table::of_hold(address);
    let chain = format!(
        "chain input {{\ntype filter hook input priority -300;\n\
         {} daddr @moving tcp flags & (syn | ack) == syn drop\n}}",
        table.protocol
    );
    if let Err(why) = table.create(&chain, limit).await {
        tracing::warn!("cannot hold back new connections to {address}: {why}");
    }
}

pub(super) fn is_held(address: IpAddr) -> bool {
    Table::of_hold(address).setting().is_in_force()
}

pub(crate) async fn release(address: IpAddr) {
    Table::of_hold(address).setting().undo().await;
}

/// Passes every TCP packet for the address on to the hardware address `to`, unless its connection has begun here. That
/// happens before this node's own firewall sees the packet. `lo` carries the packets of clients on this node.
pub(super) async fn forward(
    address: IpAddr,
    (link, own): (&str, [u8; 6]),
    to: [u8; 6],
    limit: Duration,
) -> Result<(), String> {
    let table = Table::of_forwarding(address);
    let Table { protocol, kind, .. } = table;
    let number = |hardware: [u8; 6]| hardware.iter().fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
    // `ether daddr set` would not match on `lo`.
    let readdress = format!("@ll,0,48 set {:#x} @ll,48,48 set {:#x}", number(to), number(own));
    let errors = match address {
        IpAddr::V4(_) => "icmp type { destination-unreachable, time-exceeded }",
        IpAddr::V6(_) => "icmpv6 type { destination-unreachable, packet-too-big, time-exceeded }",
    };
    let connection = format!("{protocol} saddr . tcp sport . tcp dport");
    let chains = format!(
        "set new {{ type {kind} . inet_service . inet_service; flags dynamic; size {NEW_CONNECTIONS_MAX}; }}\n\
         chain arrived {{\n\
         tcp flags & syn == syn add @new {{ {connection} }}\n\
         tcp flags & syn == syn accept\n\
         {connection} != @new {readdress} fwd to \"{link}\"\n\
         {errors} {readdress} dup to \"{link}\"\n}}\n\
         chain outside {{\ntype filter hook ingress device \"{link}\" priority -500;\n\
         meta pkttype host {protocol} daddr @moving jump arrived\n}}\n\
         chain inside {{\ntype filter hook ingress device \"lo\" priority -500;\n\
         {protocol} daddr @moving jump arrived\n}}"
    );
    table.create(&chains, limit).await
}

pub(super) async fn end_forwarding(address: IpAddr) {
    Table::of_forwarding(address).setting().undo().await;
}
