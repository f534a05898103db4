//! What the nodes are, and which fencing suits them. One table for luci's form and `ccs --setup`.

use model::agents::fence_arguments::PROXMOX;
pub use model::agents::fence_arguments::VMWARE;
use model::agents::fence_targets::{FenceTarget, fence_target, needs_address, switches_power};
use model::agents::metadata::AgentSchema;
use model::conf::edit::Attributes;

use crate::wire::api::FenceHardware;
pub use crate::wire::api::NodePlatform;

/// The fencing of a platform.
#[derive(Debug)]
pub struct PlatformRow {
    pub platform: NodePlatform,
    pub key: &'static str,
    pub title: &'static str,
    /// The usual one first. Empty if the platform has none of its own.
    pub agents: &'static [&'static str],
    /// The options of `ccs --setup`.
    pub options: &'static str,
}

pub const PLATFORMS: [PlatformRow; 6] = [
    PlatformRow {
        platform: NodePlatform::Boards,
        key: "boards",
        title: "Servers with a BMC",
        agents: &["fence_ipmilan", "fence_idrac", "fence_ilo4", "fence_ilo5", "fence_imm", "fence_redfish"],
        options: "agent=fence_ipmilan ip=BMC,... username=USER",
    },
    PlatformRow {
        platform: NodePlatform::Proxmox,
        key: "proxmox",
        title: "Proxmox VE guests",
        agents: &[PROXMOX],
        options: "agent=fence_pve ip=HOST username=USER@REALM",
    },
    PlatformRow {
        platform: NodePlatform::Vmware,
        key: "vmware",
        title: "VMware guests",
        agents: &[VMWARE],
        options: "agent=fence_vmware_rest ip=VCENTER username=USER",
    },
    PlatformRow {
        platform: NodePlatform::Libvirt,
        key: "libvirt",
        title: "libvirt guests",
        agents: &["fence_virsh"],
        options: "agent=fence_virsh ip=HOST,... username=root identity_file=KEY",
    },
    PlatformRow {
        platform: NodePlatform::Switch,
        key: "switch",
        title: "Machines with a power switch or another device",
        agents: &[],
        options: "agent=AGENT ip=ADDRESS plug=OUTLET,...",
    },
    PlatformRow {
        platform: NodePlatform::Plain,
        key: "plain",
        title: "Small computers or rented servers",
        agents: &[],
        options: "watchdog=1",
    },
];

/// The row that most nodes detect.
pub fn proposal<'a>(nodes: impl Iterator<Item = &'a FenceHardware> + Clone) -> Option<&'static PlatformRow> {
    let count = |row: &&PlatformRow| nodes.clone().filter(|node| node.platform == Some(row.platform)).count();
    PLATFORMS.iter().rev().filter(|row| count(row) > 0).max_by_key(count)
}

/// `virtualization`: the output of systemd-detect-virt. `firmware`: the vendors of system and BIOS, and the version of the
/// BIOS. A container says nothing about its machine.
pub fn detect(virtualization: &str, firmware: &str, has_board: bool) -> Option<NodePlatform> {
    let has = |words: [&str; 2]| words.iter().any(|word| firmware.contains(word));
    Some(match virtualization.trim() {
        _ if has_board => NodePlatform::Boards,
        "vmware" => NodePlatform::Vmware,
        // Providers set their own vendor.
        "kvm" | "qemu" if !has(["QEMU", "Red Hat"]) => NodePlatform::Plain,
        // Proxmox VE ships the SeaBIOS that comes with QEMU; distributions build their own.
        "kvm" | "qemu" if has(["Proxmox", "prebuilt.qemu.org"]) => NodePlatform::Proxmox,
        "kvm" | "qemu" => NodePlatform::Libvirt,
        "none" | "amazon" | "google" | "microsoft" | "xen" => NodePlatform::Plain,
        _ => return None,
    })
}

/// Adds the switch that an agent needs with current devices, unless the attributes decide that themselves.
pub fn add_defaults(agent: &str, attributes: &mut Attributes) {
    let (name, unless): (_, &[&str]) = match agent {
        // The other IPMI agents use IPMI 2.0 by default.
        "fence_ipmilan" => ("lanplus", &[]),
        PROXMOX => ("pve_node_auto", &["pve_node"]),
        // The agent would send the password without TLS.
        VMWARE | "fence_vmware_soap" | "fence_vmware_vcloud" => ("ssl", &[]),
        _ => return,
    };
    if !unless.iter().any(|other| attributes.contains_key(*other)) {
        attributes.entry(name.to_owned()).or_insert_with(|| "1".to_owned());
    }
}

/// How an agent selects the machine whose power it switches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PowerAgent {
    /// Otherwise each node has its own address.
    pub has_plugs: bool,
    pub needs_address: bool,
}

impl PowerAgent {
    /// `None` if the agent cannot switch and report power. The metadata decides for agents that the tables lack.
    pub fn of(agent: &str, schema: Option<&AgentSchema>) -> Option<Self> {
        const WITHOUT_POWER: [&str; 6] = ["aws_vpc_net", "compute", "dummy", "evacuate", "sbd", "watchdog"];
        if let Some(target) = fence_target(agent) {
            let known = Self { has_plugs: target != FenceTarget::Board, needs_address: needs_address(agent) };
            return switches_power(agent).then_some(known);
        }
        let schema = schema.filter(|_| !WITHOUT_POWER.contains(&agent.trim_start_matches("fence_")))?;
        // Agents that cut off storage have no reboot, or let the node unfence itself.
        let switches = ["on", "off", "reboot", "status"].iter().all(|action| schema.has_action(action))
            && !schema.actions.iter().any(|action| action.automatic || action.on_target);
        let has = |name| schema.parameter(name).is_some();
        let has_plugs = (has("plug") || has("port")) && !has("port_as_ip");
        switches.then_some(Self {
            has_plugs,
            needs_address: !has_plugs || schema.parameter("ip").is_some_and(|ip| ip.required),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::NodePlatform::{Boards, Libvirt, Plain, Proxmox, Vmware};
    use super::*;

    #[test]
    fn platform_follows_from_the_hypervisor_and_the_firmware() {
        for (virtualization, firmware, has_board, expected) in [
            ("none\n", "Dell Inc.", true, Some(Boards)),
            ("none\n", "", false, Some(Plain)),
            ("kvm", "QEMU SeaBIOS rel-1.16.3-0-ga6ed6b701f0a-prebuilt.qemu.org", false, Some(Proxmox)),
            ("kvm", "QEMU Proxmox distribution of EDK II 4.2023.08-4", false, Some(Proxmox)),
            ("kvm", "QEMU SeaBIOS 1.16.2-debian-1.16.2-1", false, Some(Libvirt)),
            ("kvm", "Hetzner Hetzner 20171111", false, Some(Plain)),
            ("vmware", "VMware, Inc.", false, Some(Vmware)),
            ("lxc", "QEMU", false, None),
        ] {
            assert_eq!(detect(virtualization, firmware, has_board), expected, "{virtualization} {firmware}");
        }
    }
}
