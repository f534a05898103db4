//! Finds links of the cluster that are down while another link to the same node works.

use std::collections::BTreeMap;

use machine::links;
use machine::netlink::Link;
use model::ids::{NodeId, NodeName, Time};
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};
use node::corosync::query::NodeLinks;

/// The links of a node that starts or fails do not change at the same moment.
const DOWN_MS: u64 = 10_000;

/// Since when each link is down, by its number and node.
#[derive(Debug, Default)]
pub(crate) struct DeadLinks(BTreeMap<(u8, NodeId), Time>);

impl DeadLinks {
    /// One alarm per link number.
    pub(crate) fn alarms(&mut self, now: Time, local: &NodeName, nodes: &[NodeLinks]) -> Vec<Alarm> {
        let before = std::mem::take(&mut self.0);
        let mut lasting: BTreeMap<u8, (&str, Vec<&str>)> = BTreeMap::new();
        for node in nodes.iter().filter(|node| node.reachable && !node.is_local) {
            for link in node.links.iter().filter(|link| !link.connected) {
                let since = before.get(&(link.number, node.node)).copied().unwrap_or(now);
                self.0.insert((link.number, node.node), since);
                if now.since_ms(since) >= DOWN_MS {
                    let name = node.name.as_ref().map_or(link.to_address.as_str(), NodeName::as_str);
                    lasting.entry(link.number).or_insert((&link.from_address, Vec::new())).1.push(name);
                }
            }
        }
        let alarm = |(number, (address, others)): (u8, (&str, Vec<&str>))| {
            let (node, others) = (local, others.join(", "));
            let cause = sentence!("Link {number} from {node} to {others} is down", number, node, others);
            let interface = address.parse().ok().and_then(|address| links::find(address).ok());
            Alarm::new(AlarmKind::LinkDown, cause, remedy(local, (number, address), interface), now)
        };
        lasting.into_iter().map(alarm).collect()
    }
}

/// `interface`: the one that has this node's address of the link, if the kernel was asked.
fn remedy(host: &NodeName, (number, address): (u8, &str), interface: Option<Option<Link>>) -> Sentence {
    match interface {
        Some(None) => sentence!("No network interface of {node} has its address {address}.", node = host, address),
        Some(Some(link)) if !link.is_up() => Alarm::remedy_with(
            sentence!("Its interface is switched off. Run on {host}:", host),
            format!("ip link set {} up", shell_word(&link.name)),
        ),
        Some(Some(link)) if !link.works() => {
            sentence!("{interface} of {host} has no carrier. Check its cable and switch.", interface = link.name, host)
        }
        _ => sentence!("Check the network interface, cable and switch of link {number} on these nodes.", number),
    }
}
