//! Fence methods that can succeed while their node keeps running services. A new version that adds one is refused, and
//! one that exists is a problem. These are no rules of `load`, so that a stored file stays valid.

use std::collections::BTreeSet;

use super::watchdog::{SOFTDOG_IN_VM, parse_switch};
use crate::agents::fence_arguments::PROXMOX;
use crate::agents::fence_targets::{cuts_only_storage, switches_guests};
use crate::conf::services::placement::is_allowed;
use crate::conf::services::without_fencing::floating_addresses;
use crate::conf::types::{Conf, FenceInstance, FenceMethod, Node, Service};
use crate::conf::{Document, Finding, Severity};
use crate::ids::NodeName;
use crate::rhel6_text::shell_word;
use crate::sentence;
use crate::sentence::Sentence;

/// Attribute of `<fence_daemon>`: `1` accepts that a fenced node keeps its floating IP addresses.
pub const ALLOW_STORAGE_FENCING: &str = "allow_storage_fencing";
/// The rule for a virtual machine that relies on its watchdog alone.
pub const WATCHDOG_IN_GUEST: &str = "watchdog-in-guest";
const MISSING_AS_OFF: &str = "missing_as_off";
/// It only decides whether the other devices of its method run.
const HEURISTIC: &str = "fence_heuristics_ping";

/// What cluster.conf does not say about the nodes.
#[derive(Debug, Clone, Default)]
pub struct NodeMachines {
    /// The virtual machines.
    pub guests: BTreeSet<NodeName>,
    /// The guests that the HA manager of Proxmox VE controls.
    pub ha_managed: BTreeSet<NodeName>,
}

/// One fault in the fencing of one node.
#[derive(Debug, Clone)]
pub struct UnsafeFencing {
    pub node: NodeName,
    pub rule: &'static str,
    pub device: String,
    pub cause: Sentence,
    /// For a refusal.
    pub hint: Sentence,
    /// For a problem: with its command.
    pub advice: Sentence,
}

/// All faults of a configuration.
pub fn find(conf: &Conf, machines: &NodeMachines) -> Vec<UnsafeFencing> {
    let mut found = Vec::new();
    for (node_index, node) in conf.nodes.iter().enumerate() {
        for (method_index, method) in node.methods.iter().enumerate() {
            found.extend(storage_only(conf, node, method));
            for (index, device) in method.devices.iter().enumerate() {
                found.extend(missing_as_off(conf, node, device, [node_index, method_index, index]));
                let is_managed = device.agent == PROXMOX && machines.ha_managed.contains(&node.name);
                found.extend(is_managed.then(|| under_ha_manager(&node.name, device)));
            }
        }
        found.extend(pausing_watchdog(node).filter(|_| machines.guests.contains(&node.name)));
    }
    found
}

/// Refuses the faults of `next`, unless `present` has them with the same fence device: a further node or service may
/// use that device like the others.
pub fn check_new(present: &Conf, (document, next): (&Document, &Conf), machines: &NodeMachines) -> Vec<Finding> {
    let key = |fault: &UnsafeFencing| (fault.rule, fault.device.clone());
    let mut known = BTreeSet::from_iter(find(present, machines).iter().map(key));
    let refusal = |fault: UnsafeFencing| {
        let mut devices = document.select("/cluster/fencedevices/fencedevice").into_iter();
        let element = devices.find(|it| document.attribute(*it, "name") == Some(&fault.device)).or(document.root())?;
        Some(Finding::new(fault.rule, Severity::Error, document.place(element), fault.cause, fault.hint))
    };
    find(next, machines).into_iter().filter(|fault| known.insert(key(fault))).filter_map(refusal).collect()
}

fn missing_as_off(conf: &Conf, node: &Node, instance: &FenceInstance, position: [usize; 3]) -> Option<UnsafeFencing> {
    let FenceInstance { device, agent, .. } = instance;
    let is_on = |value: &str| !value.is_empty() && parse_switch(value) != Some(false);
    if !switches_guests(agent) || !instance.argument(MISSING_AS_OFF).is_some_and(is_on) {
        return None;
    }
    let mut shared = conf.fence_devices.iter().filter(|it| it.name == *device).flat_map(|it| &it.attributes);
    let command = if shared.any(|(name, value)| name == MISSING_AS_OFF && is_on(value.trim())) {
        format!("ccs --setfencedev {} {MISSING_AS_OFF}=", shell_word(device))
    } else {
        let [node, method, device] = position;
        format!(
            "ccs --expset 'clusternodes:clusternode[{node}]:fence:method[{method}]:device[{device}]' {MISSING_AS_OFF}="
        )
    };
    Some(UnsafeFencing {
        node: node.name.clone(),
        rule: "fence-missing-as-off",
        device: device.clone(),
        cause: sentence!(
            "{agent} with missing_as_off reports {node} as off while it runs on another host or under another name",
            agent,
            node = node.name
        ),
        hint: sentence!("remove the option missing_as_off"),
        advice: sentence!("Remove the option missing_as_off.").with_command(sentence!("Run:"), command),
    })
}

fn storage_only(conf: &Conf, node: &Node, method: &FenceMethod) -> Option<UnsafeFencing> {
    let device = method.devices.iter().find(|it| cuts_only_storage(&it.agent))?;
    let leaves_node_running = method.devices.iter().all(|it| cuts_only_storage(&it.agent) || it.agent == HEURISTIC);
    if conf.fence_daemon.allow_storage_fencing || !leaves_node_running {
        return None;
    }
    let has_address = |it: &&Service| is_allowed(conf, it, node.id) && !floating_addresses(it).is_empty();
    let service = conf.services_that_wait_for_fencing().find(has_address)?;
    let advice = sentence!("Add a power switch or a BMC to this fence method.").with_command(
        sentence!("To accept that two nodes can hold the address, run:"),
        format!("ccs --expset fence_daemon {ALLOW_STORAGE_FENCING}=1"),
    );
    Some(UnsafeFencing {
        node: node.name.clone(),
        rule: "fence-storage-only",
        device: device.device.clone(),
        cause: sentence!(
            "fence method {method} only cuts {node} off from its storage, so {node} can keep the floating IP of {service}",
            method = method.name,
            node = node.name,
            service = service.name.bare()
        ),
        hint: advice.clone(),
        advice,
    })
}

/// The HA manager turns a stop into a request, and may start the guest again on another host.
fn under_ha_manager(node: &NodeName, device: &FenceInstance) -> UnsafeFencing {
    let kind = if device.argument("vmtype") == Some("lxc") { "ct" } else { "vm" };
    let (cause, advice) = ha_manager_texts(&format!("{kind}:{}", device.argument("plug").unwrap_or_default()));
    let device = device.device.clone();
    UnsafeFencing { node: node.clone(), rule: "fence-ha-manager", device, cause, hint: advice.clone(), advice }
}

/// The cause and the advice for a guest with this ID in the HA manager, such as `vm:101`.
pub fn ha_manager_texts(guest: &str) -> (Sentence, Sentence) {
    (
        sentence!("the HA manager of Proxmox VE controls {guest}, so fencing cannot be sure to stop that guest", guest),
        sentence!("Take the guest out of the HA manager.")
            .with_command(sentence!("Run on a Proxmox VE host:"), format!("ha-manager remove {}", shell_word(guest))),
    )
}

impl Node {
    /// Whether the other nodes rely on its watchdog without a hypervisor that tells a pause from a failure.
    pub fn relies_on_watchdog_alone(&self) -> bool {
        self.watchdog_method().is_some() && self.hypervisors().is_empty()
    }
}

fn pausing_watchdog(node: &Node) -> Option<UnsafeFencing> {
    let device = node.watchdog_method()?.devices.first()?;
    if !node.relies_on_watchdog_alone() || node.watchdog()?.softdog_in_vm {
        return None;
    }
    let advice = sentence!("Add the hypervisor as a fence device.").with_command(
        sentence!("To accept that a paused node can run services twice when it resumes, run:"),
        format!("ccs --addwatchdog {SOFTDOG_IN_VM}=1"),
    );
    Some(UnsafeFencing {
        node: node.name.clone(),
        rule: WATCHDOG_IN_GUEST,
        device: device.device.clone(),
        cause: sentence!("{node} is a virtual machine, and its watchdog stops while it is paused", node = node.name),
        hint: advice.clone(),
        advice,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::load_view;

    const WEB: &str = "<rm><service name='web'><ip address='192.0.2.80'/></service></rm>";

    /// `methods`: those of the node b, separated by `|`. Each device has the name of its agent.
    fn conf(methods: &str, attributes: &str, rest: &str) -> String {
        let device = |text: &str| {
            let (name, own) = text.split_once(' ').unwrap_or((text, ""));
            format!("<device name='{name}' {own}/>")
        };
        let method =
            |text: &str| format!("<method name='m'>{}</method>", text.split(',').map(device).collect::<String>());
        let agents = ["virsh", "vbox", "pve", "bladecenter", "scsi", "brocade", "heuristics_ping", "apc", "watchdog"];
        format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/><clusternode name='b' \
             nodeid='2'><fence>{}</fence></clusternode></clusternodes><fencedevices>{}</fencedevices>{rest}</cluster>",
            methods.split('|').filter(|it| !it.is_empty()).map(method).collect::<String>(),
            agents.map(|name| format!("<fencedevice name='{name}' agent='fence_{name}' {attributes}/>")).concat()
        )
    }

    fn machines() -> NodeMachines {
        NodeMachines { guests: ["b".into()].into(), ha_managed: ["b".into()].into() }
    }

    #[test]
    fn each_fault_has_one_command() {
        let allowed = format!("<fence_daemon allow_storage_fencing='1'/>{WEB}");
        let storage = "ccs --expset fence_daemon allow_storage_fencing=1";
        for (text, command) in [
            (conf("virsh", "missing_as_off='1'", ""), "ccs --setfencedev virsh missing_as_off="),
            (
                conf("apc|vbox missing_as_off='yes'", "", ""),
                "clusternode[1]:fence:method[1]:device[0]' missing_as_off=",
            ),
            (conf("virsh missing_as_off='0'", "missing_as_off='1'", ""), ""),
            // A blade that is missing has no power.
            (conf("bladecenter", "missing_as_off='1'", ""), ""),
            (conf("scsi", "", WEB), storage),
            (conf("apc|heuristics_ping,brocade", "", WEB), storage),
            (conf("scsi,apc", "", WEB), ""),
            (conf("scsi", "", ""), ""),
            (conf("scsi", "", &allowed), ""),
            (conf("pve plug='102'", "", ""), "ha-manager remove vm:102"),
            (conf("apc|watchdog", "", ""), "ccs --addwatchdog softdog_in_vm=1"),
            (conf("watchdog", "softdog_in_vm='1'", ""), ""),
            (conf("virsh|watchdog", "", ""), ""),
        ] {
            let advice =
                Vec::from_iter(find(&load_view(&text).unwrap(), &machines()).iter().map(|it| it.advice.text()));
            assert_eq!(advice.len(), usize::from(!command.is_empty()), "{text}");
            assert!(advice.concat().ends_with(command), "{advice:?}");
        }
        assert!(find(&load_view(&conf("pve|watchdog", "", "")).unwrap(), &NodeMachines::default()).is_empty());
        assert!(find(&load_view(&conf("watchdog", "", "")).unwrap(), &NodeMachines::default()).is_empty());
    }

    #[test]
    fn only_a_new_fault_is_refused() {
        let two_services = WEB.replace("<rm>", "<rm><service name='mail'><ip address='192.0.2.81'/></service>");
        for (present, next, rules) in [
            (conf("", "", WEB), conf("scsi", "", WEB), "fence-storage-only"),
            (conf("scsi", "", ""), conf("scsi", "", WEB), "fence-storage-only"),
            (conf("scsi", "", WEB), conf("scsi", "", &two_services), ""),
            (conf("virsh|watchdog", "", ""), conf("watchdog", "", ""), "watchdog-in-guest"),
            (conf("watchdog", "", ""), conf("watchdog", "timeout='9'", WEB), ""),
        ] {
            let next = (&Document::parse(&next).0, &load_view(&next).unwrap());
            let refusals = check_new(&load_view(&present).unwrap(), next, &machines());
            assert_eq!(refusals.into_iter().map(|it| it.rule).collect::<String>(), rules, "{present}");
        }
    }
}
