//! Rules for the watchdog as a fence method (`cluster::watchdog`).

use super::{Context, Rule};
use crate::conf::cluster::watchdog::{self, AGENT, DEVICE, SOFTDOG_IN_VM, TIMEOUT, TIMEOUT_S_MAX, TIMEOUT_S_MIN};
use crate::conf::document::ElementId;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_quorum, check_methods, check_attributes, check_vote_timeout];

fn devices(ctx: &Context<'_>) -> Vec<ElementId> {
    let all = ctx.document.select("/cluster/fencedevices/fencedevice").into_iter();
    all.filter(|device| ctx.text(*device, "agent") == Some(AGENT)).collect()
}

/// The `<device>` elements at this path that refer to a watchdog.
fn uses(ctx: &Context<'_>, path: &str) -> Vec<ElementId> {
    let names: Vec<Option<&str>> = devices(ctx).into_iter().map(|device| ctx.text(device, "name")).collect();
    if names.is_empty() {
        return Vec::new();
    }
    ctx.document.select(path).into_iter().filter(|one| names.contains(&ctx.text(*one, "name"))).collect()
}

const IN_METHODS: &str = "/cluster/clusternodes/clusternode/fence/method/device";

fn check_quorum(ctx: &mut Context<'_>) {
    let (Some(conf), Some(&device)) = (&ctx.reading.conf, devices(ctx).first()) else { return };
    let is_split = watchdog::allows_two_quorums(conf);
    let keeps_vote = watchdog::keeps_lost_vote(conf);
    if !watchdog::is_used(conf) {
        return;
    }
    if is_split {
        let text = sentence!(
            "watchdog fencing does not work with two_node: after a network split, both nodes keep quorum and \
             continue to run"
        );
        let hint = "add a quorum device or a third node, or use a fence device instead";
        ctx.error("watchdog-two-quorums", ctx.document.place(device), text, hint);
    }
    if keeps_vote {
        let text = sentence!(
            "watchdog fencing does not work with the lms algorithm and wait_for_all: a node that loses \
                 contact with the quorum device keeps the device's vote"
        );
        let hint = "remove wait_for_all, or use the algorithm ffsplit";
        ctx.error("watchdog-two-quorums", ctx.document.place(device), text, hint);
    }
}

fn check_methods(ctx: &mut Context<'_>) {
    let document = ctx.document;
    let used = uses(ctx, IN_METHODS);
    for one in uses(ctx, "/cluster/clusternodes/clusternode/unfence/device") {
        ctx.error("watchdog-method", document.place(one), sentence!("a watchdog cannot unfence a node"), "remove it");
    }
    if used.is_empty() {
        return;
    }
    for fence in document.select("/cluster/clusternodes/clusternode/fence") {
        let methods: Vec<ElementId> = document.children_named(fence, "method").collect();
        for (index, &method) in methods.iter().enumerate() {
            let members: Vec<ElementId> = document.children_named(method, "device").collect();
            let Some(&one) = members.iter().find(|one| used.contains(one)) else { continue };
            let name = ctx.text(method, "name").unwrap_or_default();
            let text = if members.len() > 1 {
                sentence!("fence method {name} combines the watchdog with another device", name)
            } else if index + 1 < methods.len() {
                sentence!("fence method {name} uses the watchdog, so the methods after it are never needed", name)
            } else {
                continue;
            };
            let hint = "put the watchdog into a method of its own, after all other methods";
            ctx.error("watchdog-method", document.place(one), text, hint);
        }
    }
}

fn check_attributes(ctx: &mut Context<'_>) {
    let of_rm = ctx.reading.conf.as_ref().and_then(|conf| conf.rm.watchdog.as_deref());
    for element in devices(ctx).into_iter().chain(uses(ctx, IN_METHODS)) {
        for (key, value) in ctx.document.attributes(element) {
            let value = value.trim();
            let invalid = sentence!("{key}=\"{value}\" is not valid for a watchdog", key, value);
            let (text, hint) = match key.as_str() {
                "name" | "agent" | "nodename" => continue,
                _ if value.is_empty() => continue,
                DEVICE if !value.starts_with('/') => (invalid, sentence!("enter a path such as /dev/watchdog1")),
                DEVICE if of_rm.is_some_and(|other| other != value) => (
                    invalid,
                    sentence!("remove this attribute; the watchdog that is set in <rm> is also used for fencing"),
                ),
                TIMEOUT if watchdog::parse_timeout_s(value).is_none() => {
                    (invalid, sentence!("enter {min} to {max} seconds", min = TIMEOUT_S_MIN, max = TIMEOUT_S_MAX))
                }
                SOFTDOG_IN_VM if watchdog::parse_switch(value).is_none() => (
                    invalid,
                    sentence!(
                        "enter 1 to accept the software watchdog (softdog) in a virtual machine, or remove the \
                         attribute"
                    ),
                ),
                DEVICE | TIMEOUT | SOFTDOG_IN_VM => continue,
                _ => (invalid, sentence!("a watchdog accepts only the attributes device, timeout and softdog_in_vm")),
            };
            ctx.error("watchdog-attribute", ctx.document.attribute_place(element, key), text, hint);
        }
    }
}

/// Without the vote of the device, the node that survives a failure would stop its services and reset, too.
fn check_vote_timeout(ctx: &mut Context<'_>) {
    let Some(conf) = ctx.reading.conf.as_ref().filter(|conf| watchdog::is_used(conf)) else { return };
    let times = watchdog::quorum_device(conf).and_then(|device| device.timeout_ms.zip(device.sync_timeout_ms));
    let (Some((timeout, sync)), Some(&element)) = (times, ctx.document.select("/cluster/qdevice").first()) else {
        return;
    };
    let least = timeout.saturating_mul(6) / 5;
    if sync <= least {
        let text = sentence!("sync_timeout is {sync} ms, but the quorum device needs {least} ms to vote", sync, least);
        let hint = "remove timeout and sync_timeout; with watchdog fencing, they are derived from the token timeout";
        ctx.warning("watchdog-vote-timeout", ctx.document.place(element), text, hint);
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::cluster::watchdog::tests::cluster;
    use crate::conf::{Severity, load};

    #[test]
    fn unsafe_uses_of_the_watchdog_are_refused() {
        let plain = cluster(3, "", "");
        let first = |with: &str| plain.replacen("<device name='dog'/></method></fence>", with, 1);
        let ipmi = "<fencedevice name='bmc' agent='fence_ipmilan' ip='b'/></fencedevices>";
        let with_bmc = |with: &str| first(with).replace("</fencedevices>", ipmi);
        for (text, expected) in [
            (plain.clone(), ""),
            (cluster(3, "device='/dev/watchdog1' timeout=' 10 ' softdog_in_vm='Yes'", ""), ""),
            (cluster(2, "", "<qdevice host='q'/>"), ""),
            (with_bmc("<device name='bmc'/></method><method name='x'><device name='dog'/></method></fence>"), ""),
            (cluster(2, "", "<cman two_node='1' expected_votes='1'/>"), "watchdog-two-quorums"),
            (cluster(3, "", "<qdevice host='q' algorithm='lms'/>"), ""),
            (cluster(3, "", "<qdevice host='q' algorithm='lms'/><cman wait_for_all='1'/>"), "watchdog-two-quorums"),
            (cluster(2, "", "<qdevice host='q' sync_timeout='3000'/>"), "watchdog-vote-timeout"),
            (with_bmc("<device name='dog'/><device name='bmc'/></method></fence>"), "watchdog-method"),
            (
                with_bmc("<device name='dog'/></method><method name='x'><device name='bmc'/></method></fence>"),
                "watchdog-method",
            ),
            (first("<device name='dog'/></method></fence><unfence><device name='dog'/></unfence>"), "watchdog-method"),
            (cluster(3, "timeout='5000'", ""), "watchdog-attribute"),
            (cluster(3, "device='watchdog0'", ""), "watchdog-attribute"),
            (cluster(3, "device='/dev/watchdog1'", "<rm watchdog='/dev/watchdog0'/>"), "watchdog-attribute"),
            (cluster(3, "softdog_in_vm='maybe'", ""), "watchdog-attribute"),
            (cluster(3, "delay='5'", ""), "watchdog-attribute"),
        ] {
            let findings = load(&text).findings.into_iter().filter(|finding| finding.severity != Severity::Info);
            let rules: Vec<String> = findings.map(|finding| finding.rule).collect();
            assert_eq!(rules.join(" "), expected, "{text}");
        }
    }
}
