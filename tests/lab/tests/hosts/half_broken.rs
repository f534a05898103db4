//! Nodes whose network works in part, and networks that are not as simple as a switch.

use std::net::SocketAddrV4;
use std::time::SystemTime;

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::without_fencing::Direction;
use lab::{BackgroundCommand, CableFault, Endpoint, Lab, LabOptions, Nic, host_name, wait_for};

use crate::address_probes::{ADDRESS_V6, OBSERVED, Site};
use crate::advice::{cause, sh, shows};
use crate::support::SOON;

const TOOLS: &str = include_str!("neighbor_tools.py");
const INNER_ADDRESS: &str = "10.79.0.80";
const DEAD_PORT: &str = "but misses answers that another node gets there";

fn hardware_of(lab: &Lab, place: Endpoint) -> String {
    lab.sh_ok(place, "ip -br link show eth0 | awk '{ print $3 }'").unwrap().trim().to_owned()
}

/// Waits until the client would send to this host. It learns that only from announcements.
fn routes_to(lab: &Lab, host: usize) {
    let entry = format!("ip neighbour show to {SERVICE_ADDRESS} | grep {}", hardware_of(lab, Endpoint::Host(host)));
    wait_for(&format!("the client to know {}", host_name(host)), SOON, || lab.sh_ok(Endpoint::Client, &entry).ok())
        .unwrap();
}

/// Starts a tool of `neighbor_tools.py`, and waits until it listens. Returns it with its log.
fn start_tool(lab: &Lab, arguments: &[&str]) -> (BackgroundCommand, std::path::PathBuf) {
    let log = lab.folder().join(format!("{}.log", arguments.join("-").replace(':', "")));
    let tool = lab.spawn(Endpoint::Luci, &[&["python3", "-c", TOOLS], arguments].concat(), &log).unwrap();
    wait_for("the tool", SOON, || std::fs::read_to_string(&log).ok().filter(|text| text.contains("ready"))).unwrap();
    (tool, log)
}

/// What a tool prints about the time of an action.
fn observe(lab: &Lab, arguments: &[&str], action: impl FnOnce()) -> String {
    let (_tool, log) = start_tool(lab, arguments);
    action();
    let result = || Some(std::fs::read_to_string(&log).ok()?.strip_prefix("ready\n")?.strip_suffix('\n')?.to_owned());
    wait_for("the result of the tool", SOON, result).unwrap()
}

fn server_of(site: &Site, host: usize) -> String {
    sh(&site.cluster, host, "systemctl show -p InvocationID nginx")
}

#[test]
fn deaf_standby_takes_no_client_and_does_not_claim_to_serve() {
    let gateway =
        format!("<connectivity><target name=\"gateway\" address=\"{}\"/></connectivity>", Endpoint::Luci.address());
    let site = Site::prepare_with(SERVICE_ADDRESS, |rm| gateway + &rm);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    lab.keep_arp_entries().unwrap();
    site.serves(owner);
    let server = server_of(&site, owner);

    lab.filter(standby, &Nic::ALL, Direction::Incoming).unwrap();
    // It cannot tell this from a dead owner behind a dead gateway.
    wait_for("the last resort", SOON, || (lab.holders(site.address) == [1, 2]).then_some(())).unwrap();
    shows(&site.cluster, standby, "clustat --ready", "gets no answer from other machines");
    shows(&site.cluster, owner, "clustat --problems", "also runs web and has its floating IP");
    // The owner's repeats could hide a lost defense, so the order of the announcements is what counts.
    let announce = format!(
        "for _ in 1 2 3; do clusvcadm -R web; done; seq 20 | xargs -P 20 -I _ arping -q -U -c 1 -I eth0 {SERVICE_ADDRESS}"
    );
    let mac = hardware_of(lab, Endpoint::Host(standby));
    let unanswered =
        observe(lab, &["unanswered", "15", SERVICE_ADDRESS, &mac], || drop(sh(&site.cluster, standby, &announce)));
    assert_eq!(unanswered, "0");
    routes_to(lab, owner);
    site.serves(owner);
    site.reconnect(owner, |lab| lab.unfilter(standby));
    assert_eq!(server_of(&site, owner), server);
}

#[test]
fn service_on_two_networks_leaves_only_the_node_whose_port_is_dead() {
    let inner = format!("<ip address=\"{INNER_ADDRESS}/24\"/><systemd");
    let site = Site::prepare_with(SERVICE_ADDRESS, |rm| rm.replace("<systemd", &inner));
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    lab.keep_arp_entries().unwrap();

    lab.cut(standby, &[Nic::Ring0], CableFault::Silent).unwrap();
    site.stays_on(owner);
    shows(&site.cluster, standby, "clustat --problems", DEAD_PORT);
    site.reconnect(owner, Lab::heal);

    lab.cut(owner, &[Nic::Ring0], CableFault::Silent).unwrap();
    site.serves(standby);
    let holders = || lab.holders(INNER_ADDRESS.parse().unwrap());
    wait_for("one holder of the inner address", SOON, || (holders() == [standby]).then_some(())).unwrap();
    site.reconnect(standby, Lab::heal);
}

#[test]
fn members_compare_their_ports_while_the_heartbeat_uses_another_link() {
    // With a short token timeout, the nodes can part before corosync has changed to the other link.
    let site =
        Site::prepare_as(SERVICE_ADDRESS, |options| ClusterOptions { two_links: true, token_ms: 5000, ..options });
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    lab.keep_arp_entries().unwrap();
    let watch = lab.watch_address(site.address);

    lab.filter(standby, &[Nic::Ring0], Direction::Incoming).unwrap();
    shows(
        &site.cluster,
        owner,
        "clustat --problems",
        &format!("{} has a link to the network of web", host_name(standby)),
    );
    lab.wait_survives("No", SOON).unwrap();
    site.serves(owner);
    lab.unfilter(standby).unwrap();
    lab.wait_survives("Yes", SOON).unwrap();

    lab.cut(owner, &[Nic::Ring0], CableFault::Silent).unwrap();
    site.serves(standby);
    shows(
        &site.cluster,
        standby,
        "clustat --problems",
        &format!("{} has a link to the network of web", host_name(owner)),
    );
    lab.heal().unwrap();
    lab.wait_survives("Yes", SOON).unwrap();
    assert_eq!(Vec::from_iter(watch.finish().unwrap().iter().map(|span| span.host)), [owner, standby]);
}

#[test]
fn standby_takes_over_although_its_gateway_is_down_and_its_weighted_check_fails() {
    let targets = "<connectivity interval=\"1\" lost_after=\"2\"><target name=\"gateway\" address=\"10.77.0.254\"/>\
        <target name=\"server\" command=\"pidof nginx\" weight=\"2\"/></connectivity>";
    let site = Site::prepare_with(SERVICE_ADDRESS, |rm| format!("{targets}{rm}"));
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    shows(&site.cluster, standby, "journalctl -u rgmanager", &format!("server fails on {}", host_name(standby)));
    lab.pull_plug(owner).unwrap();
    site.serves(standby);
}

#[test]
fn dead_owner_is_replaced_although_a_switch_answers_from_its_cache() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    let _switch = start_tool(lab, &["cache", SERVICE_ADDRESS, &hardware_of(lab, Endpoint::Host(owner))]);
    lab.pull_plug(owner).unwrap();
    site.cluster.wait_owner(standby, "web", standby, SOON).unwrap();
    assert_eq!(lab.holders(site.address), [standby]);
}

/// Access points hold broadcasts until their next beacon.
#[test]
fn owner_that_answers_late_is_not_missed() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    // The tool answers instead of the kernel.
    let silence = "add table arp late; add chain arp late in { type filter hook input priority 0; }; \
        add rule arp late in arp saddr ip 0.0.0.0 drop";
    let _answers = start_tool(lab, &["cache", SERVICE_ADDRESS, &hardware_of(lab, Endpoint::Host(owner)), "0.25"]);
    sh(&site.cluster, owner, &format!("nft '{silence}'"));
    std::thread::sleep(OBSERVED);
    lab.wait_survives("Yes", SOON).unwrap();

    // Without claims, only the answers show that it lives.
    let watch = lab.watch_address(site.address);
    sh(&site.cluster, owner, "systemctl kill --kill-who=main -s STOP rgmanager corosync");
    site.cluster.wait_members(standby, &[standby], SOON).unwrap();
    std::thread::sleep(OBSERVED);
    assert_eq!(Vec::from_iter(watch.finish().unwrap().iter().map(|span| span.host)), [owner]);
}

fn fenced_cluster(rm: &str) -> Cluster {
    let options = ClusterOptions { rm: rm.to_owned(), fencing: Fencing::Device, ..ClusterOptions::web(2) };
    let cluster = Cluster::prepare(options, LabOptions::hosts).unwrap();
    lab::before_the_test(cluster.lab.power_on_all()).unwrap();
    cluster
}

/// A port with spanning tree has a carrier long before it forwards.
#[test]
fn address_is_announced_again_when_its_port_forwards() {
    let cluster =
        Cluster::prepare(ClusterOptions { two_links: true, ..ClusterOptions::web(2) }, LabOptions::hosts).unwrap();
    let lab = &cluster.lab;
    let _evidence = lab.evidence_on_panic();
    lab::before_the_test(lab.power_on_all()).unwrap();
    let owner = cluster.formed().unwrap();
    lab.keep_arp_entries().unwrap();
    lab.sh_ok(Endpoint::Client, &format!("curl -s --noproxy '*' {SERVICE_ADDRESS}")).unwrap();
    routes_to(lab, owner);

    lab.cut(3 - owner, &[Nic::Ring0], CableFault::Silent).unwrap();
    sh(&cluster, owner, "clusvcadm -r web");
    std::thread::sleep(OBSERVED / 2);
    routes_to(lab, owner);
    lab.heal().unwrap();
    routes_to(lab, 3 - owner);
}

#[test]
fn stranger_with_the_address_is_a_problem_and_the_service_is_not_served() {
    let cluster = fenced_cluster(&lab::cluster::web_service(""));
    let lab = &cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let owner = cluster.formed().unwrap();
    lab.keep_arp_entries().unwrap();
    let client = lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();

    // It announces nothing, and is found by the owner's own question.
    lab.sh_ok(Endpoint::Luci, &format!("ip address add {SERVICE_ADDRESS}/24 dev eth0")).unwrap();
    for host in 1..=2 {
        shows(&cluster, host, "clustat --problems", &hardware_of(lab, Endpoint::Luci));
        shows(&cluster, host, "clustat --ready", "No: another machine also answers");
    }
    cause(&cluster, owner, "address-taken");
    let steal = format!(
        "ip neighbour flush all; curl -s --noproxy '*' -m 1 --interface {SERVICE_ADDRESS} {}",
        Endpoint::Client.address()
    );
    lab.sh(Endpoint::Luci, &steal).unwrap();
    client.wait_page(SystemTime::now(), SOON, |page| page == host_name(owner)).unwrap();

    lab.sh_ok(Endpoint::Luci, &format!("ip address del {SERVICE_ADDRESS}/24 dev eth0")).unwrap();
    shows(&cluster, owner, "clustat --ready | tr -s ' '", "Served : Yes");
}

#[test]
fn idle_standby_and_paced_announcements_stay_below_the_limit_of_arp_inspection() {
    let service = |index: u8| {
        format!(
            "<service name=\"s{index}\" domain=\"first\" require_fencing=\"0\"><ip address=\"10.77.0.{}/24\"/></service>",
            100 + index
        )
    };
    let addresses = String::from_iter((130..150).map(|last| format!("<ip address=\"10.77.0.{last}/24\"/>")));
    let rm = format!(
        "<failoverdomains><failoverdomain name=\"first\" ordered=\"1\" nofailback=\"1\"><failoverdomainnode name=\"node1\" priority=\"1\"/>\
         <failoverdomainnode name=\"node2\" priority=\"2\"/></failoverdomain></failoverdomains>\
         <service name=\"many\" domain=\"first\" require_fencing=\"0\">{addresses}</service>{}",
        String::from_iter((1..=20).map(service))
    );
    let cluster = fenced_cluster(&rm);
    let lab = &cluster.lab;
    let _evidence = lab.evidence_on_panic();
    shows(&cluster, 1, "clustat | grep -c 'node1 *started'", "21");
    let standby = hardware_of(lab, Endpoint::Host(2));
    let most = |seconds, action: &dyn Fn()| observe(lab, &["rate", seconds, &standby], action).parse::<u32>().unwrap();
    let idle = most("12", &|| {});
    assert!((1..15).contains(&idle), "{idle} packets in a second");

    sh(&cluster, 1, "ccs --setrm arp_rate=10");
    let moving = most("15", &|| drop(sh(&cluster, 1, "clusvcadm -r many -m node2")));
    assert!((8..15).contains(&moving), "{moving} packets in a second");
}

#[test]
fn floating_gateway_is_announced_as_a_router() {
    let site = Site::prepare(ADDRESS_V6);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    site.enable_ipv6();
    let (owner, standby) = site.start("Yes");
    sh(&site.cluster, standby, "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding");
    let relocate = || drop(sh(&site.cluster, owner, "clusvcadm -r web"));
    let flags = observe(lab, &["flags", "10", ADDRESS_V6, &hardware_of(lab, Endpoint::Host(standby))], relocate);
    assert_eq!(flags, "0xa0");
    site.serves(standby);
}
