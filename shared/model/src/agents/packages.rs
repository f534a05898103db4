//! The package that provides an agent in each distribution. Sources: the file lists of Debian 12 and 13, and the spec
//! files of fence-agents and resource-agents in Enterprise Linux 9 and 10.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The Linux distribution of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Distribution {
    /// All fence agents are in one package.
    Debian12,
    /// 13 and later: one package for each fence agent.
    Debian,
    /// 24.04 and later: as Debian, but the resource agents are in two packages.
    Ubuntu,
    /// RHEL, Rocky Linux, AlmaLinux, Oracle Linux, CentOS Stream.
    EnterpriseLinux,
    #[default]
    #[serde(other)]
    Unknown,
}

impl Distribution {
    /// From the text of `/etc/os-release`.
    pub fn from_os_release(text: &str) -> Self {
        let value = |key: &str| os_release_value(text, key);
        let is_like = |name: &str| value("ID") == name || value("ID_LIKE").split(' ').any(|like| like == name);
        if value("ID") == "debian" {
            // Testing and unstable have no version.
            let is_old = value("VERSION_ID").parse().is_ok_and(|version: u32| version <= 12);
            return if is_old { Self::Debian12 } else { Self::Debian };
        }
        if value("ID") == "ubuntu" && value("VERSION_ID") >= "24.04" {
            return Self::Ubuntu;
        }
        // Oracle Linux is like "fedora" only.
        if is_like("rhel") || is_like("ol") { Self::EnterpriseLinux } else { Self::Unknown }
    }

    /// The command that installs an agent (`ocf:heartbeat:IPaddr2`, `fence_ipmilan`). `None` if no package is known to
    /// contain it.
    pub fn install_command(self, agent: &str) -> Option<String> {
        let package = match agent.strip_prefix("ocf:").and_then(|agent| agent.split_once(':')) {
            Some((provider, agent)) => self.resource_package(provider, agent)?.to_owned(),
            None => self.fence_package(agent.strip_prefix("fence_")?)?,
        };
        match self {
            Self::Debian12 | Self::Debian | Self::Ubuntu => Some(format!("apt install {package}")),
            Self::EnterpriseLinux => Some(format!("dnf install {package}")),
            Self::Unknown => None,
        }
    }

    /// Whether a current distribution ships this fence agent.
    pub fn has_fence_agent(agent: &str) -> bool {
        [Self::Debian, Self::EnterpriseLinux].iter().any(|one| one.install_command(agent).is_some())
    }

    fn resource_package(self, provider: &str, agent: &str) -> Option<&'static str> {
        let is_el = self == Self::EnterpriseLinux;
        match (provider, agent) {
            ("heartbeat", "pgsqlms") => Some("resource-agents-paf"),
            ("heartbeat", _) if is_el && CLOUDS.iter().any(|cloud| agent.starts_with(cloud)) => {
                Some("resource-agents-cloud")
            }
            ("heartbeat", "SAPDatabase" | "SAPInstance") if is_el => Some("resource-agents-sap"),
            ("heartbeat", "SAPHana" | "SAPHanaTopology") if is_el => Some("resource-agents-sap-hana"),
            ("heartbeat", _) if is_el && NOT_IN_ENTERPRISE_LINUX.split(' ').any(|name| name == agent) => None,
            ("heartbeat", "ldirectord") => Some("ldirectord"),
            ("heartbeat", _) if self == Self::Ubuntu => Some("resource-agents-base resource-agents-extra"),
            ("heartbeat", _) => Some("resource-agents"),
            ("ricci", _) => Some("ricci"),
            ("pacemaker", _) => Some(if is_el { "pacemaker" } else { "pacemaker-resource-agents" }),
            ("linbit", _) if !is_el => Some("drbd-utils"),
            ("ceph", _) if !is_el => Some("ceph-resource-agents"),
            _ => None,
        }
    }

    fn fence_package(self, agent: &str) -> Option<String> {
        let is_el = self == Self::EnterpriseLinux;
        let package = match agent {
            "virt" | "xvm" => return Some("fence-virt".to_owned()),
            "idrac" | "ilo3" | "ilo4" | "ilo5" | "imm" | "ipmilanplus" => "ipmilan",
            "ilo" => "ilo2",
            "ilo3_ssh" | "ilo4_ssh" | "ilo5_ssh" => "ilo_ssh",
            "tripplite_snmp" => "apc_snmp",
            "lindypdu" if !is_el => "lindy_pdu",
            "zvmip" if !is_el => "zvm",
            agent if EVERYWHERE.contains(&agent) || (!is_el && ONLY_DEBIAN.contains(&agent)) => agent,
            _ => return None,
        };
        match self {
            Self::Debian12 | Self::Ubuntu if SINCE_DEBIAN_13.contains(&agent) => None,
            Self::Debian12 => Some("fence-agents".to_owned()),
            _ => Some(format!("fence-agents-{}", package.replace('_', "-"))),
        }
    }
}

/// A value of `/etc/os-release`; empty if it is not set.
pub(super) fn os_release_value<'a>(text: &'a str, key: &str) -> &'a str {
    let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    line.unwrap_or_default().trim_matches(['"', '\''])
}

/// Agents that the spec file of resource-agents 4.9 in Enterprise Linux 8 excludes as unsupported.
const NOT_IN_ENTERPRISE_LINUX: &str = "AoEtarget AudibleAlarm ClusterMon EvmsSCC Evmsd ICP LVM LinuxSCSI ManageRAID \
    ManageVE Pure-FTPd Raid1 ServeRAID SphinxSearchDaemon Stateful SysInfo VIPArip WAS WAS6 WinPopup Xen ZFS anything \
    asterisk clvm dnsupdate docker-compose dovecot eDir88 fio ids iface-bridge ipsec iscsi jboss jira kamailio \
    ldirectord lxc lxd-info machine-info mariadb mdraid minio mpathpersist mysql-proxy ovsmonitor pgagent pingd pound \
    proftpd rkt rsyslog scsi2reservation sfex sg_persist smb-share syslog-ng varnish vmware vsftpd zabbixserver";

/// Name prefixes of the agents that Enterprise Linux packages separately.
const CLOUDS: [&str; 5] = ["aliyun-", "aws", "azure-", "gcp-", "powervs-"];

/// Fence agents with a package named after them.
const EVERYWHERE: [&str; 43] = [
    "aliyun",
    "apc",
    "apc_snmp",
    "aws",
    "azure_arm",
    "bladecenter",
    "brocade",
    "cisco_mds",
    "cisco_ucs",
    "drac5",
    "eaton_snmp",
    "emerson",
    "eps",
    "gce",
    "heuristics_ping",
    "hpblade",
    "ibm_powervs",
    "ibm_vpc",
    "ibmblade",
    "ifmib",
    "ilo2",
    "ilo_moonshot",
    "ilo_mp",
    "ilo_ssh",
    "intelmodular",
    "ipdu",
    "ipmilan",
    "kdump",
    "kubevirt",
    "lpar",
    "mpath",
    "nutanix_ahv",
    "openstack",
    "redfish",
    "rhevm",
    "rsa",
    "rsb",
    "sbd",
    "scsi",
    "virsh",
    "vmware_rest",
    "vmware_soap",
    "wti",
];

/// Fence agents of the distributions, without aliases.
pub fn fence_agents() -> impl Iterator<Item = String> {
    EVERYWHERE.iter().chain(&ONLY_DEBIAN).map(|agent| format!("fence_{agent}"))
}

/// Fence agents with their own package in Debian only.
const ONLY_DEBIAN: [&str; 29] = [
    "alom",
    "amt",
    "cdu",
    "compute",
    "crosslink",
    "cyberpower_ssh",
    "docker",
    "drac",
    "dummy",
    "eaton_ssh",
    "ecloud",
    "hds_cb",
    "ibmz",
    "ironic",
    "ldom",
    "netio",
    "ovh",
    "ovm",
    "powerman",
    "pve",
    "raritan",
    "raritan_px3",
    "rcd_serial",
    "sanbox2",
    "skalar",
    "vbox",
    "vmware",
    "vmware_vcloud",
    "xenapi",
];

const SINCE_DEBIAN_13: [&str; 3] = ["eaton_ssh", "nutanix_ahv", "ovm"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_distribution_comes_from_os_release() {
        for (text, expected) in [
            ("PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nVERSION_ID=\"12\"\nID=debian\n", Distribution::Debian12),
            ("VERSION_ID=\"13\"\nID=debian\n", Distribution::Debian),
            ("PRETTY_NAME=\"Debian GNU/Linux forky/sid\"\nID=debian\n", Distribution::Debian),
            ("ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"9.4\"\n", Distribution::EnterpriseLinux),
            ("ID=\"rhel\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"10.0\"\n", Distribution::EnterpriseLinux),
            ("ID=\"ol\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"9.4\"\n", Distribution::EnterpriseLinux),
            ("ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"24.04\"\n", Distribution::Ubuntu),
            ("ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"22.04\"\n", Distribution::Unknown),
            ("ID=arch\n", Distribution::Unknown),
            ("", Distribution::Unknown),
        ] {
            assert_eq!(Distribution::from_os_release(text), expected, "{text}");
        }
    }

    #[test]
    fn each_distribution_has_its_own_package_for_an_agent() {
        for (agent, on_12, on_13, on_el) in [
            (
                "fence_ipmilan",
                "apt install fence-agents",
                "apt install fence-agents-ipmilan",
                "dnf install fence-agents-ipmilan",
            ),
            (
                "fence_ilo4",
                "apt install fence-agents",
                "apt install fence-agents-ipmilan",
                "dnf install fence-agents-ipmilan",
            ),
            ("fence_xvm", "apt install fence-virt", "apt install fence-virt", "dnf install fence-virt"),
            ("fence_pve", "apt install fence-agents", "apt install fence-agents-pve", ""),
            ("fence_nutanix_ahv", "", "apt install fence-agents-nutanix-ahv", "dnf install fence-agents-nutanix-ahv"),
            ("fence_misspelt", "", "", ""),
            (
                "ocf:heartbeat:IPaddr2",
                "apt install resource-agents",
                "apt install resource-agents",
                "dnf install resource-agents",
            ),
            (
                "ocf:heartbeat:awsvip",
                "apt install resource-agents",
                "apt install resource-agents",
                "dnf install resource-agents-cloud",
            ),
            (
                "ocf:pacemaker:ping",
                "apt install pacemaker-resource-agents",
                "apt install pacemaker-resource-agents",
                "dnf install pacemaker",
            ),
            (
                "ocf:heartbeat:SAPInstance",
                "apt install resource-agents",
                "apt install resource-agents",
                "dnf install resource-agents-sap",
            ),
            ("ocf:heartbeat:Raid1", "apt install resource-agents", "apt install resource-agents", ""),
            ("ocf:heartbeat:ldirectord", "apt install ldirectord", "apt install ldirectord", ""),
            ("ocf:mine:thing", "", "", ""),
            ("lsb:/etc/init.d/x", "", "", ""),
        ] {
            let command = |on: Distribution| on.install_command(agent).unwrap_or_default();
            assert_eq!(command(Distribution::Debian12), on_12);
            assert_eq!(command(Distribution::Debian), on_13);
            assert_eq!(command(Distribution::EnterpriseLinux), on_el);
            assert_eq!(command(Distribution::Unknown), "");
        }
    }

    #[test]
    fn ubuntu_has_no_package_resource_agents() {
        let command = |agent| Distribution::Ubuntu.install_command(agent).unwrap();
        assert_eq!(command("ocf:heartbeat:IPaddr2"), "apt install resource-agents-base resource-agents-extra");
        assert_eq!(command("fence_pve"), "apt install fence-agents-pve");
    }

    #[test]
    fn a_distribution_of_a_later_release_is_unknown() {
        assert_eq!(serde_json::from_str::<Distribution>("\"suse\"").unwrap(), Distribution::Unknown);
        assert_eq!(serde_json::to_string(&Distribution::EnterpriseLinux).unwrap(), "\"enterprise-linux\"");
    }
}
