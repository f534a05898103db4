//! Sees TCP connections to some addresses begin and end, in copies of their incoming packets. That includes connections
//! which a firewall passes on to a container. The kernel filters the packets, so idle or busy connections cost nothing.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd as _, OwnedFd};

use node::ethernet::{self, FilterInstruction};
use rustix::net::{RecvFlags, recv, sockopt};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::lists::Client;
use crate::resources::address::segments::{FIN, RST, SYN, Segment, TCP};

const ETHER_TYPES: [u16; 2] = [0x0800, 0x86dd];
/// The longest IPv4 header, and a TCP header.
const HEADERS_MAX: u32 = 80;
/// Enough for some thousand packets between two reads. A snapshot finds what is lost beyond that.
const BUFFER_BYTES: usize = 4 << 20;
const PACKETS_AT_ONCE_MAX: usize = 10_000;
/// A filter has at most 4,096 instructions, and its size counts against `optmem_max`. With more addresses, it accepts
/// the packets for any address.
const FILTERED_MAX: usize = 250;

// The codes of classic BPF (Documentation/networking/filter.rst).
const LOAD_BYTE: u16 = 0x30;
const LOAD_WORD: u16 = 0x20;
const LOAD_INDEXED_BYTE: u16 = 0x50;
const INDEX_IPV4_HEADER: u16 = 0xb1;
const INDEX_CONSTANT: u16 = 0x01;
const IF_EQUAL: u16 = 0x15;
const IF_ANY_BIT: u16 = 0x45;
const RETURN: u16 = 0x06;

/// Accepts the segments that open or close a connection. Of an IPv6 address, it compares only the last four bytes.
fn filter(is_ipv4: bool, addresses: &[IpAddr]) -> Vec<FilterInstruction> {
    let (protocol_at, address_at, header) =
        if is_ipv4 { (9, 16, (INDEX_IPV4_HEADER, 0, 0, 0)) } else { (6, 36, (INDEX_CONSTANT, 0, 0, 40)) };
    let accept = (RETURN, 0, 0, HEADERS_MAX);
    let reject = (RETURN, 0, 0, 0);
    let mut program = vec![
        (LOAD_BYTE, 0, 0, protocol_at),
        (IF_EQUAL, 0, 3, TCP.into()),
        header,
        (LOAD_INDEXED_BYTE, 0, 0, 13),
        (IF_ANY_BIT, 1, 0, (SYN | FIN | RST).into()),
        reject,
        (LOAD_WORD, 0, 0, address_at),
    ];
    if addresses.len() > FILTERED_MAX {
        program.push(accept);
        return program;
    }
    for address in addresses {
        let last = match address {
            IpAddr::V4(address) => address.to_bits(),
            IpAddr::V6(address) => u32::try_from(address.to_bits() & u128::from(u32::MAX)).unwrap_or_default(),
        };
        program.extend([(IF_EQUAL, 0, 1, last), accept]);
    }
    program.push(reject);
    program
}

/// The address and the client of a packet, and whether the packet opens its connection or closes it.
pub(super) fn read(packet: &[u8]) -> Option<(IpAddr, Client, bool)> {
    let (segment, _) = Segment::read(packet)?;
    let is_open = segment.flags & (FIN | RST) == 0;
    Some((segment.to.ip(), Client { port: segment.to.port(), peer: segment.from }, is_open))
}

/// A socket for each family of addresses that has been needed. Closing one would take many milliseconds.
#[derive(Default)]
pub(super) struct Capture([Option<AsyncFd<OwnedFd>>; 2]);

impl Capture {
    pub(super) fn watch(&mut self, addresses: &[IpAddr]) -> io::Result<()> {
        for ((socket, ether_type), is_ipv4) in self.0.iter_mut().zip(ETHER_TYPES).zip([true, false]) {
            let addresses = Vec::from_iter(addresses.iter().copied().filter(|it| it.is_ipv4() == is_ipv4));
            if socket.is_none() && !addresses.is_empty() {
                let new = ethernet::packet_socket(ether_type)?;
                // Without the privilege, the default size stays.
                let _ = sockopt::set_socket_recv_buffer_size_force(&new, BUFFER_BYTES);
                #[expect(deprecated, reason = "sound with a handle that owns its descriptor")]
                let registered = AsyncFd::with_interest(new, Interest::READABLE)?;
                *socket = Some(registered);
            }
            if let Some(socket) = socket {
                ethernet::set_filter(socket.as_fd(), &filter(is_ipv4, &addresses))?;
            }
        }
        Ok(())
    }

    /// Returns when `take` may have something.
    pub(super) async fn changed(&self) {
        let readable = async |socket: &Option<AsyncFd<OwnedFd>>| match socket {
            Some(socket) if let Ok(mut ready) = socket.readable().await => ready.clear_ready(),
            _ => std::future::pending().await,
        };
        tokio::select! {
            () = readable(&self.0[0]) => {}
            () = readable(&self.0[1]) => {}
        }
    }

    /// Passes on the results of `read`. Returns whether more packets may be waiting.
    pub(super) fn take(&self, mut note: impl FnMut((IpAddr, Client, bool))) -> bool {
        let mut buffer = [0; HEADERS_MAX as usize];
        let mut has_more = false;
        for socket in self.0.iter().flatten() {
            let mut count = 0;
            while count < PACKETS_AT_ONCE_MAX
                && let Ok((length, _)) = recv(socket, &mut buffer[..], RecvFlags::empty())
            {
                read(&buffer[..length]).into_iter().for_each(&mut note);
                count += 1;
            }
            has_more |= count == PACKETS_AT_ONCE_MAX;
        }
        has_more
    }
}
