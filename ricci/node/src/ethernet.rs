//! Packet sockets (packet(7)), for Ethernet broadcasts. Those need no IP address and pass no firewall.

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};

const ADDRESS_BYTES: u8 = 6;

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
