//! Compares the addresses of fence devices with the management board (BMC) of this machine, which ipmitool reads
//! without the network.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs as _};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use engine::{DoubtCause, MethodFinding};
use machine::atomic_files::off_loop;
use machine::process::capture;
use model::agents::fence_targets::{FenceTarget, fence_target};
use model::conf::types::{Conf, FenceInstance, FenceMethod};
use model::ids::NodeId;

/// The names under which ipmitool looks for the kernel's driver.
const DEVICES: [&str; 3] = ["dev/ipmi0", "dev/ipmi/0", "dev/ipmidev/0"];
/// Any of these channels can be a network interface (IPMI 2.0, table 6-1).
const CHANNELS: RangeInclusive<u8> = 1..=11;
const WAIT: Duration = Duration::from_secs(20);

/// One finding for each fence method with a management board. Empty if this machine cannot read its own.
pub(crate) async fn check(root: &Path, conf: &Conf, me: NodeId) -> Vec<MethodFinding> {
    let mut methods = conf.nodes.iter().flat_map(|node| &node.methods);
    if !methods.any(|method| boards(method).next().is_some()) || !is_readable(root) {
        return Vec::new();
    }
    let mut own = BTreeSet::new();
    for channel in CHANNELS {
        // A part of the addresses would look like a difference.
        let Some(printed) = print(channel).await else { return Vec::new() };
        own.extend(read_address(&printed));
    }
    let conf = conf.clone();
    off_loop(move || compare(&conf, me, &own, resolve)).await
}

/// The address of the first channel that has one.
pub async fn address(root: &Path) -> Option<Ipv4Addr> {
    for channel in CHANNELS.filter(|_| is_readable(root)) {
        if let Some(address) = read_address(&print(channel).await?) {
            return Some(address);
        }
    }
    None
}

fn is_readable(root: &Path) -> bool {
    DEVICES.iter().any(|path| root.join(path).exists())
}

async fn print(channel: u8) -> Option<String> {
    let arguments = &["lan", "print", &channel.to_string()];
    Some(capture("ipmitool", arguments, WAIT).await.ok()?.stdout)
}

/// From the output of `ipmitool lan print`.
pub(crate) fn read_address(text: &str) -> Option<Ipv4Addr> {
    let (_, value) =
        text.lines().filter_map(|line| line.split_once(':')).find(|(name, _)| name.trim() == "IP Address")?;
    value.trim().parse().ok().filter(|address: &Ipv4Addr| !address.is_unspecified())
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
    fn address_is_read_from_a_channel_that_has_one() {
        let print =
            |address| format!("IP Address Source       : Static Address\nIP Address              : {address}\n");
        assert_eq!(read_address(&print("192.0.2.7")), Some(Ipv4Addr::new(192, 0, 2, 7)));
        assert_eq!([&print("0.0.0.0"), "Invalid channel: 2"].map(read_address), [None, None]);
    }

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
