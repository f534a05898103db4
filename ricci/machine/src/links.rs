//! Queries the kernel to check whether an address is on this node and whether its link is up.
//!
//! Used by `kernel_events` to confirm events, and by `agents` for `monitor_link`, which current agents do not support.

use std::io;
use std::net::IpAddr;

use super::netlink::{self, Link, OwnAddress};

/// The kernel's limit for links on top of each other.
const STACK_MAX: usize = 8;
/// How container managers name their end of a veth.
const GUEST_PORTS: [&str; 4] = ["veth", "vnet", "vb-", "lxc"];

/// The addresses and links of this node at one moment.
#[derive(Debug, Default)]
pub struct LinkTable {
    pub addresses: Vec<OwnAddress>,
    pub links: Vec<Link>,
}

impl LinkTable {
    pub fn read() -> io::Result<Self> {
        Ok(Self { addresses: netlink::addresses()?, links: netlink::links()? })
    }

    /// The links that have such an address.
    pub fn with(&self, is_wanted: impl Fn(&OwnAddress) -> bool) -> Vec<Link> {
        self.select(|link| self.addresses.iter().any(|own| own.index == link.index && is_wanted(own)))
    }

    fn select(&self, is_wanted: impl Fn(&Link) -> bool) -> Vec<Link> {
        let mut found: Vec<Link> = self.links.iter().filter(|link| is_wanted(link)).cloned().collect();
        found.iter_mut().filter(|link| has_lost_uplinks(link, &self.links, STACK_MAX)).for_each(Link::cut_off);
        found
    }

    /// The Ethernet link on which this node has the address, or would get it. `name`: the link that cluster.conf names.
    pub fn locate(&self, address: IpAddr, name: Option<&str>) -> Option<Link> {
        let mut found = self.with(|own| own.address == address);
        // The name can end with a label.
        if let Some(name) = name.and_then(|name| name.split(':').next()) {
            found = self.select(|link| link.name == name);
        } else if !found.iter().any(Link::has_neighbours) {
            found = self.with(|own| own.is_in_subnet(address));
        }
        found.retain(|link| link.is_ethernet() && link.has_neighbours());
        found.into_iter().min_by_key(|link| !link.works())
    }
}

/// A bridge keeps its carrier while any port has one, such as that of a guest. So does a VLAN on it.
fn has_lost_uplinks(link: &Link, all: &[Link], depth: usize) -> bool {
    let is_below = |other: &&Link| match link.driver.as_str() {
        "bridge" => other.master == Some(link.index) && is_uplink(other),
        "vlan" | "macvlan" | "ipvlan" => link.parent == Some(other.index),
        _ => false,
    };
    let mut below = all.iter().filter(is_below).peekable();
    depth > 0 && below.peek().is_some() && below.all(|other| !other.works() || has_lost_uplinks(other, all, depth - 1))
}

/// Whether a port of a bridge leads to other machines. A veth does if this node is a container.
fn is_uplink(port: &Link) -> bool {
    match port.driver.as_str() {
        "tun" | "dummy" => false,
        "veth" => port.parent.is_none() && !GUEST_PORTS.iter().any(|prefix| port.name.starts_with(prefix)),
        _ => true,
    }
}

/// Finds the link that has an address, preferring a working link if there are several. `None`: the address is not on
/// this node.
pub fn find(address: IpAddr) -> io::Result<Option<Link>> {
    Ok(LinkTable::read()?.with(|own| own.address == address).into_iter().min_by_key(|link| !link.works()))
}

/// The link with this name.
pub fn named(name: &str) -> io::Result<Option<Link>> {
    Ok(LinkTable::read()?.select(|link| link.name == name).pop())
}

/// See [`LinkTable::locate`].
pub fn locate(address: IpAddr, name: Option<&str>) -> io::Result<Option<Link>> {
    Ok(LinkTable::read()?.locate(address, name))
}

/// The fault that `monitor_link` reports. `None`: there is no fault, or the kernel query failed.
pub fn fault(address: IpAddr) -> Option<String> {
    match find(address) {
        Ok(Some(link)) if !link.works() => {
            Some(format!("the link {} with the address {address} is down (monitor_link)", link.name))
        }
        Ok(_) => None,
        Err(error) => {
            tracing::warn!("cannot query the link of {address}: {error}");
            None
        }
    }
}

/// Whether this node can serve these addresses: every link whose subnet contains one of them must be up. A node with no
/// such link passes.
pub fn serve(addresses: &[IpAddr]) -> io::Result<bool> {
    Ok(LinkTable::read()?
        .with(|own| addresses.iter().any(|&address| own.is_in_subnet(address)))
        .iter()
        .all(Link::works))
}

#[cfg(test)]
mod tests {
    use model::conf::services::addresses::is_in_subnet;

    use super::*;

    #[test]
    fn the_loopback_has_its_address_and_nobody_has_one_for_documentation() {
        let link = find(IpAddr::from([127, 0, 0, 1])).unwrap();
        assert_eq!(link.map(|link| link.name), Some("lo".to_owned()));
        assert_eq!(find(IpAddr::from([192, 0, 2, 213])).unwrap(), None);
        assert_eq!(fault(IpAddr::from([192, 0, 2, 213])), None);
    }

    #[test]
    fn an_address_belongs_to_the_link_of_its_subnet() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        assert!(is_in_subnet(address("10.1.2.200"), address("10.1.2.3"), 24));
        assert!(!is_in_subnet(address("10.1.3.200"), address("10.1.2.3"), 24));
        assert!(is_in_subnet(address("10.1.3.200"), address("192.0.2.1"), 0));
        assert!(is_in_subnet(address("fd00::2"), address("fd00::1"), 64));
        assert!(!is_in_subnet(address("fd00::2"), address("fd00::1"), 128));
        assert!(!is_in_subnet(address("10.1.2.3"), address("::10.1.2.3"), 0));
    }

    #[test]
    fn a_node_is_judged_by_the_links_of_its_services_alone() {
        assert!(serve(&[IpAddr::from([127, 0, 0, 9])]).unwrap());
        assert!(serve(&[]).unwrap());
    }
}
