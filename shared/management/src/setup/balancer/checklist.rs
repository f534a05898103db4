//! Network requirements of NAT, direct routing and tunnels. Requirements on the configuration and on the nodes are
//! tested. Real servers run no ricci, so the administrator must check their settings.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::live::addresses;
use model::conf::services::addresses::is_in_subnet;
use model::conf::services::ldirectord::{METHODS, RealServer, VirtualService};
use model::ids::NodeName;

/// The network settings of a node that affect load balancers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeNetwork {
    pub forwards_ipv4: bool,
    pub forwards_ipv6: bool,
    /// The networks that the node reaches without a router, as `192.0.2.0/24`.
    pub attached: Vec<String>,
}

/// The input of the tests.
#[derive(Debug)]
pub struct NetworkFacts {
    /// The IP resources of the service, with or without a prefix length.
    pub service_addresses: Vec<String>,
    /// The nodes that can run the service; `None` if a node did not report its settings.
    pub nodes: Vec<(NodeName, Option<NodeNetwork>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RequirementState {
    Passed,
    Failed,
    /// A node did not respond, or the configuration has names instead of addresses.
    Untested,
    /// Must be checked on the real servers.
    Manual,
}

/// An item of the checklist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Requirement {
    /// `masq`, `gate` or `ipip`.
    pub method: &'static str,
    /// Stable code, for example `forwarding`.
    pub rule: &'static str,
    pub text: &'static str,
    pub hint: &'static str,
    pub state: RequirementState,
    /// The nodes or addresses that failed, or else those that could not be tested.
    pub subjects: Vec<String>,
}

/// A real server in use.
struct Target<'a> {
    service: &'a VirtualService,
    server: &'a RealServer,
    /// `None` for a hostname.
    host: Option<IpAddr>,
}

/// Each tested node or address with its result; `None` if the result is unknown.
type Results = Vec<(String, Option<bool>)>;
type Test = fn(&Target<'_>, &NetworkFacts) -> Results;

struct Rule {
    code: &'static str,
    methods: &'static [&'static str],
    text: &'static str,
    hint: &'static str,
    test: Option<Test>,
}

const RULES: &[Rule] = &[
    Rule {
        code: "virtual-address",
        methods: &METHODS,
        text: "The virtual address moves with the service",
        hint: "Add the address to the service as an IP address resource",
        test: Some(test_virtual_address),
    },
    Rule {
        code: "forwarding",
        methods: &["masq"],
        text: "IP forwarding is enabled on every node",
        hint: "Set `net.ipv4.ip_forward=1` (IPv6: `net.ipv6.conf.all.forwarding=1`) in `/etc/sysctl.d`",
        test: Some(test_forwarding),
    },
    Rule {
        code: "gateway-address",
        methods: &["masq"],
        text: "The service has a gateway address in the network of the real servers",
        hint: "Add an IP address in that network to the service",
        test: Some(test_gateway),
    },
    Rule {
        code: "default-route",
        methods: &["masq"],
        text: "The real servers use that gateway address as their default route",
        hint: "Check on each real server: `ip route show default`",
        test: None,
    },
    Rule {
        code: "same-segment",
        methods: &["gate"],
        text: "Every node reaches the real servers without a router",
        hint: "Connect the nodes and the real servers to the same network segment, or use the forwarding method `ipip`",
        test: Some(test_segment),
    },
    Rule {
        code: "same-port",
        methods: &["gate", "ipip"],
        text: "The real servers use the port of the virtual service",
        hint: "Correct the port of the real servers, or use the forwarding method `masq`",
        test: Some(test_port),
    },
    Rule {
        code: "loopback-address",
        methods: &["gate"],
        text: "The real servers have the virtual address on `lo`",
        hint: "Check on each real server: `ip address show lo`",
        test: None,
    },
    Rule {
        code: "tunnel-address",
        methods: &["ipip"],
        text: "The real servers have the virtual address on their tunnel interface",
        hint: "Check on each real server: `ip address show up dev tunl0` (IPv6: `ip6tnl0`)",
        test: None,
    },
    Rule {
        code: "reverse-path",
        methods: &["ipip"],
        text: "The real servers accept packets from the tunnel",
        hint: "Set `net.ipv4.conf.tunl0.rp_filter=0` and `net.ipv4.conf.all.rp_filter=0` on each real server",
        test: None,
    },
    Rule {
        code: "arp",
        methods: &["gate", "ipip"],
        text: "The real servers ignore ARP requests for the virtual address",
        hint: "Set `net.ipv4.conf.all.arp_ignore=1` and `net.ipv4.conf.all.arp_announce=2` on each real server",
        test: None,
    },
];

/// The requirements of the forwarding methods in use. Without `facts`, nothing is tested.
pub fn checklist(services: &[VirtualService], facts: Option<&NetworkFacts>) -> Vec<Requirement> {
    let mut list = Vec::new();
    for method in METHODS {
        let targets = targets(services, method);
        for rule in RULES.iter().filter(|rule| !targets.is_empty() && rule.methods.contains(&method)) {
            let (state, subjects) = match (rule.test, facts) {
                (None, _) => (RequirementState::Manual, Vec::new()),
                (Some(_), None) => (RequirementState::Untested, Vec::new()),
                (Some(test), Some(facts)) => {
                    summarize(&targets.iter().flat_map(|target| test(target, facts)).collect())
                }
            };
            list.push(Requirement { method, rule: rule.code, text: rule.text, hint: rule.hint, state, subjects });
        }
    }
    list
}

fn targets<'a>(services: &'a [VirtualService], method: &str) -> Vec<Target<'a>> {
    let mut targets = Vec::new();
    for service in services {
        for server in service.servers.iter().filter(|server| !server.is_out && server.method == method) {
            let hosts = addresses(service, server, None).into_iter().map(|(address, _)| host(&address));
            let remote = hosts.filter(|host| !host.is_some_and(|host| host.is_loopback()));
            targets.extend(remote.map(|host| Target { service, server, host }));
        }
    }
    targets
}

fn summarize(results: &BTreeSet<(String, Option<bool>)>) -> (RequirementState, Vec<String>) {
    for (state, wanted) in [(RequirementState::Failed, Some(false)), (RequirementState::Untested, None)] {
        let subjects: Vec<String> =
            results.iter().filter(|(_, result)| *result == wanted).map(|(subject, _)| subject.clone()).collect();
        if !subjects.is_empty() {
            return (state, subjects);
        }
    }
    (if results.is_empty() { RequirementState::Untested } else { RequirementState::Passed }, Vec::new())
}

fn test_virtual_address(target: &Target<'_>, facts: &NetworkFacts) -> Results {
    let is_resource = |wanted| facts.service_addresses.iter().any(|address| host(address) == Some(wanted));
    vec![(target.service.address.clone(), host(&target.service.address).map(is_resource))]
}

fn test_forwarding(target: &Target<'_>, facts: &NetworkFacts) -> Results {
    let is_ipv6 = target.host.map_or(target.service.address.starts_with('['), |host| host.is_ipv6());
    let forwards = |network: &NodeNetwork| if is_ipv6 { network.forwards_ipv6 } else { network.forwards_ipv4 };
    facts.nodes.iter().map(|(node, network)| (node.to_string(), network.as_ref().map(forwards))).collect()
}

fn test_gateway(target: &Target<'_>, facts: &NetworkFacts) -> Results {
    let gateways = || facts.service_addresses.iter().filter_map(|address| host(address));
    test_networks(target, facts, |network| gateways().any(|gateway| contains(network, gateway)))
}

fn test_segment(target: &Target<'_>, facts: &NetworkFacts) -> Results {
    test_networks(target, facts, |_| true)
}

/// Whether each node shares a suitable network with the server. The addresses of the service add their networks to the
/// node that runs it.
fn test_networks(target: &Target<'_>, facts: &NetworkFacts, is_suitable: impl Fn(&str) -> bool) -> Results {
    let test = |(node, settings): &(NodeName, Option<NodeNetwork>)| match (settings, target.host) {
        (None, _) => (node.to_string(), None),
        (_, None) => (target.server.address.clone(), None),
        (Some(settings), Some(host)) => {
            let mut networks = settings.attached.iter().chain(&facts.service_addresses);
            (format!("{node} → {host}"), Some(networks.any(|network| contains(network, host) && is_suitable(network))))
        }
    };
    facts.nodes.iter().map(test).collect()
}

fn test_port(target: &Target<'_>, _: &NetworkFacts) -> Results {
    let ports = [&target.service.address, &target.server.address]
        .map(|address| address.rsplit_once(':').map(|(_, port)| port).filter(|port| !port.ends_with(']')));
    let is_same = match ports {
        // A port name can stand for the other port's number.
        [Some(front), Some(back)] if front != back => front.parse::<u16>().and(back.parse::<u16>()).ok().map(|_| false),
        _ => Some(true),
    };
    vec![(target.server.address.clone(), is_same)]
}

/// The IP address without its port or prefix length.
fn host(address: &str) -> Option<IpAddr> {
    address.parse::<SocketAddr>().map(|address| address.ip()).ok().or_else(|| address.split('/').next()?.parse().ok())
}

/// A network without a prefix length is a single address.
fn contains(network: &str, address: IpAddr) -> bool {
    let length = network.split_once('/').and_then(|(_, length)| length.parse().ok());
    host(network).is_some_and(|base| is_in_subnet(address, base, length.unwrap_or(u8::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::conf::services::ldirectord::parse;

    #[test]
    fn unmet_requirements_name_their_nodes_and_servers() {
        let table: [(&str, &str, &[&str]); 10] = [
            ("192.0.2.80:80", "10.0.0.11:8080 masq", &[]),
            ("192.0.2.80:80", "10.0.1.11:80 masq", &["gateway-address Failed a → 10.0.1.11"]),
            ("192.0.2.81:80", "10.0.1.11 gate", &["virtual-address Failed 192.0.2.81:80"]),
            ("192.0.2.80:80", "10.0.1.255->10.0.2.0:80 gate", &["same-segment Failed a → 10.0.2.0"]),
            ("192.0.2.80:80", "192.0.2.11:80 gate", &[]),
            ("192.0.2.80:80", "10.9.0.11:81 ipip", &["same-port Failed 10.9.0.11:81"]),
            ("192.0.2.80:80", "web:http gate", &["same-segment Untested web:http", "same-port Untested web:http"]),
            ("7", "10.0.0.11 gate", &["virtual-address Untested 7"]),
            ("[2001:db8::80]:80", "[2001:db8::11]:80 masq", &["forwarding Failed a"]),
            ("[2001:db8::80]:80", "[2001:db8::11] gate", &[]),
        ];
        let attached = ["10.0.0.0/24", "10.0.1.0/24", "2001:db8::/64"].map(String::from).into();
        let facts = NetworkFacts {
            service_addresses: ["192.0.2.80/24", "10.0.0.1", "2001:db8::80"].map(String::from).into(),
            nodes: vec![("a".into(), Some(NodeNetwork { forwards_ipv4: true, forwards_ipv6: false, attached }))],
        };
        for (address, server, expected) in table {
            let list = checklist(&parse(&format!("virtual={address}\n    real={server}")).services, Some(&facts));
            assert!(!list.is_empty() && list.iter().all(|item| server.ends_with(item.method)), "{list:?}");
            let unmet = list.iter().filter(|item| !item.subjects.is_empty());
            let unmet = unmet.map(|item| format!("{} {:?} {}", item.rule, item.state, item.subjects.join(", ")));
            assert_eq!(unmet.collect::<Vec<_>>(), expected, "{server}");
        }
    }

    #[test]
    fn unreachable_node_is_untested() {
        let facts = NetworkFacts { service_addresses: Vec::new(), nodes: vec![("a".into(), None)] };
        let list = checklist(&parse("virtual=7\n    real=10.0.0.11 masq").services, Some(&facts));
        assert!(list.iter().all(|item| matches!(item.state, RequirementState::Untested | RequirementState::Manual)));
    }
}
