//! Announces a new address before its start is reported. `send_arp` needs some milliseconds to start, and clients that
//! are woken or resumed meanwhile would send their packets to the previous owner.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::LazyLock;

use engine::addresses::HardwareAddress;
use machine::links;
use node::ethernet;

use crate::neighbors::packets::{ETHER_TYPE_ARP, arp_announcement};

/// It receives nothing. Closing it would take many milliseconds.
static SOCKET: LazyLock<io::Result<OwnedFd>> = LazyLock::new(|| ethernet::packet_socket(0));

pub(super) fn send(address: Ipv4Addr, link: &str) -> io::Result<()> {
    let socket = SOCKET.as_ref().map_err(io::Error::kind)?;
    let link = links::named(link)?.ok_or(io::ErrorKind::NotFound)?;
    let own = link.hardware.ok_or(io::ErrorKind::Unsupported)?;
    ethernet::broadcast(socket.as_fd(), link.index, ETHER_TYPE_ARP, &arp_announcement(HardwareAddress(own), address))
}
