//! One fault at a time on a healthy cluster: which cause comes first, and with which command.

use model::ids::{ConfVersion, NodeId, NodeName, ServiceName};
use model::status::{ClusterStatus, Membership, Phase};

use super::facts::*;
use super::{Cause, diagnose};

fn name(number: u32) -> NodeName {
    NodeName(format!("node{number}"))
}

/// Only the fields that every release sends.
fn status(local: u32, members: &[u32]) -> ClusterStatus {
    let node = |id: u32| {
        let member = if members.contains(&id) { "member" } else { "absent" };
        serde_json::json!({
            "id": id, "name": name(id), "configured": true, "local": id == local, "online": members.contains(&id),
            "member": member,
        })
    };
    let web = serde_json::json!({
        "name": "service:web", "state": "started", "frozen": false, "partial": false, "owner": "node1", "restarts": 0,
        "reason": {"code": "autostart"}, "resources": [],
    });
    let quorate = members.len() > 1;
    let status = serde_json::json!({
        "cluster": "alpha", "at": 0, "local": local, "phase": if quorate { "member" } else { "joining" },
        "quorum": {"quorate": quorate}, "locked": false, "nodes": [node(1), node(2), node(3)], "services": [web],
        "waits_for_fencing_of": [],
    });
    serde_json::from_value(status).unwrap()
}

fn machine(local: u32, members: &[u32]) -> NodeFacts {
    let nodes: Vec<OutlineNode> = (1..=3).map(|id| OutlineNode { id: NodeId(id), name: name(id) }).collect();
    let address = |id| NodeAddress {
        node: name(id),
        resolved: vec![format!("10.0.0.{id}")],
        known: Some(format!("10.0.0.{id}")),
        local: id == local,
    };
    let (cluster, version) = ("alpha".to_owned(), ConfVersion(4));
    NodeFacts {
        hostname: name(local).0,
        units: Units { corosync: Unit::Running, rgmanager: Unit::Running, ..Units::default() },
        key: KeyFile::Usable,
        addresses: (1..=3).map(address).collect(),
        ring: Some(Ring {
            cluster: cluster.clone(),
            generated: true,
            quorate: members.len() > 1,
            votes: members.len().try_into().unwrap(),
            votes_needed: 2,
            nodes: nodes.clone(),
            members: members.iter().copied().map(name).collect(),
            age_ms: 60_000,
            ..Ring::default()
        }),
        conf: ConfFile::Usable(Outline { cluster, version, nodes, port: 5405, token_ms: 2000, qdevice: None }),
        status: Some(status(local, members)),
        ..NodeFacts::default()
    }
}

/// What `local` sees of these machines.
fn seen_by(local: usize, all: [NodeFacts; 3]) -> Facts {
    let peer = |(index, facts): (u32, &NodeFacts)| (name(index), Peer::Facts(Box::new(facts.clone())));
    let mut peers: Vec<_> = (1..).zip(&all).map(peer).collect();
    peers.remove(local - 1);
    Facts { local: all[local - 1].clone(), peers, ..Facts::default() }
}

fn first(facts: &Facts) -> Cause {
    diagnose(facts, None).causes.remove(0)
}

fn stop(facts: &mut NodeFacts) {
    (facts.ring, facts.status, facts.units) = (None, None, Units::default());
}

fn outline(facts: &mut NodeFacts) -> &mut Outline {
    let ConfFile::Usable(outline) = &mut facts.conf else { panic!("no cluster.conf") };
    outline
}

#[test]
fn quorum_is_never_forced_while_the_corosync_of_an_absent_node_answers() {
    let peers = [2, 3].map(|node| (name(node), Peer::Silent)).to_vec();
    let mut facts = Facts { local: machine(1, &[1]), peers, ..Facts::default() };
    assert_eq!(first(&facts).code, "waiting-for-nodes");
    facts.local.ring.as_mut().unwrap().reached = vec![name(3)];
    let causes = diagnose(&facts, None).causes;
    assert!(causes.iter().all(|cause| !cause.line().contains("cman_tool")), "{causes:?}");
}

#[test]
fn healthy_cluster_has_no_cause() {
    let all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
    assert_eq!(diagnose(&seen_by(2, all), None).causes, []);
}

#[test]
fn node_that_cannot_join_gets_the_same_cause_and_command_on_itself_and_on_the_others() {
    const SYNC: &str = "ccs -h node1 --sync";
    const SYNC_START: &str = "ccs -h node1 --sync && ccs -h node3 --start --noenable";
    const RESTART: &str = "systemctl restart corosync rgmanager";
    type Fault = fn(&mut NodeFacts);
    let cases: [(Fault, &str, &str); 21] = [
        (stop, "not-running", "systemctl start rgmanager"),
        (|it| (stop(it), it.units.rgmanager = Unit::Masked).0, "unit-masked", "systemctl unmask"),
        (
            |it| it.other_manager = Some(OtherManager { name: "Pacemaker".into(), unit: "pacemaker".into() }),
            "other-manager",
            "systemctl disable --now pacemaker",
        ),
        (|it| (stop(it), it.conf = ConfFile::Missing).0, "conf-missing", SYNC_START),
        (|it| (stop(it), it.conf = ConfFile::Broken { problem: "line 1".into() }).0, "conf-broken", SYNC_START),
        (|it| outline(it).cluster = "beta".into(), "cluster-differs", SYNC),
        (|it| outline(it).nodes[2].id = NodeId(7), "node-id-differs", SYNC),
        (|it| (outline(it).version = ConfVersion(99), outline(it).port = 5409).0, "conf-differs", SYNC),
        (|it| drop(outline(it).nodes.remove(1)), "conf-differs", SYNC),
        (|it| it.hostname = "node1".into(), "host-name-wrong", "hostnamectl set-hostname node3 && "),
        (|it| it.addresses[2].local = false, "address-missing", RESTART),
        (|it| it.addresses[0] = NodeAddress { node: name(1), ..NodeAddress::default() }, "name-unresolved", RESTART),
        (|it| it.addresses[0].known = Some("10.0.0.9".into()), "address-changed", RESTART),
        (|it| it.ring = Some(Ring::default()), "corosync-foreign", "systemctl stop corosync && "),
        (
            |it| it.ring = Some(Ring { packaged: true, ..Ring::default() }),
            "corosync-stock",
            "systemctl start rgmanager",
        ),
        (|it| it.ring.as_mut().unwrap().nodes.clear(), "corosync-outdated", RESTART),
        (|it| it.key = KeyFile::Replaced, "key-replaced", RESTART),
        (|it| it.firewall = Some(Firewall::Iptables), "link-blocked", "iptables -I INPUT -p udp --dport 5404:5406"),
        (|it| (it.status = None, it.rgmanager_hangs = true).0, "daemon-silent", "systemctl kill"),
        (|it| (stop(it), it.units.corosync = Unit::Failed { log: "x".into() }).0, "daemon-failed", "systemctl start"),
        (
            |it| {
                it.unwritable =
                    Some(UnwritableFolder { folder: "/var/lib/a".into(), mount_point: "/v r".into(), full: false })
            },
            "disk-unwritable",
            "mount -o remount,rw '/v r'",
        ),
    ];
    for (fault, code, command) in cases {
        let mut all = [machine(1, &[1, 2]), machine(2, &[1, 2]), machine(3, &[3])];
        fault(&mut all[2]);
        let causes = [1, 2, 3].map(|local| first(&seen_by(local, all.clone())));
        for cause in &causes {
            assert_eq!(cause.code, code, "{}", cause.line());
            assert!(cause.command.as_ref().is_some_and(|it| it.starts_with(command)), "{}", cause.line());
            assert_eq!((&cause.command, &cause.run_on), (&causes[0].command, &causes[0].run_on), "{code}");
        }
    }
}

#[test]
fn name_that_does_not_resolve_is_no_fault_if_its_address_is_known() {
    let mut all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
    stop(&mut all[2]);
    all[2].addresses.iter_mut().for_each(|address| address.resolved.clear());
    assert_eq!(first(&seen_by(3, all)).code, "not-running");
}

#[test]
fn key_comes_from_the_nodes_that_agree() {
    let mut member = seen_by(1, [machine(1, &[1, 2]), machine(2, &[1, 2]), machine(3, &[3])]);
    member.peers[1].1 = Peer::OtherKey;
    let peers = vec![(name(1), Peer::OtherKey), (name(2), Peer::OtherKey)];
    let odd = Facts { local: machine(3, &[3]), peers, ..Facts::default() };
    for cause in [first(&member), first(&odd)] {
        assert_eq!((cause.code.as_str(), cause.node), ("key-differs", Some(name(3))));
        assert!(cause.command.unwrap().starts_with("ccs -h node1 --sync"));
    }
}

#[test]
fn votes_are_lowered_only_if_no_absent_node_responds() {
    let alone = |peers: [Peer; 2]| {
        let peers = [name(2), name(3)].into_iter().zip(peers).collect();
        diagnose(&Facts { local: machine(1, &[1]), peers, ..Facts::default() }, None).causes
    };
    assert_eq!(
        alone([Peer::Silent, Peer::Silent])[0].line(),
        "Waiting for node2, node3. If all of the missing nodes are powered off, run on node1: cman_tool expected -e 1"
    );
    for up in [
        Peer::Filtered,
        Peer::NoRicci,
        Peer::NoFacts,
        Peer::NoKey,
        Peer::OtherKey,
        Peer::Facts(Box::new(machine(3, &[3]))),
    ] {
        let causes = alone([Peer::Silent, up]);
        assert!(causes.iter().all(|cause| !cause.line().contains("cman_tool")), "{causes:?}");
    }
}

#[test]
fn node_that_responds_is_never_to_be_confirmed_off() {
    let mut all = [machine(1, &[1, 2]), machine(2, &[1, 2]), machine(3, &[3])];
    let status = all[0].status.as_mut().unwrap();
    status.waits_for_fencing_of.push(name(3));
    status.nodes[2].member = Membership::Victim;
    let fencing = serde_json::json!({"since": 0, "attempt": 1, "step": "no-method", "advice": ""});
    status.nodes[2].fencing = serde_json::from_value(fencing).unwrap();
    let mut facts = seen_by(1, all);
    assert_eq!(first(&facts).command.as_deref(), Some("systemctl reboot"));
    facts.peers[1].1 = Peer::Silent;
    assert_eq!(first(&facts).command.as_deref(), Some("fence_ack_manual node3"));
}

#[test]
fn node_that_is_not_admitted_learns_why_from_a_member() {
    let mut all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
    all[2].status.as_mut().unwrap().phase = Phase::Joining;
    assert_eq!(first(&seen_by(3, all.clone())).code, "joining");
    all[2].release = "9.0".into();
    assert_eq!(first(&seen_by(3, all.clone())).code, "release-differs");
    all[0].status.as_mut().unwrap().nodes[2].member = Membership::Victim;
    assert_eq!(first(&seen_by(3, all)).code, "must-reboot");
}

#[test]
fn absent_node_is_no_cause_of_a_service_that_runs() {
    let mut facts = seen_by(1, [machine(1, &[1, 2]), machine(2, &[1, 2]), machine(3, &[3])]);
    facts.peers[1].1 = Peer::Silent;
    assert_eq!(first(&facts).code, "node-off");
    assert_eq!(diagnose(&facts, Some(&ServiceName::parse("web"))).causes, []);
}

#[test]
fn service_that_fails_a_client_check_has_a_cause() {
    let mut facts = seen_by(2, [1, 2, 3].map(|node| machine(node, &[1, 2, 3])));
    let check = serde_json::json!({
        "name": "http", "kind": "http", "target": "10.0.0.9:80", "state": "owner-only", "cause": {"text": "timeout"},
    });
    facts.local.status.as_mut().unwrap().services[0].checks.push(serde_json::from_value(check).unwrap());
    let cause = first(&facts);
    assert_eq!(cause.problem.as_str(), "web answers requests from node1 itself, but not from other nodes (timeout)");
    assert!(cause.advice.starts_with("Check that the firewall of node1"), "{cause:?}");

    let chains = vec![["ip", "my table", "in"].map(str::to_owned).to_vec()];
    for (firewall, expected) in [
        (Firewall::Ufw, "ufw prepend allow 80/tcp"),
        (Firewall::Firewalld, "firewall-cmd --add-port=80/tcp && firewall-cmd --add-port=80/tcp --permanent"),
        (Firewall::Iptables, "iptables -I INPUT -p tcp --dport 80 -j ACCEPT"),
        (Firewall::Nftables { chains }, "nft insert rule ip 'my table' in tcp dport 80 accept"),
    ] {
        let owner = NodeFacts { firewall: Some(firewall), ..machine(1, &[1, 2, 3]) };
        facts.peers[0].1 = Peer::Facts(Box::new(owner));
        let cause = first(&facts);
        assert_eq!((cause.run_on, cause.command.as_deref()), (Some(name(1)), Some(expected)));
    }
    facts.local.status.as_mut().unwrap().services[0].checks[0].state = model::status::ClientCheckState::ErrorAnswer;
    assert_eq!(first(&facts).command, None, "the firewall does not cause an error of the server");
}

#[test]
fn second_firewall_is_named_when_the_first_is_open() {
    let mut all = [machine(1, &[1]), machine(2, &[2]), machine(3, &[3])];
    all.iter_mut().for_each(|facts| facts.firewall = Some(Firewall::Ufw));
    assert_eq!(first(&seen_by(1, all.clone())).run_on, Some(name(2)));
    all[1].port_accepted = true;
    assert_eq!(first(&seen_by(1, all)).run_on, Some(name(1)));
}

#[test]
fn mtu_is_that_of_most_nodes_in_the_subnet_or_the_lowest() {
    for (subnets, mtus, expected) in [
        (["a", "a", "a"], [9000, 1500, 9000], Some((2, "ip link set eth0 mtu 9000"))),
        (["a", "a", "b"], [9000, 1500, 9000], Some((1, "ip link set eth0 mtu 1500"))),
        (["a", "a", "b"], [9000, 9000, 1400], None),
    ] {
        let mut all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
        for ((facts, subnet), mtu) in all.iter_mut().zip(subnets).zip(mtus) {
            facts.interface = Some(Interface { name: "eth0".into(), mtu, subnet: subnet.into() });
        }
        let found = diagnose(&seen_by(3, all), None).causes.into_iter().map(|cause| (cause.run_on, cause.command));
        let expected = expected.map(|(node, command)| (Some(name(node)), Some(command.to_owned())));
        assert_eq!(Vec::from_iter(found), Vec::from_iter(expected));
    }
}

#[test]
fn node_that_would_not_rejoin_is_named_unless_all_start_by_hand() {
    let causes = |enabled: [bool; 3]| {
        let all = [1, 2, 3]
            .map(|node| NodeFacts { starts_at_boot: Some(enabled[node as usize - 1]), ..machine(node, &[1, 2, 3]) });
        Vec::from_iter(diagnose(&seen_by(1, all), None).causes.into_iter().map(|cause| (cause.code, cause.run_on)))
    };
    assert_eq!(causes([true, false, true]), [("not-enabled".to_owned(), Some(name(2)))]);
    assert_eq!(causes([false; 3]), []);
}

#[test]
fn fault_of_a_later_release_hides_no_other_fact() {
    let lacks = r#"[{"name": "a", "service": null, "fault": {"is": "new", "size": 1}},
        {"name": "b", "service": null, "fault": {"is": "masked"}}]"#;
    let mut all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
    all[1].lacks = serde_json::from_str(lacks).unwrap();
    assert_eq!(first(&seen_by(1, all)).command.as_deref(), Some("systemctl unmask b"));
}

#[test]
fn member_without_facts_does_not_count_as_healthy() {
    let mut facts = seen_by(1, [1, 2, 3].map(|node| machine(node, &[1, 2, 3])));
    let partial = Peer::Facts(Box::new(machine(2, &[1, 2, 3]).for_outsider()));
    for (peer, code) in [
        (Peer::NoRicci, "ricci-stopped"),
        (Peer::NoFacts, "not-checked"),
        (Peer::Silent, "not-checked"),
        (partial, "not-checked"),
    ] {
        facts.peers[0].1 = peer;
        assert_eq!((first(&facts).code.as_str(), first(&facts).node), (code, Some(name(2))));
    }
}

#[test]
fn member_that_has_lost_its_address_is_named() {
    let mut all = [1, 2, 3].map(|node| machine(node, &[1, 2, 3]));
    all[0].addresses[0].local = false;
    assert_eq!(
        first(&seen_by(1, all)).problem.as_str(),
        "The address 10.0.0.1 of node1 is not configured on any of its network interfaces."
    );
}

#[test]
fn certificate_is_advised_only_if_the_witness_is_reached() {
    for (line, code) in [
        ("Unhandled error when reading from server. Disconnecting from server", "qdevice-certificate"),
        ("Connect timeout", "qdevice-silent"),
    ] {
        let mut all = [1, 2, 3].map(|local| machine(local, &[1, 2, 3]));
        for facts in &mut all {
            facts.conf = ConfFile::Usable(Outline { qdevice: Some("w".into()), ..facts.outline().unwrap().clone() });
            (facts.units.qdevice, facts.qdevice_log) = (Unit::Running, vec![line.to_owned()]);
        }
        assert_eq!(first(&seen_by(1, all)).code, code);
    }
}

#[test]
fn node_without_carrier_blames_neither_its_peers_nor_the_witness() {
    let peers = [2, 3].map(|node| (name(node), Peer::Silent)).to_vec();
    let mut facts = Facts { local: machine(1, &[1]), peers, ..Facts::default() };
    outline(&mut facts.local).qdevice = Some("witness".into());
    facts.local.units.qdevice = Unit::Running;
    let codes = |facts: &Facts| Vec::from_iter(diagnose(facts, None).causes.into_iter().map(|cause| cause.code));
    assert_eq!(codes(&facts), ["qdevice-silent", "waiting-for-nodes"]);
    facts.local.own_links.dead = vec![DeadInterface { name: "eth0".into(), is_switched_off: false }];
    assert_eq!(codes(&facts), ["no-carrier", "waiting-for-nodes"], "the second link has a carrier");
    facts.local.own_links.is_cut_off = true;
    assert_eq!(codes(&facts), ["no-carrier"]);
    assert_eq!(first(&facts).problem.to_string(), "node1 has no carrier on eth0");
}
