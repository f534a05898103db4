//! Rules for fence devices and the fence methods of nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Context, Rule, as_written};
use crate::agents::fence_names::{REFUSE_TWO_NAMES, arguments, is_known_argument, is_same_argument, name_of_today};
use crate::agents::packages::{Distribution, fence_agents};
use crate::conf::cluster::watchdog;
use crate::conf::document::ElementId;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[
    check_device_names,
    check_device_agents,
    check_arguments_given_twice,
    check_argument_names,
    check_device_references,
    check_methods,
    check_kdump,
    check_nodes_can_be_fenced,
    check_witness,
];

fn devices(ctx: &Context<'_>) -> Vec<ElementId> {
    ctx.document.select("/cluster/fencedevices/fencedevice")
}

fn check_device_names(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    ctx.check_names("fence device", &devices, "name", as_written);
    for device in devices {
        if let Some(name) = ctx.text(device, "name")
            && name.starts_with(|c: char| c.is_ascii_digit())
        {
            let text = sentence!("the name of fence device {name} starts with a digit", name);
            let hint = "RHEL 6 tools reject such names; start the name with a letter";
            ctx.warning("device-name-digit", ctx.document.attribute_place(device, "name"), text, hint);
        } else if let Some(name) = ctx.text(device, "name")
            && !is_xml_name(name)
        {
            let text = sentence!("the name of fence device {name} has characters that RHEL 6 does not allow", name);
            let hint = "use letters, digits, \"-\", \"_\" and \".\", and start with a letter";
            ctx.warning("device-name-letters", ctx.document.attribute_place(device, "name"), text, hint);
        }
    }
}

/// RHEL 6 treated fence device names as XML identifiers.
fn is_xml_name(name: &str) -> bool {
    let allowed = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    name.starts_with(|c: char| c.is_alphabetic() || c == '_') && name.chars().all(allowed)
}

fn check_device_agents(ctx: &mut Context<'_>) {
    for device in devices(ctx) {
        let name = ctx.text(device, "name").unwrap_or_default();
        match ctx.text(device, "agent") {
            None => {
                let text = sentence!("fence device {name} has no agent", name);
                ctx.error("attribute-missing", ctx.document.place(device), text, "add agent=\"fence_…\"");
            }
            Some(agent) if !is_fence_agent(agent) => {
                let text = sentence!("{agent} is not a valid fence agent name", agent);
                let hint = "fence agent names start with fence_, for example fence_ipmilan";
                ctx.error("agent-invalid", ctx.document.attribute_place(device, "agent"), text, hint);
            }
            Some(agent @ ("fence_manual" | "fence_pcmk")) => {
                let text = sentence!("fence device {name} uses {agent}, which no longer exists", name, agent);
                let hint = "use another fence agent; otherwise run fence_ack_manual each time a node fails";
                ctx.warning("agent-gone", ctx.document.attribute_place(device, "agent"), text, hint);
            }
            Some(watchdog::AGENT) => {}
            Some(agent) if !Distribution::has_fence_agent(agent) => {
                let known: Vec<String> = fence_agents().collect();
                let text = sentence!("fence device {name} uses {agent}, which no distribution provides", name, agent);
                let known = known.iter().map(String::as_str);
                let hint = ctx.suggest("install the agent on every node, or use another one", agent, known);
                ctx.warning("agent-unknown", ctx.document.attribute_place(device, "agent"), text, hint);
            }
            Some(_) => {}
        }
        for (key, value) in ctx.document.attributes(device) {
            check_argument(ctx, device, key, value);
        }
    }
}

/// The witness is the node's next boot, so a node that stays powered off provides none.
fn check_witness(ctx: &mut Context<'_>) {
    let daemon = ctx.document.select("/cluster/fence_daemon").first().copied();
    let required = daemon.and_then(|daemon| ctx.text(daemon, "require_witness")).is_some_and(|value| value == "1");
    if !required {
        return;
    }
    let mut elements = devices(ctx);
    elements.extend(ctx.document.select("/cluster/clusternodes/clusternode/fence/method/device"));
    for element in elements {
        for attribute in ["action", "option"] {
            if ctx.text(element, attribute) == Some("off") {
                let name = ctx.text(element, "name").unwrap_or_default();
                let text = sentence!(
                    "fence device {name} leaves the node powered off, but with require_witness the cluster \
                         recovers services only after the fenced node has rebooted",
                    name
                );
                let hint = "use action=\"reboot\"; otherwise, each time the node is fenced, you must power it on \
                    or run fence_ack_manual";
                ctx.warning("witness-never", ctx.document.attribute_place(element, attribute), text, hint);
            }
        }
    }
}

/// The name becomes the path of a program.
fn is_fence_agent(agent: &str) -> bool {
    agent.starts_with("fence_") && agent.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'))
}

/// Agents read one argument per line, so a line break would split a value into two arguments.
fn check_argument(ctx: &mut Context<'_>, element: ElementId, key: &str, value: &str) {
    if value.contains(['\n', '\r', '\0']) {
        let text = sentence!("attribute {key} contains a line break", key);
        ctx.error("argument-invalid", ctx.document.attribute_place(element, key), text, "remove it");
    }
}

/// Where a fence device is used.
const INSTANCES: [&str; 2] =
    ["/cluster/clusternodes/clusternode/fence/method/device", "/cluster/clusternodes/clusternode/unfence/device"];

/// The agent of each device; if names are duplicated, the first device wins.
fn agents<'a>(ctx: &Context<'a>) -> BTreeMap<&'a str, &'a str> {
    let mut agents = BTreeMap::new();
    for device in devices(ctx) {
        let name = ctx.document.attribute(device, "name").unwrap_or_default();
        agents.entry(name).or_insert(ctx.text(device, "agent").unwrap_or_default());
    }
    agents
}

/// Agents ignore unknown arguments or fail at the first real fencing. Third-party agents have their own arguments.
fn check_argument_names(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let agents = agents(ctx);
    let mut unknown = Vec::new();
    for element in devices.into_iter().chain(INSTANCES.iter().flat_map(|path| ctx.document.select(path))) {
        let device = ctx.text(element, "name").unwrap_or_default();
        let Some(agent) = agents.get(device).filter(|agent| Distribution::has_fence_agent(agent)) else { continue };
        let names = ctx.document.attributes(element).iter().map(|(name, _)| name.as_str());
        let others = names.filter(|name| !matches!(*name, "name" | "agent") && !is_known_argument(name));
        unknown.extend(others.map(|name| (element, *agent, name)));
    }
    for (element, agent, name) in unknown {
        let text = sentence!("{agent} has no parameter {name}", agent, name);
        let hint =
            ctx.suggest(sentence!("list its parameters with ccs --lsfenceopts {agent}", agent), name, arguments());
        ctx.warning("argument-unknown", ctx.document.attribute_place(element, name), text, hint);
    }
}

/// Reports an element that sets an argument under both its deprecated and its current name.
fn check_arguments_given_twice(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let instances: Vec<_> = INSTANCES.iter().flat_map(|path| ctx.document.select(path)).collect();
    let agents = agents(ctx);
    for element in devices.iter().chain(&instances).copied() {
        let device = ctx.text(element, "name").unwrap_or_default();
        let agent = agents.get(device).copied().unwrap_or_default();
        let attributes = ctx.document.attributes(element);
        for (index, (name, value)) in attributes.iter().enumerate() {
            let Some((first, other)) = attributes[..index].iter().find(|(first, _)| is_same_argument(first, name))
            else {
                continue;
            };
            let older = if name_of_today(first) == *first { name } else { first };
            let text =
                sentence!("{first} and {name} of fence device {device} set the same parameter", first, name, device);
            let place = ctx.document.attribute_place(element, name);
            if REFUSE_TWO_NAMES.contains(&agent) {
                let hint = sentence!("remove {older}; {agent} fails if both are set", older, agent);
                ctx.error("argument-twice", place, text, hint);
            } else if value != other {
                let hint = sentence!("remove {older}; otherwise it is undefined which value the agent uses", older);
                ctx.error("argument-twice", place, text, hint);
            } else {
                ctx.warning("argument-twice", place, text, sentence!("remove {older}", older));
            }
        }
    }
}

fn check_device_references(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let names: BTreeSet<&str> = devices.iter().filter_map(|device| ctx.document.attribute(*device, "name")).collect();
    let mut used = BTreeSet::new();
    for path in INSTANCES {
        for instance in ctx.document.select(path) {
            for (key, value) in ctx.document.attributes(instance) {
                check_argument(ctx, instance, key, value);
            }
            let Some(name) = ctx.document.attribute(instance, "name").filter(|name| !name.is_empty()) else {
                let text = sentence!("a <device> has no name");
                ctx.error(
                    "name-missing",
                    ctx.document.place(instance),
                    text,
                    "add name=\"…\" with the name of a <fencedevice>",
                );
                continue;
            };
            if !names.contains(name) {
                let text = sentence!("fence device {name} does not exist", name);
                let hint =
                    ctx.suggest(sentence!("add <fencedevice name=\"{name}\" …>", name), name, names.iter().copied());
                ctx.error("unknown-reference", ctx.document.attribute_place(instance, "name"), text, hint);
            }
            used.insert(name);
        }
    }
    for device in devices {
        if let Some(name) = ctx.text(device, "name")
            && !used.contains(name)
        {
            let text = sentence!("fence device {name} is not used by any node", name);
            ctx.info("unused", ctx.document.place(device), text, "add it to a fence method, or remove it");
        }
    }
}

fn check_methods(ctx: &mut Context<'_>) {
    for fence in ctx.document.select("/cluster/clusternodes/clusternode/fence") {
        let methods: Vec<_> = ctx.document.children_named(fence, "method").collect();
        ctx.check_names("fence method", &methods, "name", as_written);
        for method in methods {
            if ctx.document.child(method, "device").is_none() {
                let name = ctx.text(method, "name").unwrap_or_default();
                let text = sentence!("fence method {name} has no devices", name);
                ctx.error("method-empty", ctx.document.place(method), text, "add a <device> or remove the method");
            }
        }
    }
}

/// fence_kdump waits for a message from the crashed node. All devices of a method must succeed, so combining it with
/// another device prevents fencing a hung node. A node that was already powered off sends no message either.
fn check_kdump(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let is_kdump = |ctx: &Context<'_>, instance: ElementId| {
        let name = ctx.document.attribute(instance, "name");
        let device = devices.iter().find(|device| ctx.document.attribute(**device, "name") == name);
        device.and_then(|device| ctx.text(*device, "agent")) == Some("fence_kdump")
    };
    for method in ctx.document.select("/cluster/clusternodes/clusternode/fence/method") {
        let instances: Vec<ElementId> = ctx.document.children_named(method, "device").collect();
        let kdump = instances.iter().position(|instance| is_kdump(ctx, *instance));
        let Some(kdump) = kdump.filter(|_| instances.len() > 1) else { continue };
        let name = ctx.text(method, "name").unwrap_or_default();
        let place = ctx.document.place(instances[kdump]);
        let hint = "put fence_kdump into a method of its own, before the method with the power device";
        if kdump > 0 {
            let text = sentence!(
                "fence method {name} can never succeed: fence_kdump runs after the node is switched off",
                name
            );
            ctx.error("kdump-order", place, text, hint);
        } else {
            let text = sentence!("fence method {name} succeeds only if the node has crashed with kdump", name);
            ctx.warning("kdump-order", place, text, hint);
        }
    }
    // Checks devices in separate methods.
    for fence in ctx.document.select("/cluster/clusternodes/clusternode/fence") {
        let methods = ctx.document.children_named(fence, "method").filter_map(|method| {
            let instances: Vec<ElementId> = ctx.document.children_named(method, "device").collect();
            let first = *instances.first()?;
            Some((first, instances.into_iter().all(|instance| is_kdump(ctx, instance))))
        });
        let methods: Vec<(ElementId, bool)> = methods.collect();
        let Some((instance, _)) = methods.last().filter(|(_, is_kdump)| *is_kdump).copied() else { continue };
        let text = if methods.len() == 1 {
            "a node that hangs or loses power cannot be fenced: fence_kdump succeeds only after a crash"
        } else {
            "fence_kdump is listed after the power fence device, but it cannot serve as a fallback when that \
                 device fails, because it succeeds only after a kernel crash"
        };
        let hint = "put fence_kdump into the first method, and a power device into the second";
        ctx.warning("kdump-order", ctx.document.place(instance), text, hint);
    }
}

fn check_nodes_can_be_fenced(ctx: &mut Context<'_>) {
    let conf = ctx.reading.conf.as_ref();
    if conf.is_some_and(|conf| !conf.needs_fencing()) {
        return;
    }
    let is_mixed = conf.is_some_and(|conf| conf.services_without_fencing().next().is_some());
    for node in crate::conf::cluster::voter::node_elements(ctx.document) {
        let fence = ctx.document.child(node, "fence");
        if fence.and_then(|fence| ctx.document.child(fence, "method")).is_none() {
            let name = ctx.text(node, "name").unwrap_or_default();
            let text = match is_mixed {
                true => sentence!(
                    "node {name} has no fence method: if it fails, the services that need fencing stay down",
                    name
                ),
                false => sentence!(
                    "node {name} has no fence method: if it fails, its services stay down until an administrator \
                        confirms that the node is off",
                    name
                ),
            };
            ctx.warning(
                "node-not-fenced",
                ctx.document.place(node),
                text,
                "add a fence device and a method for the node",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    /// The rules violated by a method with these devices and a device with this agent.
    fn rules(method: &str, agent: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'><fence><method name='m'>\
             {method}</method></fence></clusternode></clusternodes><fencedevices><fencedevice name='k' agent='fence_kdump'/>\
             <fencedevice name='p' agent='{agent}'/></fencedevices></cluster>"
        );
        let findings = crate::conf::load(&text).findings;
        let told = ["kdump-order", "agent-gone", "agent-unknown"];
        let told = findings.into_iter().filter(|one| told.contains(&one.rule.as_str()));
        told.map(|one| format!("{:?} {} {}", one.severity, one.rule, one.hint.rsplit("; ").next().unwrap())).collect()
    }

    #[test]
    fn fence_kdump_needs_a_method_of_its_own() {
        let order = "put fence_kdump into a method of its own, before the method with the power device";
        let (k, p) = ("<device name='k'/>", "<device name='p'/>");
        assert_eq!(rules(&format!("{p}{k}"), "fence_apc"), [format!("Error kdump-order {order}")]);
        assert_eq!(rules(&format!("{k}{p}"), "fence_apc"), [format!("Warning kdump-order {order}")]);
        assert_eq!(rules(&format!("{k}</method><method name='n'>{p}"), "fence_apc"), Vec::<String>::new());
        let order = "put fence_kdump into the first method, and a power device into the second";
        assert_eq!(rules(k, "fence_apc"), [format!("Warning kdump-order {order}")]);
        let last = format!("{p}</method><method name='n'>{k}");
        assert_eq!(rules(&last, "fence_apc"), [format!("Warning kdump-order {order}")]);
    }

    #[test]
    fn unknown_fence_agent_is_reported() {
        let method = "<device name='p'/>";
        assert_eq!(rules(method, "fence_ipmilna"), ["Warning agent-unknown did you mean fence_ipmilan?"]);
        assert!(rules(method, "fence_pcmk")[0].starts_with("Warning agent-gone"));
        for agent in ["fence_ilo4", "fence_idrac", "fence_xvm", "fence_apc"] {
            assert_eq!(rules(method, agent), Vec::<String>::new(), "{agent}");
        }
    }
}
