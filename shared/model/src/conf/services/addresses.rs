//! Service addresses, and findings for addresses that a node or another machine already uses.
//!
//! Pure: the caller probes the network before it accepts a configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::start_order::start_order;
use crate::agents::footprint::{FootprintItem, things};
use crate::conf::finding::{ConfLocation, Finding, Severity};
use crate::conf::types::Service;
use crate::conf::{LoadedConf, view};
use crate::ids::ServiceName;
use crate::sentence;

/// The floating IP addresses of a service.
pub fn addresses_of(service: &Service) -> Vec<IpAddr> {
    let address = |thing| if let FootprintItem::Address(address) = thing { Some(address) } else { None };
    start_order(service).into_iter().flat_map(things).filter_map(address).collect()
}

/// Whether `address` is in the network `own`/`prefix`.
pub fn is_in_subnet(address: IpAddr, own: IpAddr, prefix: u8) -> bool {
    let same = |left: u128, right: u128, bits: u32| {
        let host_bits = bits.saturating_sub(u32::from(prefix));
        (left ^ right).checked_shr(host_bits).unwrap_or_default() == 0
    };
    match (address, own) {
        (IpAddr::V4(address), IpAddr::V4(own)) => same(u32::from(address).into(), u32::from(own).into(), 32),
        (IpAddr::V6(address), IpAddr::V6(own)) => same(address.into(), own.into(), 128),
        _ => false,
    }
}

/// A service's address in a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressUse {
    pub service: ServiceName,
    pub starts_by_itself: bool,
    pub place: ConfLocation,
}

/// The addresses that services use.
pub fn address_uses(loaded: &LoadedConf) -> BTreeMap<IpAddr, AddressUse> {
    let Some(conf) = &loaded.conf else { return BTreeMap::new() };
    let waiting = conf.services.iter().filter(|service| !service.autostart).map(|service| &service.name);
    let waiting: BTreeSet<&ServiceName> = waiting.collect();
    let mut uses = BTreeMap::new();
    for located in view::read_located(&loaded.document).resources {
        for thing in things(&located.resource) {
            let FootprintItem::Address(address) = thing else { continue };
            uses.entry(address).or_insert_with(|| AddressUse {
                starts_by_itself: !waiting.contains(&located.service),
                service: located.service.clone(),
                place: loaded.document.place(located.element),
            });
        }
    }
    uses
}

impl AddressUse {
    /// The address belongs to a node of the cluster.
    pub fn of_node(self, address: IpAddr, node: &str) -> Finding {
        let service = self.service;
        Finding {
            rule: "address-taken".to_owned(),
            severity: Severity::Error,
            place: self.place,
            text: sentence!(
                "{address} is the address of the node {node}, so using it for {service} would cut that node \
                     off from the network",
                address,
                node,
                service
            )
            .into(),
            hint: "choose an address that nothing but this service uses".into(),
        }
    }

    /// Another machine answers at the address.
    pub fn of_machine(self, address: IpAddr) -> Finding {
        Finding {
            rule: "address-in-use".to_owned(),
            // A service without autostart can wait until the other machine releases the address.
            severity: if self.starts_by_itself { Severity::Error } else { Severity::Warning },
            place: self.place,
            text: sentence!("another machine already uses the address {address}", address).into(),
            hint: "use an unused address, or remove it from the other machine".into(),
        }
    }

    /// A device claims the address but ignores pings. Only a warning, because cloud networks and routers with proxy ARP
    /// claim unused addresses too.
    pub fn of_neighbor(self, address: IpAddr, mac: &str) -> Finding {
        Finding {
            severity: Severity::Warning,
            text: sentence!(
                "the address {address} may be in use: a device with the MAC address {mac} already responds to it",
                address,
                mac
            )
            .into(),
            ..self.of_machine(address)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_in_use_is_rejected_unless_autostart_is_off() {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
            <resources><ip address='10.0.0.1/24'/></resources><service name='x'><ip ref='10.0.0.1/24'/></service>\
            <service name='y' autostart='0'><ip address='2001:DB8::1'/></service></rm></cluster>";
        let uses = address_uses(&crate::conf::load(text));
        let found = uses.into_iter().map(|(address, used)| used.of_machine(address));
        let found: Vec<_> = found.map(|finding| (finding.severity, String::from(finding.text))).collect();
        let text = |address: &str| format!("another machine already uses the address {address}");
        assert_eq!(found, [(Severity::Error, text("10.0.0.1")), (Severity::Warning, text("2001:db8::1"))]);
    }
}
