//! Kernel events of addresses and links (rtnetlink) that can mean a lost or a duplicate address.
//!
//! Used by the notice thread.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use machine::netlink::{
    self, DATAGRAM_MAX, Link, OwnAddress, RTM_DELADDR, RTM_DELLINK, RTM_NEWADDR, RTM_NEWLINK, messages, number_u32,
};
use rustix::net::{RecvFlags, recv};

/// Groups of rtnetlink: links, IPv4 addresses, IPv6 addresses (RTMGRP_*).
const GROUPS: u32 = 0x1 | 0x10 | 0x100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NetlinkEvent {
    AddressAdded,
    AddressGone(IpAddr),
    /// A link went down or was removed.
    LinkDown,
    LinkUp,
    /// The receive buffer overflowed, so events may have been lost.
    Missed,
}

pub(super) struct Netlink {
    socket: OwnedFd,
    buffer: Vec<u8>,
    /// Whether each link can carry traffic, by interface index.
    links: BTreeMap<u32, bool>,
}

impl Netlink {
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self { socket: netlink::subscribe(GROUPS)?, buffer: vec![0; DATAGRAM_MAX], links: BTreeMap::new() })
    }

    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// Reads all pending events.
    pub(super) fn take(&mut self) -> Vec<NetlinkEvent> {
        let mut told = Vec::new();
        loop {
            match recv(&self.socket, &mut self.buffer[..], RecvFlags::empty()) {
                Ok((count, _)) => read_datagram(&self.buffer[..count], &mut self.links, &mut told),
                Err(rustix::io::Errno::NOBUFS) => told.push(NetlinkEvent::Missed),
                Err(_) => return told,
            }
        }
    }
}

fn read_datagram(datagram: &[u8], links: &mut BTreeMap<u32, bool>, told: &mut Vec<NetlinkEvent>) {
    for (kind, body) in messages(datagram) {
        match kind {
            RTM_NEWADDR => told.push(NetlinkEvent::AddressAdded),
            RTM_DELADDR => told.extend(OwnAddress::read(body).map(|own| NetlinkEvent::AddressGone(own.address))),
            RTM_DELLINK => {
                links.remove(&number_u32(body, 4).unwrap_or_default());
                told.push(NetlinkEvent::LinkDown);
            }
            RTM_NEWLINK => {
                let Some((index, works)) = Link::read(body).map(|link| (link.index, link.works())) else { return };
                // The kernel reports every link change. Only those between up and down matter.
                if links.insert(index, works) != Some(works) {
                    told.push(if works { NetlinkEvent::LinkUp } else { NetlinkEvent::LinkDown });
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use machine::netlink::{IFF_RUNNING, IFF_UP};

    fn message(kind: u16, body: &[u8]) -> Vec<u8> {
        let mut bytes = u32::try_from(16 + body.len()).unwrap().to_ne_bytes().to_vec();
        bytes.extend(kind.to_ne_bytes());
        bytes.extend([0; 10]);
        bytes.extend(body);
        bytes
    }

    fn link(index: u32, flags: u32) -> Vec<u8> {
        let mut body = vec![0; 4];
        body.extend(index.to_ne_bytes());
        body.extend(flags.to_ne_bytes());
        body.extend([0; 4]);
        message(RTM_NEWLINK, &body)
    }

    fn read(bytes: &[u8], links: &mut BTreeMap<u32, bool>) -> Vec<NetlinkEvent> {
        let mut told = Vec::new();
        read_datagram(bytes, links, &mut told);
        told
    }

    #[test]
    fn removed_address_is_reported_by_its_local_address() {
        let mut body = vec![2, 24, 0, 0, 1, 0, 0, 0];
        body.extend([8, 0, 1, 0, 10, 0, 0, 1, 8, 0, 2, 0, 10, 0, 0, 9]);
        let mut both = message(RTM_DELADDR, &body);
        both.extend(message(RTM_DELADDR, &body[..16]));
        let address = |last| NetlinkEvent::AddressGone(IpAddr::from([10, 0, 0, last]));
        assert_eq!(read(&both, &mut BTreeMap::new()), [address(9), address(1)]);
    }

    #[test]
    fn link_changes_are_reported_once() {
        let mut links = BTreeMap::new();
        assert_eq!(read(&link(3, IFF_UP | IFF_RUNNING), &mut links), [NetlinkEvent::LinkUp]);
        assert_eq!(read(&link(3, IFF_UP), &mut links), [NetlinkEvent::LinkDown]);
        assert_eq!(read(&link(3, IFF_UP), &mut links), []);
    }

    #[test]
    fn malformed_datagram_only_stops_parsing() {
        for length in 0..64_u8 {
            let bytes: Vec<u8> = (0..length).map(|byte| byte.wrapping_mul(7)).collect();
            read(&bytes, &mut BTreeMap::new());
            OwnAddress::read(&bytes);
        }
        assert_eq!(read(&[0; 64], &mut BTreeMap::new()), []);
    }
}
