//! Causes between nodes: keys, addresses, links and votes.

use model::ids::NodeName;
use model::sentence;
use model::status::{AlarmKind, Membership};

use super::facts::{Firewall, KeyFile, NodeFacts, Peer, Unit};
use super::firewall::{LINK_BLOCKED, open_cluster_ports};
use super::node::{Machine, RESTART, key_differs, sync_command};
use super::{Cause, Cluster, list, network, word};

/// Links come up within the token timeout; this is the margin for a busy machine.
const LINK_MARGIN_MS: u64 = 2000;

/// The causes of this node, of the others, and of missing votes.
pub(super) fn causes(cluster: &Cluster<'_>) -> Vec<Cause> {
    let local = cluster.local();
    let facts = &cluster.facts.local;
    let own = Machine { cluster, node: local, facts }.cause();
    let runs = own.is_none() || facts.working().is_some();
    let mut causes: Vec<Cause> = own.into_iter().collect();
    let mut silent = Vec::new();
    for (node, peer) in &cluster.facts.peers {
        match peer {
            Peer::Facts(theirs) => {
                let cause = network::cut_off(node, theirs).or_else(|| Machine { cluster, node, facts: theirs }.cause());
                causes.extend(cause.or_else(|| between(cluster, node, theirs).filter(|_| runs)));
            }
            Peer::Silent if !is_online(facts, node) && !is_reached(facts, node) => silent.push(node),
            _ if runs => causes.extend(without_facts(cluster, node, peer)),
            _ => {}
        }
    }
    if !runs {
        return causes;
    }
    let of_witness = quorum_device(local, facts);
    // The way to the witness may be the link that does not work.
    let own_fault =
        network::dead_link(local, facts).filter(|_| of_witness.iter().any(|it| it.code == "qdevice-silent"));
    causes.extend(own_fault.or(of_witness));
    let is_of_witness = |cause: &Cause| {
        cause.code.starts_with("qdevice") || (cause.code == "no-carrier" && cause.node.as_ref() == Some(local))
    };
    match facts.ring.as_ref().filter(|ring| !ring.quorate) {
        // Lowering the votes is wrong as long as a node that is up can be repaired.
        Some(ring) if causes.iter().all(is_of_witness) && !silent.is_empty() => {
            causes.push(waiting(local, &silent, ring.votes));
        }
        Some(ring) if causes.is_empty() => {
            let votes = ring.votes;
            let needed = ring.votes_needed;
            let problem = sentence!("The cluster has no quorum: it has {votes} of {needed} votes.", votes, needed);
            let advice =
                sentence!("Start more nodes. If all nodes are online, correct expected_votes in cluster.conf.");
            causes.push(Cause::new("no-quorum", problem).advise(advice));
        }
        _ => causes.extend(silent.into_iter().map(|node| {
            let cause = Cause::of_node("node-off", node, sentence!("{node} does not respond.", node));
            cause.advise(sentence!("Switch it on, or check its network cable and firewall."))
        })),
    }
    if facts.working().is_none() && causes.iter().all(|cause| cause.code == "node-off") {
        causes.insert(0, joining(cluster, local, facts));
    }
    causes
}

/// This node has no quorum without the `absent` nodes. With fewer expected votes it fences them before it starts a
/// service.
pub fn waiting(local: &NodeName, absent: &[&NodeName], votes: u32) -> Cause {
    let nodes = list(absent.iter().copied());
    let advice = match absent {
        [node] => sentence!("If {node} is off, run on {local}:", node, local),
        _ => sentence!("If all of the missing nodes are powered off, run on {local}:", local),
    };
    let cause = Cause::new("waiting-for-nodes", sentence!("Waiting for {nodes}.", nodes));
    cause.run_on(local, format!("cman_tool expected -e {}", votes.max(1))).advise(advice)
}

fn is_online(facts: &NodeFacts, node: &NodeName) -> bool {
    facts.ring.as_ref().is_some_and(|ring| ring.members.contains(node))
}

/// Its corosync answers, whatever its ricci does.
fn is_reached(facts: &NodeFacts, node: &NodeName) -> bool {
    facts.ring.as_ref().is_some_and(|ring| ring.reached.contains(node))
}

fn without_facts(cluster: &Cluster<'_>, node: &NodeName, peer: &Peer) -> Option<Cause> {
    let local = cluster.local();
    let facts = &cluster.facts.local;
    let state = facts.status.as_ref().and_then(|status| status.node(node)).map(|node| node.member);
    let runs = is_online(facts, node) && state.is_some_and(|state| state != Membership::Absent);
    let sync = sync_command(local, node, runs);
    let unjoined = || sentence!("{node} has not joined the cluster, and its ricci does not report why.", node);
    match peer {
        Peer::OtherKey => Some(key_differs(node, local).run(sync)),
        Peer::NoKey => {
            let problem = sentence!("{node} has no usable /etc/corosync/authkey.", node);
            Some(Cause::of_node("key-missing", node, problem).run(sync))
        }
        _ if runs => None,
        Peer::NoRicci | Peer::Silent => {
            let cause = Cause::of_node("ricci-unreachable", node, unjoined());
            Some(cause.run_on(node, "systemctl start ricci rgmanager".to_owned()))
        }
        Peer::Filtered => Some(filtered(cluster, node)),
        Peer::NoFacts | Peer::Facts(_) => {
            let command = "journalctl -u corosync -u rgmanager -n 30".to_owned();
            let cause = Cause::of_node("ricci-outdated", node, unjoined()).run_on(node, command);
            Some(cause.advise(sentence!("To see the reason, run on {node}:", node)))
        }
    }
}

/// The local firewall is the cause only if it lets no node in.
fn filtered(cluster: &Cluster<'_>, node: &NodeName) -> Cause {
    let local = cluster.local();
    let facts = &cluster.facts.local;
    let problem = sentence!("{node} is up, but neither its corosync nor its ricci can be reached.", node);
    let is_alone = facts.ring.as_ref().is_some_and(|ring| ring.members.len() == 1);
    if let Some((firewall, outline)) =
        facts.firewall.as_ref().zip(facts.outline()).filter(|_| is_alone && !facts.port_accepted)
    {
        return opening(Cause::of_node(LINK_BLOCKED, node, problem), local, firewall, outline.port.into());
    }
    let cause = Cause::of_node("node-filtered", node, problem).run_on(node, "clustat --diagnose".to_owned());
    cause.advise(sentence!(
        "The firewall of the node may be blocking corosync and ricci. To find out, run on {node}:",
        node
    ))
}

fn opening(cause: Cause, node: &NodeName, firewall: &Firewall, port: u32) -> Cause {
    let advice = sentence!("To open the ports of the cluster in the firewall, run on {node}:", node);
    cause.run_on(node, open_cluster_ports(firewall, port)).advise(advice)
}

/// Both nodes are in order by themselves.
fn between(cluster: &Cluster<'_>, node: &NodeName, theirs: &NodeFacts) -> Option<Cause> {
    let local = cluster.local();
    let facts = &cluster.facts.local;
    if is_online(facts, node) {
        return (facts.working().is_some() && theirs.working().is_none()).then(|| joining(cluster, node, theirs));
    }
    // The node without quorum comes first: it is the more likely culprit, and a restart costs nothing there.
    let mut pair = [(node, theirs), (local, facts)];
    pair.sort_by_key(|(name, facts)| (facts.working().is_some(), std::cmp::Reverse(*name)));
    let [(first, _), (second, _)] = pair;
    if let Some(cause) = pair.iter().find_map(|(name, facts)| address_changed(name, facts)) {
        return Some(cause);
    }
    let outline = facts.outline()?;
    let is_new =
        |facts: &NodeFacts| facts.ring.as_ref().is_some_and(|it| it.age_ms < outline.token_ms + LINK_MARGIN_MS);
    if pair.iter().any(|(_, facts)| is_new(facts)) {
        return Some(Cause::of_node("joining", first, sentence!("{node} is joining the cluster.", node = first)));
    }
    let replaced = |(_, facts): &&(&NodeName, &NodeFacts)| facts.key == KeyFile::Replaced;
    let key_replaced = |(node, _): &(&NodeName, &NodeFacts)| {
        let problem = sentence!("The corosync key on {node} was replaced after corosync started there.", node);
        Cause::of_node("key-replaced", node, problem).run_on(node, RESTART.to_owned())
    };
    let port = u32::from(outline.port);
    let problem = sentence!(
        "{node} and {other} are both up, but corosync packets on UDP port {port} do not get through between them.",
        node = first,
        other = second,
        port
    );
    let cause = Cause::of_node(LINK_BLOCKED, first, problem);
    let firewalls =
        pair.iter().filter_map(|(name, facts)| Some((*name, facts.firewall.as_ref()?, facts.port_accepted)));
    // Both nodes may have one. An earlier rule can still drop a port that is accepted.
    let closed = firewalls.min_by_key(|(_, _, is_accepted)| *is_accepted);
    let blocked = closed.map(|(node, firewall, _)| opening(cause.clone(), node, firewall, port));
    // On a working member, a restart moves services; it is the last resort.
    let idle = pair.iter().filter(replaced).find(|(_, facts)| facts.working().is_none());
    let found = idle.map(key_replaced).or(blocked).or_else(|| pair.iter().find(replaced).map(key_replaced));
    Some(found.unwrap_or_else(|| cause.advise(sentence!("Check the switches and firewalls between the two nodes."))))
}

/// corosync cannot change the address of a link while it runs.
fn address_changed(node: &NodeName, facts: &NodeFacts) -> Option<Cause> {
    let (other, old, new) = facts.addresses.iter().find_map(|it| {
        let old = it.known.as_ref()?;
        let new = it.resolved.iter().find(|address| !address.starts_with("127."))?;
        (!it.resolved.contains(old)).then_some((&it.node, old, new))
    })?;
    let problem = sentence!(
        "The address of {other} is now {new}, but corosync on {node} still uses {old}.",
        other,
        new,
        node,
        old
    );
    let cause = Cause::of_node("address-changed", other, problem);
    if facts.working().is_none() {
        return Some(cause.run_on(node, RESTART.to_owned()));
    }
    let command = format!("ccs -h {0} --stopall --nodisable && ccs -h {0} --startall --noenable", word(node));
    Some(cause.run(command).advise(sentence!("To restart the whole cluster, which interrupts all services, run:")))
}

/// The node is in a quorate corosync membership, and its rgmanager has not been admitted.
fn joining(cluster: &Cluster<'_>, node: &NodeName, facts: &NodeFacts) -> Cause {
    let views = cluster.known.iter().filter_map(|(_, theirs)| theirs.status.as_ref()?.node(node));
    // The node also stays out while it sees another one whose release is too old.
    for shown in views.chain(facts.status.iter().flat_map(|status| &status.nodes)) {
        if let Some(alarm) = shown.alarms.iter().find(|alarm| alarm.kind == AlarmKind::ReleaseTooOld) {
            return Cause::of_alarm(&shown.name, alarm);
        }
    }
    let member = cluster.known.iter().find_map(|(name, theirs)| Some((name, *theirs, theirs.working()?)));
    let cause = Cause::of_node("joining", node, sentence!("{node} is joining the cluster.", node));
    let persists = sentence!("If the problem persists for more than a minute, run on {node}:", node);
    let cause = cause.run_on(node, "systemctl restart rgmanager".to_owned()).advise(persists);
    let Some((other, theirs, status)) = member else { return cause };
    if status.node(node).is_some_and(|node| node.member == Membership::Victim) {
        let problem = sentence!("{node} is marked for fencing and cannot rejoin before it has rebooted.", node);
        return Cause::of_node("must-reboot", node, problem).run_on(node, "systemctl reboot".to_owned());
    }
    if theirs.release != facts.release {
        let version = &facts.release;
        let expected = &theirs.release;
        let problem = sentence!(
            "{node} has not joined yet. It runs version {version}, and {other} runs {expected}.",
            node,
            version,
            other,
            expected
        );
        let advice = sentence!("If the node has not joined within a minute, install the same version on both nodes.");
        return Cause::of_node("release-differs", node, problem).advise(advice);
    }
    cause
}

fn quorum_device(node: &NodeName, facts: &NodeFacts) -> Option<Cause> {
    let host = facts.outline()?.qdevice.as_ref()?;
    facts.ring.as_ref().filter(|ring| !ring.device_votes)?;
    // corosync-qdevice 3.0 reports a failed TLS handshake only as an error of reading.
    let is_of_tls = |line: &&String| line.contains("certificate") || line.contains("error when reading from server");
    if let Some(line) = facts.qdevice_log.iter().rfind(is_of_tls) {
        let problem = sentence!("{node} reaches the quorum device, but the connection fails: {line}", node, line);
        let advice = sentence!(
            "If the certificates of {host} have changed, run there: cluster-witness certificate {cluster}. Then run: ccs -h {node} --setwitness {host} certificate=FILE",
            host,
            cluster = word(&facts.outline()?.cluster),
            node
        );
        return Some(Cause::of_node("qdevice-certificate", node, problem).advise(advice));
    }
    if facts.units.qdevice != Unit::Running {
        let problem = sentence!("The quorum device has no vote: corosync-qdevice is not running on {node}.", node);
        let cause = Cause::of_node("qdevice-stopped", node, problem);
        return Some(cause.run_on(node, "systemctl start corosync-qdevice".to_owned()));
    }
    let problem = sentence!("The quorum device on {host} does not vote for {node}.", host, node);
    let cause = Cause::of_node("qdevice-silent", node, problem);
    let host = NodeName(host.clone());
    let advice = sentence!("If the quorum device does not vote for the other nodes either, run on {host}:", host);
    Some(cause.run_on(&host, "systemctl start corosync-qnetd".to_owned()).advise(advice))
}
