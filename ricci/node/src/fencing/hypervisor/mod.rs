//! The hypervisor behind a fence device: where it responds, and its guests. Nothing here switches power.

mod inventory;

use management::setup::guests::Guest;
use model::agents::fence_arguments::PROXMOX;
use model::conf::cluster::watchdog::parse_switch;
use model::conf::types::FenceInstance;

pub use self::inventory::{certificate, certificate_to_pin, guests, may_have_live_host, untrusted_certificate};

/// In the message about a host that runs while its API is stopped.
pub const REFUSAL: &str = "connection refused";

pub fn is_on(device: &FenceInstance, switch: &str) -> bool {
    device.argument(switch).and_then(parse_switch) == Some(true)
}

pub fn uses_tls(device: &FenceInstance) -> bool {
    matches!(device.agent.as_str(), PROXMOX | "fence_redfish")
        || device.pin().is_some()
        || ["ssl", "ssl_secure", "ssl_insecure"].iter().any(|switch| is_on(device, switch))
}

/// The host and the port to which the agent connects.
pub fn endpoint(device: &FenceInstance) -> Option<(&str, u16)> {
    let port = device.argument("ipport").and_then(|port| port.parse().ok()).unwrap_or(match device.agent.as_str() {
        "fence_virt" | "fence_xvm" => return None,
        PROXMOX => 8006,
        "fence_virsh" | "fence_vbox" | "fence_vmware" => 22,
        "fence_nutanix_ahv" => 9440,
        _ if uses_tls(device) => 443,
        _ => 80,
    });
    Some((device.argument("ip")?.trim_matches(['[', ']']), port))
}

pub fn guest_of<'a>(device: &FenceInstance, list: &'a [Guest]) -> Option<&'a Guest> {
    list.iter().find(|guest| Some(guest.plug.as_str()) == device.argument("plug"))
}

pub fn host_of(device: &FenceInstance, list: &[Guest]) -> Option<String> {
    guest_of(device, list)?.host.clone()
}
