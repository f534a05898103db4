//! Rules for fence methods that report success while the node keeps running, or that switch off another node.

use std::collections::{BTreeMap, BTreeSet};

use super::{Context, Rule};
use crate::agents::fence_names::name_of_today;
use crate::agents::fence_targets::{FenceTarget, chooses_machine, fence_target, needs_address, switches_guests};
use crate::agents::footprint::parse_address;
use crate::conf::cluster::watchdog;
use crate::conf::document::ElementId;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[
    check_methods_switch_off,
    check_power_supplies,
    check_resets,
    check_plugs,
    check_addresses,
    check_numbers,
    check_nodes_have_own_targets,
    check_registrations,
    check_unfencing_switches_on,
    check_sbd,
];

/// A node's `<device>` with the arguments for its agent, under their current names.
struct DeviceUse<'a> {
    element: ElementId,
    device: &'a str,
    agent: &'a str,
    arguments: BTreeMap<String, &'a str>,
}

impl DeviceUse<'_> {
    fn target(&self) -> Option<FenceTarget> {
        fence_target(self.agent)
    }

    fn argument(&self, name: &str) -> Option<&str> {
        self.arguments.get(name).copied()
    }

    fn action(&self) -> Option<String> {
        self.argument("action").map(str::to_ascii_lowercase)
    }

    /// Without an action, an agent reboots the node.
    fn switches_off(&self) -> bool {
        self.action().is_none_or(|action| matches!(action.as_str(), "off" | "reboot" | "cycle" | "diag" | "disable"))
    }

    /// A key that is equal for nodes with the same target. `None` if no argument identifies the machine.
    fn machine(&self) -> Option<String> {
        let address = || {
            let text = self.argument("ip")?;
            Some(parse_address(text).map_or_else(|| text.to_ascii_lowercase(), |address| address.to_string()))
        };
        match self.target()? {
            FenceTarget::Board => Some(format!("{} {}", address()?, self.argument("ipport").unwrap_or_default())),
            FenceTarget::Outlet | FenceTarget::Plug => {
                self.plug()?;
                let choosing = self.arguments.iter().filter(|(name, _)| chooses_machine(name));
                Some(format!("{} {:?}", self.agent, choosing.collect::<Vec<_>>()))
            }
            FenceTarget::Registration => None,
        }
    }

    fn plug(&self) -> Option<&str> {
        ["plug", "uuid", "domain"].iter().find_map(|name| self.argument(name))
    }
}

/// The fence devices by name.
type Devices<'a> = BTreeMap<&'a str, ElementId>;

fn devices<'a>(ctx: &Context<'a>) -> Devices<'a> {
    let mut devices = Devices::new();
    for device in ctx.document.select("/cluster/fencedevices/fencedevice") {
        devices.entry(ctx.text(device, "name").unwrap_or_default()).or_insert(device);
    }
    devices
}

/// The `<device>` elements of a method or of `<unfence>`. Unknown devices are reported by other rules.
fn uses<'a>(ctx: &Context<'a>, devices: &Devices<'a>, parent: ElementId) -> Vec<DeviceUse<'a>> {
    let document = ctx.document;
    let found = document.children_named(parent, "device").filter_map(|element| {
        let name = ctx.text(element, "name")?;
        let device = devices.get(name)?;
        let mut arguments = BTreeMap::new();
        // The node's arguments take precedence.
        for of in [*device, element] {
            let given = document.attributes(of).iter().filter(|(_, value)| !value.trim().is_empty());
            arguments.extend(given.map(|(name, value)| (name_of_today(name), value.trim())));
        }
        Some(DeviceUse { element, device: name, agent: ctx.text(*device, "agent")?, arguments })
    });
    found.collect()
}

/// Nodes with their names.
fn nodes<'a>(ctx: &Context<'a>) -> Vec<(&'a str, ElementId)> {
    let nodes = ctx.document.select("/cluster/clusternodes/clusternode").into_iter();
    nodes.filter_map(|node| Some((ctx.text(node, "name")?, node))).collect()
}

/// Fence methods with their nodes.
fn methods<'a>(ctx: &Context<'a>) -> Vec<(&'a str, ElementId)> {
    let document = ctx.document;
    let fences = nodes(ctx).into_iter().filter_map(|(name, node)| Some((name, document.child(node, "fence")?)));
    fences
        .flat_map(|(name, fence)| document.children_named(fence, "method").map(move |method| (name, method)))
        .collect()
}

/// `action="on"` or `"status"` succeeds, too, and the services would start a second time.
fn check_methods_switch_off(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, method) in methods(ctx) {
        let uses = uses(ctx, &devices, method);
        if let Some(first) = uses.first()
            && !uses.iter().any(DeviceUse::switches_off)
        {
            let device = first.device;
            let action = first.action().unwrap_or_default();
            let text = sentence!(
                "fencing {node} does not switch it off: the action of fence device {device} is {action}",
                node,
                device,
                action
            );
            let hint = "remove the action attribute, or set it to reboot or off; otherwise services can run on two \
                nodes at once";
            ctx.error("fence-without-effect", ctx.document.place(first.element), text, hint);
        }
    }
}

/// Rebooting outlets one at a time leaves the node running on its other power supply.
fn check_power_supplies(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, method) in methods(ctx) {
        let uses = uses(ctx, &devices, method);
        let outlets: Vec<&DeviceUse<'_>> =
            uses.iter().filter(|one| one.target() == Some(FenceTarget::Outlet)).collect();
        let is_reboot =
            |one: &&&DeviceUse<'_>| one.action().is_none_or(|action| matches!(action.as_str(), "reboot" | "cycle"));
        if let Some(reboot) = outlets.iter().find(is_reboot).filter(|_| outlets.len() > 1) {
            let text = sentence!(
                "fencing does not cut the power of {node}, because its outlets are rebooted one at a time",
                node
            );
            let hint = "in the fence method, first list every power outlet with action=\"off\", then list each one \
                again with action=\"on\"";
            ctx.error("fence-without-effect", ctx.document.place(reboot.element), text, hint);
        }
    }
}

/// With `method="cycle"`, an agent reports success when the device has accepted the command. Guests are switched off and
/// on regardless, sbd waits for its watchdog, and a heuristic fences nothing.
fn check_resets(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, method) in methods(ctx) {
        for one in uses(ctx, &devices, method) {
            let agent = one.agent;
            let is_cycle =
                one.argument("method").map_or(agent == "fence_rcd_serial", |it| it.eq_ignore_ascii_case("cycle"));
            let is_safe = switches_guests(agent) || matches!(agent, "fence_sbd" | "fence_heuristics_ping");
            if is_cycle && !is_safe && one.action().is_none_or(|action| action == "reboot") {
                let text = sentence!(
                    "with method=\"cycle\", {agent} does not verify that {node} was actually reset",
                    agent,
                    node
                );
                let hint = "use method=\"onoff\"; otherwise services can run on two nodes";
                ctx.warning("fence-reset-unverified", ctx.document.place(one.element), text, hint);
            }
        }
    }
}

/// The agent fails without a plug, which would go unnoticed until the first real failure.
fn check_plugs(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, method) in methods(ctx) {
        for one in uses(ctx, &devices, method) {
            let needs_plug = matches!(one.target(), Some(FenceTarget::Outlet | FenceTarget::Plug));
            if needs_plug && one.plug().is_none() {
                let agent = one.agent;
                let text = sentence!("{agent} cannot fence {node} without a port", agent, node);
                let hint = "add port=\"…\" to specify which power outlet, blade, switch port or virtual machine \
                    belongs to the node";
                ctx.warning("fence-port-missing", ctx.document.place(one.element), text, hint);
            }
        }
    }
}

/// The agent also fails without an address. Agents for management boards accept it in `port` too.
fn check_addresses(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, method) in methods(ctx) {
        for one in uses(ctx, &devices, method) {
            let names: &[&str] = match one.target() {
                Some(FenceTarget::Board) => &["ip", "plug", "target"],
                _ => &["ip", "managed", "target"],
            };
            if needs_address(one.agent) && names.iter().all(|name| one.argument(name).is_none()) {
                let agent = one.agent;
                let device = one.device;
                let text =
                    sentence!("{agent} cannot fence {node}: fence device {device} has no address", agent, node, device);
                let hint = "add ipaddr=\"…\" with the address of the BMC or power switch";
                ctx.warning("fence-address-missing", ctx.document.place(one.element), text, hint);
            }
        }
    }
}

/// Arguments that the fence library parses as integers. Any other value makes the agent fail.
const NUMBERS: [&str; 8] = [
    "delay",
    "ipport",
    "login_timeout",
    "power_timeout",
    "power_wait",
    "retry_on",
    "shell_timeout",
    "stonith_status_sleep",
];

fn check_numbers(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let instances = ctx.document.select("/cluster/clusternodes/clusternode/fence/method/device");
    for element in devices.values().copied().chain(instances) {
        let name = ctx.text(element, "name").unwrap_or_default();
        let agent = devices.get(name).and_then(|device| ctx.text(*device, "agent")).unwrap_or_default();
        // Third-party agents have their own arguments.
        if fence_target(agent).is_none() {
            continue;
        }
        for (key, value) in ctx.document.attributes(element) {
            let value = value.trim();
            if NUMBERS.contains(&key.as_str()) && !value.is_empty() && value.parse::<i64>().is_err() {
                let text = sentence!("{agent} does not run with {key}=\"{value}\"", agent, key, value);
                let place = ctx.document.attribute_place(element, key);
                ctx.warning("fence-number-invalid", place, text, "enter a whole number without a unit");
            }
        }
    }
}

/// Usually a copy-and-paste error: the healthy node is powered off while the failed one keeps writing.
fn check_nodes_have_own_targets(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let mut known: BTreeMap<String, &str> = BTreeMap::new();
    for (node, method) in methods(ctx) {
        for one in uses(ctx, &devices, method).into_iter().filter(DeviceUse::switches_off) {
            let Some(machine) = one.machine() else { continue };
            let first = *known.entry(machine).or_insert(node);
            if first == node {
                continue;
            }
            let device = one.device;
            let board = one.argument("ip").unwrap_or_default();
            let (text, hint) = match one.plug().filter(|_| one.target() != Some(FenceTarget::Board)) {
                Some(plug) => (
                    sentence!(
                        "fencing {node} would switch off {first}, because both use port {plug} of fence \
                             device {device}",
                        node,
                        first,
                        plug,
                        device
                    ),
                    "enter the correct port for each node",
                ),
                None => (
                    sentence!(
                        "fencing {node} would switch off {first}, because both use the BMC {board}",
                        node,
                        first,
                        board
                    ),
                    "give each node a fence device with the address of its own BMC",
                ),
            };
            ctx.error("fence-target-shared", ctx.document.place(one.element), text, hint);
        }
    }
}

/// Fencing cannot revoke a registration that the node never made.
fn check_registrations(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, element) in nodes(ctx) {
        let document = ctx.document;
        let unfence = document.child(element, "unfence").map(|unfence| uses(ctx, &devices, unfence));
        let registered: BTreeSet<&str> = unfence.into_iter().flatten().map(|one| one.device).collect();
        let methods =
            document.child(element, "fence").into_iter().flat_map(|fence| document.children_named(fence, "method"));
        let used: Vec<DeviceUse<'_>> = methods.flat_map(|method| uses(ctx, &devices, method)).collect();
        let missing =
            used.iter().find(|one| one.target() == Some(FenceTarget::Registration) && !registered.contains(one.device));
        if let Some(one) = missing {
            let agent = one.agent;
            let device = one.device;
            let text = sentence!(
                "{agent} cannot fence {node}, because the node does not register its reservation key with the \
                 shared disks",
                agent,
                node
            );
            let hint =
                sentence!("add <unfence><device name=\"{device}\" action=\"on\"/></unfence> to the node", device);
            ctx.warning("unfence-missing", ctx.document.place(one.element), text, hint);
        }
    }
}

/// An action set on the fence device also applies to `<unfence>`.
fn check_unfencing_switches_on(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    for (node, element) in nodes(ctx) {
        let Some(unfence) = ctx.document.child(element, "unfence") else { continue };
        for one in uses(ctx, &devices, unfence) {
            if let Some(action) = one.action().filter(|action| !matches!(action.as_str(), "on" | "enable")) {
                let device = one.device;
                let text = sentence!(
                    "{node} is not unfenced when it starts: the action of fence device {device} is {action}",
                    node,
                    device,
                    action
                );
                let hint = "add action=\"on\" to the <device> in <unfence>";
                ctx.error("unfence-off", ctx.document.place(one.element), text, hint);
            }
        }
    }
}

/// sbd needs the disks, a slot for each node, and the watchdog for itself.
fn check_sbd(ctx: &mut Context<'_>) {
    let devices = devices(ctx);
    let mut slots = BTreeMap::new();
    let mut first = None;
    for (node, method) in methods(ctx) {
        for one in uses(ctx, &devices, method).into_iter().filter(|one| one.agent == crate::agents::sbd::AGENT) {
            let place = ctx.document.place(one.element);
            first.get_or_insert(one.element);
            let (Some(disks), Some(plug)) = (one.argument("devices"), one.argument("plug")) else {
                let text =
                    sentence!("fence_sbd cannot fence {node} unless the attributes devices and plug are set", node);
                ctx.warning("sbd-incomplete", place, text, "set up SBD on the Storage page, or with ccs --addsbd");
                continue;
            };
            // The agent reports a node as off as soon as its slot has a message, and then does not wait.
            if one.action().as_deref() == Some("off") {
                let text = sentence!(
                    "with action=\"off\", a second attempt to fence {node} does not wait until sbd has stopped \
                     the node",
                    node
                );
                ctx.warning("sbd-off", place.clone(), text, "remove the action attribute, so that sbd resets the node");
            }
            let other = *slots.entry((disks.to_owned(), plug.to_ascii_lowercase())).or_insert(node);
            if other != node {
                let text = sentence!(
                    "fencing {node} would reset {other}, because both use the SBD slot {plug}",
                    node,
                    other,
                    plug
                );
                ctx.error("fence-target-shared", place, text, "enter the correct port for each node");
            }
        }
    }
    let Some(first) = first else { return };
    let document = ctx.document;
    let hint = "use either SBD or rgmanager's watchdog, not both; SBD on its own is enough to reset a node that hangs";
    let text = || sentence!("sbd and rgmanager cannot use the same watchdog");
    let used: Vec<DeviceUse<'_>> =
        methods(ctx).into_iter().flat_map(|(_, method)| uses(ctx, &devices, method)).collect();
    let of_rm = document.select("/cluster/rm").into_iter().find_map(|rm| ctx.text(rm, "watchdog"));
    // Both are names of the first watchdog, which sbd uses by default.
    let is_first = of_rm.is_some_and(|path| matches!(path.trim(), "/dev/watchdog" | "/dev/watchdog0"));
    if is_first || used.iter().any(|one| one.agent == watchdog::AGENT) {
        ctx.error("sbd-watchdog", document.place(first), text(), hint);
    } else if of_rm.is_some() {
        // A node can have a second watchdog for sbd.
        ctx.warning("sbd-watchdog", document.place(first), text(), hint);
    }
}

#[cfg(test)]
mod tests {
    /// The findings (rule and text) for the fence methods of nodes a and b.
    fn said(devices: &str, of_a: &str, of_b: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'>{of_a}</clusternode>\
             <clusternode name='b' nodeid='2'>{of_b}</clusternode></clusternodes><fencedevices>{devices}</fencedevices>\
             </cluster>"
        );
        let rules = [
            "fence-without-effect",
            "fence-port-missing",
            "fence-target-shared",
            "unfence-missing",
            "unfence-off",
            "fence-address-missing",
            "fence-number-invalid",
            "sbd-incomplete",
            "sbd-off",
        ];
        let findings = crate::conf::load(&text).findings.into_iter();
        let told = findings.filter(|one| rules.contains(&one.rule.as_str()));
        told.map(|one| format!("{:?}: {}", one.severity, one.text)).collect()
    }

    fn method(devices: &str) -> String {
        format!("<fence><method name='m'>{devices}</method></fence>")
    }

    const APC: &str = "<fencedevice name='apc' agent='fence_apc' ipaddr='10.0.0.9' login='x' passwd='y'/>";

    #[test]
    fn two_nodes_with_one_fence_target_are_refused() {
        let boards = "<fencedevice name='one' agent='fence_ilo4' ipaddr='10.0.0.1' login='x'/>\
            <fencedevice name='two' agent='fence_ipmilan' ip='10.0.0.1' login='y' lanplus='1'/>\
            <fencedevice name='three' agent='fence_ipmilan' ip='10.0.0.3'/>";
        let told = ["Error: fencing b would switch off a, because both use the BMC 10.0.0.1"];
        assert_eq!(said(boards, &method("<device name='one'/>"), &method("<device name='two'/>")), told);
        // A management board controls one machine, regardless of the port.
        let ports = [1, 2].map(|port| method(&format!("<device name='one' port='{port}'/>")));
        assert_eq!(said(boards, &ports[0], &ports[1]), told);
        assert!(said(boards, &method("<device name='one'/>"), &method("<device name='three'/>")).is_empty());

        let outlet = |port: &str| method(&format!("<device name='apc' port='{port}'/>"));
        let told = ["Error: fencing b would switch off a, because both use port 1 of fence device apc"];
        assert_eq!(said(APC, &outlet("1"), &outlet("1")), told);
        assert!(said(APC, &outlet("1"), &outlet("2")).is_empty());
        assert!(said(APC, &outlet("1"), &method("<device name='apc' port='1' switch='2'/>")).is_empty());
    }

    #[test]
    fn sbd_needs_disks_a_slot_for_each_node_and_the_watchdog() {
        let sbd = "<fencedevice name='sbd' agent='fence_sbd' devices='/dev/sdb'/>";
        let slot = |name: &str| method(&format!("<device name='sbd' plug='{name}'/>"));
        assert!(said(sbd, &slot("a"), &slot("b")).is_empty());
        assert_eq!(
            said(sbd, &slot("a"), &slot("A")),
            ["Error: fencing b would reset a, because both use the SBD slot A"]
        );
        assert_eq!(
            said(sbd, &slot(""), ""),
            ["Warning: fence_sbd cannot fence a unless the attributes devices and plug are set"]
        );
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'>{}</clusternode>\
             </clusternodes><fencedevices>{sbd}</fencedevices><rm watchdog='/dev/watchdog'/></cluster>",
            slot("a")
        );
        let severity = |text: &str| {
            crate::conf::load(text).findings.into_iter().find(|one| one.rule == "sbd-watchdog").map(|one| one.severity)
        };
        assert_eq!(severity(&text), Some(crate::conf::Severity::Error));
        assert_eq!(severity(&text.replace("/dev/watchdog", "/dev/watchdog1")), Some(crate::conf::Severity::Warning));
        assert_eq!(
            said(sbd, &method("<device name='sbd' plug='a' action='Off'/>"), ""),
            ["Warning: with action=\"off\", a second attempt to fence a does not wait until sbd has stopped the node"]
        );
    }

    #[test]
    fn a_method_that_leaves_the_node_running_is_refused() {
        let with = |attributes: &str| method(&format!("<device name='apc' port='1' {attributes}/>"));
        for action in ["action='on'", "option='status'", "action='monitor'"] {
            let told = said(APC, &with(action), "");
            assert!(told.len() == 1 && told[0].starts_with("Error: fencing a does not switch it off"), "{told:?}");
        }
        for action in ["", "action='off'", "option='Reboot'"] {
            assert!(said(APC, &with(action), "").is_empty(), "{action}");
        }
    }

    #[test]
    fn two_power_supplies_are_switched_off_together() {
        let outlet = |port: u8, action: &str| format!("<device name='apc' port='{port}' {action}/>");
        let told = ["Error: fencing does not cut the power of a, because its outlets are rebooted one at a time"];
        assert_eq!(said(APC, &method(&(outlet(1, "") + &outlet(2, ""))), ""), told);
        let (off, on) = ("action='off'", "action='on'");
        let both = [outlet(1, off), outlet(2, off), outlet(1, on), outlet(2, on)].concat();
        assert!(said(APC, &method(&both), "").is_empty());
    }

    #[test]
    fn missing_or_invalid_fence_arguments_are_reported() {
        let board = |arguments: &str| format!("<fencedevice name='board' agent='fence_ipmilan' {arguments}/>");
        let fence = |arguments: &str| method(&format!("<device name='board' {arguments}/>"));
        let told = ["Warning: fence_ipmilan cannot fence a: fence device board has no address"];
        assert_eq!(said(&board(""), &fence(""), ""), told);
        for (device, instance) in [("ipaddr='bmc'", ""), ("hostname='bmc'", ""), ("", "ip='bmc'"), ("", "port='bmc'")] {
            assert!(said(&board(device), &fence(instance), "").is_empty(), "{device} {instance}");
        }
        let told = ["Warning: fence_ipmilan does not run with power_wait=\"4s\""];
        assert_eq!(said(&board("ip='bmc' power_wait='4s'"), &fence(""), ""), told);
        assert_eq!(said(&board("ip='bmc'"), &fence("power_wait='4s'"), ""), told);
        assert!(said(&board("ip='bmc' delay='15' power_wait=''"), &fence(""), "").is_empty());
    }

    #[test]
    fn an_agent_that_lacks_the_port_or_the_registration_of_a_node_is_reported() {
        assert_eq!(
            said(APC, &method("<device name='apc'/>"), ""),
            ["Warning: fence_apc cannot fence a without a port"]
        );
        let scsi = "<fencedevice name='disks' agent='fence_scsi'/>";
        let fence = method("<device name='disks'/>");
        let told =
            ["Warning: fence_scsi cannot fence a, because the node does not register its reservation key with the \
             shared disks"];
        assert_eq!(said(scsi, &fence, ""), told);
        let registered = |action: &str| format!("{fence}<unfence><device name='disks' {action}/></unfence>");
        assert!(said(scsi, &registered("action='on'"), &registered("")).is_empty());
        let told = ["Error: a is not unfenced when it starts: the action of fence device disks is off"];
        assert_eq!(said(scsi, &registered("action='off'"), ""), told);
    }
}
