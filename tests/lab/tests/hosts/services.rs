//! Services on lab hosts: corosync, the packaged OCF agents, fencing over IPMI, our rgmanager and commands. The holder
//! of the address is read from the hosts, not from the engine.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{CableFault, Endpoint, Nic};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::rhel6_text::ServiceState;

const FORMING: Duration = Duration::from_secs(120);
const FAILOVER: Duration = Duration::from_secs(120);

fn started(cluster: &Cluster) -> usize {
    cluster.wait_members(1, &[1, 2, 3], FORMING).unwrap();
    cluster.wait_state(1, "web", ServiceState::Started, FORMING).unwrap();
    cluster.owner(1, "web").expect("a started service has an owner")
}

fn others(of: usize) -> [usize; 2] {
    match of {
        1 => [2, 3],
        2 => [1, 3],
        _ => [1, 2],
    }
}

#[test]
fn a_service_answers_from_another_host_after_a_power_cut_and_exactly_one_host_ever_holds_its_address() {
    let cluster = Cluster::boot(ClusterOptions::web(3)).unwrap();
    let owner = started(&cluster);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let target = std::net::SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80);
    let poller = cluster.lab.poll_http(target, "/").unwrap();
    let name = format!("node{owner}");
    poller.wait_page(std::time::UNIX_EPOCH, FAILOVER, |page| page == name).unwrap();

    let cut = cluster.lab.power_off(owner).unwrap();
    let answer = poller.wait_page(cut, FAILOVER, |page| page != name);
    let [survivor, _] = others(owner);
    let answer =
        answer.unwrap_or_else(|error| panic!("{error:#}\n{}\n{}", cluster.clustat(survivor), cluster.log(survivor)));
    assert!(answer.ok());
    cluster.wait_state(survivor, "web", ServiceState::Started, FAILOVER).unwrap();
    assert_ne!(cluster.owner(survivor, "web"), Some(owner));
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
    let status = cluster.status(survivor).unwrap();
    assert!(status.waits_for_fencing_of.is_empty());

    // The host comes back, joins cleanly, and the service stays: without a domain no node is better.
    cluster.lab.restore(owner).unwrap();
    cluster.lab.power_on(owner).ok();
    cluster.wait_members(survivor, &[1, 2, 3], FORMING).unwrap();
    assert_ne!(cluster.owner(survivor, "web"), Some(owner));
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
}

#[test]
fn a_host_cut_from_the_network_is_fenced_before_its_service_moves() {
    let cluster = Cluster::boot(ClusterOptions::web(3)).unwrap();
    let owner = started(&cluster);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    watch.wait_holder(owner, FAILOVER).unwrap();
    let init = cluster.lab.init(owner);
    cluster.lab.cut(owner, &[Nic::Ring0, Nic::Ring1, Nic::Management], CableFault::Silent).unwrap();
    let [survivor, other] = others(owner);
    let moved = lab::wait_for("the address on another host", FAILOVER, || {
        watch.holders().iter().any(|host| *host == survivor || *host == other).then_some(())
    });
    moved.unwrap_or_else(|error| panic!("{error:#}\n{}\n{}", cluster.clustat(survivor), cluster.log(survivor)));
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
    assert_ne!(cluster.lab.init(owner), init, "node{owner} has not lost its power");
    // The address can be up before the daemon publishes its next status.
    let fenced = || cluster.status(survivor)?.node(&format!("node{owner}").into())?.last_fenced.clone();
    lab::wait_for("the fencing in the status", FAILOVER, fenced).unwrap();
}

#[test]
fn failed_fencing_blocks_recovery_until_acknowledged() {
    let mut options = ClusterOptions::web(3);
    options.fence_password = "wrong".into();
    let cluster = Cluster::boot(options).unwrap();
    let owner = started(&cluster);
    let [survivor, _] = others(owner);
    cluster.lab.power_off(owner).unwrap();
    lab::wait_for("a failed fencing attempt", FAILOVER, || {
        let status = cluster.status(survivor)?;
        let victim = status.node(&format!("node{owner}").into())?;
        victim.fencing.as_ref()?.last.as_ref().filter(|last| !last.succeeded).map(|_| ())
    })
    .unwrap();
    assert_ne!(cluster.service(survivor, "web").unwrap().state, ServiceState::Started);
    let text = cluster.clustat(survivor);
    assert!(text.contains("fence_ack_manual"), "clustat says what to do:\n{text}");
    let ack = format!("echo absolutely | fence_ack_manual node{owner}");
    cluster.lab.sh_ok(Endpoint::Host(survivor), &ack).unwrap();
    cluster.wait_state(survivor, "web", ServiceState::Started, FAILOVER).unwrap();
}

/// Lets node3 lose its power while a fence agent with a long delay runs, calls `repair`, and waits for that agent.
fn assert_slow_agent_ends_without_effect(repair: impl FnOnce(&Cluster)) {
    let fence_extra = vec![" delay=\"40\"".to_owned(); 3];
    let cluster = Cluster::boot(ClusterOptions { fence_extra, ..ClusterOptions::web(3) }).unwrap();
    started(&cluster);
    cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -r web -m node3").unwrap();
    let wait_log = |text: &str| {
        let log = || Some(cluster.log(1) + &cluster.log(2)).filter(|log| log.contains(text));
        lab::wait_for(text, FAILOVER, log).unwrap()
    };
    // A node whose BMC says that it is off would be fenced without the delay.
    cluster.lab.partition(&[&[3], &[1, 2]], &[Nic::Ring0, Nic::Ring1]).unwrap();
    wait_log("fencing node node3");
    cluster.lab.power_off(3).unwrap();
    cluster.lab.heal().unwrap();
    repair(&cluster);
    let log = wait_log("fence node3 ");
    assert!(log.contains("its fence agent is canceled"), "{log}");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{log}");
}

#[test]
fn slow_fence_agent_ends_when_an_operator_confirms_that_the_node_is_off() {
    assert_slow_agent_ends_without_effect(|cluster| {
        cluster.lab.sh_ok(Endpoint::Host(1), "echo absolutely | fence_ack_manual node3").unwrap();
    });
}

#[test]
fn slow_fence_agent_ends_when_the_node_has_rebooted_and_joined() {
    assert_slow_agent_ends_without_effect(|cluster| {
        cluster.lab.restore(3).unwrap();
    });
}

#[test]
fn address_of_another_machine_is_reported_even_if_it_ignores_pings() {
    let cluster = Cluster::boot(ClusterOptions::web(2)).unwrap();
    cluster.formed().unwrap();
    let offer = |attributes: &str| {
        let service = format!(r#"<service name="db" {attributes}><ip address="10.77.0.200/24"/></service></rm>"#);
        let text = cluster.options.conf(2).replace("</rm>", &service);
        cluster.ask(1, &SocketRequest::PutConf { text, origin: "test".into(), despite_agents: false }).unwrap()
    };
    let Reply::PutConf { result: PutConfResult::Refused { findings } } = offer("") else { panic!("accepted") };
    assert!(findings.iter().any(|it| it.text == "another machine already uses the address 10.77.0.200"));

    cluster.lab.sh_ok(Endpoint::Client, "sysctl net.ipv4.icmp_echo_ignore_all=1").unwrap();
    let Reply::PutConf { result: PutConfResult::Accepted { findings, .. } } = offer(r#"autostart="0""#) else {
        panic!("refused")
    };
    assert!(findings.iter().any(|it| it.text.starts_with("the address 10.77.0.200 may be in use")), "{findings:?}");
}

#[test]
fn address_is_checked_without_its_agent_and_leaves_a_node_that_has_lost_its_route() {
    let rm = format!(
        r#"<service name="web" recovery="relocate"><ip address="{SERVICE_ADDRESS}/24">
        <action name="status" depth="*" interval="1"/></ip><script name="clock" file="/usr/local/bin/clock">
        <action name="status" depth="*" interval="1"/></script></service>"#
    );
    let clock = "#!/bin/sh\ncase $1 in start) : >/run/ticks;; stop) rm -f /run/ticks;;\n\
        status) [ -e /run/ticks ] || exit 3; echo >>/run/ticks;; esac\n";
    let files = vec![("/usr/local/bin/clock".to_owned(), clock.to_owned(), 0o755)];
    let cluster = Cluster::boot(ClusterOptions { rm, files, ..ClusterOptions::web(2) }).unwrap();
    let owner = cluster.formed().unwrap();
    let sh = |host, script: &str| cluster.lab.sh_ok(Endpoint::Host(host), script);
    let wait = |host, script: &str| lab::wait_for(script, FAILOVER, || sh(host, script).ok()).unwrap();
    sh(owner, "sed -i '1a touch /run/agent-$1' /usr/lib/ocf/resource.d/heartbeat/IPaddr2; : >/run/ticks").unwrap();
    wait(owner, "[ $(wc -l </run/ticks) -ge 3 ]");
    sh(owner, "test ! -e /run/agent-monitor").unwrap();

    let holders = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    // corosync keeps its route, but clients get no answer.
    sh(owner, &format!("ip route add 10.77.0.1{} dev eth0; ip route del 10.77.0.0/24", 3 - owner)).unwrap();
    wait(3 - owner, "test -e /run/ticks");
    sh(owner, "test -e /run/agent-monitor").unwrap();
    holders.finish().unwrap();
}

#[test]
fn addresses_of_every_form_leave_a_node_that_has_lost_its_routes() {
    let rm = r#"<service name="web" autostart="0"><ip address="fd00:88::5/64"/>
        <ocf type="IPaddr2" name="first" ip="10.88.0.5" cidr_netmask="24"/>
        <ocf type="IPaddr2" name="dotted" ip="10.88.0.6" cidr_netmask="255.255.255.0"/>
        <ocf type="IPaddr2" name="label" ip="10.88.0.7" iflabel="web"/>
        <ocf type="IPaddr2" name="alias" ip="10.88.0.8" nic="eth0:old"/>
        <ocf type="IPaddr2" name="inner" ip="10.89.0.5" network_namespace="inner"/></service>"#;
    let cluster = Cluster::boot(ClusterOptions { rm: rm.to_owned(), ..ClusterOptions::web(2) }).unwrap();
    let sh = |host, script: &str| cluster.lab.sh_ok(Endpoint::Host(host), script);
    let addresses = |host| sh(host, "ip -o address | awk '$4 ~ /^(10.88|fd00:88)/ {print $4}' | sort | xargs").unwrap();
    for host in [1, 2] {
        sh(host, "cd /proc/sys/net; echo 0 | tee ipv4/conf/*/promote_secondaries ipv6/conf/eth0/disable_ipv6").unwrap();
        sh(host, "ip route add 10.88.0.0/24 dev eth0 metric 9 && ip route add fd00:88::/64 dev eth0").unwrap();
        sh(host, "ip netns add inner && ip link add outer up type veth peer name inner netns inner").unwrap();
        sh(host, "ip -n inner link set inner up && ip -n inner address add 10.89.0.1/24 dev inner").unwrap();
    }
    let start = "clustat -m node2 | grep -q rgmanager && clusvcadm -e web -m node1";
    lab::wait_for(start, FAILOVER, || sh(1, start).ok()).unwrap();
    // This address of the administrator depends on the first one.
    sh(1, "ip address add 10.88.0.99/24 dev eth0").unwrap();
    sh(1, "ip -n inner link set inner down arp off").unwrap();
    sh(1, "ip route flush 10.88.0.0/24 && ip -6 route flush fd00:88::/64 && clusvcadm -r web -m node2").unwrap();
    assert_eq!(addresses(1).trim(), "10.88.0.99/24");
    assert_eq!(addresses(2).trim(), "10.88.0.5/24 10.88.0.6/24 10.88.0.7/24 10.88.0.8/24 fd00:88::5/64");
    assert_eq!([1, 2].map(|host| sh(host, "ip -n inner address").unwrap().contains("10.89.0.5/")), [false, true]);
}
