//! Corrects the arguments of cluster.conf that a fence agent would misread. Every caller of an agent uses it.

use super::fence_names::{is_known_argument, name_of_today};
use super::fence_targets::switches_guests;
use super::metadata::{AgentSchema, ParameterType};
use crate::conf::cluster::watchdog::parse_switch;

/// The agent for guests of Proxmox VE.
pub const PROXMOX: &str = "fence_pve";

/// The agent for guests of VMware.
pub const VMWARE: &str = "fence_vmware_rest";

/// Our own argument: the digest of the only public key that the device may have, as `curl --pinnedpubkey` takes it.
pub const PIN: &str = "ssl_pin";

/// Whether the agent connects with pycurl, on which the cluster can enforce a [`PIN`].
pub fn takes_pin(agent: &str) -> bool {
    matches!(agent, PROXMOX | VMWARE)
}

/// The switches among the known arguments that no agent turns on by default, except for fence_zvmip.
const SWITCHES: &str = "
    aptpl baremetalsolution crashdump disable_http_filter disable_ssl earlyexit force graceful help inet4_only
    inet6_only insecure load_on_activate missing_as_off msi network_fencing notls port_as_ip pve_node_auto quiet
    readonly skip_race_check ssl_insecure ssl_secure stackdriver_logging suppress_errors tls1.0 use_cookies use_sudo
    verbose version
";

/// The known switches whose default depends on the agent.
const VARYING: [&str; 2] = ["ssh", "ssl"];

fn is_off_by_default(name: &str) -> bool {
    SWITCHES.split_whitespace().any(|known| known == name)
}

/// Whether an argument may be a switch that is turned off. The metadata of the agent then decides.
pub fn may_be_false_switch((name, value): &(String, String)) -> bool {
    let name = name_of_today(name);
    parse_switch(value.trim()) == Some(false)
        && (is_off_by_default(&name) || VARYING.contains(&name.as_str()) || !is_known_argument(&name))
}

/// Whether an argument is a switch that is off anyway. Most agents test only whether a switch is present.
fn is_false_switch(argument: &(String, String), schema: Option<&AgentSchema>) -> bool {
    let name = name_of_today(&argument.0);
    may_be_false_switch(argument)
        && schema.and_then(|schema| schema.parameter(&name)).map_or(is_off_by_default(&name), |known| {
            known.kind == ParameterType::Boolean && known.default.as_deref().and_then(parse_switch) != Some(true)
        })
}

/// `schema` is needed only if an argument [`may_be_false_switch`].
pub fn correct(agent: &str, arguments: &mut Vec<(String, String)>, schema: Option<&AgentSchema>) {
    // A hypervisor accepts a reset that it does not carry out. Only off and on are verified.
    let is_reset = |name: &str| name == "method" && switches_guests(agent);
    arguments.retain(|argument| !is_false_switch(argument, schema) && !is_reset(&argument.0));
    let names_host = |(name, value): &(String, String)| {
        matches!(name_of_today(name).as_str(), "pve_node" | "pve_node_auto") && !value.trim().is_empty()
    };
    // The agent would take `nodename`, the name of the guest, for its host.
    if agent == PROXMOX && !arguments.iter().any(names_host) {
        arguments.push(("pve_node_auto".to_owned(), "1".to_owned()));
    }
}
