//! Compares `ldirectord.cf` with the kernel's table.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{KernelServer, KernelService, KernelTable};
use model::conf::services::ldirectord::{RealServer, VirtualService, parse};

/// Maximum number of addresses shown for a range in a `real` line.
const RANGE_MAX: u32 = 256;

/// What becomes of new connections to a real server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Use")]
pub enum RealServerState {
    InUse,
    /// Its weight is 0 in the configuration: existing connections continue.
    Draining,
    /// ldirectord has removed it, or has set its weight to 0.
    NotResponding,
    OutOfUse,
    /// The kernel still has the settings of the configuration before.
    Changing,
    /// The configuration names the server or its port, and the kernel has numbers.
    Unknown,
}

/// A configured real server and its state in the kernel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LiveServer {
    /// Of the virtual service.
    pub service: String,
    pub address: String,
    /// Line in the configuration. Counts from 1.
    pub line: u32,
    #[serde(rename = "use")]
    pub in_use: RealServerState,
    pub configured_weight: u32,
    /// In the kernel; `null` if the kernel does not have the server.
    pub weight: Option<u32>,
    /// Established connections.
    pub active: u32,
    /// Connections that are being closed.
    pub inactive: u32,
}

/// The state of a load balancer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Live")]
pub struct BalancerState {
    pub servers: Vec<LiveServer>,
    /// Virtual services whose connections go to the fallback server.
    pub on_fallback: Vec<String>,
}

/// The state of all servers in a configuration.
pub fn live(config: &str, table: &KernelTable) -> BalancerState {
    let mut live = BalancerState::default();
    for service in parse(config).services {
        let kernel = table.services.iter().find(|one| is_same(&service, one));
        let found = |address: &str| kernel?.servers.iter().find(|server| server.address == address);
        let mut known: Vec<String> = Vec::new();
        let mut has_names = false;
        for server in &service.servers {
            for (address, is_known) in addresses(&service, server, kernel) {
                let kernel = found(&address);
                known.push(address.clone());
                has_names |= !is_known;
                live.servers.push(LiveServer {
                    service: service.address.clone(),
                    address,
                    line: server.line,
                    in_use: if is_known { in_use(server, kernel) } else { RealServerState::Unknown },
                    configured_weight: server.weight,
                    weight: kernel.map(|kernel| kernel.weight),
                    active: kernel.map_or(0, |kernel| kernel.active),
                    inactive: kernel.map_or(0, |kernel| kernel.inactive),
                });
            }
        }
        let is_fallback = |server: &KernelServer| server.weight > 0 && !known.contains(&server.address);
        if !has_names && kernel.is_some_and(|kernel| kernel.servers.iter().any(is_fallback)) {
            live.on_fallback.push(service.address);
        }
    }
    live
}

/// The virtual services that send new connections to no real server. Leaves out those with a name for their address or
/// port.
pub fn without_server(config: &str, table: &KernelTable) -> Vec<String> {
    let is_numeric = |address: &str| address.parse::<SocketAddr>().is_ok() || address.parse::<u32>().is_ok();
    let has_server = |service: &VirtualService| {
        let kernel = table.services.iter().find(|one| is_same(service, one));
        let real: Vec<_> = service.servers.iter().flat_map(|server| addresses(service, server, kernel)).collect();
        kernel.iter().flat_map(|kernel| &kernel.servers).filter(|server| server.weight > 0).any(|server| {
            // A name can stand for any address but that of the fallback page.
            let is_remote = server.address.parse::<SocketAddr>().is_ok_and(|address| !address.ip().is_loopback());
            real.iter().any(|(address, is_known)| if *is_known { *address == server.address } else { is_remote })
        })
    };
    let services = parse(config).services.into_iter();
    services.filter(|service| is_numeric(&service.address) && !has_server(service)).map(|it| it.address).collect()
}

fn in_use(server: &RealServer, kernel: Option<&KernelServer>) -> RealServerState {
    match (server.is_out, server.weight, kernel.map(|kernel| kernel.weight)) {
        (true, _, None) => RealServerState::OutOfUse,
        (true, _, Some(_)) => RealServerState::Changing,
        (false, 0, Some(0)) => RealServerState::Draining,
        (false, _, None | Some(0)) => RealServerState::NotResponding,
        (false, wanted, Some(weight)) if wanted == weight => RealServerState::InUse,
        (false, ..) => RealServerState::Changing,
    }
}

fn is_same(service: &VirtualService, kernel: &KernelService) -> bool {
    let protocol = service.setting("protocol").unwrap_or(match service.address.rsplit_once(':') {
        None => "fwm",
        Some((_, "53")) => "udp",
        Some(_) => "tcp",
    });
    let address = service.address.parse::<SocketAddr>().map_or(service.address.clone(), |it| it.to_string());
    protocol == kernel.protocol && address == kernel.address
}

/// The addresses of a `real` line as the kernel writes them. `false` if it has names, which only the node can resolve.
pub(super) fn addresses(
    service: &VirtualService,
    server: &RealServer,
    kernel: Option<&KernelService>,
) -> Vec<(String, bool)> {
    let named = || vec![(server.address.clone(), false)];
    let port_of_service = service.address.parse::<SocketAddr>().map(|address| address.port()).ok();
    let (hosts, port) = match server.address.rsplit_once(':') {
        // An IPv6 address without a port.
        Some((_, port)) if port.ends_with(']') => (server.address.as_str(), None),
        Some((hosts, port)) => (hosts, Some(port)),
        None => (server.address.as_str(), None),
    };
    let Ok(port) = port.map(str::parse::<u16>).transpose() else { return named() };
    let Some(hosts) = range(hosts) else { return named() };
    // Only `masq` can change the port.
    let port = if server.method == "masq" { port.or(port_of_service) } else { port_of_service.or(port) };
    let on = |host: IpAddr| match port {
        Some(port) => SocketAddr::new(host, port).to_string(),
        // With a firewall mark, any port matches.
        None => {
            let is_host = |one: &&KernelServer| one.address.parse::<SocketAddr>().is_ok_and(|it| it.ip() == host);
            let found = kernel.and_then(|kernel| kernel.servers.iter().find(is_host));
            found.map_or(host.to_string(), |found| found.address.clone())
        }
    };
    hosts.into_iter().map(|host| (on(host), true)).collect()
}

/// `192.0.2.11`, `[2001:db8::11]`, or `192.0.2.11->192.0.2.14`.
fn range(hosts: &str) -> Option<Vec<IpAddr>> {
    let Some((first, last)) = hosts.split_once("->") else {
        return Some(vec![hosts.trim_start_matches('[').trim_end_matches(']').parse().ok()?]);
    };
    let first: Ipv4Addr = first.parse().ok()?;
    let last: Ipv4Addr = last.parse().ok()?;
    let first = u32::from(first);
    let last = u32::from(last);
    Some((first..=last.min(first.saturating_add(RANGE_MAX))).map(|host| Ipv4Addr::from(host).into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::balancer::read_table;

    fn told(config: &str, table: &str) -> (Vec<String>, Vec<String>) {
        let live = live(config, &read_table(table));
        let server = |one: &LiveServer| format!("{} {:?} {:?} {}", one.address, one.in_use, one.weight, one.active);
        (live.servers.iter().map(server).collect(), live.on_fallback)
    }

    #[test]
    fn each_server_has_its_state_in_the_kernel() {
        let config = "virtual=192.0.2.80:80\n    real=192.0.2.11:80 masq 5\n    real=192.0.2.12:80 masq\n    \
            real=192.0.2.13 masq 0\n    #real=192.0.2.14:80 masq\n    real=192.0.2.15:80 masq 2\n    real=web6:80 masq\n    \
            real=192.0.2.17->192.0.2.18:80 masq\n";
        let table = "TCP  C0000250:0050 wlc  \n  -> C000020B:0050 Masq 5 12 3\n  -> C000020C:0050 Masq 0 1 0\n  -> \
            C000020D:0050 Masq 0 2 0\n  -> C000020F:0050 Masq 1 0 0\n  -> C0000211:0050 Masq 1 7 0\n";
        let expected = [
            "192.0.2.11:80 InUse Some(5) 12",
            "192.0.2.12:80 NotResponding Some(0) 1",
            "192.0.2.13:80 Draining Some(0) 2",
            "192.0.2.14:80 OutOfUse None 0",
            "192.0.2.15:80 Changing Some(1) 0",
            "web6:80 Unknown None 0",
            "192.0.2.17:80 InUse Some(1) 7",
            "192.0.2.18:80 NotResponding None 0",
        ];
        assert_eq!(told(config, table), (expected.map(str::to_owned).to_vec(), vec![]));
    }

    #[test]
    fn only_a_real_server_with_a_weight_serves() {
        let table = |weight| {
            format!("TCP  C0000250:0050 wlc\n  -> C000020B:0050 Masq {weight} 0 0\n  -> 7F000001:0050 Local 1 4 0\n")
        };
        for (port, real, table, is_told) in [
            ("80", "192.0.2.11", table(1), false),
            ("80", "192.0.2.11", table(0), true),
            ("80", "192.0.2.12", table(1), true),
            ("80", "192.0.2.11", String::new(), true),
            ("80", "127.0.0.1", table(0), false),
            ("80", "web1", table(1), false),
            ("80", "web1", table(0), true),
            ("http", "192.0.2.11", table(1), false),
        ] {
            let config = format!("virtual=192.0.2.80:{port}\n    real={real}:80 masq\n");
            let expected = Vec::from_iter(is_told.then_some("192.0.2.80:80"));
            assert_eq!(without_server(&config, &read_table(&table)), expected, "{config}{table}");
        }
    }

    #[test]
    fn fallback_server_is_in_use_if_no_other_responds() {
        let config = "virtual=192.0.2.80:80\n    real=192.0.2.11:8080 gate\n    fallback=127.0.0.1:80\nvirtual=7\n    \
            real=192.0.2.12 gate\n";
        let table = "TCP  C0000250:0050 wlc  \n  -> C000020B:0050 Route 0 0 0\n  -> 7F000001:0050 Local 1 4 0\nFWM  \
            00000007 wlc \n  -> C000020C:0000 Route 1 3 0\n";
        let servers = ["192.0.2.11:80 NotResponding Some(0) 0", "192.0.2.12:0 InUse Some(1) 3"];
        assert_eq!(told(config, table), (servers.map(str::to_owned).to_vec(), vec!["192.0.2.80:80".to_owned()]));
    }
}
