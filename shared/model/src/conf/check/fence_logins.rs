//! Rules for fence devices that would expose their password.

use std::collections::BTreeSet;

use crate::agents::fence_arguments::{PIN, takes_pin};
use crate::conf::LoadedConf;
use crate::conf::cluster::watchdog::parse_switch;
use crate::conf::finding::{Finding, Severity};
use crate::conf::types::{Conf, FenceInstance};
use crate::sentence;

/// These agents use plain HTTP unless an option turns TLS on, although VMware serves its API only over TLS.
const WITHOUT_TLS: [&str; 3] = ["fence_vmware_rest", "fence_vmware_soap", "fence_vmware_vcloud"];

impl FenceInstance {
    /// The pinned public key of the device.
    pub fn pin(&self) -> Option<&str> {
        self.argument(PIN).filter(|pin| !pin.is_empty())
    }

    /// Whether the agent sends its password without TLS, although nobody has chosen that with `ssl="0"`.
    pub fn lacks_tls(&self) -> bool {
        let is_on = |name| self.argument(name).and_then(parse_switch) == Some(true);
        WITHOUT_TLS.contains(&self.agent.as_str())
            && self.argument("ssl").is_none_or(str::is_empty)
            && !["ssl_secure", "ssl_insecure"].into_iter().any(is_on)
            && self.pin().is_none()
    }
}

fn instances(conf: &Conf) -> impl Iterator<Item = &FenceInstance> {
    conf.nodes.iter().flat_map(|node| &node.methods).flat_map(|method| &method.devices)
}

/// `sha256//` and the 32 bytes of the digest in Base64.
fn is_pin(text: &str) -> bool {
    let digits = text.strip_prefix("sha256//").and_then(|digest| digest.strip_suffix('='));
    digits.is_some_and(|it| it.len() == 43 && it.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '/')))
}

/// Refuses a device without TLS, unless `old` has it, and a pin that would have no effect or match nothing. This is no
/// rule of `load`, so that a stored file stays valid.
pub fn check_new_fence_logins(old: Option<&Conf>, new: &LoadedConf) -> Vec<Finding> {
    let known = old.into_iter().flat_map(instances).filter(|device| device.lacks_tls());
    let known: BTreeSet<&str> = known.map(|device| device.device.as_str()).collect();
    let mut findings = Vec::new();
    for element in new.document.select("/cluster/fencedevices/fencedevice") {
        let device = new.document.attribute(element, "name").unwrap_or_default();
        let mut uses = new.conf.iter().flat_map(instances).filter(|instance| instance.device == device);
        let refusal = uses.find_map(|it| match it.pin() {
            Some(_) if !takes_pin(&it.agent) => Some((
                "fence-pin-invalid",
                sentence!("{agent} does not support ssl_pin", agent = it.agent),
                sentence!("remove ssl_pin, and install the CA of the device on every node"),
            )),
            Some(pin) if !is_pin(pin) => Some((
                "fence-pin-invalid",
                sentence!("the ssl_pin of fence device {device} is not valid", device),
                sentence!("copy the whole value, which begins with sha256// and ends with ="),
            )),
            _ if it.lacks_tls() && !known.contains(device) => Some((
                "fence-without-tls",
                sentence!("Fence device {device} sends its password without TLS", device),
                sentence!("add ssl=1 to the device, or ssl=0 if a proxy on each node encrypts the connection"),
            )),
            _ => None,
        });
        let place = new.document.place(element);
        findings.extend(refusal.map(|(rule, text, hint)| Finding::new(rule, Severity::Error, place, text, hint)));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::check::check_successor;
    use crate::conf::load;

    fn conf(version: u32, device: &str, instance: &str) -> LoadedConf {
        load(&format!(
            "<cluster name='a' config_version='{version}'><clusternodes><clusternode name='n1' nodeid='1'><fence>\
             <method name='m'><device name='d' plug='n1' {instance}/></method></fence></clusternode></clusternodes>\
             <fencedevices><fencedevice name='d' ip='vcenter' {device}/></fencedevices></cluster>"
        ))
    }

    #[test]
    fn new_device_must_protect_its_password_and_an_existing_one_blocks_nothing() {
        let pin = format!("ssl_pin='sha256//{}='", "a".repeat(43));
        let rest = "agent='fence_vmware_rest' ipport='8443'";
        let rules = |old: &str, device: &str, instance: &str| {
            let findings = check_successor(&conf(1, old, "").conf.unwrap(), &conf(2, device, instance));
            String::from_iter(findings.into_iter().map(|finding| finding.rule))
        };
        for (device, instance, expected) in [
            (rest, "", "fence-without-tls"),
            (rest, "ssl_insecure='0'", "fence-without-tls"),
            ("agent='fence_vmware_soap'", "", "fence-without-tls"),
            ("agent='fence_vmware_soap'", "ssl='on'", ""),
            (rest, "ssl='0'", ""),
            (rest, pin.as_str(), ""),
            (rest, "ssl_pin='AB:CD'", "fence-pin-invalid"),
            ("agent='fence_redfish'", pin.as_str(), "fence-pin-invalid"),
        ] {
            assert_eq!(rules("agent='fence_pve'", device, instance), expected, "{device} {instance}");
        }
        assert_eq!(rules(rest, rest, "delay='5'"), "");
    }
}
