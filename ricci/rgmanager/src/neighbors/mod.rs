//! ARP and IPv6 neighbor discovery for floating addresses.
//!
//! `station` has the sockets, and limits the rate of packets. `probe` asks who has an address, and whether other
//! machines answer this node. `guard` announces the addresses of this node, and defends them against strangers.
//! `packets` has the layouts.

pub(crate) mod guard;
pub(crate) mod packets;
pub(crate) mod probe;
mod rate;
pub(crate) mod station;

/// Reads bytes as each kind of packet. Only for tests with damaged packets.
pub(crate) fn read_packet(bytes: &[u8]) {
    assert_eq!(packets::read_arp(bytes).zip(packets::read_advertisement(bytes)), None);
    let _ = machine::netlink::Neighbor::read(bytes);
}
