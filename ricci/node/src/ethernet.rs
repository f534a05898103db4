//! Packet sockets (packet(7)), for Ethernet broadcasts and for copies of incoming packets. They need no IP address and
//! pass no firewall.

use std::io;
use std::num::NonZeroU32;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};

use rustix::net::{AddressFamily, Protocol, SocketFlags, SocketType, socket_with};

const ADDRESS_BYTES: u8 = 6;

/// An instruction of classic BPF: its code, how many instructions it skips if it is true and if it is false, and its
/// operand.
pub type FilterInstruction = (u16, u8, u8, u32);

/// A socket that receives this protocol on all links, without the Ethernet header. It never blocks.
pub fn packet_socket(ether_type: u16) -> io::Result<OwnedFd> {
    let protocol = NonZeroU32::new(ether_type.to_be().into()).map(Protocol::from_raw);
    Ok(socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, protocol)?)
}

/// Replaces the filter that chooses the packets of a socket.
pub fn set_filter(socket: BorrowedFd<'_>, program: &[FilterInstruction]) -> io::Result<()> {
    let mut all = Vec::from_iter(program.iter().map(|&(code, jt, jf, k)| libc::sock_filter { code, jt, jf, k }));
    let filter = libc::sock_fprog { len: all.len().try_into().map_err(io::Error::other)?, filter: all.as_mut_ptr() };
    let bytes = libc::socklen_t::try_from(size_of_val(&filter)).map_err(io::Error::other)?;
    // SAFETY: `filter` and the instructions that it points to are valid during the call, and the kernel copies them.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_ATTACH_FILTER,
            (&raw const filter).cast(),
            bytes,
        )
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Sends the payload to all machines on the link with this index. `socket` is an `AF_PACKET` socket of the type
/// `SOCK_DGRAM`, so the kernel adds the header.
pub fn broadcast(socket: BorrowedFd<'_>, link: u32, ether_type: u16, payload: &[u8]) -> io::Result<()> {
    let target = libc::sockaddr_ll {
        sll_family: libc::sa_family_t::try_from(libc::AF_PACKET).map_err(io::Error::other)?,
        sll_protocol: ether_type.to_be(),
        sll_ifindex: link.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: ADDRESS_BYTES,
        sll_addr: [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0],
    };
    let target_bytes = libc::socklen_t::try_from(size_of_val(&target)).map_err(io::Error::other)?;
    // SAFETY: both pointers are valid for the given lengths during the call, and the kernel only reads them.
    let sent = unsafe {
        libc::sendto(
            socket.as_raw_fd(),
            payload.as_ptr().cast(),
            payload.len(),
            libc::MSG_DONTWAIT,
            (&raw const target).cast(),
            target_bytes,
        )
    };
    if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
