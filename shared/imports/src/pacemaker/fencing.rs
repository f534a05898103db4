//! Fence resources become fence devices, and fencing levels become methods. Without levels, each device is a method.
//! No value of a parameter is reported, because it can be a password.

use std::collections::BTreeMap;

use model::agents::fence_names::{is_same_argument, name_of_today};
use model::agents::fence_targets::{FenceTarget, fence_target, needs_address, switches_power};
use model::agents::sbd;
use model::conf::cluster::watchdog;
use model::conf::edit::{Attributes, InstanceSpec, MethodSpec};
use model::conf::secrets::masking;
use model::conf::{Edit, ElementId, is_xml_name};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use super::agents::is_fence_device;
use super::cib::{Cib, Primitive};
use super::values::{get, matches_pattern, seconds, switch};
use super::xml::Xml;
use crate::Answers;
use crate::answers::SBD_DISKS;
use crate::ledger::Ledger;
use crate::report::{Control, Question, short};
use crate::safety::Fencing;
use crate::specs::attributes;

/// Pacemaker's own options that the import translates.
const KNOWN_OPTIONS: [&str; 9] = [
    "action",
    "pcmk_delay_base",
    "pcmk_host_argument",
    "pcmk_host_check",
    "pcmk_host_list",
    "pcmk_host_map",
    "pcmk_reboot_action",
    "priority",
    "provides",
];

/// The parameters of `external/ipmi` and `external/sbd` that the import translates.
const PLUGIN_PARAMETERS: [&str; 7] = ["hostlist", "hostname", "interface", "ipaddr", "passwd", "sbd_device", "userid"];

/// Plugins that report success without fencing, or that need the failed node or a person to do it.
const FOR_TESTS: [&str; 8] =
    ["null", "dummy", "external/dummy", "fence_dummy", "suicide", "ssh", "external/ssh", "meatware"];

struct Device<'c> {
    primitive: &'c Primitive,
    agent: &'c str,
    arguments: Attributes,
    /// The nodes that it fences, each with its own arguments.
    nodes: BTreeMap<usize, Attributes>,
}

/// The edits for devices and unfencing, and the methods of each node.
pub(super) fn read(
    xml: &Xml,
    cib: &Cib,
    names: &[NodeName],
    answers: &Answers,
    ledger: &mut Ledger,
) -> (Vec<Edit>, Fencing) {
    let mut devices = Vec::new();
    let mut has_watchdog = !matches!(cib.property("fencing-watchdog-timeout"), "" | "0" | "0s");
    for primitive in cib.primitives.iter().filter(|primitive| is_fence_device(primitive)) {
        if primitive.agent == watchdog::AGENT {
            has_watchdog = true;
            ledger.changed(primitive.item, "rgmanager feeds the watchdog; disable sbd");
            continue;
        }
        if FOR_TESTS.contains(&primitive.agent.as_str()) {
            ledger.changed(primitive.item, "left out, because it cannot turn off a failed node");
            continue;
        }
        if let Some(reason) = why_unusable(primitive) {
            ledger.changed(primitive.item, reason);
            continue;
        }
        match device(cib, primitive, sbd_disks(primitive, answers, ledger)) {
            Ok(device) => {
                report_device(cib, &device, names, ledger);
                devices.push(device);
            }
            Err(reason) => ledger.refused(primitive.item, reason),
        }
    }
    devices.sort_by_key(|device| {
        std::cmp::Reverse(get(&device.primitive.parameters, "priority").parse().unwrap_or(0_i64))
    });
    let add = |device: &Device<'_>| Edit::AddFenceDevice {
        name: device.primitive.id.clone(),
        agent: device.agent.to_owned(),
        attributes: device.arguments.clone(),
    };
    let mut edits: Vec<Edit> = devices.iter().map(add).collect();
    let mut levels = levels(xml, cib, &devices, ledger);
    let mut methods = Vec::new();
    for (node, name) in names.iter().enumerate() {
        let own = devices.iter().filter(|device| device.nodes.contains_key(&node));
        let unfenced = own.clone().filter(|device| needs_unfencing(device));
        let unfence: Vec<InstanceSpec> = unfenced.map(|device| instance(device, node, Some("on"))).collect();
        if !unfence.is_empty() {
            edits.push(Edit::SetUnfence { node: name.clone(), devices: unfence });
        }
        let alone = |device: &Device<'_>| method(device.primitive.id.clone(), &[device], node);
        let own = match levels.remove(&node) {
            Some(levels) => levels.into_values().collect(),
            None => own.map(alone).collect(),
        };
        methods.push((name.clone(), own));
    }
    (edits, Fencing { methods, has_watchdog, has_quorum_device: false })
}

/// Pacemaker cannot fence with such a device either.
fn why_unusable(primitive: &Primitive) -> Option<&'static str> {
    if get(&primitive.meta, "target-role").eq_ignore_ascii_case("stopped") {
        return Some("left out, because it is disabled");
    }
    let is_empty = primitive.parameters.is_empty() && !primitive.has_rules && needs_address(&primitive.agent);
    is_empty.then_some("left out, because it has no parameters")
}

/// The disks of SBD are often only in the settings of its daemon, so they become a question.
fn sbd_disks(primitive: &Primitive, answers: &Answers, ledger: &mut Ledger) -> Option<String> {
    let is_named = ["sbd_device", "devices"].iter().any(|name| !get(&primitive.parameters, name).is_empty());
    if is_named || !["external/sbd", sbd::AGENT].contains(&primitive.agent.as_str()) {
        return None;
    }
    let control = Control { key: SBD_DISKS.to_owned(), label: "Disks, separated by commas".into(), is_switch: false };
    let text = "Which disks does SBD use? See SBD_DEVICE in /etc/sysconfig/sbd or /etc/default/sbd.".into();
    let place = ledger.place(primitive.item);
    let default = "the fence device is left out".into();
    ledger.report.ask_once(Question { rule: "sbd-disks", place, text, default, controls: vec![control], unit: None });
    answers.text(SBD_DISKS).map(|disks| disks.replace(';', ","))
}

fn needs_unfencing(device: &Device<'_>) -> bool {
    fence_target(device.agent) == Some(FenceTarget::Registration)
        || get(&device.primitive.meta, "provides") == "unfencing"
}

fn is_option(name: &str) -> bool {
    name.starts_with("pcmk_") || name.starts_with("stonith-") || KNOWN_OPTIONS.contains(&name)
}

/// Whether the import leaves a parameter out.
fn is_unused(primitive: &Primitive, name: &str) -> bool {
    if is_option(name) {
        return !KNOWN_OPTIONS.contains(&name);
    }
    primitive.agent.starts_with("external/") && !PLUGIN_PARAMETERS.contains(&name)
}

/// The agent and its arguments. Three plugins of cluster-glue have an agent with the same parameters.
fn agent_and_arguments(primitive: &Primitive) -> Result<(&str, Attributes), Text> {
    let value = |name: &str| get(&primitive.parameters, name);
    Ok(match primitive.agent.as_str() {
        "external/sbd" => (sbd::AGENT, attributes([("devices", value("sbd_device").replace(';', ",").as_str())])),
        "external/ipmi" => {
            let lanplus = if value("interface") == "lanplus" { "1" } else { "" };
            let login = [("ip", value("ipaddr")), ("username", value("userid")), ("password", value("passwd"))];
            ("fence_ipmilan", attributes(login.into_iter().chain([("lanplus", lanplus)])))
        }
        "apcmastersnmp" => {
            let arguments = [("ip", value("ipaddr")), ("ipport", value("port")), ("community", value("community"))];
            ("fence_apc_snmp", attributes(arguments))
        }
        agent if agent.starts_with("fence_") && agent != "fence_legacy" => {
            let own = primitive.parameters.iter().filter(|(name, _)| !is_option(name));
            (agent, own.map(|(name, value)| (name.clone(), value.clone())).collect())
        }
        plugin => return Err(sentence!("no fence agent is known to replace {plugin}", plugin = short(plugin)).into()),
    })
}

/// `node1:3;node2:4,5`, as in `pcmk_host_map` and `pcmk_delay_base`.
fn by_node<'t>(cib: &Cib, text: &'t str) -> BTreeMap<usize, &'t str> {
    let pairs = text.split([';', ' ', '\t']).filter_map(|pair| pair.split_once([':', '=']));
    pairs.filter_map(|(node, value)| Some((cib.node(node)?, value))).collect()
}

fn device<'c>(cib: &Cib, primitive: &'c Primitive, sbd_disks: Option<String>) -> Result<Device<'c>, Text> {
    let value = |name: &str| get(&primitive.parameters, name);
    let (agent, mut arguments) = agent_and_arguments(primitive)?;
    arguments.extend(sbd_disks.map(|disks| ("devices".to_owned(), disks)));
    let argument =
        |name: &str| arguments.iter().find(|(own, _)| is_same_argument(own, name)).map(|(_, value)| value.as_str());
    let plug_name = Some(value("pcmk_host_argument")).filter(|name| !name.is_empty()).unwrap_or("plug");
    let plugs = by_node(cib, value("pcmk_host_map"));
    if primitive.has_rules {
        return Err("a value that depends on a Pacemaker rule cannot be imported".into());
    } else if arguments.values().any(|value| value == "lrm://") {
        return Err("a parameter is stored with cibsecret; put its value into the CIB and import again".into());
    } else if !arguments.keys().all(|name| is_xml_name(name) && !matches!(name.as_str(), "name" | "agent")) {
        return Err("a parameter has an invalid name".into());
    } else if agent == sbd::AGENT && argument("devices").is_none() {
        return Err("the CIB does not list the disks".into());
    } else if needs_address(agent) && argument("ip").is_none() && plugs.is_empty() {
        return Err("the fence device has no address".into());
    }
    let is_board = fence_target(agent) == Some(FenceTarget::Board) && argument("ip").is_some();
    let is_fixed = is_board || argument(plug_name).or(argument("plug")).is_some();
    let words = [value("pcmk_host_list"), value("hostname"), value("hostlist")].join(" ");
    let mut listed: Vec<usize> = words.split([' ', '\t', ',', ';']).filter_map(|name| cib.node(name)).collect();
    listed.extend(plugs.keys().filter(|_| value("pcmk_host_list").is_empty()));
    if words.trim().is_empty() && value("pcmk_host_map").is_empty() {
        listed = if is_fixed {
            argument("plug").and_then(|plug| cib.node(plug)).into_iter().collect()
        } else {
            (0..cib.nodes.len()).collect()
        };
    }
    if listed.is_empty() {
        return Err("the CIB does not say which node this device fences; set pcmk_host_list and import again".into());
    }
    let has_plug = !is_fixed && plug_name != "none" && agent != "fence_kdump";
    let actions = [value("pcmk_reboot_action"), value("action"), cib.property("fencing-action")];
    let is_off = actions.iter().any(|action| matches!(*action, "off" | "poweroff"));
    let delays = by_node(cib, value("pcmk_delay_base"));
    let of_node = |node: usize| {
        let plug = plugs.get(&node).copied().unwrap_or(cib.nodes[node].name.as_str());
        let delay = seconds(delays.get(&node).copied().unwrap_or(value("pcmk_delay_base"))).filter(|delay| *delay > 0);
        let mut own = attributes(is_off.then_some(("action", "off")));
        own.extend(has_plug.then(|| (name_of_today(plug_name), plug.to_owned())));
        own.extend(delay.map(|delay| ("delay".to_owned(), delay.to_string())));
        (node, own)
    };
    let nodes = listed.into_iter().map(of_node).collect();
    Ok(Device { primitive, agent, arguments, nodes })
}

fn report_device(cib: &Cib, device: &Device<'_>, names: &[NodeName], ledger: &mut Ledger) {
    let Device { primitive, agent, .. } = *device;
    let item = primitive.item;
    let nodes: Vec<&str> = device.nodes.keys().map(|node| names[*node].as_str()).collect();
    let name = &primitive.id;
    let nodes = short(&nodes.join(", "));
    let text = sentence!(
        "imported as the fence device {device} for {node}, with the agent {agent}; test it before you switch \
             to the new cluster",
        device = name,
        agent,
        node = nodes
    );
    ledger.translated(item, text);
    let unused = primitive.parameters.keys().filter(|name| is_unused(primitive, name));
    let unused: Vec<String> = unused.take(10).map(|name| short(name)).collect();
    if !unused.is_empty() {
        ledger.changed(item, sentence!("no effect: {names}", names = unused.join(", ")));
    }
    if agent == sbd::AGENT {
        ledger.changed(item, "sbd must run without Pacemaker; set up SBD with ccs --addsbd");
    }
    if switch(cib.property("fencing-enabled")) == Some(false) {
        ledger.changed(item, "fencing was disabled in Pacemaker; this device now fences failed nodes");
    }
    let has_password = device.arguments.keys().any(|name| masking::is_secret(name));
    if has_password && ledger.report.mistakes.iter().all(|mistake| mistake.rule != "passwords") {
        let text = "the passwords of fence devices are in cluster.conf";
        let place = ledger.place(item);
        ledger.report.note(
            place,
            "passwords",
            text,
            "once the cluster is running, move the passwords out of cluster.conf with ccs --movesecrets",
        );
    }
}

fn instance(device: &Device<'_>, node: usize, action: Option<&str>) -> InstanceSpec {
    let mut own = device.nodes.get(&node).cloned().unwrap_or_default();
    if let Some(action) = action {
        own.insert("action".to_owned(), action.to_owned());
        own.retain(|name, _| action != "on" || name != "delay");
    }
    InstanceSpec { device: device.primitive.id.clone(), attributes: own }
}

/// Like Pacemaker, turns several power supplies off before it turns any on.
fn method(name: String, devices: &[&Device<'_>], node: usize) -> MethodSpec {
    let is_rebooted = |device: &Device<'_>| {
        switches_power(device.agent) && device.nodes.get(&node).is_some_and(|own| !own.contains_key("action"))
    };
    let is_split = devices.iter().filter(|device| is_rebooted(device)).count() > 1;
    let off = devices.iter().map(|device| instance(device, node, (is_split && is_rebooted(device)).then_some("off")));
    let on = devices.iter().filter(|device| is_split && is_rebooted(device));
    MethodSpec { name, devices: off.chain(on.map(|device| instance(device, node, Some("on")))).collect() }
}

/// The nodes of a fencing level; `None` if its pattern is not understood.
fn targets(xml: &Xml, level: ElementId, cib: &Cib) -> Option<Vec<usize>> {
    let pattern = xml.text(level, "target-pattern");
    let attribute = xml.text(level, "target-attribute");
    let mut targets = Vec::new();
    for (index, node) in cib.nodes.iter().enumerate() {
        let is_target = match (pattern, attribute) {
            ("", "") => node.name.eq_ignore_ascii_case(xml.text(level, "target")),
            ("", _) => get(&node.attributes, attribute) == xml.text(level, "target-value"),
            _ => matches_pattern(pattern, &node.name)?,
        };
        targets.extend(is_target.then_some(index));
    }
    Some(targets)
}

/// For each node with levels, its methods by level.
fn levels(
    xml: &Xml,
    cib: &Cib,
    devices: &[Device<'_>],
    ledger: &mut Ledger,
) -> BTreeMap<usize, BTreeMap<u32, MethodSpec>> {
    let mut levels: BTreeMap<usize, BTreeMap<u32, MethodSpec>> = BTreeMap::new();
    for level in xml.section("fencing-topology") {
        let item = xml.item(level, ledger);
        let index = xml.text(level, "index").parse().unwrap_or(1);
        let Some(nodes) = targets(xml, level, cib) else {
            ledger.refused(item, "the pattern is too complex; name the nodes instead");
            continue;
        };
        if nodes.is_empty() {
            ledger.refused(item, "this fencing level does not apply to any node of the cluster");
        }
        let is_watchdog = |id: &&str| {
            *id == watchdog::NAME
                || cib.primitives.iter().any(|other| other.id == *id && other.agent == watchdog::AGENT)
        };
        let ids: Vec<&str> = xml.text(level, "devices").split(',').map(str::trim).collect();
        if ids.iter().all(is_watchdog) {
            ledger.changed(item, "the watchdog is always the last fence method that is tried for a node");
            continue;
        }
        for node in nodes {
            let find = |id: &&str| {
                devices.iter().find(|device| device.primitive.id == *id && device.nodes.contains_key(&node))
            };
            let methods = levels.entry(node).or_default();
            let name = format!("level{index}");
            match ids.iter().map(find).collect::<Option<Vec<_>>>() {
                Some(devices) => {
                    ledger.translated(item, sentence!("fence method {name}", name));
                    methods.insert(index, method(name, &devices, node));
                }
                None => ledger
                    .refused(item, "a device in this fencing level could not be imported, or does not fence this node"),
            }
        }
    }
    levels
}
