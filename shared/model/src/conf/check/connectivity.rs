//! Rules for connectivity targets.

use std::net::IpAddr;

use super::services::domains_and_services::services;
use super::{Context, Rule, as_written};
use crate::conf::cluster::connectivity::{NO_TARGETS, TARGETS_MAX, words};
use crate::conf::document::ElementId;
use crate::conf::duration::{is_duration, parse_duration_ms};
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_targets, check_settings, check_users];

/// Minimum interval; routers rate-limit more frequent pings.
const INTERVAL_MS_MIN: u64 = 1_000;

fn targets(ctx: &Context<'_>) -> Vec<ElementId> {
    ctx.document.select("/cluster/rm/connectivity/target")
}

fn check_targets(ctx: &mut Context<'_>) {
    let targets = targets(ctx);
    ctx.check_names("connectivity target", &targets, "name", as_written);
    if let Some(one) = targets.get(TARGETS_MAX) {
        let text = sentence!(
            "{count} connectivity targets; at most {max} are allowed",
            count = targets.len(),
            max = TARGETS_MAX
        );
        ctx.error(
            "targets-many",
            ctx.document.place(*one),
            text,
            "if several connectivity targets test the same network, keep only one of them",
        );
    }
    for target in targets {
        let name = ctx.text(target, "name").unwrap_or_default();
        if let Some(c) = name.chars().find(|c| *c == ',' || c.is_whitespace()) {
            let text = sentence!("invalid name \"{name}\" of a connectivity target: contains \"{c}\"", name, c);
            ctx.error(
                "target-name",
                ctx.document.attribute_place(target, "name"),
                text,
                "choose a name without this character, because services refer to connectivity targets by name",
            );
        } else if name == NO_TARGETS {
            let text = sentence!("a connectivity target cannot be called {no_targets}", no_targets = NO_TARGETS);
            ctx.error("target-name", ctx.document.attribute_place(target, "name"), text, "choose another name");
        }
        let addresses = ctx.text(target, "address").unwrap_or_default();
        let has_command = ctx.text(target, "command").is_some();
        if has_command && ["address", "port", "probe"].iter().any(|name| ctx.text(target, name).is_some()) {
            let text = sentence!("connectivity target {name} has both a command and an address or port", name);
            ctx.error("target-probe", ctx.document.place(target), text, "set exactly one of them");
        } else if !has_command && addresses.is_empty() {
            let text = sentence!("connectivity target {name} has no address", name);
            ctx.error("target-address", ctx.document.place(target), text, "enter the address of a router or server");
        }
        let is_arp = ctx.text(target, "probe").is_some_and(|probe| probe.eq_ignore_ascii_case("arp"));
        if is_arp && (addresses.contains(':') || ctx.text(target, "port").is_some()) {
            let text = sentence!("connectivity target {name} cannot be checked with ARP", name);
            ctx.error("target-probe", ctx.document.place(target), text, "ARP requires IPv4 addresses and no port");
        }
        for address in words(addresses) {
            check_address(ctx, target, address);
        }
    }
}

fn check_address(ctx: &mut Context<'_>, target: ElementId, address: &str) {
    let place = ctx.document.attribute_place(target, "address");
    let Ok(parsed) = address.parse::<IpAddr>() else {
        let text = sentence!("{address} is not an IP address", address);
        let hint = "use IP addresses, not host names, because DNS may be unavailable when the network fails";
        return ctx.error("target-address", place, text, hint);
    };
    let own = ctx.reading.conf.as_ref().and_then(|conf| {
        let names = |node: &crate::conf::types::Node| [Some(node.name.0.clone()), node.altname.clone()];
        let is_node =
            |node: &&crate::conf::types::Node| names(node).into_iter().flatten().any(|name| name.parse() == Ok(parsed));
        conf.nodes.iter().find(is_node).map(|node| node.name.clone())
    });
    if parsed.is_loopback() || parsed.is_unspecified() {
        let text = sentence!(
            "{address} refers to the node itself, so it is always reachable and does not test the network",
            address
        );
        ctx.error("target-address", place, text, "enter the address of a router or server outside the cluster");
    } else if let Some(node) = own {
        let text = sentence!("{address} is the address of {node}, a node of this cluster", address, node);
        ctx.error("target-address", place, text, "enter the address of a router or server outside the cluster");
    }
}

fn check_settings(ctx: &mut Context<'_>) {
    let Some(element) = ctx.document.select("/cluster/rm/connectivity").first().copied() else { return };
    for name in ["interval", "lost_after", "hold", "window"] {
        let Some(time) = ctx.text(element, name) else { continue };
        if !is_duration(time) {
            let text = sentence!("{name}=\"{time}\" is not a valid duration", name, time);
            let hint = "enter seconds or numbers with a unit (s, m, h): 10, 5m";
            ctx.error("time-invalid", ctx.document.attribute_place(element, name), text, hint);
        } else if name == "interval" && parse_duration_ms(time) < INTERVAL_MS_MIN {
            let text = sentence!("interval=\"{time}\" is too short", time);
            ctx.error("target-interval", ctx.document.attribute_place(element, name), text, "use 1 s or more");
        }
    }
    let Some(conf) = &ctx.reading.conf else { return };
    let interval = conf.connectivity.interval_ms;
    let lost_after = conf.connectivity.lost_after_ms;
    if lost_after < interval.saturating_mul(2) {
        let text = sentence!(
            "a connectivity target is tested every {interval} s and considered unreachable after {lost_after} \
                 s, so a single lost packet can cause services to move",
            lost_after = lost_after / 1000,
            interval = interval / 1000
        );
        let hint = "set lost_after to at least three times the interval";
        ctx.warning("target-lost-soon", ctx.document.attribute_place(element, "lost_after"), text, hint);
    }
    if let Some(word) = ctx.text(element, "action").filter(|word| !matches!(*word, "move" | "watch")) {
        let text = sentence!("unknown value action=\"{word}\"; using move", word);
        ctx.warning("value-misread", ctx.document.attribute_place(element, "action"), text, "use move or watch");
    }
}

/// Checks services that refer to targets.
fn check_users(ctx: &mut Context<'_>) {
    let known: Vec<&str> = targets(ctx).into_iter().filter_map(|target| ctx.text(target, "name")).collect();
    for service in services(ctx) {
        let Some(wanted) = ctx.text(service, "targets").filter(|wanted| *wanted != NO_TARGETS) else { continue };
        for name in words(wanted).filter(|name| !known.contains(name)) {
            let text = sentence!("connectivity target {name} does not exist", name);
            let hint = ctx.suggest("add it to <connectivity> or remove it here", name, known.iter().copied());
            ctx.error("unknown-reference", ctx.document.attribute_place(service, "targets"), text, hint);
        }
    }
}

#[cfg(test)]
mod tests {
    fn said(connectivity: &str, service: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='10.0.0.1' nodeid='1'/></clusternodes>\
             <rm>{connectivity}<service name='s' {service}><ip address='10.0.0.9'/></service></rm></cluster>"
        );
        let rules = ["target-address", "target-name", "unknown-reference", "target-lost-soon", "time-invalid"];
        let findings = crate::conf::load(&text).findings.into_iter();
        findings.filter(|one| rules.contains(&one.rule.as_str())).map(|one| one.text.into()).collect()
    }

    #[test]
    fn a_target_is_an_address_outside_the_cluster() {
        let of =
            |address: &str| said(&format!("<connectivity><target name='gw' address='{address}'/></connectivity>"), "");
        assert_eq!(of("10.0.0.254"), Vec::<String>::new());
        assert_eq!(of("10.0.0.254, fd00::1"), Vec::<String>::new());
        assert_eq!(of("gateway"), ["gateway is not an IP address"]);
        assert_eq!(
            of("127.0.0.1"),
            ["127.0.0.1 refers to the node itself, so it is always reachable and does not test the network"]
        );
        assert_eq!(of("10.0.0.1"), ["10.0.0.1 is the address of 10.0.0.1, a node of this cluster"]);
        assert_eq!(of(""), ["connectivity target gw has no address"]);
    }

    #[test]
    fn a_command_replaces_the_address() {
        assert_eq!(said("<connectivity><target name='a' command='true' weight='5'/></connectivity>", ""), [""; 0]);
    }

    #[test]
    fn services_name_targets_that_exist() {
        let targets = "<connectivity><target name='gw' address='10.0.0.254'/></connectivity>";
        assert_eq!(said(targets, "targets='gw'"), Vec::<String>::new());
        assert_eq!(said(targets, "targets='none'"), Vec::<String>::new());
        assert_eq!(said(targets, "targets='gw, dns'"), ["connectivity target dns does not exist"]);
    }

    #[test]
    fn invalid_connectivity_timings_are_reported() {
        let of = |times: &str| said(&format!("<connectivity {times}/>"), "");
        assert_eq!(of("hold='soon'"), ["hold=\"soon\" is not a valid duration"]);
        assert_eq!(of("interval='5' lost_after='5'").len(), 1);
        assert_eq!(of("interval='5' lost_after='20' hold='10' window='5m'"), Vec::<String>::new());
    }
}
