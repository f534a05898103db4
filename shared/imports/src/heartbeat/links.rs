//! The communication links in `ha.cf`: what they reveal about the network, and what the import cannot preserve.

use std::net::IpAddr;

use super::address::Address;
use super::ha_cf::Entry;
use super::settings::{MEDIA, place};
use crate::File;
use crate::report::{Report, SourceLocation};
use model::sentence;

/// A network interface or serial line of Heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) name: String,
    /// Where the link first appears.
    place: SourceLocation,
    /// Addresses of `ucast` lines.
    peers: Vec<IpAddr>,
    /// Number of unicast lines.
    unicasts: usize,
    /// Reaches all nodes with one line.
    is_shared: bool,
    is_serial: bool,
}

/// Heartbeat's limit.
const LINKS_MAX: usize = 64;

/// All links, each device once.
pub(super) fn read(entries: &[Entry]) -> Vec<Link> {
    let mut links: Vec<Link> = Vec::new();
    for entry in entries.iter().filter(|entry| MEDIA.contains(&entry.name)) {
        let is_list = matches!(entry.name, "bcast" | "udp" | "serial");
        let devices = if is_list { entry.words() } else { entry.words().get(..1).unwrap_or_default() };
        for device in devices {
            let known = links.iter().position(|link| link.name == *device);
            let index = known.unwrap_or(links.len());
            if known.is_none() {
                if links.len() == LINKS_MAX {
                    return links;
                }
                let is_serial = entry.name == "serial";
                let name = device.clone();
                let place = place(entry);
                links.push(Link { name, place, peers: Vec::new(), unicasts: 0, is_shared: false, is_serial });
            }
            links[index].is_shared |= !matches!(entry.name, "ucast" | "ucast6");
            if matches!(entry.name, "ucast" | "ucast6") {
                let peer: Option<IpAddr> = entry.words().get(1).and_then(|peer| peer.split('%').next()?.parse().ok());
                links[index].peers.extend(peer);
                links[index].unicasts += 1;
            }
        }
    }
    links
}

/// Reports findings about the links and what the administrator must add.
pub(super) fn report_links(links: &[Link], nodes: usize, report: &mut Report) {
    let Some(first) = links.first() else {
        let text = "ha.cf has no link between the nodes; Heartbeat does not start";
        return report.warning(File::HaCf.whole(), "link-missing", text, "nodes connect by hostname");
    };
    let are_all_reached = links.iter().any(|link| link.is_shared);
    for link in links.iter().filter(|link| !are_all_reached && link.unicasts > 0 && link.unicasts + 1 == nodes) {
        let text = sentence!(
            "{link} has no ucast line for one of the {nodes} nodes; if all nodes use this same ha.cf, that \
                 node receives no heartbeats",
            link = link.name,
            nodes
        );
        report.warning(link.place, "ucast-one-way", text, "corosync connects all nodes in both directions");
    }
    if nodes < 2 {
        return;
    }
    let names: Vec<&str> = links.iter().map(|link| link.name.as_str()).collect();
    let names = names.join(", ");
    let text = match links.iter().any(|link| link.is_serial) {
        true => sentence!(
            "Heartbeat used {names} to connect the nodes, but corosync does not support serial links. Which \
                 second network or direct cable connects the nodes?",
            names
        ),
        false => sentence!(
            "Heartbeat used {names} to connect the nodes. Which IP address should each node use for a second \
             cluster link?",
            names
        ),
    };
    let default = "the cluster uses one link, on the addresses that the node names resolve to; add a second link \
        with ccs --addalt NODE ADDRESS";
    let second = links.iter().find(|link| link.is_serial).or(links.get(1)).unwrap_or(first);
    report.ask(second.place, "second-link", text, default);
}

/// A service address must be in its interface's network and must not belong to a node.
pub(super) fn check_address(address: &Address, links: &[Link], place: SourceLocation, report: &mut Report) {
    if links.iter().any(|link| link.peers.contains(&address.address)) {
        let text = sentence!("{address} is the address of a node in ha.cf", address = address.address);
        return report.error(place, "address-taken", text, "a service needs an address of its own");
    }
    let Some(link) = links.iter().find(|link| Some(&link.name) == address.interface.as_ref()) else { return };
    // An address can be a network of its own.
    let longest = if address.address.is_ipv4() { 32 } else { 128 };
    let Some(prefix) = address.prefix.filter(|prefix| *prefix < longest) else { return };
    if let Some(peer) = link.peers.iter().find(|peer| !is_same_network(address.address, **peer, prefix)) {
        let text = sentence!(
            "{address} is not in the network of {link}, where a node has the address {peer}",
            address = address.text(),
            link = link.name,
            peer
        );
        report.warning(place, "address-subnet", text, "check the address");
    }
}

/// Addresses of different families are not compared.
fn is_same_network(one: IpAddr, other: IpAddr, prefix: u8) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            let differing = u32::from(one) ^ u32::from(other);
            differing.leading_zeros() >= u32::from(prefix)
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => {
            let differing = u128::from(one) ^ u128::from(other);
            differing.leading_zeros() >= u32::from(prefix)
        }
        _ => true,
    }
}
