//! The sockets through which all probes and announcements of this node pass.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::addresses::HardwareAddress;
use machine::links::LinkTable;
use machine::netlink::Link;
use model::conf::services::without_fencing::FloatingAddress;
use node::ethernet::{self, packet_socket};
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, ipproto, recv, sendto, socket_with, sockopt,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep_until};

use super::packets::{self, ALL_NODES, ETHER_TYPE_ARP, Sighting};
use super::rate::RateLimit;

/// Neighbor discovery ignores packets that may have passed a router.
const HOP_LIMIT: u32 = 255;
const PACKET_MAX: usize = 1500;
/// A flood must not keep a probe from ending.
const PACKETS_AT_ONCE_MAX: usize = 256;
const SIGHTINGS_MAX: usize = 1024;
/// Switches with ARP inspection shut a port at 15 packets a second by default, and the kernel sends some too.
const ROUTINE_RATE: usize = 8;
/// Packets that leave a second apart can arrive closer together.
const RATE_PERIOD: Duration = Duration::from_millis(1_100);

/// An address with the link that it belongs on.
#[derive(Debug, Clone)]
pub(super) struct LinkedAddress {
    pub(super) address: IpAddr,
    pub(super) link: Link,
    pub(super) own: HardwareAddress,
}

impl LinkedAddress {
    /// `None` if this node has no link for the address.
    pub(super) fn locate(floating: &FloatingAddress, table: &LinkTable) -> Option<Self> {
        let link = table.locate(floating.address, floating.link.as_deref())?;
        Some(Self { address: floating.address, own: HardwareAddress(link.hardware?), link })
    }

    /// Another address on the same link.
    pub(super) fn beside(&self, address: IpAddr) -> Self {
        Self { address, ..self.clone() }
    }
}

/// By default, Linux answers for its addresses on each of its links in the same segment.
pub(super) fn is_own(hardware: HardwareAddress, table: &LinkTable) -> bool {
    table.links.iter().any(|link| link.hardware == Some(hardware.0))
}

#[derive(Debug)]
pub(crate) struct Station {
    arp: AsyncFd<OwnedFd>,
    /// `None` on a kernel without IPv6.
    discovery: Option<AsyncFd<OwnedFd>>,
    sightings: broadcast::Sender<Sighting>,
    routine: Mutex<RateLimit>,
    /// `arp_rate`, if it is set.
    configured: Mutex<Option<(u16, RateLimit)>>,
}

impl Station {
    pub(crate) fn open() -> io::Result<Self> {
        #[expect(deprecated, reason = "sound with a handle that owns its descriptor; the replacement is an unsafe fn")]
        let register = |socket: OwnedFd| AsyncFd::with_interest(socket, Interest::READABLE);
        Ok(Self {
            arp: register(packet_socket(ETHER_TYPE_ARP)?)?,
            discovery: discovery_socket().and_then(register).ok(),
            sightings: broadcast::Sender::new(SIGHTINGS_MAX),
            routine: Mutex::new(RateLimit::new(ROUTINE_RATE, RATE_PERIOD)),
            configured: Mutex::default(),
        })
    }

    /// `watched`: the addresses of which requests and announcements are received too, and not only replies.
    pub(crate) fn configure(&self, watched: &BTreeSet<Ipv4Addr>, rate: Option<u16>) {
        if let Err(error) = ethernet::set_filter(self.arp.as_fd(), &packets::arp_filter(watched)) {
            tracing::debug!("cannot filter ARP packets: {error}");
        }
        let mut configured = self.configured.lock().unwrap_or_else(PoisonError::into_inner);
        if configured.as_ref().map(|(rate, _)| *rate) != rate {
            *configured = rate.map(|rate| (rate, RateLimit::new(rate.into(), RATE_PERIOD)));
        }
    }

    pub(super) fn subscribe(&self) -> broadcast::Receiver<Sighting> {
        self.sightings.subscribe()
    }

    /// Passes packets on to the subscribers, until the task is dropped.
    pub(crate) async fn listen(self: Arc<Self>) {
        loop {
            let ready = tokio::select! {
                ready = self.arp.readable() => ready,
                Some(ready) = async { Some(self.discovery.as_ref()?.readable().await) } => ready,
            };
            match ready {
                Ok(mut ready) => {
                    if self.read_from(ready.get_inner()) {
                        ready.clear_ready();
                    }
                }
                Err(error) => return tracing::error!("cannot receive ARP packets: {error}"),
            }
            tokio::task::yield_now().await;
        }
    }

    /// Passes on what has arrived. Silence counts only after this, because this node may have been paused.
    pub(super) fn read_waiting(&self) {
        for socket in [&self.arp].into_iter().chain(&self.discovery) {
            self.read_from(socket.get_ref());
        }
    }

    /// Returns whether the socket is empty.
    fn read_from(&self, socket: &OwnedFd) -> bool {
        let mut buffer = [0; PACKET_MAX];
        for _ in 0..PACKETS_AT_ONCE_MAX {
            let Ok((count, _)) = recv(socket, &mut buffer[..], RecvFlags::empty()) else { return true };
            let packet = &buffer[..count];
            if let Some(sighting) = packets::read_arp(packet).or_else(|| packets::read_advertisement(packet)) {
                // Nobody may be listening.
                let _ = self.sightings.send(sighting);
            }
        }
        false
    }

    /// Waits until a packet may be sent that only confirms that all is well.
    pub(super) async fn routine_turn(&self) {
        let turn = self.routine.lock().unwrap_or_else(PoisonError::into_inner).reserve(Instant::now());
        wait_until(turn).await;
    }

    /// Waits until `arp_rate` allows the next packet.
    pub(super) async fn turn(&self) {
        let now = Instant::now();
        let reserve = |(_, limit): &mut (u16, RateLimit)| limit.reserve(now);
        let turn = self.configured.lock().unwrap_or_else(PoisonError::into_inner).as_mut().map_or(now, reserve);
        wait_until(turn).await;
    }

    /// Asks who has the address.
    pub(super) async fn request(&self, LinkedAddress { address, link, own }: &LinkedAddress) -> io::Result<()> {
        self.turn().await;
        match *address {
            IpAddr::V4(address) => self.send_arp(link, &packets::arp_probe(*own, address)),
            IpAddr::V6(address) => {
                self.send_discovery(link, packets::solicited_node(address), &packets::solicitation(*own, address))
            }
        }
    }

    /// The caller waits for its [`Station::turn`], and then makes sure that this node still has the address.
    pub(super) fn announce(&self, LinkedAddress { address, link, own }: &LinkedAddress) -> io::Result<()> {
        match *address {
            IpAddr::V4(address) => self.send_arp(link, &packets::arp_announcement(*own, address)),
            IpAddr::V6(address) => {
                self.send_discovery(link, ALL_NODES, &packets::advertisement(*own, address, forwards_ipv6(&link.name)))
            }
        }
    }

    fn send_arp(&self, link: &Link, packet: &[u8]) -> io::Result<()> {
        unless_dropped(ethernet::broadcast(self.arp.as_fd(), link.index, ETHER_TYPE_ARP, packet))
    }

    fn send_discovery(&self, link: &Link, group: Ipv6Addr, packet: &[u8]) -> io::Result<()> {
        let socket = self.discovery.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let sent = sendto(socket, packet, SendFlags::empty(), &SocketAddrV6::new(group, 0, 0, link.index));
        unless_dropped(sent.map(drop).map_err(io::Error::from))
    }
}

/// A queue or a filter of the link has dropped the packet. That is a loss like any other.
fn unless_dropped(sent: io::Result<()>) -> io::Result<()> {
    match sent {
        Err(error) if rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::NOBUFS) => Ok(()),
        other => other,
    }
}

/// A timer would wait for the next millisecond even if the time has passed.
async fn wait_until(turn: Instant) {
    if turn > Instant::now() {
        sleep_until(turn).await;
    }
}

/// Whether this node is a router on the link, or on `all` of them.
pub(crate) fn forwards_ipv6(link: &str) -> bool {
    std::fs::read(format!("/proc/sys/net/ipv6/conf/{link}/forwarding")).is_ok_and(|value| !value.starts_with(b"0"))
}

fn discovery_socket() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::INET6, SocketType::RAW, flags, Some(ipproto::ICMPV6))?;
    sockopt::set_ipv6_multicast_hops(&socket, HOP_LIMIT)?;
    sockopt::set_ipv6_multicast_loop(&socket, false)?;
    ethernet::set_filter(socket.as_fd(), &packets::ADVERTISEMENT_FILTER)?;
    Ok(socket)
}
