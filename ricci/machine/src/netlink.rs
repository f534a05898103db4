//! The kernel's netlink protocol: requests, messages and attributes, and the addresses and links of this node.
//!
//! Used by `links`, `address`, `kernel_events` and `alarms`. Always queries the current state and stores nothing.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

use model::conf::services::addresses::is_in_subnet;
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, bind, recv, sendto, socket_with,
};

pub const RTM_NEWLINK: u16 = 16;
pub const RTM_DELLINK: u16 = 17;
const RTM_GETLINK: u16 = 18;
pub const RTM_NEWADDR: u16 = 20;
pub const RTM_DELADDR: u16 = 21;
const RTM_GETADDR: u16 = 22;
const RTM_NEWROUTE: u16 = 24;
const RTM_DELROUTE: u16 = 25;
pub const RTM_GETROUTE: u16 = 26;
const RTM_GETNEIGH: u16 = 30;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
/// NLM_F_REQUEST; with NLM_F_DUMP; with NLM_F_ACK; with that and NLM_F_CREATE | NLM_F_EXCL.
pub const REQUEST: u16 = 0x1;
pub const DUMP: u16 = 0x301;
pub const CHANGE: u16 = 0x5;
const CREATE: u16 = 0x605;
pub const AF_INET: u8 = 2;
pub const AF_INET6: u8 = 10;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const IFA_BROADCAST: u16 = 4;
const IFA_FLAGS: u16 = 8;
const IFA_F_SECONDARY: u8 = 0x1;
const IFA_F_NODAD: u32 = 0x2;
const IFA_F_DADFAILED: u32 = 0x8;
const IFA_F_TENTATIVE: u32 = 0x40;
const IFLA_ADDRESS: u16 = 1;
const IFLA_IFNAME: u16 = 3;
const IFLA_LINK: u16 = 5;
const IFLA_MASTER: u16 = 10;
const IFLA_LINKINFO: u16 = 18;
const IFLA_LINK_NETNSID: u16 = 37;
const IFLA_INFO_KIND: u16 = 1;
pub const IFF_UP: u32 = 0x1;
const IFF_LOOPBACK: u32 = 0x8;
pub const IFF_RUNNING: u32 = 0x40;
const IFF_NOARP: u32 = 0x80;
const ARPHRD_ETHER: u16 = 1;
/// The maximum size of a kernel datagram.
pub const DATAGRAM_MAX: usize = 32 * 1024;
/// Sizes of the fixed parts of address and link messages. A request with zeros in them selects everything.
const ADDRESS_BODY: usize = 8;
const LINK_BODY: usize = 16;
const NEIGHBOR_BODY: usize = 12;
const NDA_DST: u16 = 1;
const NDA_LLADDR: u16 = 2;
const NDA_CACHEINFO: u16 = 3;
/// NUD_REACHABLE, NUD_STALE, NUD_DELAY and NUD_PROBE.
const NUD_LEARNED: u16 = 0x1e;
/// The unit of `nda_cacheinfo`.
const TICK: Duration = Duration::from_millis(10);

/// An address of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnAddress {
    pub address: IpAddr,
    pub prefix: u8,
    /// The index of its link.
    pub index: u32,
    /// The link had an IPv4 address in the same subnet before.
    pub is_secondary: bool,
}

impl OwnAddress {
    /// From the body of an address message. The local address is the one that an agent sets; on links without a peer
    /// both attributes name it.
    pub fn read(body: &[u8]) -> Option<Self> {
        let value = |wanted| attributes(body, ADDRESS_BODY).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
        let address = read_address(value(IFA_LOCAL).or_else(|| value(IFA_ADDRESS))?)?;
        let is_secondary = address.is_ipv4() && body.get(2)? & IFA_F_SECONDARY != 0;
        Some(Self { address, prefix: *body.get(1)?, index: number_u32(body, 4)?, is_secondary })
    }

    /// Whether the subnet of this address contains `other`.
    pub fn is_in_subnet(&self, other: IpAddr) -> bool {
        is_in_subnet(other, self.address, self.prefix)
    }

    /// Whether the kernel would remove other addresses with this one, unless `promote_secondaries` is set.
    pub fn has_secondaries(&self, all: &[Self]) -> bool {
        let follows =
            |other: &Self| other.is_secondary && other.index == self.index && self.is_in_subnet(other.address);
        !self.is_secondary && all.iter().any(follows)
    }

    fn message(&self) -> Vec<u8> {
        let mut body = vec![if self.address.is_ipv4() { AF_INET } else { AF_INET6 }, self.prefix, 0, 0];
        body.extend(self.index.to_ne_bytes());
        body.extend([IFA_LOCAL, IFA_ADDRESS].into_iter().flat_map(|kind| attribute(kind, self.address)));
        body
    }
}

/// An address with everything that the kernel has about it, such as its label, flags and lifetimes.
#[derive(Debug, Clone)]
pub struct SavedAddress {
    pub own: OwnAddress,
    body: Vec<u8>,
}

impl SavedAddress {
    /// Whether the address cannot be used yet, because the kernel is still looking for a duplicate.
    pub fn is_tentative(&self) -> bool {
        let flags = self.body.get(2).copied().map(u32::from).unwrap_or_default();
        flags & (IFA_F_TENTATIVE | IFA_F_DADFAILED | IFA_F_NODAD) == IFA_F_TENTATIVE
    }

    /// Sets the address again, on the link with this index. IPv6 skips the detection of duplicates, during which the
    /// address would not answer for a second or two.
    pub fn restore(&self, index: u32) -> io::Result<()> {
        let mut body = Vec::from_iter(self.body.iter().copied().take(4));
        body.extend(index.to_ne_bytes());
        for (kind, value) in attributes(&self.body, ADDRESS_BODY) {
            let flags = number_u32(value, 0).filter(|_| kind == IFA_FLAGS && self.own.address.is_ipv6());
            let value = flags.map_or_else(|| value.to_vec(), |flags| (flags | IFA_F_NODAD).to_ne_bytes().to_vec());
            body.extend(u16::try_from(4 + value.len()).unwrap_or_default().to_ne_bytes());
            body.extend(kind.to_ne_bytes());
            body.extend(value);
            body.resize(body.len().next_multiple_of(4), 0);
        }
        match ask(None, (RTM_NEWADDR, CREATE), &body, |_| {}) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            other => other,
        }
    }
}

/// A network link of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub index: u32,
    pub name: String,
    /// Such as `bridge` or `veth`; empty for hardware.
    pub driver: String,
    /// The bridge or bond that it is a port of.
    pub master: Option<u32>,
    /// The link that a VLAN is on, or the other end of a veth, if that is in this network namespace.
    pub parent: Option<u32>,
    /// Set if it has an Ethernet address.
    pub hardware: Option<[u8; 6]>,
    kind: u16,
    flags: u32,
}

impl Link {
    /// From the body of a link message.
    pub fn read(body: &[u8]) -> Option<Self> {
        let index = number_u32(body, 4)?;
        let value = |wanted| attributes(body, LINK_BODY).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end_matches('\0').to_owned();
        let driver =
            value(IFLA_LINKINFO).and_then(|info| attributes(info, 0).find(|(kind, _)| *kind == IFLA_INFO_KIND));
        let number = |wanted| number_u32(value(wanted)?, 0);
        Some(Self {
            index,
            name: value(IFLA_IFNAME).map_or_else(|| format!("number {index}"), text),
            driver: driver.map(|(_, name)| text(name)).unwrap_or_default(),
            master: number(IFLA_MASTER),
            parent: number(IFLA_LINK).filter(|_| value(IFLA_LINK_NETNSID).is_none()),
            hardware: value(IFLA_ADDRESS).and_then(|bytes| bytes.try_into().ok()),
            kind: number_u16(body, 2)?,
            flags: number_u32(body, 8)?,
        })
    }

    pub fn is_up(&self) -> bool {
        self.flags & IFF_UP != 0
    }

    /// Counts the link as without a carrier.
    pub(super) fn cut_off(&mut self) {
        self.flags &= !IFF_RUNNING;
    }

    /// The link is up and has a carrier.
    pub fn works(&self) -> bool {
        self.flags & (IFF_UP | IFF_RUNNING) == IFF_UP | IFF_RUNNING
    }

    pub fn is_ethernet(&self) -> bool {
        self.kind == ARPHRD_ETHER
    }

    /// Whether other machines find addresses on this link by ARP or neighbour discovery.
    pub fn has_neighbours(&self) -> bool {
        self.flags & (IFF_LOOPBACK | IFF_NOARP) == 0
    }
}

/// A machine that has answered ARP or neighbor discovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Neighbor {
    pub address: IpAddr,
    pub hardware: [u8; 6],
    /// The index of its link.
    pub index: u32,
    /// Since the kernel has last heard from it.
    pub age: Duration,
}

impl Neighbor {
    /// From the body of a neighbor message.
    pub fn read(body: &[u8]) -> Option<Self> {
        let value = |wanted| attributes(body, NEIGHBOR_BODY).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
        number_u16(body, 8).filter(|state| state & NUD_LEARNED != 0)?;
        Some(Self {
            address: read_address(value(NDA_DST)?)?,
            hardware: value(NDA_LLADDR)?.try_into().ok()?,
            index: number_u32(body, 4)?,
            age: TICK * number_u32(value(NDA_CACHEINFO)?, 0)?,
        })
    }
}

fn read_address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// The kernel's table of neighbors, without the static and the failed ones.
pub fn neighbors() -> io::Result<Vec<Neighbor>> {
    let mut found = Vec::new();
    ask(None, (RTM_GETNEIGH, DUMP), &[0; NEIGHBOR_BODY], |body| found.extend(Neighbor::read(body)))?;
    Ok(found)
}

/// All addresses of this node.
pub fn addresses() -> io::Result<Vec<OwnAddress>> {
    let mut found = Vec::new();
    ask(None, (RTM_GETADDR, DUMP), &[0; ADDRESS_BODY], |body| found.extend(OwnAddress::read(body)))?;
    Ok(found)
}

/// Like `addresses`, in a form in which they can be set again.
pub fn saved_addresses() -> io::Result<Vec<SavedAddress>> {
    let mut found = Vec::new();
    ask(None, (RTM_GETADDR, DUMP), &[0; ADDRESS_BODY], |body| {
        found.extend(OwnAddress::read(body).map(|own| SavedAddress { own, body: body.to_vec() }));
    })?;
    Ok(found)
}

/// All links of this node.
pub fn links() -> io::Result<Vec<Link>> {
    let mut found = Vec::new();
    ask(None, (RTM_GETLINK, DUMP), &[0; LINK_BODY], |body| found.extend(Link::read(body)))?;
    Ok(found)
}

/// Gives this node an address.
pub fn add(address: &OwnAddress, broadcast: Option<IpAddr>) -> io::Result<()> {
    let mut body = address.message();
    body.extend(broadcast.into_iter().flat_map(|broadcast| attribute(IFA_BROADCAST, broadcast)));
    ask(None, (RTM_NEWADDR, CREATE), &body, |_| {})
}

/// Removes an address from this node.
pub fn remove(address: &OwnAddress) -> io::Result<()> {
    ask(None, (RTM_DELADDR, CHANGE), &address.message(), |_| {})
}

/// Makes the connections from this node to one of its IPv6 addresses look their route up again. They keep the route to
/// the previous owner when an address is added without a search for duplicates, until the main table changes above it.
pub fn renew_routes_to(own: &OwnAddress) -> io::Result<()> {
    const RT_TABLE_MAIN: u8 = 254;
    const RTPROT_STATIC: u8 = 4;
    const RTN_UNICAST: u8 = 1;
    const RTA_DST: u16 = 1;
    const RTA_OIF: u16 = 4;
    let mut body = vec![AF_INET6, 128, 0, 0, RT_TABLE_MAIN, RTPROT_STATIC, 0, RTN_UNICAST, 0, 0, 0, 0];
    body.extend(attribute(RTA_DST, own.address));
    body.extend([&8_u16.to_ne_bytes()[..], &RTA_OIF.to_ne_bytes(), &own.index.to_ne_bytes()].concat());
    ask(None, (RTM_NEWROUTE, CREATE), &body, |_| {})?;
    ask(None, (RTM_DELROUTE, CHANGE), &body, |_| {})
}

/// An attribute whose value is an address.
pub fn attribute(kind: u16, address: IpAddr) -> Vec<u8> {
    let (length, value): (u16, Vec<u8>) = match address {
        IpAddr::V4(address) => (8, address.octets().into()),
        IpAddr::V6(address) => (20, address.octets().into()),
    };
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &value].concat()
}

/// A socket that receives the events of these groups of rtnetlink, and never blocks.
pub fn subscribe(groups: u32) -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    // The default protocol is NETLINK_ROUTE.
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
    bind(&socket, &SocketAddrNetlink::new(0, groups))?;
    Ok(socket)
}

/// Sends a netlink request with the given type and flags, and reads the replies. The default protocol is NETLINK_ROUTE.
pub fn ask(
    protocol: Option<Protocol>,
    (kind, flags): (u16, u16),
    body: &[u8],
    mut take: impl FnMut(&[u8]),
) -> io::Result<()> {
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?;
    let length = 16 + body.len();
    let mut question = u32::try_from(length).unwrap_or_default().to_ne_bytes().to_vec();
    question.extend([kind.to_ne_bytes(), flags.to_ne_bytes()].concat());
    question.resize(16, 0);
    question.extend(body);
    sendto(&socket, &question, SendFlags::empty(), &SocketAddrNetlink::new(0, 0))?;
    let mut buffer = vec![0; DATAGRAM_MAX];
    loop {
        // The kernel queues its reply before the send returns, so there is no need to wait.
        let (count, _) = recv(&socket, &mut buffer[..], RecvFlags::DONTWAIT)?;
        for (kind, body) in messages(&buffer[..count]) {
            match kind {
                NLMSG_DONE => return Ok(()),
                // Error code 0 acknowledges the change.
                NLMSG_ERROR => match number_u32(body, 0).unwrap_or_default().cast_signed() {
                    0 => return Ok(()),
                    code => return Err(io::Error::from_raw_os_error(-code)),
                },
                _ => take(body),
            }
        }
    }
}

/// Type and body of each message of a datagram. Each has a header of 16 bytes: length, type, flags, sequence, port.
pub fn messages(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = number_u32(rest, 0)? as usize;
        let kind = number_u16(rest, 4)?;
        let body = rest.get(16..length)?;
        rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, body))
    })
}

/// Type and value of each attribute of a message, which begin after `from` bytes.
pub fn attributes(body: &[u8], from: usize) -> impl Iterator<Item = (u16, &[u8])> {
    let mut rest = body.get(from..).unwrap_or_default();
    std::iter::from_fn(move || {
        let length = usize::from(number_u16(rest, 0)?);
        let kind = number_u16(rest, 2)?;
        let value = rest.get(4..length)?;
        rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

pub fn number_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

pub(super) fn number_u16(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}
