//! What each fence agent switches, and which arguments identify the node. Unlisted agents are not checked.

/// What an agent switches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FenceTarget {
    /// The machine that a management board belongs to: the address of the board is enough.
    Board,
    /// An outlet of a power switch, chosen by `plug`.
    Outlet,
    /// One of several machines, blades or switch ports behind an address, chosen by `plug`.
    Plug,
    /// The node's disk registration, which it creates at startup.
    Registration,
}

const BOARDS: &str = "
    alom amt drac drac5 idrac ilo ilo2 ilo3 ilo3_ssh ilo4 ilo4_ssh ilo5 ilo5_ssh ilo_mp ilo_ssh imm ipmilan
    ipmilanplus redfish rsa rsb
";

const OUTLETS: &str = "
    apc apc_snmp cdu cyberpower_ssh eaton_snmp eaton_ssh emerson eps epsr2 ipdu lindypdu netio raritan raritan_px3
    shelly_gen2 tripplite_snmp wti
";

const PLUGS: &str = "
    aliyun aws azure_arm bladecenter brocade cisco_mds cisco_ucs docker ecloud gce hds_cb hpblade ibm_powervs ibm_vpc
    ibmblade ibmz ifmib ilo_moonshot intelmodular ironic kubevirt ldom lpar ovh pve rhevm sanbox2 skalar vbox virsh
    virt vmware_rest vmware_soap vmware_vcloud xenapi xvm zvmip hetzner_cloud nutanix_ahv openstack ovm
";

const REGISTRATIONS: &str = "mpath scsi";

/// Agents in `PLUGS` that do not need a device address.
const WITHOUT_ADDRESS: &str =
    "aliyun aws azure_arm ecloud gce hetzner_cloud ibm_powervs ibm_vpc ironic kubevirt openstack ovh virt xenapi xvm";

/// Whether an agent requires a device address.
pub fn needs_address(agent: &str) -> bool {
    let name = agent.strip_prefix("fence_").unwrap_or_default();
    matches!(fence_target(agent), Some(FenceTarget::Board | FenceTarget::Outlet | FenceTarget::Plug))
        && !WITHOUT_ADDRESS.split_whitespace().any(|known| known == name)
}

/// The names of `fence_ipmilan`.
const IPMI: &str = "idrac ilo3 ilo4 ilo5 imm ipmilan ipmilanplus";

pub fn speaks_ipmi(agent: &str) -> bool {
    agent.strip_prefix("fence_").is_some_and(|name| IPMI.split(' ').any(|known| known == name))
}

/// Agents in `PLUGS` whose status is not the power of the node: they switch network ports, or have no status.
const WITHOUT_POWER: &str = "brocade cisco_mds ifmib ovh sanbox2";

/// Whether an agent switches the power of a node and reports it as its status.
pub fn switches_power(agent: &str) -> bool {
    let name = agent.strip_prefix("fence_").unwrap_or_default();
    matches!(fence_target(agent), Some(FenceTarget::Board | FenceTarget::Outlet | FenceTarget::Plug))
        && !WITHOUT_POWER.split_whitespace().any(|known| known == name)
}

/// Whether an agent cuts off the storage or the network of a node, which keeps running.
pub fn cuts_access(agent: &str) -> bool {
    fence_target(agent).is_some() && !switches_power(agent) && agent != "fence_ovh"
}

/// Whether an agent cuts off only the storage of a node, which keeps its network.
pub fn cuts_only_storage(agent: &str) -> bool {
    cuts_access(agent) && agent != "fence_ifmib"
}

/// Agents whose "off" can be a suspended virtual machine, which their "on" resumes.
const HYPERVISORS: &str = "pve rhevm vbox virsh vmware_rest vmware_soap vmware_vcloud";

/// Whether an agent may report a suspended virtual machine as off.
pub fn may_resume_guest(agent: &str) -> bool {
    agent.strip_prefix("fence_").is_some_and(|name| HYPERVISORS.split_whitespace().any(|known| known == name))
}

/// Further agents whose machines can be paused together with their watchdogs.
const OTHER_HYPERVISORS: &str = "kubevirt nutanix_ahv openstack ovm virt vmware xenapi xvm";

/// Whether an agent switches the guests of a hypervisor.
pub fn switches_guests(agent: &str) -> bool {
    let name = agent.strip_prefix("fence_").unwrap_or_default();
    may_resume_guest(agent) || OTHER_HYPERVISORS.split_whitespace().any(|known| known == name)
}

/// `None` for third-party agents and agents that switch nothing.
pub fn fence_target(agent: &str) -> Option<FenceTarget> {
    let name = agent.strip_prefix("fence_")?;
    let tables = [
        (BOARDS, FenceTarget::Board),
        (OUTLETS, FenceTarget::Outlet),
        (PLUGS, FenceTarget::Plug),
        (REGISTRATIONS, FenceTarget::Registration),
    ];
    tables.into_iter().find(|(names, _)| names.split_whitespace().any(|known| known == name)).map(|(_, target)| target)
}

/// Current names of arguments that do not select a machine. Nodes that differ only in these have the same target.
const NOT_CHOOSING: &str = "
    action agent cipher delay identity_file lanplus login_timeout name nodename password password_script power_timeout
    power_wait privlvl quiet retry_on shell_timeout timeout username verbose verbose_level
";

/// Whether an argument can select the machine.
pub fn chooses_machine(argument: &str) -> bool {
    !NOT_CHOOSING.split_whitespace().any(|known| known == argument)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::packages::Distribution;

    #[test]
    fn every_agent_of_the_tables_is_in_a_distribution_and_in_one_table() {
        let tables = [BOARDS, OUTLETS, PLUGS, REGISTRATIONS];
        let names: Vec<&str> = tables.iter().flat_map(|names| names.split_whitespace()).collect();
        for name in &names {
            let is_recent = ["epsr2", "hetzner_cloud", "shelly_gen2"].contains(name);
            assert!(is_recent || Distribution::has_fence_agent(&format!("fence_{name}")), "{name}");
            assert_eq!(names.iter().filter(|other| *other == name).count(), 1, "{name}");
        }
    }
}
