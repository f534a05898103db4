//! TCP connection requests that reach this node while an address moves away from it. They would be lost, and clients
//! repeat them only after a second. This node stores them and forwards them as soon as the next owner announces the
//! address.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use node::ethernet::packet_socket;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, ipproto, recv, sendto, socket_with};

use super::segments::Segment;

/// Some clients still send to this node after the announcement.
const STRAGGLERS: Duration = Duration::from_secs(1);
/// More requests than this indicate a flood.
const KEPT_MAX: usize = 4096;
const ETH_P_IP: u16 = 0x0800;
const ETH_P_ARP: u16 = 0x0806;
const PACKET_MAX: usize = 2048;

/// Copies of incoming packets, including those that the firewall drops.
pub(super) struct PacketCapture {
    address: Ipv4Addr,
    packets: OwnedFd,
    announcements: OwnedFd,
    out: OwnedFd,
}

impl PacketCapture {
    /// Starts storing requests.
    pub(super) fn open(address: Ipv4Addr) -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        Ok(Self {
            address,
            packets: packet_socket(ETH_P_IP)?,
            announcements: packet_socket(ETH_P_ARP)?,
            out: socket_with(AddressFamily::INET, SocketType::RAW, flags, Some(ipproto::RAW))?,
        })
    }

    /// Stores requests until the next owner has the address, and forwards them. Gives up after the limit.
    pub(super) fn pass_on(self, limit: Duration) {
        let mut kept = Vec::new();
        let mut end = Instant::now() + limit;
        let mut is_announced = false;
        let mut buffer = vec![0; PACKET_MAX];
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            let mut both = [PollFd::new(&self.packets, PollFlags::IN), PollFd::new(&self.announcements, PollFlags::IN)];
            if poll(&mut both, Some(&Timespec::try_from(left).unwrap_or_default())).is_err() {
                continue;
            }
            while let Ok((count, _)) = recv(&self.packets, &mut buffer[..], RecvFlags::empty()) {
                let request = buffer.get(..count).and_then(|packet| connection_request(packet, self.address));
                kept.extend(request.filter(|_| kept.len() < KEPT_MAX));
            }
            while let Ok((count, _)) = recv(&self.announcements, &mut buffer[..], RecvFlags::empty()) {
                if !is_announced && sender(&buffer[..count]) == Some(self.address) {
                    is_announced = true;
                    end = Instant::now() + STRAGGLERS;
                }
            }
            if is_announced {
                kept.drain(..).for_each(|packet| self.send(&packet));
            }
        }
    }

    fn send(&self, packet: &[u8]) {
        // If the packet is lost, the client retransmits it.
        let _ = sendto(&self.out, packet, SendFlags::empty(), &SocketAddrV4::new(self.address, 0));
    }
}

/// The sender's address in an ARP packet for Ethernet.
fn sender(packet: &[u8]) -> Option<Ipv4Addr> {
    Some(<[u8; 4]>::try_from(packet.get(14..18)?).ok()?.into())
}

/// The packet, if it is a TCP connection request to the address.
fn connection_request(packet: &[u8], address: Ipv4Addr) -> Option<Vec<u8>> {
    let length = usize::from(u16::from_be_bytes([*packet.get(2)?, *packet.get(3)?]));
    // The link layer may add padding.
    let packet = packet.get(..length)?;
    let (segment, start) =
        Segment::read(packet).filter(|(it, _)| it.to.ip() == address && it.is_connection_request())?;
    let mut packet = packet.to_vec();
    // Virtual links leave the checksum to the receiver.
    segment.set_checksum(&mut packet[start..]);
    Some(packet)
}

#[cfg(test)]
mod tests {
    use super::super::segments::{ACK, SYN, TCP};
    use super::*;

    /// From 10.77.0.200 to 10.77.0.100, port 80.
    fn request() -> Vec<u8> {
        let mut packet = vec![0x45, 0, 0, 40, 0, 1, 0x40, 0, 64, TCP, 0, 0, 10, 77, 0, 200, 10, 77, 0, 100];
        packet.extend([0xc0, 0, 0, 80, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, SYN, 0xff, 0xff, 0, 0, 0, 0]);
        packet
    }

    #[test]
    fn only_requests_for_connections_with_the_address_are_passed_on() {
        let address = Ipv4Addr::new(10, 77, 0, 100);
        let mut packet = request();
        let found = connection_request(&[&packet[..], &[0; 6]].concat(), address).unwrap();
        assert_eq!(found.len(), 40, "without the padding of the link");
        assert_eq!(connection_request(&packet, Ipv4Addr::new(10, 77, 0, 101)), None);
        packet[33] = SYN | ACK;
        assert_eq!(connection_request(&packet, address), None);
        for length in 0..40 {
            assert_eq!(connection_request(&packet[..length], address), None);
        }
    }

    #[test]
    fn tcp_checksum_in_packet_is_valid() {
        let packet = connection_request(&request(), Ipv4Addr::new(10, 77, 0, 100)).unwrap();
        let words = packet[12..].chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]])));
        let sum: u32 = words.sum::<u32>() + u32::from(TCP) + 20;
        assert_eq!((sum & 0xffff) + (sum >> 16), 0xffff);
    }

    #[test]
    fn an_announcement_names_its_sender() {
        let mut packet =
            vec![0, 1, 8, 0, 6, 4, 0, 1, 2, 0, 0, 0, 0, 1, 10, 77, 0, 100, 0, 0, 0, 0, 0, 0, 10, 77, 0, 100];
        assert_eq!(sender(&packet), Some(Ipv4Addr::new(10, 77, 0, 100)));
        packet.truncate(12);
        assert_eq!(sender(&packet), None);
    }
}
