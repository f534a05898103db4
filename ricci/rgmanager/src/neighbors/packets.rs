//! ARP for Ethernet (RFC 826, RFC 5227) and neighbor discovery (RFC 4861), without the headers that the kernel adds.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use engine::addresses::HardwareAddress;
use node::ethernet::FilterInstruction;

pub(crate) const ETHER_TYPE_ARP: u16 = 0x0806;
/// Ethernet, IPv4, and the lengths of their addresses.
const ARP_HEADER: [u8; 6] = [0, 1, 8, 0, 6, 4];
const ARP_REQUEST: [u8; 2] = [0, 1];
const ARP_REPLY: [u8; 2] = [0, 2];
const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
const ROUTER: u8 = 0x80;
const SOLICITED: u8 = 0x40;
const OVERRIDE: u8 = 0x20;
const SOURCE_LINK_ADDRESS: u8 = 1;
const TARGET_LINK_ADDRESS: u8 = 2;
/// The length of an option is given in units of this size.
const OPTION_UNIT: usize = 8;
pub(super) const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// Instructions of classic BPF.
const LOAD_WORD: u16 = 0x20;
const LOAD_HALF: u16 = 0x28;
const LOAD_BYTE: u16 = 0x30;
const IF_EQUAL: u16 = 0x15;
const ACCEPT: FilterInstruction = (0x06, 0, 0, u32::MAX);
const REJECT: FilterInstruction = (0x06, 0, 0, 0);
pub(super) const ADVERTISEMENT_FILTER: [FilterInstruction; 4] =
    [(LOAD_BYTE, 0, 0, 0), (IF_EQUAL, 0, 1, ADVERTISEMENT as u32), ACCEPT, REJECT];

/// A machine says that it has an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) address: IpAddr,
    pub(super) hardware: HardwareAddress,
    /// Otherwise it proves less: a node may still announce an address that it has lost.
    pub(super) is_answer: bool,
}

/// Passes all replies, and the requests that come from these addresses.
pub(super) fn arp_filter(watched: &BTreeSet<Ipv4Addr>) -> Vec<FilterInstruction> {
    let replies = [(LOAD_HALF, 0, 0, 6), (IF_EQUAL, 0, 1, u16::from_be_bytes(ARP_REPLY).into()), ACCEPT];
    let senders = watched.iter().flat_map(|address| [(IF_EQUAL, 0, 1, address.to_bits()), ACCEPT]);
    replies.into_iter().chain([(LOAD_WORD, 0, 0, 14)]).chain(senders).chain([REJECT]).collect()
}

fn arp_request(own: HardwareAddress, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    [&ARP_HEADER[..], &ARP_REQUEST, &own.0, &sender.octets(), &[0; 6], &target.octets()].concat()
}

/// Asks who has the address. Without a sender address, it changes no cache and passes the owner's `rp_filter`.
pub(super) fn arp_probe(own: HardwareAddress, address: Ipv4Addr) -> Vec<u8> {
    arp_request(own, Ipv4Addr::UNSPECIFIED, address)
}

pub(crate) fn arp_announcement(own: HardwareAddress, address: Ipv4Addr) -> Vec<u8> {
    arp_request(own, address, address)
}

/// Linux takes a reply for an announcement only if it names the same hardware address twice.
pub(crate) fn gratuitous_reply(own: HardwareAddress, address: Ipv4Addr) -> Vec<u8> {
    [&ARP_HEADER[..], &ARP_REPLY, &own.0, &address.octets(), &own.0, &address.octets()].concat()
}

pub(super) fn read_arp(packet: &[u8]) -> Option<Sighting> {
    let (operation, rest) = packet.strip_prefix(&ARP_HEADER)?.split_first_chunk::<2>()?;
    let (hardware, rest) = rest.split_first_chunk::<6>()?;
    let address = (*rest.first_chunk::<4>()?).into();
    Some(Sighting { address, hardware: HardwareAddress(*hardware), is_answer: *operation == ARP_REPLY })
}

/// The multicast group in which the holder of the address listens.
pub(super) fn solicited_node(address: Ipv6Addr) -> Ipv6Addr {
    Ipv6Addr::from_bits(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0).to_bits() | (address.to_bits() & 0xff_ffff))
}

/// The kernel fills in the checksum.
fn discovery(kind: u8, flags: u8, address: Ipv6Addr, option: u8, own: HardwareAddress) -> Vec<u8> {
    [&[kind, 0, 0, 0, flags, 0, 0, 0][..], &address.octets(), &[option, 1], &own.0].concat()
}

pub(super) fn solicitation(own: HardwareAddress, address: Ipv6Addr) -> Vec<u8> {
    discovery(SOLICITATION, 0, address, SOURCE_LINK_ADDRESS, own)
}

/// Without the flag of a router, hosts stop using the address as their gateway (RFC 4861, 7.2.5).
pub(super) fn advertisement(own: HardwareAddress, address: Ipv6Addr, is_router: bool) -> Vec<u8> {
    discovery(ADVERTISEMENT, if is_router { ROUTER | OVERRIDE } else { OVERRIDE }, address, TARGET_LINK_ADDRESS, own)
}

/// The answer to a multicast solicitation always contains the hardware address (RFC 4861, 7.2.4).
pub(super) fn read_advertisement(packet: &[u8]) -> Option<Sighting> {
    let (&[_, _, flags, ..], rest) = packet.strip_prefix(&[ADVERTISEMENT, 0])?.split_first_chunk::<6>()?;
    let (address, mut options) = rest.split_first_chunk::<16>()?;
    loop {
        let &[kind, units] = options.first_chunk::<2>().filter(|[_, units]| *units > 0)?;
        let (option, others) = options.split_at_checked(usize::from(units) * OPTION_UNIT)?;
        if kind == TARGET_LINK_ADDRESS {
            let hardware = HardwareAddress(*option.get(2..)?.first_chunk::<6>()?);
            return Some(Sighting { address: (*address).into(), hardware, is_answer: flags & SOLICITED != 0 });
        }
        options = others;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: HardwareAddress = HardwareAddress([2, 0, 0, 0, 0, 7]);

    #[test]
    fn only_a_complete_arp_reply_is_an_answer() {
        let reply = [0, 1, 8, 0, 6, 4, 0, 2, 2, 0, 0, 0, 0, 7, 10, 77, 0, 100];
        let address = Ipv4Addr::new(10, 77, 0, 100);
        assert_eq!(read_arp(&reply), Some(Sighting { address: address.into(), hardware: OWN, is_answer: true }));
        assert!((0..reply.len()).all(|length| read_arp(&reply[..length]).is_none()));
        assert_eq!(read_arp(&arp_announcement(OWN, address)).map(|it| it.is_answer), Some(false));
        assert_eq!(arp_probe(OWN, address)[14..], [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 10, 77, 0, 100]);
    }

    #[test]
    fn hardware_address_is_found_behind_other_options() {
        let address: Ipv6Addr = "fd77::12:3456".parse().unwrap();
        let mut packet = advertisement(OWN, address, true);
        assert_eq!((packet[4], advertisement(OWN, address, false)[4]), (0xa0, 0x20));
        packet.splice(24..24, [14, 1, 9, 9, 9, 9, 9, 9]);
        assert_eq!(
            read_advertisement(&packet),
            Some(Sighting { address: address.into(), hardware: OWN, is_answer: false })
        );
        assert!((0..packet.len()).all(|length| read_advertisement(&packet[..length]).is_none()));
        packet[25] = 0;
        assert_eq!(read_advertisement(&packet), None, "an option without a length");
        assert_eq!(read_advertisement(&solicitation(OWN, address)), None);
        assert_eq!(solicited_node(address).to_string(), "ff02::1:ff12:3456");
    }
}
