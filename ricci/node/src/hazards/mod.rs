//! Gathers the facts of this node that matter only at its next boot, for its next large packet, or when
//! its network manager restarts. rgmanager shares
//! them as evidence, and `clustat --diagnose` gathers them afresh. Changes nothing.

mod boot;
pub mod network_managers;

use std::net::IpAddr;
use std::time::Duration;

use machine::ping::ping;
use machine::process::stdout_or_empty;
use management::health::diagnosis::facts::{ConfFile, Interface, NodeFacts, Outline};
use model::conf::types::{Conf, Node};
use model::ids::NodeName;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::corosync::query::{self, NodeLinks};
use crate::fencing::{guest, lost_node};

/// Time limit of each source.
pub const LIMIT: Duration = Duration::from_secs(3);
const ECHO_WAIT: Duration = Duration::from_millis(300);
/// The first large request may only teach the kernel the MTU of the path.
const ECHO_ROUNDS: usize = 4;
/// The headers of IPv4 and ICMP, and the mark of a request. IPv6 has 20 bytes more.
const ECHO_BYTES: usize = 44;

/// `address`: that of the node's first link, if corosync may not be running.
pub async fn gather(conf: &Conf, node: &Node, address: Option<String>) -> NodeFacts {
    let network = async {
        let mut others = query::link_status(LIMIT).await.unwrap_or_default();
        others.retain(|other| !other.is_local && other.reachable);
        let interface = interface(address.or_else(|| Some(others.first()?.links.first()?.from_address.clone()))).await;
        let mut probes = JoinSet::new();
        for other in others {
            probes.spawn(loses_large_packets(other, interface.as_ref().map(|own| own.mtu)));
        }
        let mut lossy = Vec::from_iter(probes.join_all().await.into_iter().flatten());
        lossy.sort();
        (interface, lossy)
    };
    let (lacks, starts_at_boot, (interface, lose_large_packets)) =
        tokio::join!(Box::pin(boot::started_at_boot(conf, node)), boot::is_cluster_enabled(), Box::pin(network));
    let own = interface.as_ref().map(|it| it.name.as_str());
    let address_removers = Box::pin(network_managers::removers(conf, node, own)).await;
    let is_guest = Box::pin(guest::is_guest()).await;
    let machine = NodeFacts { is_guest, network_identity: lost_node::own_identity(conf), ..NodeFacts::default() };
    let qdevice = conf.qdevice.as_ref().map(|device| device.host.clone());
    let conf = ConfFile::Usable(Outline { qdevice, ..Outline::default() });
    NodeFacts { conf, address_removers, lacks, starts_at_boot, interface, lose_large_packets, ..machine }
}

/// The name of the node if it answers every small request, and no large one.
async fn loses_large_packets(other: NodeLinks, mtu: Option<u32>) -> Option<NodeName> {
    let address: IpAddr = other.links.first()?.to_address.parse().ok()?;
    let large = usize::from(u16::try_from(mtu?).ok()?).checked_sub(ECHO_BYTES + 20 * usize::from(address.is_ipv6()))?;
    let echo = |padding| tokio::time::timeout(ECHO_WAIT, ping(address, padding));
    for _ in 0..ECHO_ROUNDS {
        echo(large).await.err()?;
        echo(0).await.ok()?.ok()?;
    }
    other.name
}

/// The interface that has an address.
async fn interface(address: Option<String>) -> Option<Interface> {
    let address: IpAddr = address?.parse().ok()?;
    let shown = stdout_or_empty("ip", &["-json", "address", "show", "to", &address.to_string()], LIMIT).await;
    let links: Value = serde_json::from_str(&shown).ok()?;
    let link = links.as_array()?.iter().find(|link| link.get("ifname").is_some())?;
    let prefix = link["addr_info"].as_array()?.iter().find_map(|it| u32::try_from(it["prefixlen"].as_u64()?).ok())?;
    let (bits, length) = match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()), 32_u32),
        IpAddr::V6(address) => (address.to_bits(), 128),
    };
    let subnet = format!("{:x}/{prefix}", bits.checked_shr(length.checked_sub(prefix)?)?);
    Some(Interface { name: link["ifname"].as_str()?.to_owned(), mtu: link["mtu"].as_u64()?.try_into().ok()?, subnet })
}
