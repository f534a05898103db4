//! One ICMP echo request and its reply (RFC 792, RFC 4443).

use std::io;
use std::net::IpAddr;

use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with};
use tokio::net::UdpSocket;

/// ICMP types of the request and the reply.
const OF_V4: (u8, u8) = (8, 0);
const OF_V6: (u8, u8) = (128, 129);
const HEADER: usize = 8;
/// The rest of a reply is padding.
const ANSWER_MAX: usize = 512;

/// Returns when the address responds. Has no timeout. `padding`: the number of further bytes.
pub async fn ping(address: IpAddr, padding: usize) -> io::Result<()> {
    let (family, protocol, (request, answer)) = match address {
        IpAddr::V4(_) => (AddressFamily::INET, ipproto::ICMP, OF_V4),
        IpAddr::V6(_) => (AddressFamily::INET6, ipproto::ICMPV6, OF_V6),
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(family, SocketType::RAW, flags, Some(protocol))?;
    // The socket works like any datagram socket. Once connected, it receives only from this address.
    let socket = UdpSocket::from_std(std::net::UdpSocket::from(socket))?;
    socket.connect((address, 0)).await?;
    let mark = uuid::Uuid::new_v4().into_bytes();
    // A packet that this node's firewall drops gives EPERM. Unlike a refused socket, that means an unreachable target.
    socket.send(&[echo(request, &mark), vec![0; padding]].concat()).await.map_err(io::Error::other)?;
    let mut buffer = [0; ANSWER_MAX];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if is_answer(&buffer[..length], address, answer, &mark) {
            return Ok(());
        }
    }
}

/// Builds a request with an identifying marker. The kernel itself computes the checksum of ICMPv6.
fn echo(kind: u8, mark: &[u8; 16]) -> Vec<u8> {
    let mut packet = vec![0; HEADER];
    packet[0] = kind;
    packet.extend(mark);
    let sum = checksum(&packet);
    packet[2..4].copy_from_slice(&sum.to_be_bytes());
    packet
}

fn is_answer(packet: &[u8], from: IpAddr, kind: u8, mark: &[u8; 16]) -> bool {
    // Raw IPv4 sockets also return the packet header, whose length is in its first byte.
    let header = match from {
        IpAddr::V4(_) => packet.first().map_or(0, |first| usize::from(first & 0x0f) * 4),
        IpAddr::V6(_) => 0,
    };
    let message = packet.get(header..).unwrap_or_default();
    message.first() == Some(&kind) && message.get(HEADER..HEADER + mark.len()) == Some(mark)
}

/// The RFC 1071 checksum of an even number of bytes.
fn checksum(packet: &[u8]) -> u16 {
    let words = packet.as_chunks().0.iter().map(|&pair| u32::from(u16::from_be_bytes(pair)));
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !u16::try_from(sum).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_of_a_whole_packet_is_zero() {
        let packet = echo(8, b"0123456789abcdef");
        assert_eq!(checksum(&packet), 0);
        assert_ne!(packet[2..4], [0, 0]);
    }

    #[test]
    fn only_the_answer_with_our_mark_counts() {
        let (mark, address) = (b"0123456789abcdef", IpAddr::from([192, 0, 2, 1]));
        let mut packet = vec![0x45; 20];
        packet.extend(echo(0, mark));
        assert!(is_answer(&packet, address, 0, mark));
        assert!(!is_answer(&packet, address, 0, b"0123456789abcdeX"));
        assert!(!is_answer(&packet[..40], address, 0, mark));
        assert!(!is_answer(&[], address, 0, mark));
        assert!(is_answer(&packet[20..], IpAddr::from([0; 16]), 0, mark));
    }
}
