//! Makes clients notice that their connections are dead. A client answers a stray segment with an acknowledgment
//! (RFC 5961), and this node's kernel answers that with a reset, because it does not know the connection. A live
//! connection is not harmed.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use machine::netlink;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, bind, ipproto, sendto, socket_with, sockopt};

use super::lists::Clients;
use crate::resources::address::segments::{ACK, SYN, Segment};

/// When the segments are sent, in milliseconds, and with which flags. Linux's connection tracking in front of a client
/// passes a SYN with ACK as a late retransmission, whatever its numbers are; other firewalls may pass only an ACK. Linux
/// answers one stray segment in 500 ms, and a router may take some seconds to learn the new hardware address.
const ROUNDS: [(u64, u8); 5] = [(0, SYN | ACK), (250, ACK), (800, SYN | ACK), (3_000, ACK), (10_000, SYN | ACK)];

/// Segments for machines that are off wait in this buffer, and must leave room for the others.
const BUFFER_BYTES: usize = 32 << 20;

/// Ends early when the node no longer has the address.
pub(super) async fn run(address: IpAddr, clients: Clients) {
    let begun = Instant::now();
    let clients = Arc::new(clients);
    for (at_ms, flags) in ROUNDS {
        tokio::time::sleep_until((begun + Duration::from_millis(at_ms)).into()).await;
        let clients = Arc::clone(&clients);
        if let Err(error) = off_loop(move || send(address, &clients, flags)).await {
            return tracing::debug!("cannot wake the clients of {address}: {error}");
        }
    }
}

fn send(address: IpAddr, clients: &Clients, flags: u8) -> io::Result<()> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket =
        socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, Some(ipproto::TCP))?;
    // With `ip_nonlocal_bind`, a bind would succeed without the address.
    let own = netlink::addresses()?.into_iter().find(|own| own.address == address);
    let own = own.ok_or(io::ErrorKind::AddrNotAvailable)?;
    if address.is_ipv6()
        && let Err(error) = netlink::renew_routes_to(&own)
    {
        tracing::debug!("cannot renew the routes to {address}: {error}");
    }
    bind(&socket, &SocketAddr::new(address, 0))?;
    // Without the privilege, the default size stays.
    let _ = sockopt::set_socket_send_buffer_size_force(&socket, BUFFER_BYTES);
    for client in clients {
        let segment = Segment { from: (address, client.port).into(), to: client.peer, flags };
        // One client may be unreachable. The next round repeats what is lost.
        let _ = sendto(&socket, &segment.write(), SendFlags::empty(), &SocketAddr::new(client.peer.ip(), 0));
    }
    Ok(())
}
