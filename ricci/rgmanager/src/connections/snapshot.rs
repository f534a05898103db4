//! Asks the kernel for all connections of some addresses. A connection to a port that Docker has published has no socket
//! on the node, but the connection tracking of the firewall has it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use machine::netlink::{DUMP, ask, attributes};
use rustix::net::netlink::NETFILTER;

use super::lists::{Client, Clients};
use crate::resources::address::connections;
use crate::resources::address::segments::TCP;

/// Asking the kernel without this file would load the module.
const TRACKED_COUNT: &str = "/proc/sys/net/netfilter/nf_conntrack_count";

// From linux/netfilter/nfnetlink_conntrack.h.
const IPCTNL_MSG_CT_GET: u16 = 0x101;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_STATUS: u16 = 3;
const CTA_PROTOINFO: u16 = 4;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
/// The source and the destination, of IPv4 and of IPv6.
const CTA_IP: [[u16; 2]; 2] = [[1, 2], [3, 4]];
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_PORTS: [u16; 2] = [2, 3];
const CTA_PROTOINFO_TCP: u16 = 1;
const CTA_PROTOINFO_TCP_STATE: u16 = 1;
const IPS_DST_NAT: u32 = 1 << 5;
/// From `TCP_CONNTRACK_SYN_RECV` to `TCP_CONNTRACK_CLOSE_WAIT`.
const OPEN_STATES: std::ops::RangeInclusive<u8> = 2..=5;
/// Clears the flags in the type of an attribute.
const NLA_TYPE_MASK: u16 = 0x3fff;

/// Blocks for some milliseconds. An address whose sockets cannot be listed is left out.
pub(super) fn take(addresses: &[IpAddr]) -> BTreeMap<IpAddr, Clients> {
    let of_sockets = |address: &IpAddr| {
        let all = connections::list(*address).ok()?;
        let open = all.iter().filter(|it| it.has_client());
        Some((*address, open.filter_map(|it| Some(Client { port: it.local_port(), peer: it.peer()? })).collect()))
    };
    let mut found: BTreeMap<IpAddr, Clients> = addresses.iter().filter_map(of_sockets).collect();
    if std::fs::read_to_string(TRACKED_COUNT).is_ok_and(|count| count.trim() != "0") {
        let asked = ask(Some(NETFILTER), (IPCTNL_MSG_CT_GET, DUMP), &[0; 4], |body| {
            if let Some((address, client)) = read_tracked(body) {
                found.entry(address).and_modify(|clients| _ = clients.insert(client));
            }
        });
        asked.unwrap_or_else(|error| tracing::debug!("cannot list the tracked connections: {error}"));
    }
    found
}

/// The original destination and the client of an open TCP connection that the firewall redirects.
pub(super) fn read_tracked(body: &[u8]) -> Option<(IpAddr, Client)> {
    fn find<'a>(bytes: &'a [u8], path: &[u16]) -> Option<&'a [u8]> {
        let step = |bytes, wanted: &u16| attributes(bytes, 0).find(|it| it.0 & NLA_TYPE_MASK == *wanted).map(|it| it.1);
        path.iter().try_fold(bytes, step)
    }
    let body = body.get(4..)?;
    let status = u32::from_be_bytes(*find(body, &[CTA_STATUS])?.first_chunk()?);
    let tuple = find(body, &[CTA_TUPLE_ORIG]).filter(|_| status & IPS_DST_NAT != 0)?;
    let state = find(body, &[CTA_PROTOINFO, CTA_PROTOINFO_TCP, CTA_PROTOINFO_TCP_STATE])?.first()?;
    if find(tuple, &[CTA_TUPLE_PROTO, CTA_PROTO_NUM])? != [TCP] || !OPEN_STATES.contains(state) {
        return None;
    }
    let end = |side: usize| {
        let v4 =
            find(tuple, &[CTA_TUPLE_IP, CTA_IP[0][side]]).and_then(|it| it.first_chunk::<4>()).map(|it| (*it).into());
        let v6 = || Some(IpAddr::from(*find(tuple, &[CTA_TUPLE_IP, CTA_IP[1][side]])?.first_chunk::<16>()?));
        let port = u16::from_be_bytes(*find(tuple, &[CTA_TUPLE_PROTO, CTA_PROTO_PORTS[side]])?.first_chunk()?);
        Some((v4.or_else(v6)?, port))
    };
    let (address, port) = end(1)?;
    Some((address, Client { port, peer: end(0)?.into() }))
}
