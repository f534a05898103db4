//! Announces a new address before its start is reported. `send_arp` needs some milliseconds to start, and clients that
//! are woken or resumed meanwhile would send their packets to the previous owner.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::LazyLock;

use machine::links;
use node::ethernet;

const ETH_P_ARP: u16 = 0x0806;
/// Ethernet, IPv4, the lengths of their addresses, and the code of a request (RFC 826).
const REQUEST: [u8; 8] = [0, 1, 8, 0, 6, 4, 0, 1];

/// It receives nothing. Closing it would take many milliseconds.
static SOCKET: LazyLock<io::Result<OwnedFd>> = LazyLock::new(|| ethernet::packet_socket(0));

pub(super) fn send(address: Ipv4Addr, link: &str) -> io::Result<()> {
    let socket = SOCKET.as_ref().map_err(io::Error::kind)?;
    let link = links::named(link)?.ok_or(io::ErrorKind::NotFound)?;
    let own = link.hardware.ok_or(io::ErrorKind::Unsupported)?;
    let packet = [&REQUEST[..], &own, &address.octets(), &[0; 6], &address.octets()].concat();
    ethernet::broadcast(socket.as_fd(), link.index, ETH_P_ARP, &packet)
}
