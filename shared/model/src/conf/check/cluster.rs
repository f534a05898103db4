//! Rules for the cluster as a whole, its nodes and votes, and for elements that have no effect.

use std::collections::{BTreeMap, BTreeSet};

use super::{Context, NAME_LENGTH_MAX, Rule, is_host_of, without_case};
use crate::agents::footprint::parse_address;
use crate::conf::cluster::corosync::VALUE_BYTES_MAX;
use crate::conf::document::ElementId;
use crate::conf::duration::parse_duration_ms;
use crate::conf::elements::{ELEMENTS, NODE_ID_MAX, NoEffectReason};
use crate::conf::types::Conf;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[
    check_cluster_name,
    check_node_names,
    check_altnames,
    check_node_ids,
    check_node_count,
    check_two_node,
    check_votes,
    check_single_elements,
    check_elements_without_effect,
    check_transport,
    check_self_protection,
];

/// RHEL 6 hashed the name and limited it to this length.
const CLUSTER_NAME_LENGTH_ORIGINAL: usize = 15;
/// `PROCESSOR_COUNT_MAX` of corosync.
const NODES_MAX: usize = 384;
/// corosync adds votes in 32 bits. After an overflow, a minority can have quorum.
const VOTES_MAX: u32 = 2_000_000_000;

fn check_cluster_name(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    ctx.check_names("cluster", &[root], "name", super::as_written);
    if ctx.text(root, "name").is_some_and(|name| name.len() > VALUE_BYTES_MAX) {
        let text =
            sentence!("the cluster name is longer than {max} bytes, the limit of corosync", max = VALUE_BYTES_MAX);
        let hint = "use letters, digits, \"-\", \"_\" and \".\"";
        ctx.error("name-invalid", ctx.document.attribute_place(root, "name"), text, hint);
    }
    if let Some(name) = ctx.text(root, "name")
        && name.chars().count() > CLUSTER_NAME_LENGTH_ORIGINAL
    {
        let text = sentence!(
            "the cluster name {name} is longer than {cluster_name_length_original} characters, the limit of RHEL 6",
            name,
            cluster_name_length_original = CLUSTER_NAME_LENGTH_ORIGINAL
        );
        let hint = "no action needed unless RHEL 6 nodes read this file";
        ctx.info("cluster-name-long", ctx.document.attribute_place(root, "name"), text, hint);
    }
}

/// Checks `watchdog` and `quorum_loss_reboot` of `<rm>`; an invalid value would silently disable the protection.
fn check_self_protection(ctx: &mut Context<'_>) {
    let Some(&rm) = ctx.document.select("/cluster/rm").first() else { return };
    if let Some(device) = ctx.text(rm, "watchdog").filter(|device| !device.starts_with('/')) {
        let text = sentence!("watchdog=\"{device}\" is not a device path", device);
        let hint = "enter the full path, for example /dev/watchdog";
        ctx.error("watchdog-path", ctx.document.attribute_place(rm, "watchdog"), text, hint);
    }
    if let Some(limit) = ctx.text(rm, "quorum_loss_reboot").filter(|limit| parse_duration_ms(limit) == 0) {
        let text =
            sentence!("quorum_loss_reboot=\"{limit}\" is not a valid duration; no node will reboot itself", limit);
        let hint = "enter a number of seconds or a value such as 2m, or remove the attribute to disable this feature";
        ctx.error("quorum-loss-reboot-time", ctx.document.attribute_place(rm, "quorum_loss_reboot"), text, hint);
    }
}

/// Whether corosync accepts this as a host address.
pub(super) fn is_hostname(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | ':');
    name.len() <= NAME_LENGTH_MAX && name.chars().all(allowed)
}

fn nodes(ctx: &Context<'_>) -> Vec<ElementId> {
    ctx.document.select("/cluster/clusternodes/clusternode")
}

fn check_node_names(ctx: &mut Context<'_>) {
    let nodes = nodes(ctx);
    ctx.check_names("node", &nodes, "name", without_case);
    for node in nodes {
        let altnames: Vec<_> = ctx.document.children_named(node, "altname").collect();
        for element in std::iter::once(node).chain(altnames.iter().copied()) {
            let Some(name) = ctx.text(element, "name") else { continue };
            if !is_hostname(name) {
                let text = sentence!("{name} is not a valid hostname", name);
                let hint = "use a hostname or IP address that the other nodes can reach";
                ctx.error("node-name-invalid", ctx.document.attribute_place(element, "name"), text, hint);
            }
        }
        if let Some(third) = altnames.get(1) {
            let text = sentence!("a node has more than one altname; only the first is used");
            ctx.warning(
                "altname-ignored",
                ctx.document.place(*third),
                text,
                "a node can have at most two cluster links: the first uses its node name, the second its altname",
            );
        }
    }
    let with = nodes_with_altname(ctx);
    if with.0 > 0 && with.1 > 0 {
        let text = sentence!(
            "only some nodes have an altname ({with} with one, {without} without)",
            with = with.0,
            without = with.1
        );
        let place = ctx.document.select("/cluster/clusternodes").first().map(|id| ctx.document.place(*id));
        if let Some(place) = place {
            ctx.error(
                "altname-missing",
                place,
                text,
                "the second link needs an address on every node: add the missing altnames",
            );
        }
    }
}

/// A second link on the same address provides no redundancy, and corosync rejects two nodes with the same address.
fn check_altnames(ctx: &mut Context<'_>) {
    let address = |name: &str| parse_address(name).map_or_else(|| without_case(name), |address| address.to_string());
    let mut known: BTreeMap<String, ElementId> = BTreeMap::new();
    for node in nodes(ctx) {
        known.extend(ctx.text(node, "name").map(|name| (address(name), node)));
    }
    for node in nodes(ctx) {
        let Some(altname) = ctx.document.child(node, "altname") else { continue };
        let Some(name) = ctx.text(altname, "name") else { continue };
        let first = ctx.text(node, "name").unwrap_or_default();
        let is_same_host = parse_address(name).is_none() && (is_host_of(name, first) || is_host_of(first, name));
        let Some(owner) = known.insert(address(name), node) else {
            if is_same_host {
                // The two names may resolve to different addresses.
                let text = sentence!("altname {name} looks like another name for the first address of the node", name);
                let hint = "make sure that the altname resolves to the node's address in a second network";
                ctx.warning("altname-same-host", ctx.document.attribute_place(altname, "name"), text, hint);
            }
            continue;
        };
        let text = if owner == node {
            sentence!(
                "altname {name} is the same as the node's first address, so it does not provide a second link",
                name
            )
        } else {
            sentence!(
                "altname {name} is already used by node {node}",
                name,
                node = ctx.text(owner, "name").unwrap_or_default()
            )
        };
        let place = ctx.document.attribute_place(altname, "name");
        ctx.error("altname-duplicate", place, text, "enter the address of the node in a second network");
    }
}

fn nodes_with_altname(ctx: &Context<'_>) -> (usize, usize) {
    let nodes = nodes(ctx);
    let with = nodes.iter().filter(|node| ctx.document.child(**node, "altname").is_some()).count();
    (with, nodes.len() - with)
}

fn check_node_ids(ctx: &mut Context<'_>) {
    let mut seen: BTreeMap<u32, &str> = BTreeMap::new();
    for node in nodes(ctx) {
        let Some(id) = ctx.text(node, "nodeid").and_then(|text| text.parse::<u32>().ok()) else { continue };
        let name = ctx.text(node, "name").unwrap_or_default();
        if id == 0 {
            let text = sentence!("node {name} has nodeid 0", name);
            ctx.error(
                "nodeid-zero",
                ctx.document.attribute_place(node, "nodeid"),
                text,
                "use a node ID of 1 or higher",
            );
        } else if id > NODE_ID_MAX {
            let text =
                sentence!("node {name} has nodeid {id}; corosync accepts up to {max}", name, id, max = NODE_ID_MAX);
            ctx.error("nodeid-range", ctx.document.attribute_place(node, "nodeid"), text, "enter a smaller number");
        } else if let Some(first) = seen.get(&id) {
            let text = sentence!("nodes {first} and {name} have the same nodeid {id}", first, name, id);
            ctx.error(
                "nodeid-duplicate",
                ctx.document.attribute_place(node, "nodeid"),
                text,
                "use a different nodeid for each node",
            );
        }
        seen.entry(id).or_insert(name);
    }
}

fn check_node_count(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    if nodes(ctx).is_empty() {
        let text = sentence!("the cluster has no nodes");
        ctx.error(
            "no-nodes",
            ctx.document.place(root),
            text,
            "add <clusternodes> with one <clusternode> for each node",
        );
    }
    if let Some(&surplus) = nodes(ctx).get(NODES_MAX) {
        let text = sentence!("corosync supports at most {max} nodes", max = NODES_MAX);
        ctx.error("too-many-nodes", ctx.document.place(surplus), text, "divide the nodes among several clusters");
    }
}

fn check_two_node(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let Some(root) = ctx.document.root() else { return };
    let cman = ctx.document.child(root, "cman");
    let count = nodes(ctx).len();
    if conf.cman.two_node && count != 2 {
        let Some(cman) = cman else { return };
        let text = sentence!("two_node is set, but the cluster has {count} nodes", count);
        let place = ctx.document.attribute_place(cman, "two_node");
        if count < 2 {
            return ctx.error("nodes-missing", place, text, "add the missing nodes, or remove two_node from <cman>");
        }
        ctx.error("two-node-count", place, text, "remove two_node and expected_votes from <cman>");
    } else if conf.cman.two_node && conf.cman.votes_expected != Some(1) && conf.qdevice.is_none() {
        let Some(cman) = cman else { return };
        let text = sentence!("two_node is set without expected_votes=\"1\"");
        let hint = "set expected_votes=\"1\"";
        ctx.warning("two-node-votes", ctx.document.attribute_place(cman, "two_node"), text, hint);
    } else if !conf.cman.two_node && count == 2 && conf.qdevice.is_none() {
        let place = ctx.document.place(cman.unwrap_or(root));
        let text = sentence!(
            "the cluster has two nodes, but two_node is not set: if one node fails, the other loses quorum and \
            stops all services"
        );
        ctx.warning("two-node-missing", place, text, "add <cman two_node=\"1\" expected_votes=\"1\"/>");
    }
}

fn check_votes(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let Some(conf) = &reading.conf else { return };
    if conf.cman.two_node {
        for node in nodes(ctx) {
            if ctx.text(node, "votes").is_some_and(|votes| votes != "1") {
                let text = sentence!("with two_node, each node must have exactly one vote");
                let place = ctx.document.attribute_place(node, "votes");
                ctx.error("two-node-node-votes", place, text, "set votes to 1 or remove the attribute");
            }
        }
        return;
    }
    if conf.nodes.is_empty() {
        return;
    }
    let sum = conf.votes();
    if sum > VOTES_MAX
        && let Some(&nodes) = ctx.document.select("/cluster/clusternodes").first()
    {
        let text = sentence!(
            "the nodes have more than {max} votes in total; corosync would miscalculate quorum",
            max = VOTES_MAX
        );
        return ctx.error("too-many-votes", ctx.document.place(nodes), text, "give each node one vote");
    }
    let expected = conf.cman.votes_expected.unwrap_or(sum);
    let quorum = Conf::quorum_of(expected);
    let cman = ctx.document.select("/cluster/cman").first().copied();
    let hint = "remove expected_votes; it is calculated from the nodes' votes";
    if let Some(cman) = cman.filter(|_| expected != sum) {
        let place = ctx.document.attribute_place(cman, "expected_votes");
        if conf.allows_two_quorums(expected) {
            let text = sentence!(
                "with expected_votes=\"{expected}\", {quorum} of {sum} votes are enough for quorum, so after \
                     a network failure both halves of the cluster could run all services",
                expected,
                quorum,
                sum
            );
            return ctx.error("expected-votes-low", place, text, hint);
        }
        if quorum > sum {
            let text = sentence!(
                "with expected_votes=\"{expected}\", the cluster needs {quorum} votes but has only {sum}",
                expected,
                quorum,
                sum
            );
            return ctx.error("expected-votes-high", place, text, hint);
        }
        let text = sentence!("expected_votes is {expected}, but the nodes have {sum} votes in total", expected, sum);
        ctx.warning("expected-votes-differ", place, text, hint);
    }
    check_single_failure(ctx, conf, quorum);
}

/// Reports a node whose failure alone would cause a loss of quorum.
fn check_single_failure(ctx: &mut Context<'_>, conf: &Conf, quorum: u32) {
    let sum = conf.votes();
    // `check_two_node` covers two-node clusters.
    let Some(node) =
        conf.nodes.iter().filter(|_| conf.nodes.len() > 2).min_by_key(|node| std::cmp::Reverse(node.votes))
    else {
        return;
    };
    let left = sum.saturating_sub(node.votes);
    if left >= quorum {
        return;
    }
    let element = nodes(ctx).into_iter().find(|element| ctx.text(*element, "name") == Some(node.name.as_str()));
    let Some(element) = element else { return };
    let text = sentence!(
        "if {node} fails, all services stop: the other nodes have {left} votes, but quorum needs {quorum}",
        node = node.name,
        left,
        quorum
    );
    let hint = if quorum > Conf::quorum_of(sum) {
        "remove expected_votes; it is calculated from the nodes' votes"
    } else {
        "give each node one vote"
    };
    ctx.warning("single-failure", ctx.document.place(element), text, hint);
}

fn check_single_elements(ctx: &mut Context<'_>) {
    for row in ELEMENTS.iter().filter(|row| !row.repeats && row.unused.is_none()) {
        let mut parents = BTreeSet::new();
        for element in ctx.document.select(row.path) {
            let parent = ctx.document.parent(element);
            if !parents.insert(parent) {
                let text = sentence!("<{element}> appears more than once", element = ctx.document.name(element));
                ctx.error(
                    "element-duplicate",
                    ctx.document.place(element),
                    text,
                    "merge the duplicate elements into the first one",
                );
            }
        }
    }
}

/// Reports RHEL 6 elements that are now ignored.
fn check_elements_without_effect(ctx: &mut Context<'_>) {
    for row in ELEMENTS {
        let Some(NoEffectReason { reason, matters }) = row.unused else { continue };
        let Some(element) = ctx.document.select(row.path).first().copied() else { continue };
        let text = sentence!("<{element}> has no effect", element = ctx.document.name(element));
        let place = ctx.document.place(element);
        match matters {
            true => ctx.warning("no-effect", place, text, reason),
            false => ctx.info("no-effect", place, text, reason),
        }
    }
}

fn check_transport(ctx: &mut Context<'_>) {
    let Some(cman) = ctx.document.select("/cluster/cman").first().copied() else { return };
    for attribute in ["transport", "broadcast", "keyfile"] {
        if ctx.text(cman, attribute).is_some_and(|value| !matches!(value, "no" | "0" | "knet")) {
            let text =
                sentence!("{attribute} of <cman> has no effect: cluster traffic uses knet with encryption", attribute);
            let place = ctx.document.attribute_place(cman, attribute);
            ctx.info("transport-ignored", place, text, "no action needed");
        }
    }
}

#[cfg(test)]
mod tests {
    fn rules(cman: &str, votes: &[u32]) -> Vec<String> {
        let nodes: String = (1..)
            .zip(votes)
            .map(|(id, votes)| format!("<clusternode name='n{id}' nodeid='{id}' votes='{votes}'/>"))
            .collect();
        let text = format!(
            "<cluster name='c' config_version='1'><cman {cman}/><clusternodes>{nodes}</clusternodes></cluster>"
        );
        let findings = crate::conf::load(&text).findings;
        let told =
            ["expected-votes-low", "expected-votes-high", "expected-votes-differ", "single-failure", "too-many-votes"];
        findings.into_iter().map(|finding| finding.rule).filter(|rule| told.contains(&rule.as_str())).collect()
    }

    #[test]
    fn questionable_legacy_names_are_warnings() {
        let told = |name: &str, altname: &str| -> Vec<String> {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='{name}' nodeid='1'>\
                 <altname name='{altname}'/></clusternode></clusternodes></cluster>"
            );
            let loaded = crate::conf::load(&text);
            assert!(loaded.conf.is_some(), "{name} {altname}");
            let rules = ["altname-same-host", "altname-duplicate", "name-invalid"];
            let findings = loaded.findings.into_iter().map(|one| one.rule);
            findings.filter(|rule| rules.contains(&rule.as_str())).collect()
        };
        assert_eq!(told("n1", "n1-b"), Vec::<String>::new());
        assert_eq!(told("n1", "n1.example.com"), ["altname-same-host"]);
        assert_eq!(told("n1.example.com", "n1"), ["altname-same-host"]);
        assert_eq!(told("“n1”", "n2"), ["name-invalid"]);
    }

    #[test]
    fn a_second_link_needs_an_address_of_its_own() {
        let told = |first: &str, second: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='10.0.0.1' nodeid='1'><altname \
                 name='{first}'/></clusternode><clusternode name='b' nodeid='2'><altname name='{second}'/></clusternode>\
                 </clusternodes></cluster>"
            );
            crate::conf::load(&text).findings.iter().filter(|finding| finding.rule == "altname-duplicate").count()
        };
        assert_eq!(told("10.1.0.1", "b-2"), 0);
        assert_eq!(told("10.0.0.1", "b-2"), 1);
        assert_eq!(told("10.1.0.1", "B"), 1);
        assert_eq!(told("10.1.0.1", "10.1.0.1"), 1);
    }

    #[test]
    fn resulting_quorum_is_checked() {
        let four = [1, 1, 1, 1];
        assert_eq!(rules("", &four), Vec::<String>::new());
        assert_eq!(rules("expected_votes='3'", &four), ["expected-votes-low"]);
        assert_eq!(rules("expected_votes='2'", &[1, 1, 1]), ["expected-votes-differ"]);
        assert_eq!(rules("expected_votes='6'", &four), ["expected-votes-differ", "single-failure"]);
        assert_eq!(rules("expected_votes='9'", &four), ["expected-votes-high"]);
        assert_eq!(rules("", &[3, 1, 1]), ["single-failure"]);
        assert_eq!(rules("", &[1 << 31; 3]), ["too-many-votes"]);
    }
}
