//! Compares the addresses of fence devices with the management board (BMC) of this machine.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs as _};
use std::path::Path;

use engine::{DoubtCause, MethodFinding};
use machine::atomic_files::off_loop;
use model::agents::fence_targets::{FenceTarget, fence_target};
use model::conf::types::{Conf, FenceInstance, FenceMethod};
use model::ids::NodeId;
use node::fencing::own_bmc;

/// One finding for each fence method with a management board. Empty if this machine cannot read its own.
pub(crate) async fn check(root: &Path, conf: &Conf, me: NodeId) -> Vec<MethodFinding> {
    let mut methods = conf.nodes.iter().flat_map(|node| &node.methods);
    if !methods.any(|method| boards(method).next().is_some()) {
        return Vec::new();
    }
    let Some(own) = own_bmc::addresses(root).await else { return Vec::new() };
    let conf = conf.clone();
    off_loop(move || compare(&conf, me, &own, resolve)).await
}

/// The addresses of the boards. Another port, a plug or a bridged target means that several machines share an address.
fn boards(method: &FenceMethod) -> impl Iterator<Item = &str> {
    let is_board = |device: &&FenceInstance| {
        fence_target(&device.agent) == Some(FenceTarget::Board)
            && device.agent != "fence_amt"
            && ["plug", "target", "systems_uri"].iter().all(|name| device.argument(name).is_none())
            && device.argument("ipport").is_none_or(|port| ["22", "443", "623"].contains(&port))
    };
    method.devices.iter().filter(is_board).filter_map(|device| device.argument("ip"))
}

fn resolve(name: &str) -> Vec<IpAddr> {
    (name, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

fn compare(conf: &Conf, me: NodeId, own: &BTreeSet<Ipv4Addr>, resolve: fn(&str) -> Vec<IpAddr>) -> Vec<MethodFinding> {
    let mut findings = Vec::new();
    for node in conf.nodes.iter().filter(|_| !own.is_empty()) {
        for method in &node.methods {
            let addresses: Vec<IpAddr> = boards(method).flat_map(resolve).filter(IpAddr::is_ipv4).collect();
            let is_own = own.iter().any(|address| addresses.contains(&IpAddr::V4(*address)));
            let cause = match (node.id == me, is_own) {
                (true, false) => Some(DoubtCause::OtherBoard),
                (false, true) => Some(DoubtCause::OwnBoard),
                _ => None,
            };
            if !addresses.is_empty() {
                findings.push(MethodFinding { node: node.id, target: method.target(), boot: None, cause });
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swapped_addresses_are_found_and_shared_ones_are_not_judged() {
        let (own, other) = (Some(DoubtCause::OwnBoard), Some(DoubtCause::OtherBoard));
        for (first, second, expected) in [
            ("ip='192.0.2.1'", "ipaddr='192.0.2.2'", vec![None, None]),
            ("ip='192.0.2.2'", "ipaddr='192.0.2.1'", vec![other, own]),
            ("ip='192.0.2.1' ipport='6231'", "ip='192.0.2.1' target='0x82'", vec![]),
            ("ip='2001:db8::1'", "ip='unknown'", vec![]),
        ] {
            let node = |id: u32, arguments: &str| {
                let fence = format!("<fence><method name='m'><device name='d' {arguments}/></method></fence>");
                format!("<clusternode name='n{id}' nodeid='{id}'>{fence}</clusternode>")
            };
            let conf = model::conf::load_view(&format!(
                "<cluster name='c' config_version='1'><clusternodes>{}{}</clusternodes>\
                 <fencedevices><fencedevice name='d' agent='fence_ipmilan'/></fencedevices></cluster>",
                node(1, first),
                node(2, second)
            ));
            let own = [Ipv4Addr::new(192, 0, 2, 1)].into();
            let findings = compare(&conf.unwrap(), NodeId(1), &own, |name| name.parse().into_iter().collect());
            assert_eq!(Vec::from_iter(findings.iter().map(|finding| finding.cause)), expected, "{first}");
        }
    }
}
