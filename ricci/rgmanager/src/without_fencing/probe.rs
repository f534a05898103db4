//! Asks the neighbors who has the addresses of a service, and announces them. The functions block for a moment.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::{AsFd as _, OwnedFd};
use std::time::{Duration, Instant};

use engine::addresses::{HardwareAddress, ProbeResult};
use machine::links;
use machine::netlink::{self, Link};
use model::conf::services::without_fencing::FloatingAddress;
use node::ethernet::packet_socket;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, ipproto, recv, sendto, socket_with, sockopt,
};

use super::packets::{self, ALL_NODES, Answer, ETHER_TYPE_ARP};

/// A holder is silent if it answers none of these requests. Its kernel answers within a millisecond.
const REQUESTS: u32 = 3;
const REQUEST_PAUSE: Duration = Duration::from_millis(60);
/// The former holder may announce the addresses for a moment longer.
const ANNOUNCEMENTS: u32 = 4;
const ANNOUNCEMENT_PAUSE: Duration = Duration::from_millis(200);
/// Neighbor discovery ignores packets that may have passed a router.
const HOP_LIMIT: u32 = 255;
const PACKET_MAX: usize = 1500;
/// A flood must not keep a probe from ending.
const PACKETS_AT_ONCE_MAX: usize = 1_000;
const SENDERS_MAX: usize = 64;

/// An address with the link that it belongs on.
struct LinkedAddress {
    address: IpAddr,
    link: Link,
    own: HardwareAddress,
}

/// The sockets for the families of some addresses.
struct NeighborSockets {
    arp: Option<OwnedFd>,
    discovery: Option<OwnedFd>,
}

impl NeighborSockets {
    fn open(addresses: &[LinkedAddress]) -> io::Result<Self> {
        let mut sockets = Self { arp: None, discovery: None };
        if addresses.iter().any(|it| it.address.is_ipv4()) {
            sockets.arp = Some(packet_socket(ETHER_TYPE_ARP)?);
        }
        if addresses.iter().any(|it| it.address.is_ipv6()) {
            let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
            let socket = socket_with(AddressFamily::INET6, SocketType::RAW, flags, Some(ipproto::ICMPV6))?;
            sockopt::set_ipv6_multicast_hops(&socket, HOP_LIMIT)?;
            sockopt::set_ipv6_multicast_loop(&socket, false)?;
            sockets.discovery = Some(socket);
        }
        Ok(sockets)
    }

    fn send_arp(&self, link: &Link, packet: &[u8]) -> io::Result<()> {
        let socket = self.arp.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        node::ethernet::broadcast(socket.as_fd(), link.index, ETHER_TYPE_ARP, packet)
    }

    fn send_discovery(&self, link: &Link, group: Ipv6Addr, packet: &[u8]) -> io::Result<()> {
        let socket = self.discovery.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        sendto(socket, packet, SendFlags::empty(), &SocketAddrV6::new(group, 0, 0, link.index))?;
        Ok(())
    }

    fn request(&self, LinkedAddress { address, link, own }: &LinkedAddress) -> io::Result<()> {
        match *address {
            IpAddr::V4(address) => self.send_arp(link, &packets::arp_probe(*own, address)),
            IpAddr::V6(address) => {
                self.send_discovery(link, packets::solicited_node(address), &packets::solicitation(*own, address))
            }
        }
    }

    fn announce(&self, LinkedAddress { address, link, own }: &LinkedAddress) -> io::Result<()> {
        match *address {
            IpAddr::V4(address) => self.send_arp(link, &packets::arp_announcement(*own, address)),
            IpAddr::V6(address) => self.send_discovery(link, ALL_NODES, &packets::advertisement(*own, address)),
        }
    }

    /// Passes on the answers that arrive until `end`, and those that wait then: this node may have been paused.
    fn receive(&self, end: Instant, mut take: impl FnMut(Answer)) {
        let mut buffer = [0; PACKET_MAX];
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let open = self.arp.iter().chain(&self.discovery);
            let mut waiting: Vec<PollFd<'_>> = open.map(|socket| PollFd::new(socket, PollFlags::IN)).collect();
            // An interrupted wait is repeated.
            let _ = poll(&mut waiting, Some(&Timespec::try_from(left).unwrap_or_default()));
            for socket in self.arp.iter().chain(&self.discovery) {
                for _ in 0..PACKETS_AT_ONCE_MAX {
                    let Ok((count, _)) = recv(socket, &mut buffer[..], RecvFlags::empty()) else { break };
                    let packet = &buffer[..count];
                    packets::read_arp(packet)
                        .or_else(|| packets::read_advertisement(packet))
                        .into_iter()
                        .for_each(&mut take);
                }
            }
            if left.is_zero() {
                return;
            }
        }
    }
}

/// Leaves out the addresses for which this node has no link.
fn locate(addresses: &[FloatingAddress]) -> Vec<LinkedAddress> {
    let linked = |floating: &FloatingAddress| {
        let link = links::locate(floating.address, floating.link.as_deref()).ok()??;
        Some(LinkedAddress { address: floating.address, own: HardwareAddress(link.hardware?), link })
    };
    addresses.iter().filter_map(linked).collect()
}

/// The working links of these addresses.
pub(super) fn links_of(addresses: &[FloatingAddress]) -> impl Iterator<Item = Link> {
    locate(addresses).into_iter().map(|linked| linked.link).filter(Link::works)
}

/// A bond that balances its load answers with the addresses of its ports.
fn own_hardware(addresses: &[LinkedAddress]) -> BTreeSet<HardwareAddress> {
    let all = netlink::links().unwrap_or_default();
    let is_used = |bond: &Link| {
        let is_on_bond = |it: &LinkedAddress| it.link.index == bond.index || it.link.parent == Some(bond.index);
        bond.driver == "bond" && addresses.iter().any(is_on_bond)
    };
    let bonds: Vec<u32> = all.iter().filter(|link| is_used(link)).map(|link| link.index).collect();
    let ports = all.iter().filter(|link| link.master.is_some_and(|master| bonds.contains(&master)));
    ports.filter_map(|link| link.hardware).map(HardwareAddress).chain(addresses.iter().map(|it| it.own)).collect()
}

/// Calls `report` before the sockets are closed, for which the kernel needs many milliseconds.
pub(super) fn run(addresses: &[FloatingAddress], sends_requests: bool, report: impl FnOnce(ProbeResult)) {
    let works = |linked: &[LinkedAddress]| linked.len() == addresses.len() && linked.iter().all(|it| it.link.works());
    let linked = locate(addresses);
    let mut result = ProbeResult {
        hardware: own_hardware(&linked),
        has_carrier: works(&linked),
        answers: vec![BTreeSet::new(); addresses.len()],
        ..ProbeResult::default()
    };
    if !sends_requests || !result.has_carrier {
        return report(result);
    }
    let asked =
        NeighborSockets::open(&linked).and_then(|sockets| ask(&sockets, &linked, &mut result).map(|()| sockets));
    if let Err(error) = &asked {
        tracing::debug!("cannot probe the addresses of a service: {error}");
    }
    // Silence proves nothing if the requests could not leave this node.
    result.has_carrier = asked.is_ok() && works(&locate(addresses));
    report(result);
}

fn ask(sockets: &NeighborSockets, linked: &[LinkedAddress], result: &mut ProbeResult) -> io::Result<()> {
    // By default, Linux answers for its addresses on each of its links in the same segment.
    let own: BTreeSet<_> = netlink::links()?.iter().filter_map(|link| link.hardware).map(HardwareAddress).collect();
    for _ in 0..REQUESTS {
        linked.iter().try_for_each(|address| sockets.request(address))?;
        sockets.receive(Instant::now() + REQUEST_PAUSE, |answer| {
            for (asked, senders) in linked.iter().zip(&mut result.answers) {
                let is_new = !own.contains(&answer.hardware) && senders.len() < SENDERS_MAX;
                if asked.address == answer.address && is_new {
                    senders.insert(answer.hardware);
                }
            }
        });
    }
    Ok(())
}

/// Announces those of the addresses that this node has at the time.
pub(super) fn announce(addresses: &[FloatingAddress]) {
    let linked = locate(addresses);
    let announced = NeighborSockets::open(&linked).and_then(|sockets| {
        for round in 0..ANNOUNCEMENTS {
            if round > 0 {
                std::thread::sleep(ANNOUNCEMENT_PAUSE);
            }
            let own = netlink::addresses()?;
            let is_here =
                |it: &&LinkedAddress| own.iter().any(|own| own.address == it.address && own.index == it.link.index);
            linked.iter().filter(is_here).try_for_each(|address| sockets.announce(address))?;
        }
        Ok(())
    });
    if let Err(error) = announced {
        tracing::debug!("cannot announce the addresses of a service: {error}");
    }
}
