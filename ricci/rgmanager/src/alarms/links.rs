//! Finds links of the cluster that are down while another link to the same node works, and a node that has no
//! carrier on any of them.

use std::collections::BTreeMap;

use machine::links;
use management::health::diagnosis::network::no_carrier;
use model::ids::{NodeId, NodeName, Time};
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};
use node::carrier::LinkInterfaces;
use node::corosync::query::NodeLinks;

/// The links of a node that starts or fails do not change at the same moment.
const DOWN_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct DeadLinks {
    /// Since when each link is down, by its number and node.
    since: BTreeMap<(u8, NodeId), Time>,
    interfaces: LinkInterfaces,
}

/// A link of this node that has been down for `DOWN_MS`.
struct LinkOutage<'a> {
    number: u8,
    /// This node's address on the link.
    address: &'a str,
    /// The nodes that it does not reach.
    others: Vec<&'a str>,
}

impl DeadLinks {
    /// One alarm per link number.
    pub(crate) fn alarms(&mut self, now: Time, local: &NodeName, nodes: &[NodeLinks]) -> Vec<Alarm> {
        let before = std::mem::take(&mut self.since);
        let own = self.interfaces.read(nodes);
        if own.is_cut_off {
            return vec![no_carrier(local, &own.dead, now)];
        }
        let mut outages = BTreeMap::new();
        for node in nodes.iter().filter(|node| node.reachable && !node.is_local) {
            for link in node.links.iter().filter(|link| !link.connected) {
                let number = link.number;
                let since = before.get(&(number, node.node)).copied().unwrap_or(now);
                self.since.insert((number, node.node), since);
                if now.since_ms(since) >= DOWN_MS {
                    let outage = LinkOutage { number, address: &link.from_address, others: Vec::new() };
                    let name = node.name.as_ref().map_or(link.to_address.as_str(), NodeName::as_str);
                    outages.entry(number).or_insert(outage).others.push(name);
                }
            }
        }
        outages
            .values()
            .map(|outage| Alarm::new(AlarmKind::LinkDown, outage.cause(local), outage.remedy(local), now))
            .collect()
    }
}

impl LinkOutage<'_> {
    fn cause(&self, node: &NodeName) -> Sentence {
        sentence!(
            "Link {number} from {node} to {others} is down",
            number = self.number,
            node,
            others = self.others.join(", ")
        )
    }

    /// Names the fault if it is on this node.
    fn remedy(&self, host: &NodeName) -> Sentence {
        let Self { number, address, .. } = self;
        let check_all =
            sentence!("Check the network interface, cable and switch of link {number} on these nodes.", number);
        let Ok(own) = address.parse() else { return check_all };
        let Ok(interface) = links::find(own) else { return check_all };
        let Some(interface) = interface else {
            return sentence!(
                "The address {address} of {node} is not configured on any of its network interfaces.",
                node = host,
                address
            );
        };
        if !interface.is_up() {
            let advice = sentence!("The network interface of this link is down. Run on {host}:", host);
            Alarm::remedy_with(advice, format!("ip link set {} up", shell_word(&interface.name)))
        } else if !interface.works() {
            sentence!(
                "{interface} of {host} has no carrier. Check its cable and switch.",
                interface = interface.name,
                host
            )
        } else {
            check_all
        }
    }
}
