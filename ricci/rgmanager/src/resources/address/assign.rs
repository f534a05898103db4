//! Sets an IPv4 address with one message to the kernel, on the link and with the prefix that IPaddr2 would choose.

use std::io;
use std::net::{IpAddr, Ipv4Addr};

use machine::netlink::{self, AF_INET, OwnAddress, REQUEST, RTM_GETROUTE, ask, attribute, attributes, number_u32};

const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;

/// Where the address is now. If there are several places, the agent handles it.
pub(super) fn find(address: impl Into<IpAddr>) -> io::Result<Option<OwnAddress>> {
    let address = address.into();
    let mut with_it = netlink::addresses()?.into_iter().filter(|own| own.address == address);
    Ok(with_it.next().filter(|_| with_it.next().is_none()))
}

/// The link and the prefix of an address that is where `add` would put it, while its subnet still has its route.
pub(super) fn find_as_added(address: Ipv4Addr) -> io::Result<Option<(String, u8)>> {
    let all = netlink::addresses()?;
    let (same, others): (Vec<_>, Vec<_>) = all.iter().copied().partition(|own| own.address == address);
    let [found] = &same[..] else { return Ok(None) };
    if subnet_of(address, &others) != Some((found.index, found.prefix)) {
        return Ok(None);
    }
    // The route to an own address is always local.
    let network = u32::from(address) & !(u32::MAX >> found.prefix);
    let neighbor = (network + 1..=u32::MAX).map(Ipv4Addr::from).find(|it| all.iter().all(|own| own.address != *it));
    match neighbor.filter(|neighbor| found.is_in_subnet((*neighbor).into())) {
        Some(neighbor) if is_direct(neighbor, found.index)? => Ok(ethernet(found.index)?.zip(Some(found.prefix))),
        _ => Ok(None),
    }
}

/// The name of a link on which `send_arp` can announce addresses.
pub(super) fn ethernet(index: u32) -> io::Result<Option<String>> {
    let link = netlink::links()?.into_iter().find(|link| link.index == index && link.is_ethernet() && link.works());
    Ok(link.map(|link| link.name))
}

/// Sets the address on the only Ethernet link whose subnet contains it, and returns the name of the link. `None`: the
/// agent must decide, or has placed it.
pub(super) fn add(address: Ipv4Addr, prefix: Option<u8>, nic: Option<&str>) -> io::Result<Option<String>> {
    let Some((index, subnet)) = subnet_of(address, &netlink::addresses()?) else { return Ok(None) };
    if prefix.is_some_and(|prefix| prefix != subnet) || !is_direct(address, index)? {
        return Ok(None);
    }
    let Some(link) = ethernet(index)?.filter(|link| nic.is_none_or(|nic| nic == link)) else { return Ok(None) };
    // Smaller networks have no broadcast address.
    let broadcast = (subnet < 31).then(|| Ipv4Addr::from(u32::from(address) | (u32::MAX >> subnet)).into());
    netlink::add(&OwnAddress { address: address.into(), prefix: subnet, index, is_secondary: true }, broadcast)?;
    Ok(Some(link))
}

/// The link whose subnet contains the address, and the prefix. `None`: several links match, or this node already has
/// the address.
fn subnet_of(address: Ipv4Addr, own: &[OwnAddress]) -> Option<(u32, u8)> {
    if own.iter().any(|own| own.address == address) {
        return None;
    }
    let around = own.iter().filter(|own| own.prefix < 32 && own.is_in_subnet(address.into()));
    let mut places = around.map(|own| (own.index, own.prefix));
    places.next().filter(|first| places.all(|other| other == *first))
}

/// Whether packets for the address leave by this link and without a gateway.
fn is_direct(address: Ipv4Addr, index: u32) -> io::Result<bool> {
    let mut body = vec![AF_INET, 32];
    body.resize(12, 0);
    body.extend(attribute(RTA_DST, address.into()));
    let mut is_direct = false;
    let answered = ask(None, (RTM_GETROUTE, REQUEST), &body, |route| {
        let values: Vec<(u16, Option<u32>)> =
            attributes(route, 12).map(|(kind, value)| (kind, number_u32(value, 0))).collect();
        is_direct = values.contains(&(RTA_OIF, Some(index))) && values.iter().all(|(kind, _)| *kind != RTA_GATEWAY);
    });
    match answered {
        // A single response has no end marker.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(is_direct),
        other => other.map(|()| is_direct),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_belongs_to_the_only_link_whose_subnet_contains_it() {
        let own =
            |last, index, prefix| OwnAddress { address: [10, 0, 0, last].into(), index, prefix, is_secondary: false };
        let place = |own: &[OwnAddress]| subnet_of(Ipv4Addr::new(10, 0, 0, 100), own);
        assert_eq!(place(&[own(1, 2, 24), own(7, 2, 24)]), Some((2, 24)));
        assert_eq!(place(&[own(1, 2, 24), own(1, 3, 24)]), None, "two links");
        assert_eq!(place(&[own(1, 2, 24), own(99, 2, 32)]), Some((2, 24)), "a single address has no subnet");
        assert_eq!(place(&[own(1, 2, 24), own(100, 2, 24)]), None, "it is there");
        assert_eq!(place(&[own(1, 2, 27)]), None);
    }

    #[test]
    fn local_addresses_are_read_from_the_kernel() {
        assert_eq!(find(Ipv4Addr::LOCALHOST).unwrap().map(|place| place.prefix), Some(8));
        assert_eq!(find(Ipv4Addr::new(192, 0, 2, 213)).unwrap(), None);
        assert_eq!(
            ethernet(find(Ipv4Addr::LOCALHOST).unwrap().unwrap().index).unwrap(),
            None,
            "the loopback is not Ethernet"
        );
    }
}
