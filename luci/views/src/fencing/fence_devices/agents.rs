//! Labels and widgets of fence device attributes, and the common fence agents.

use model::conf::cluster::watchdog;

use crate::components::fields::{FieldDefinition, Widget};

pub(super) const FENCE_FIELDS: &[FieldDefinition] = &[
    ("ipaddr", "IP address or hostname", "Address of the fence device.", "10.0.0.201", Widget::Text),
    ("ip", "IP address or hostname", "Address of the fence device.", "10.0.0.201", Widget::Text),
    ("ipport", "IP port", "", "", Widget::Number),
    ("login", "User name", "", "", Widget::Text),
    ("passwd", "Password", "", "", Widget::Secret),
    (
        "passwd_script",
        "Password script",
        "A script that prints the password. Use it instead of entering the password.",
        "",
        Widget::Text,
    ),
    ("port", "Port (plug)", "Outlet number or VM name. Usually set for each node.", "", Widget::Text),
    ("lanplus", "Use Lanplus", "IPMI 2.0; required by most current BMCs.", "", Widget::Switch),
    (
        "auth",
        "Authentication type",
        "",
        "",
        Widget::Choice(&[("", "default"), ("none", "none"), ("password", "password"), ("md5", "md5")]),
    ),
    ("cipher", "Cipher suite", "", "3", Widget::Number),
    (
        "privlvl",
        "Privilege level",
        "",
        "",
        Widget::Choice(&[
            ("", "default"),
            ("callback", "callback"),
            ("user", "user"),
            ("operator", "operator"),
            ("administrator", "administrator"),
        ]),
    ),
    ("method", "Method", "", "", Widget::Choice(&[("", "default"), ("onoff", "off, then on"), ("cycle", "cycle")])),
    ("power_wait", "Power wait (seconds)", "How long to wait after turning the power on or off.", "", Widget::Number),
    ("power_timeout", "Power timeout (seconds)", "Maximum time for the power status to change.", "", Widget::Number),
    ("shell_timeout", "Shell timeout (seconds)", "", "", Widget::Number),
    ("login_timeout", "Login timeout (seconds)", "", "", Widget::Number),
    ("retry_on", "Power-on retries", "", "", Widget::Number),
    (
        "delay",
        "Delay before fencing (seconds)",
        "In a two-node cluster, set a delay on the fence device of the node that should survive if both nodes \
             try to fence each other.",
        "",
        Widget::Number,
    ),
    ("multicast_address", "Multicast address", "", "225.0.0.12", Widget::Text),
    ("key_file", "Key file", "Path of the key file on the cluster nodes.", "/etc/cluster/fence_xvm.key", Widget::Text),
    ("timeout", "Timeout (seconds)", "", "30", Widget::Number),
    ("community", "SNMP community", "", "", Widget::Secret),
    ("snmp_version", "SNMP version", "", "", Widget::Choice(&[("", "default"), ("1", "1"), ("2c", "2c"), ("3", "3")])),
    (
        "snmp_sec_level",
        "SNMP security level",
        "",
        "",
        Widget::Choice(&[
            ("", "default"),
            ("noAuthNoPriv", "noAuthNoPriv"),
            ("authNoPriv", "authNoPriv"),
            ("authPriv", "authPriv"),
        ]),
    ),
    (
        "snmp_auth_prot",
        "SNMP authentication protocol",
        "",
        "",
        Widget::Choice(&[("", "default"), ("MD5", "MD5"), ("SHA", "SHA")]),
    ),
    ("snmp_priv_passwd", "SNMP privacy password", "", "", Widget::Secret),
    ("secure", "Use SSH", "", "", Widget::Switch),
    ("identity_file", "Path to SSH identity file", "", "", Widget::Text),
    ("ssl", "Use SSL", "", "", Widget::Switch),
    ("ssl_insecure", "Skip certificate verification", "", "", Widget::Switch),
    ("ssl_pin", "Pinned public key", "", "", Widget::Text),
];

/// A fence agent with built-in labels.
#[derive(Debug, Clone, Copy)]
pub struct FenceAgent {
    pub agent: &'static str,
    pub title: &'static str,
    /// Attributes of the device.
    pub device: &'static [&'static str],
    /// Attributes given per node.
    pub instance: &'static [&'static str],
}

const IPMI: &[&str] = &[
    "ipaddr",
    "login",
    "passwd",
    "passwd_script",
    "lanplus",
    "ipport",
    "cipher",
    "auth",
    "privlvl",
    "method",
    "power_wait",
    "power_timeout",
    "login_timeout",
    "delay",
];
const SNMP: &[&str] = &[
    "ipaddr",
    "community",
    "snmp_version",
    "login",
    "passwd",
    "snmp_sec_level",
    "snmp_auth_prot",
    "snmp_priv_passwd",
    "power_wait",
    "power_timeout",
];
const SHELL: &[&str] = &[
    "ipaddr",
    "ipport",
    "login",
    "passwd",
    "passwd_script",
    "secure",
    "identity_file",
    "power_wait",
    "power_timeout",
    "login_timeout",
];
const WEB: &[&str] = &[
    "ipaddr",
    "ipport",
    "login",
    "passwd",
    "passwd_script",
    "ssl",
    "ssl_insecure",
    "power_wait",
    "power_timeout",
    "login_timeout",
];
pub(super) const PLUG: &[&str] = &["port", "delay"];
const DELAY: &[&str] = &["delay"];

/// Common fence agents; other agents are entered by name.
pub const FENCE_AGENTS: &[FenceAgent] = &[
    FenceAgent { agent: "fence_ipmilan", title: "IPMI over LAN", device: IPMI, instance: DELAY },
    FenceAgent {
        agent: "fence_xvm",
        title: "Virtual machine (fence_virtd, multicast)",
        device: &["multicast_address", "ipport", "key_file", "timeout"],
        instance: PLUG,
    },
    FenceAgent { agent: "fence_virsh", title: "Virtual machine (virsh over SSH)", device: SHELL, instance: PLUG },
    FenceAgent { agent: "fence_apc", title: "APC power switch", device: SHELL, instance: PLUG },
    FenceAgent { agent: "fence_apc_snmp", title: "APC power switch (SNMP)", device: SNMP, instance: PLUG },
    FenceAgent { agent: "fence_eaton_snmp", title: "Eaton network power switch (SNMP)", device: SNMP, instance: PLUG },
    FenceAgent { agent: "fence_ifmib", title: "Network switch port (SNMP IF-MIB)", device: SNMP, instance: PLUG },
    FenceAgent { agent: "fence_idrac", title: "Dell iDRAC (IPMI)", device: IPMI, instance: DELAY },
    FenceAgent { agent: "fence_drac5", title: "Dell DRAC 5", device: SHELL, instance: DELAY },
    FenceAgent { agent: "fence_ilo4", title: "HP iLO 4 (IPMI)", device: IPMI, instance: DELAY },
    FenceAgent { agent: "fence_ilo5", title: "HPE iLO 5 (IPMI)", device: IPMI, instance: DELAY },
    FenceAgent { agent: "fence_imm", title: "IBM Integrated Management Module (IPMI)", device: IPMI, instance: DELAY },
    FenceAgent { agent: "fence_redfish", title: "Redfish", device: WEB, instance: DELAY },
    FenceAgent { agent: "fence_vmware_soap", title: "VMware (SOAP)", device: WEB, instance: PLUG },
    FenceAgent { agent: "fence_vmware_rest", title: "VMware (REST)", device: WEB, instance: PLUG },
    FenceAgent { agent: "fence_rhevm", title: "RHEV-M / oVirt", device: WEB, instance: PLUG },
    FenceAgent { agent: "fence_bladecenter", title: "IBM BladeCenter", device: SHELL, instance: PLUG },
    FenceAgent { agent: "fence_wti", title: "WTI power switch", device: SHELL, instance: PLUG },
];

/// The built-in agent with this name.
pub fn fence_agent(agent: &str) -> Option<&'static FenceAgent> {
    FENCE_AGENTS.iter().find(|known| known.agent == agent)
}

/// The product name of an agent, or else its own.
pub fn agent_title(agent: &str) -> String {
    match agent {
        watchdog::AGENT => "Watchdog".to_owned(),
        model::agents::sbd::AGENT => "Fencing through shared disks (SBD)".to_owned(),
        _ => fence_agent(agent).map_or_else(|| agent.to_owned(), |known| known.title.to_owned()),
    }
}
