//! Rules for the quorum device, and for links and timeouts of corosync.

use super::cluster::is_hostname;
use super::{Context, Rule};
use crate::conf::cluster::corosync::{PING_INTERVAL_MS_MIN, consensus_ms, detection_ms, is_key, value_fault};
use crate::conf::cluster::links::port;
use crate::conf::cluster::qdevice::Qdevice;
use crate::conf::document::ElementId;
use crate::conf::elements::{Values, find};
use crate::conf::services::without_fencing::SHORT_TOKEN_MS;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[
    check_qdevice,
    check_qdevice_words,
    check_heuristics,
    check_waiting,
    check_links,
    check_second_port,
    check_times,
    check_consensus,
];

/// The element and its parsed settings.
fn qdevice<'a>(ctx: &Context<'a>) -> Option<(ElementId, &'a Qdevice)> {
    let element = ctx.document.select("/cluster/qdevice").first().copied()?;
    Some((element, ctx.reading.conf.as_ref()?.qdevice.as_ref()?))
}

fn check_qdevice(ctx: &mut Context<'_>) {
    let Some((element, device)) = qdevice(ctx) else { return };
    let Some(conf) = &ctx.reading.conf else { return };
    if device.host.is_empty() {
        let text = sentence!("<qdevice> has no host attribute");
        ctx.error("qdevice-host", ctx.document.place(element), text, "enter the host that runs corosync-qnetd");
    } else if !is_hostname(&device.host) {
        let text = sentence!("{name} is not a valid hostname", name = device.host);
        let hint = "use a hostname or IP address that the other nodes can reach";
        ctx.error("qdevice-host", ctx.document.attribute_place(element, "host"), text, hint);
    } else if conf.nodes.iter().any(|node| node.name.0.eq_ignore_ascii_case(&device.host)) {
        let text = sentence!("the quorum device runs on {host}, a node of this cluster", host = device.host);
        let hint = "run corosync-qnetd on a host outside the cluster";
        ctx.error("qdevice-on-node", ctx.document.attribute_place(element, "host"), text, hint);
    } else if let Some(service) = conf.machine_named(&device.host) {
        let text = sentence!(
            "the quorum device runs in {service}, a virtual machine that this cluster itself manages",
            service
        );
        let hint = "run corosync-qnetd on a host outside the cluster";
        ctx.warning("qdevice-on-guest", ctx.document.attribute_place(element, "host"), text, hint);
    }
    if conf.cman.two_node
        && let Some(cman) = ctx.document.select("/cluster/cman").first().copied()
    {
        let text = sentence!("two_node and <qdevice> cannot be used together");
        let hint = "remove two_node and expected_votes from <cman>";
        ctx.error("qdevice-two-node", ctx.document.attribute_place(cman, "two_node"), text, hint);
    }
    let wanted = device.votes_wanted(conf.nodes.len());
    if let Some(votes) = device.votes.filter(|votes| *votes != wanted) {
        let text = sentence!(
            "the quorum device has {votes} votes, but {algorithm} requires {wanted}",
            votes,
            algorithm = device.algorithm.name(),
            wanted
        );
        let place = ctx.document.attribute_place(element, "votes");
        ctx.error(
            "qdevice-votes",
            place,
            text,
            "remove the votes attribute; the algorithm determines the number of votes",
        );
    }
    if conf.nodes.iter().any(|node| node.votes != 1) {
        let text = sentence!("with a quorum device, each node must have one vote");
        let hint = "set votes to 1 on every node, or remove the attribute";
        ctx.error("qdevice-node-votes", ctx.document.place(element), text, hint);
    }
}

fn check_qdevice_words(ctx: &mut Context<'_>) {
    let Some((element, _)) = qdevice(ctx) else { return };
    let ids: Vec<String> = match &ctx.reading.conf {
        Some(conf) => conf.nodes.iter().map(|node| node.id.to_string()).collect(),
        None => Vec::new(),
    };
    let rows = find("/cluster/qdevice").map_or(&[][..], |row| row.attributes);
    for (name, values) in rows.iter().map(|row| (row.name, row.values)).filter(|(_, values)| !values.words().is_empty())
    {
        let Some(word) = ctx.text(element, name) else { continue };
        let takes_node = matches!(values, Values::WordsOrNode(_));
        let is_node = takes_node && ids.iter().any(|id| id == word);
        if !values.words().contains(&word) && !is_node {
            let text = sentence!("{name}=\"{word}\" is not valid for <qdevice>", name, word);
            let words = values.words().join(", ");
            let hint = if takes_node {
                sentence!("use one of {words}, or a node ID", words)
            } else {
                sentence!("use one of {words}", words)
            };
            ctx.error("qdevice-word", ctx.document.attribute_place(element, name), text, hint);
        }
    }
}

fn check_heuristics(ctx: &mut Context<'_>) {
    let Some((element, _)) = qdevice(ctx) else { return };
    let heuristics: Vec<ElementId> = ctx.document.children_named(element, "heuristic").collect();
    ctx.check_names("heuristic", &heuristics, "name", super::as_written);
    for heuristic in heuristics {
        let name = ctx.text(heuristic, "name").unwrap_or_default();
        if !name.is_empty() && !is_key(name) {
            let text = sentence!("{name} is not a valid heuristic name", name);
            let hint = "use letters, digits, \"-\" and \"_\"";
            ctx.error("heuristic-name", ctx.document.attribute_place(heuristic, "name"), text, hint);
        }
        let program = ctx.text(heuristic, "program").unwrap_or_default();
        if !program.starts_with('/') || program.contains('}') || value_fault(program).is_some() {
            let text = sentence!("\"{program}\" is not a valid heuristic program", program);
            let hint = "enter the full path, followed by the arguments";
            ctx.error("heuristic-program", ctx.document.place(heuristic), text, hint);
        }
    }
}

fn check_waiting(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let Some(cman) = ctx.document.select("/cluster/cman").first().copied() else { return };
    if conf.cman.two_node && conf.cman.wait_for_all == Some(false) {
        let text =
            sentence!("wait_for_all is off with two_node: a node that starts alone immediately fences the other node");
        let hint = "remove wait_for_all, unless a node must be able to start alone";
        ctx.warning("two-node-no-wait", ctx.document.attribute_place(cman, "wait_for_all"), text, hint);
    }
}

fn check_links(ctx: &mut Context<'_>) {
    let Some(totem) = ctx.document.select("/cluster/totem").first().copied() else { return };
    if let Some(mode) =
        ctx.text(totem, "rrp_mode").filter(|mode| !matches!(*mode, "active" | "passive" | "rr" | "none"))
    {
        let text = sentence!("unknown value rrp_mode=\"{mode}\"; using passive", mode);
        let hint = "use passive, active or rr";
        ctx.warning("link-mode", ctx.document.attribute_place(totem, "rrp_mode"), text, hint);
    }
    let mut seen = Vec::new();
    for interface in ctx.document.children_named(totem, "interface").collect::<Vec<_>>() {
        let number = ctx.text(interface, "ringnumber").unwrap_or("0");
        if seen.contains(&number) {
            let text = sentence!("link {number} is defined more than once", number);
            ctx.error(
                "link-duplicate",
                ctx.document.place(interface),
                text,
                "merge the duplicate elements into the first one",
            );
        }
        seen.push(number);
        let pair = (ctx.text(interface, "knet_ping_interval"), ctx.text(interface, "knet_ping_timeout"));
        if pair.0.is_some() != pair.1.is_some() {
            let text = sentence!("link {number} has only one of knet_ping_interval and knet_ping_timeout", number);
            let hint =
                "set both attributes or neither; if neither is set, corosync derives them from the token timeout";
            ctx.warning("link-ping-pair", ctx.document.place(interface), text, hint);
        }
        for (name, least) in
            [("knet_ping_interval", PING_INTERVAL_MS_MIN), ("knet_ping_timeout", 2 * PING_INTERVAL_MS_MIN)]
        {
            if ctx.text(interface, name).and_then(|text| text.parse().ok()).is_some_and(|time: u64| time < least) {
                let text =
                    sentence!("{name} of link {number} is too short and is raised to {least} ms", name, number, least);
                let hint = "remove knet_ping_interval and knet_ping_timeout; corosync then derives both from the token \
                     timeout";
                ctx.info("link-ping-short", ctx.document.attribute_place(interface, name), text, hint);
            }
        }
        for ignored in ["bindnetaddr", "mcastaddr", "broadcast"] {
            if ctx.text(interface, ignored).is_some() {
                let text = sentence!("{ignored} of <interface> has no effect", ignored);
                let place = ctx.document.attribute_place(interface, ignored);
                ctx.info("link-attribute", place, text, "links are defined by the node names and altnames");
            }
        }
    }
}

/// The second link uses the port after that of the first link.
fn check_second_port(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let Some(cman) = ctx.document.select("/cluster/cman").first().copied() else { return };
    let port = port(conf, 1);
    if conf.nodes.iter().all(|node| node.altname.is_some()) && u16::try_from(port).is_err() {
        let text =
            sentence!("the second link would use port {port}, which is above the highest valid port number", port);
        ctx.error("link-port", ctx.document.attribute_place(cman, "port"), text, "enter a smaller number");
    }
}

/// corosync's own limits, in milliseconds (`totem_volatile_config_validate`).
const TOKEN_MS_MIN: u64 = 126;
const JOIN_MS_MIN: u64 = 30;
/// Keeps the values that corosync derives from the token timeout from overflowing.
const TIME_MS_MAX: u64 = 1_000_000_000;
/// The corosync developers found shorter token timeouts unreliable on busy machines.
const TOKEN_MS_SAFE: u64 = 1000;

/// `token`, `join` and `consensus` are in milliseconds, which are easily mistaken for seconds.
fn check_times(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let totem = ctx.document.select("/cluster/totem").first().copied();
    let times = &conf.totem;
    let Some(totem) = totem.filter(|totem| ctx.text(*totem, "token").is_some()) else {
        if let Some(root) = ctx.document.root().filter(|_| conf.nodes.len() > 1) {
            let seconds = detection_ms(conf) / 1000;
            let text = sentence!(
                "no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected \
                     after about {seconds} s",
                seconds
            );
            let hint = "set token=\"3000\" in <totem> to detect a failed node three times as fast";
            ctx.info("token-default", ctx.document.place(totem.unwrap_or(root)), text, hint);
        }
        return check_join(ctx, totem);
    };
    let place = ctx.document.attribute_place(totem, "token");
    let token = times.usual_token_ms();
    let can_fence = conf.nodes.iter().any(|node| !node.methods.is_empty());
    if !(TOKEN_MS_MIN..=TIME_MS_MAX).contains(&token) {
        let text = sentence!(
            "token=\"{token}\" means {token} ms; corosync accepts {min} to {max} ms",
            token,
            min = TOKEN_MS_MIN,
            max = TIME_MS_MAX
        );
        ctx.error("token-range", place, text, "enter the time in milliseconds, for example 3000 for 3 s");
    } else if token < if can_fence { TOKEN_MS_SAFE } else { SHORT_TOKEN_MS } {
        let text = sentence!(
            "the token timeout is only {token} ms, so a node that pauses for longer, for example under load, \
                 will be fenced",
            token
        );
        let hint = match token == SHORT_TOKEN_MS {
            true => sentence!(
                "this value is suitable only for a cluster without fencing; with fencing, set token=\"3000\" in \
                 <totem>"
            ),
            false => sentence!(
                "set token to the usual 3000, or use clustat --detection to check that the current value is safe"
            ),
        };
        ctx.warning("token-short", place, text, hint);
    }
    check_join(ctx, Some(totem));
}

fn check_join(ctx: &mut Context<'_>, totem: Option<ElementId>) {
    let (Some(conf), Some(totem)) = (&ctx.reading.conf, totem) else { return };
    let limit = conf.totem.token_ms.saturating_mul(6) / 5;
    let limit = conf.totem.consensus_ms.map_or(limit, |consensus| consensus.max(limit)).min(TIME_MS_MAX);
    if let Some(join) = conf.totem.join_ms.filter(|join| !(JOIN_MS_MIN..=limit).contains(join)) {
        let text = sentence!(
            "join=\"{join}\" means {join} ms; corosync accepts values from {min} ms up to the consensus \
                 timeout of {limit} ms",
            join,
            min = JOIN_MS_MIN,
            limit
        );
        let hint = "remove join or enter the time in milliseconds; the default is 50";
        ctx.error("join-range", ctx.document.attribute_place(totem, "join"), text, hint);
    }
    if let Some(consensus) = conf.totem.consensus_ms.filter(|consensus| *consensus > TIME_MS_MAX) {
        let text = sentence!(
            "consensus=\"{consensus}\" means {consensus} ms; corosync accepts up to {max} ms",
            consensus,
            max = TIME_MS_MAX
        );
        let hint = "remove consensus to use the default";
        ctx.error("consensus-range", ctx.document.attribute_place(totem, "consensus"), text, hint);
    }
}

fn check_consensus(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let Some(totem) = ctx.document.select("/cluster/totem").first().copied() else { return };
    let least = consensus_ms(conf);
    if let Some(consensus) = conf.totem.consensus_ms.filter(|consensus| *consensus < least) {
        let text = sentence!(
            "consensus is {consensus} ms, but corosync requires at least {least}; using {least}",
            consensus,
            least
        );
        let hint = "remove consensus to use the default";
        ctx.info("consensus-raised", ctx.document.attribute_place(totem, "consensus"), text, hint);
    }
}
