//! Whether a node that has left the membership still answers on the network. Only an answer from the node itself counts.
//!
//! Routers and switches answer ARP for dead machines, firewalls refuse connections to them, and proxies accept those. None
//! of them returns an echo or completes a TLS handshake. A machine that has taken over an address has another MAC address.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use machine::netlink::{self, Link};
use machine::ping::ping;
use machine::process::stdout_or_empty;
use management::health::diagnosis::facts::NetworkIdentity;
use management::wire::api::PORT;
use model::conf::services::without_fencing::floating_addresses;
use model::conf::types::Conf;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::client_checks::tls;

/// An administrator waits, and services are down meanwhile.
const ANSWER_LIMIT: Duration = Duration::from_millis(750);
const ECHO_EVERY: Duration = Duration::from_millis(250);
const IP_LIMIT: Duration = Duration::from_secs(2);
/// Of each kind in an identity, and of the floating addresses of a search.
const ADDRESSES_MAX: usize = 32;

/// What the cluster knows about a lost node.
#[derive(Debug, Default)]
pub struct LostNodeSearch {
    /// The addresses of its cluster links. They may be behind a router.
    pub links: Vec<IpAddr>,
    /// The floating addresses of its services.
    pub floating: Vec<IpAddr>,
    /// What it has reported as a member. Empty for earlier releases, or if this rgmanager has started since.
    pub identity: NetworkIdentity,
    /// The MAC addresses of the other nodes.
    pub other_hardware: BTreeSet<String>,
}

impl LostNodeSearch {
    /// The first address at which the node answers.
    pub async fn run(&self) -> Option<IpAddr> {
        let local = netlink::addresses().unwrap_or_default();
        let all = self.links.iter().chain(&self.identity.addresses).chain(self.floating.iter().take(ADDRESSES_MAX));
        let mut seen = BTreeSet::from_iter(local.iter().map(|own| own.address));
        let asked = Vec::from_iter(all.copied().filter(|address| !address.is_loopback() && seen.insert(*address)));
        let answers = join_all(asked.into_iter().map(|address| async move {
            let is_node =
                Box::pin(responds(address)).await && self.is_node(address, neighbor(address).await.as_deref());
            is_node.then_some(address)
        }));
        answers.await.into_iter().flatten().next()
    }

    /// `hardware`: the MAC address that has answered; `None` behind a router, where a load balancer could have done so.
    fn is_node(&self, address: IpAddr, hardware: Option<&str>) -> bool {
        match hardware {
            None => self.links.contains(&address),
            Some(hardware) if self.identity.is_empty() => !self.other_hardware.contains(hardware),
            Some(hardware) => self.identity.hardware.iter().any(|own| own == hardware),
        }
    }
}

async fn responds(address: IpAddr) -> bool {
    let echo = async {
        while let Ok(Err(_)) | Err(_) = timeout(ECHO_EVERY, ping(address, 0)).await {
            sleep(ECHO_EVERY / 5).await;
        }
    };
    let first = async {
        tokio::select! {
            () = echo => {}
            Ok(()) = greet_ricci(address) => {}
        }
    };
    timeout(ANSWER_LIMIT, first).await.is_ok()
}

/// Nothing is sent after the handshake.
async fn greet_ricci(address: IpAddr) -> io::Result<()> {
    let connector = TlsConnector::from(Arc::new(tls::unverified().map_err(io::Error::other)?));
    connector.connect(address.into(), TcpStream::connect((address, PORT)).await?).await.map(drop)
}

async fn neighbor(address: IpAddr) -> Option<String> {
    let entry = stdout_or_empty("ip", &["neighbor", "show", "to", &address.to_string()], IP_LIMIT).await;
    entry.split_whitespace().skip_while(|word| *word != "lladdr").nth(1).map(str::to_owned)
}

/// The identity of this node, for the day when the others lose it.
pub fn own_identity(conf: &Conf) -> NetworkIdentity {
    // The ports of containers and guests come and go.
    let is_own = |link: &Link| link.master.is_none() || !["veth", "tun"].contains(&link.driver.as_str());
    let mut links = netlink::links().unwrap_or_default();
    links.retain(|link| link.has_neighbours() && is_own(link));
    let floating = BTreeSet::from_iter(conf.services.iter().flat_map(floating_addresses).map(|it| it.address));
    let mut addresses = netlink::addresses().unwrap_or_default();
    addresses.retain(|own| {
        let is_link_local = matches!(own.address, IpAddr::V6(address) if address.is_unicast_link_local());
        !is_link_local && !floating.contains(&own.address) && links.iter().any(|link| link.index == own.index)
    });
    let text = |bytes: [u8; 6]| bytes.map(|byte| format!("{byte:02x}")).join(":");
    NetworkIdentity {
        addresses: addresses.iter().map(|own| own.address).take(ADDRESSES_MAX).collect(),
        hardware: links.iter().filter_map(|link| link.hardware).map(text).take(ADDRESSES_MAX).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_counts_only_if_nothing_shows_that_it_is_from_another_machine() {
        let [link, floating] = [[192, 0, 2, 11_u8], [192, 0, 2, 80]].map(IpAddr::from);
        for (known, address, hardware, expected) in [
            (&["own"][..], floating, Some("own"), true),
            (&["own"], floating, Some("stranger"), false),
            (&["own"], link, Some("stranger"), false),
            (&["own"], link, None, true),
            (&["own"], floating, None, false),
            (&[], floating, Some("own"), true),
            (&[], floating, Some("member"), false),
        ] {
            let hardware_of_node = known.iter().map(|it| (*it).to_owned()).collect();
            let search = LostNodeSearch {
                links: vec![link],
                floating: vec![floating],
                identity: NetworkIdentity { addresses: Vec::new(), hardware: hardware_of_node },
                other_hardware: ["member".to_owned()].into(),
            };
            assert_eq!(search.is_node(address, hardware), expected, "{known:?} {address} {hardware:?}");
        }
    }
}
