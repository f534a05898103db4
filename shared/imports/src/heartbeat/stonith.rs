//! The `stonith` and `stonith_host` lines of `ha.cf`. A line that holds everything a current fence agent needs becomes
//! a fence device and a method of its node; any other line becomes a question. No value of a line is ever reported,
//! because it can be a password.

use std::collections::BTreeMap;

use model::conf::Edit;
use model::conf::edit::{Attributes, InstanceSpec, MethodSpec};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

use super::ha_cf::Entry;
use super::settings::place;
use crate::File;
use crate::report::{Outcome, Report, short};

/// A plugin of Heartbeat and the fence agent that replaces it.
struct Plugin {
    name: &'static str,
    agent: &'static str,
    /// The values after the node, in order, as arguments of the agent. Empty if the agent needs more than the plugin
    /// had, such as the number of an outlet.
    required: &'static [&'static str],
    /// Values that can follow, by their names in the plugin.
    optional: &'static [&'static str],
}

const fn incomplete(name: &'static str, agent: &'static str) -> Plugin {
    Plugin { name, agent, required: &[], optional: &[] }
}

const LOGIN: &[&str] = &["ip", "username", "password"];

const PLUGINS: &[Plugin] = &[
    Plugin { name: "external/ipmi", agent: "fence_ipmilan", required: LOGIN, optional: &["interface"] },
    Plugin {
        name: "ipmilan",
        agent: "fence_ipmilan",
        required: &["ip", "ipport", "auth", "privlvl", "username", "password"],
        optional: &["reset_method"],
    },
    Plugin { name: "external/ibmrsa", agent: "fence_rsa", required: LOGIN, optional: &["type"] },
    Plugin { name: "external/ibmrsa-telnet", agent: "fence_rsa", required: LOGIN, optional: &[] },
    Plugin {
        name: "external/riloe",
        agent: "fence_ilo",
        required: LOGIN,
        optional: &["ilo_can_reset", "ilo_protocol", "ilo_powerdown_method", "ilo_proxyhost", "ilo_proxyport"],
    },
    incomplete("riloe", "fence_ilo"),
    incomplete("apcmaster", "fence_apc"),
    incomplete("apcmastersnmp", "fence_apc_snmp"),
    incomplete("external/rackpdu", "fence_apc_snmp"),
    incomplete("wti_nps", "fence_wti"),
    incomplete("wti_mpc", "fence_wti"),
    incomplete("drac3", "fence_drac"),
    incomplete("external/dracmc-telnet", "fence_drac"),
    incomplete("external/drac5", "fence_drac5"),
    incomplete("bladehpi", "fence_bladecenter"),
    incomplete("ibmhmc", "fence_lpar"),
    incomplete("external/hmchttp", "fence_lpar"),
    incomplete("external/vcenter", "fence_vmware_rest"),
    incomplete("external/vmware", "fence_vmware_soap"),
    incomplete("external/libvirt", "fence_xvm"),
    incomplete("external/xen0", "fence_virsh"),
    incomplete("external/xen0-ha", "fence_virsh"),
    incomplete("external/sbd", "fence_sbd"),
    incomplete("external/kdumpcheck", "fence_kdump"),
    incomplete("rcd_serial", "fence_rcd_serial"),
];

/// Plugins that report success although the node may still be running.
const WITHOUT_PROOF: &[&str] = &["ssh", "external/ssh", "null", "suicide", "meatware"];

/// Lines beyond this number of devices for one node are left out.
const METHODS_MAX: usize = 8;

const WITHOUT_FENCING: &str = "no fence method; the services of a failed node stay down until you run fence_ack_manual";

/// A device that fences one node.
#[derive(PartialEq, Eq)]
struct Device {
    agent: &'static str,
    arguments: Attributes,
}

pub(super) fn is_stonith(directive: &str) -> bool {
    matches!(directive, "stonith" | "stonith_host")
}

/// The edits that add the devices and methods. Reports every line, and asks about nodes without a method.
pub(super) fn edits(
    entries: &[Entry],
    nodes: &[NodeName],
    renamed: &BTreeMap<String, String>,
    report: &mut Report,
) -> Vec<Edit> {
    let find_node = |old: &str| {
        let name = renamed.get(&old.to_lowercase()).map_or(old, String::as_str);
        nodes.iter().find(|node| node.0.eq_ignore_ascii_case(name))
    };
    let mut devices: BTreeMap<&NodeName, Vec<Device>> = BTreeMap::new();
    let mut last_dropped = None;
    for entry in entries.iter().filter(|entry| is_stonith(entry.name)) {
        let added = translate(entry, find_node, report).and_then(|(node, device)| {
            let known = devices.entry(node).or_default();
            let agent = device.agent;
            let index = known.iter().position(|other| *other == device).unwrap_or(known.len());
            if index == METHODS_MAX {
                return Err(sentence!("{node} already has {count} fence methods", node, count = METHODS_MAX));
            }
            known.extend((index == known.len()).then_some(device));
            let device = device_name(node, index);
            Ok(sentence!(
                "imported as the fence device {device} for {node}, with the agent {agent}; test it before you \
                     switch to the new cluster",
                device,
                agent,
                node
            ))
        });
        let (outcome, reason) = match added {
            Ok(reason) => (Outcome::Translated, reason),
            Err(reason) => {
                last_dropped = Some(entry);
                (Outcome::Dropped, reason)
            }
        };
        report.fate(place(entry), &shown(entry), outcome, reason);
    }
    let unfenced: Vec<&str> = nodes.iter().filter(|node| !devices.contains_key(node)).map(NodeName::as_str).collect();
    if nodes.len() > 1 && !unfenced.is_empty() {
        let question = match last_dropped {
            Some(entry) => question_about(plugin_name(entry)),
            None if devices.is_empty() => {
                sentence!("How should the new cluster power off a failed node? Heartbeat failed over without fencing.")
            }
            None => sentence!(
                "How should the new cluster power off a failed node? ha.cf has no fence device for {nodes}.",
                nodes = short(&unfenced.join(", "))
            ),
        };
        report.ask(last_dropped.map_or(File::HaCf.whole(), place), "fencing", question, WITHOUT_FENCING);
    }
    devices.into_iter().flat_map(|(node, devices)| edits_of_node(node, devices)).collect()
}

fn plugin_name(entry: &Entry) -> &str {
    entry.words().get(usize::from(entry.name == "stonith_host")).map_or("", String::as_str)
}

fn shown(entry: &Entry) -> String {
    match entry.words() {
        [first, second, _, ..] => format!("{} {first} {second} ***", entry.name),
        _ => entry.text.clone(),
    }
}

/// The device of a line and the node that it fences, or why the line is not enough.
fn translate<'n>(
    entry: &Entry,
    find_node: impl Fn(&str) -> Option<&'n NodeName>,
    report: &mut Report,
) -> Result<(&'n NodeName, Device), Sentence> {
    let name = plugin_name(entry);
    if WITHOUT_PROOF.contains(&name) {
        return Err(sentence!("{plugin} cannot prove that a node is off", plugin = name));
    }
    let Some(plugin) = PLUGINS.iter().find(|plugin| plugin.name == name) else {
        return Err(sentence!("no fence agent is known to replace {plugin}", plugin = short(name)));
    };
    let agent = plugin.agent;
    // The first word is the node that used the device. Now every node can use it.
    let (target, values) = match (entry.name, entry.words()) {
        ("stonith", _) => return Err(sentence!("the parameters are in a separate file")),
        (_, [_, _, target, values @ ..]) if !plugin.required.is_empty() && values.len() >= plugin.required.len() => {
            (target, values)
        }
        _ => return Err(sentence!("{agent} needs parameters that this line does not have", agent)),
    };
    let node =
        find_node(target).ok_or_else(|| sentence!("the first value after {plugin} is not a node", plugin = name))?;
    let mut arguments = Attributes::new();
    let mut unused = Vec::new();
    for (name, value) in plugin.required.iter().chain(plugin.optional).copied().zip(values) {
        let (name, value) = match (name, value.as_str()) {
            (_, value) if value.contains(|c: char| c == char::REPLACEMENT_CHARACTER || c.is_control()) => {
                return Err(sentence!("the value for {name} contains an unreadable character", name));
            }
            ("interface", "lan") => continue,
            ("interface", "lanplus") => ("lanplus", "1"),
            ("auth", "straight") => (name, "password"),
            ("privlvl", "admin") => (name, "administrator"),
            ("auth", value @ ("none" | "md5")) | ("privlvl", value @ "operator") => (name, value),
            ("interface" | "auth" | "privlvl", _) => {
                return Err(sentence!("{agent} does not support this value for {name}", agent, name));
            }
            _ if plugin.optional.contains(&name) => {
                unused.push(name);
                continue;
            }
            same => same,
        };
        arguments.insert(name.to_owned(), value.to_owned());
    }
    if !unused.is_empty() {
        let text = sentence!("these parameters of {name} are not imported: {names}", name, names = unused.join(", "));
        report.note(place(entry), "argument-dropped", text, sentence!("the defaults of {agent} apply", agent));
    }
    let limit = 1 + plugin.required.len() + plugin.optional.len();
    if 1 + values.len() > limit {
        let text = sentence!("{name} has more than {limit} values", name, limit);
        report.warning(place(entry), "argument-dropped", text, "the others are left out");
    }
    Ok((node, Device { agent, arguments }))
}

fn question_about(plugin: &str) -> Sentence {
    if WITHOUT_PROOF.contains(&plugin) {
        return sentence!(
            "How should the new cluster power off a failed node? {plugin} cannot prove that a node is off.",
            plugin
        );
    }
    match PLUGINS.iter().find(|known| known.name == plugin) {
        Some(known) => {
            sentence!("What are the parameters of {agent}, which replaces {plugin}?", agent = known.agent, plugin)
        }
        None => sentence!("Which fence agent replaces {plugin}? See ccs --lsfenceopts.", plugin = short(plugin)),
    }
}

/// `name`, then `name2`.
fn numbered(name: &str, index: usize) -> String {
    if index == 0 { name.to_owned() } else { format!("{name}{}", index + 1) }
}

fn device_name(node: &NodeName, index: usize) -> String {
    format!("{}-{node}", numbered("bmc", index))
}

/// Each device is a method of its own, in the order of the file.
fn edits_of_node(node: &NodeName, devices: Vec<Device>) -> Vec<Edit> {
    let mut edits = Vec::new();
    let mut methods = Vec::new();
    for (index, Device { agent, arguments }) in devices.into_iter().enumerate() {
        let name = device_name(node, index);
        let instance = InstanceSpec { device: name.clone(), attributes: Attributes::new() };
        methods.push(MethodSpec { name: numbered("power", index), devices: vec![instance] });
        edits.push(Edit::AddFenceDevice { name, agent: agent.to_owned(), attributes: arguments });
    }
    edits.push(Edit::SetFenceMethods { node: node.clone(), methods });
    edits
}
