//! The headers of TCP segments (RFC 9293) in IPv4 and IPv6 packets.

use std::net::{IpAddr, SocketAddr};

pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const ACK: u8 = 0x10;
pub(crate) const TCP: u8 = 6;
const IPV6_HEADER: usize = 40;
const CHECKSUM_AT: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) flags: u8,
}

impl Segment {
    /// Also returns where the segment begins in the packet. IPv6 packets with extension headers are not read.
    pub(crate) fn read(packet: &[u8]) -> Option<(Self, usize)> {
        fn address<const N: usize>(packet: &[u8], at: usize) -> Option<IpAddr>
        where
            IpAddr: From<[u8; N]>,
        {
            Some((*packet.get(at..)?.first_chunk::<N>()?).into())
        }
        let first = packet.first()?;
        let (protocol, from, to, start) = match first >> 4 {
            4 => (packet.get(9)?, address::<4>(packet, 12)?, address::<4>(packet, 16)?, usize::from(first & 0xf) * 4),
            6 => (packet.get(6)?, address::<16>(packet, 8)?, address::<16>(packet, 24)?, IPV6_HEADER),
            _ => return None,
        };
        let header = packet.get(start..).filter(|_| *protocol == TCP)?.first_chunk::<20>()?;
        let port = |at: usize| u16::from_be_bytes([header[at], header[at + 1]]);
        Some((Self { from: (from, port(0)).into(), to: (to, port(2)).into(), flags: header[13] }, start))
    }

    pub(crate) fn is_connection_request(&self) -> bool {
        self.flags & (SYN | ACK) == SYN
    }

    /// A segment without data, whose sequence and acknowledgment numbers are 0.
    pub(crate) fn write(&self) -> [u8; 20] {
        let mut header = [0; 20];
        header[..2].copy_from_slice(&self.from.port().to_be_bytes());
        header[2..4].copy_from_slice(&self.to.port().to_be_bytes());
        header[12..16].copy_from_slice(&[0x50, self.flags, 0x04, 0]);
        self.set_checksum(&mut header);
        header
    }

    /// `bytes`: the whole segment.
    pub(crate) fn set_checksum(&self, bytes: &mut [u8]) {
        let octets = |address: IpAddr| match address {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        };
        bytes[CHECKSUM_AT..CHECKSUM_AT + 2].fill(0);
        let covered = [&octets(self.from.ip())[..], &octets(self.to.ip()), bytes].concat();
        let words = covered.chunks(2).map(|pair| u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]));
        let length = u16::try_from(bytes.len()).unwrap_or_default();
        let sum = words.chain([TCP.into(), length]).fold(0_u16, |sum, word| {
            let (sum, has_carry) = sum.overflowing_add(word);
            sum + u16::from(has_carry)
        });
        bytes[CHECKSUM_AT..CHECKSUM_AT + 2].copy_from_slice(&(!sum).to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_segment_is_read_back_from_both_kinds_of_packet() {
        let v4 = [0x45, 0, 0, 40, 0, 1, 0x40, 0, 64, TCP, 0, 0, 10, 77, 0, 200, 10, 77, 0, 100];
        let ends = |last| [&[0xfd][..], &[0; 14], &[last]].concat();
        let v6 = [&[0x60, 0, 0, 0, 0, 20, TCP, 64][..], &ends(2), &ends(1)].concat();
        // The checksums were computed separately, by RFC 1071.
        for (header, from, to, checksum) in
            [(&v4[..], "10.77.0.200:49152", "10.77.0.100:80", 0xd5cc), (&v6, "[fd00::2]:49152", "[fd00::1]:80", 0xf18d)]
        {
            let segment = Segment { from: from.parse().unwrap(), to: to.parse().unwrap(), flags: SYN };
            assert_eq!(segment.write()[16..18], u16::to_be_bytes(checksum));
            let packet = [header, &segment.write()].concat();
            assert_eq!(Segment::read(&packet), Some((segment, header.len())));
            assert!((0..packet.len()).all(|length| Segment::read(&packet[..length]).is_none()));
        }
    }
}
