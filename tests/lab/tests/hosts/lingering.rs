//! In a planned move of a service that overlaps, open connections finish on the old node.

#![expect(clippy::print_stdout, reason = "the figures help to diagnose a failure")]

use std::collections::BTreeSet;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::kept_clients::{APPLICATION_UNIT, Client, Driver, KeptClients, Recovery};
use lab::{Endpoint, Lab, LabOptions, host_name, wait_for};

use crate::support::SOON;
use crate::waking::{IPV6_ADDRESS, REPORTED_AFTER, WaitingClient, add_ipv6};

/// Prints what a move can leave in the kernel.
const LEFTOVERS: &str = "nft list tables | grep rgmanager; ip rule | grep 8084; ip -6 rule | grep 8084; \
    ip route show table all | grep 'table 8084'; ip -o address show lo | grep 10.77; \
    grep -l 1 /proc/sys/net/ipv4/conf/*/accept_local; true";

/// Prints the hardware addresses that answer a broadcast request for the service's address.
const ASK_ARP: &str = r#"
import socket, sys
link = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x806))
link.bind(("eth0", 0x806)); link.settimeout(0.5)
wanted = socket.inet_aton(sys.argv[1])
request = b"\0\1\x08\0\6\4\0\1" + link.getsockname()[4] + socket.inet_aton("10.77.0.200") + bytes(6) + wanted
link.sendto(request, ("eth0", 0x806, 0, 0, b"\xff" * 6))
try:
    while packet := link.recv(99):
        if packet[7] == 2 and packet[14:18] == wanted: print(packet[8:14].hex(":"))
except TimeoutError: pass
"#;

/// Takes the old node and the new one.
type Fault<'a> = &'a dyn Fn(usize, usize) -> Result<()>;

/// nginx with its back end, on node1 of three.
fn boot(drain: &str) -> Result<Cluster> {
    let rm = format!(
        "<service name=\"web\" autostart=\"0\" overlap=\"move\" drain=\"{drain}\">\
         <ip address=\"{SERVICE_ADDRESS}/24\"/><ip address=\"{IPV6_ADDRESS}/64\"/>\
         <systemd name=\"application\" unit=\"{APPLICATION_UNIT}\"/><systemd name=\"nginx\" unit=\"nginx\"/></service>"
    );
    let hosts = LabOptions::hosts(3).with_application()?.with_waiting_server();
    let cluster = Cluster::boot_named(ClusterOptions { rm, token_ms: 10_000, ..ClusterOptions::web(3) }, |_| hosts)?;
    cluster.wait_members(1, &[1, 2, 3], SOON)?;
    add_ipv6(&cluster.lab, &[1, 2, 3])?;
    // The unit of the back end is active before it listens.
    for host in 1..=3 {
        let wait = "[Service]\nExecStartPost=sh -c 'until ss -Htln sport 8001 | grep -q .; do sleep 0.05; done'\n";
        cluster.lab.put(host, format!("/etc/systemd/system/{APPLICATION_UNIT}.d/wait.conf"), wait, 0o644)?;
        cluster.lab.sh_ok(Endpoint::Host(host), "systemctl daemon-reload")?;
    }
    cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -e web -m node1")?;
    Ok(cluster)
}

fn relocate(cluster: &Cluster, from: usize, to: usize) -> Result<()> {
    cluster.lab.sh_ok(Endpoint::Host(to), &format!("clusvcadm -r web -m node{to}"))?;
    let lingers_on = cluster.service(to, "web").and_then(|service| service.lingers_on);
    ensure!(
        lingers_on.is_some_and(|node| node.0 == host_name(from)),
        "node{from} does not linger\n{}",
        cluster.log(from)
    );
    Ok(())
}

fn ensure_only_answer_of(lab: &Lab, host: usize) -> Result<()> {
    let answers = lab.exec(Endpoint::Client, &["/usr/bin/python3", "-c", ASK_ARP, SERVICE_ADDRESS])?;
    let own = lab.sh_ok(Endpoint::Host(host), "ip -br link show eth0 | awk '{print $3}'")?;
    ensure!(BTreeSet::from_iter(answers.stdout.lines()) == [own.trim()].into(), "node{host} has {own}: {answers:?}");
    Ok(())
}

fn wait_no_leftovers(cluster: &Cluster, hosts: &[usize]) -> Result<()> {
    for &host in hosts {
        let left = || cluster.lab.sh_ok(Endpoint::Host(host), LEFTOVERS);
        let is_clean = wait_for("no leftovers", SOON, || left().ok()?.trim().is_empty().then_some(()));
        is_clean.map_err(|error| error.context(format!("node{host} has: {:?}\n{}", left(), cluster.log(host))))?;
    }
    Ok(())
}

/// Connections from the client and from all three nodes, over both protocols.
fn connect_all(lab: &Lab) -> Result<Vec<WaitingClient>> {
    let places = [Endpoint::Client, Endpoint::Host(1), Endpoint::Host(2), Endpoint::Host(3)].into_iter();
    let pairs = places.flat_map(|from| [SERVICE_ADDRESS, IPV6_ADDRESS].map(|address| (from, address)));
    pairs.map(|(from, address)| WaitingClient::connect(lab, from, address)).collect()
}

#[test]
fn download_and_websocket_continue_on_the_old_node_until_the_time_is_up() -> Result<()> {
    let cluster = boot("25s")?;
    let lab = &cluster.lab;
    let watch = lab.watch_address(SERVICE_ADDRESS.parse()?);
    let hosts = [SERVICE_ADDRESS.to_owned(), format!("[{IPV6_ADDRESS}]")];
    let mut all =
        hosts.iter().map(|host| KeptClients::start(lab, &Client::of_web(host))).collect::<Result<Vec<_>>>()?;
    let start = SystemTime::now();

    relocate(&cluster, 1, 2)?;
    // A firewall's reload must not bring the old node's answers back.
    lab.sh_ok(Endpoint::Host(1), "nft flush ruleset; ip neighbour flush all")?;
    ensure_only_answer_of(lab, 2)?;
    for clients in &mut all {
        let report = clients.wait_working(start, SOON)?;
        ensure!(report.0.values().all(|tally| tally.failed == 0), "{report}\n{}", cluster.log(1));
    }
    for clients in &mut all {
        let report = clients.observe(start, &Recovery::from_now().on_host(2), SOON)?;
        println!("{report}");
        for (driver, tally) in &report.0 {
            // The websocket never ends by itself.
            let expected = usize::from(*driver == Driver::Websocket);
            ensure!((tally.failed, tally.stuck) == (expected, 0), "{report}\n{}", cluster.log(1));
        }
    }
    wait_no_leftovers(&cluster, &[1, 2])?;
    wait_for("nginx to stop", SOON, || lab.sh_ok(Endpoint::Host(1), "! pgrep nginx").ok())?;
    watch.finish().map(drop)
}

#[test]
fn apache_without_overlap_does_not_wait_for_a_websocket() -> Result<()> {
    let hosts = LabOptions::hosts(2).with_application()?;
    let cluster = Cluster::boot_named(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(2) }, |_| hosts)?;
    let (lab, old) = (&cluster.lab, cluster.formed()?);
    for host in 1..=2 {
        lab.sh_ok(Endpoint::Host(host), &format!("systemctl start {APPLICATION_UNIT}"))?;
    }
    let mut clients = KeptClients::start(lab, &Client::of_web(SERVICE_ADDRESS))?;
    let start = SystemTime::now();
    lab.sh_ok(Endpoint::Host(old), "clusvcadm -r web")?;
    println!("{}", clients.wait_working(start, SOON)?);
    // The agent would end its wait with a signal.
    let log = cluster.log(old);
    ensure!(log.contains("requests are still in progress") && !log.contains("Killing apache"), "{log}");
    Ok(())
}

#[test]
fn clients_on_the_nodes_keep_their_connections_and_the_old_node_stops_when_they_close() -> Result<()> {
    let cluster = boot("10m")?;
    let lab = &cluster.lab;
    let places = [Endpoint::Host(1), Endpoint::Host(2), Endpoint::Host(3)];
    let folder = tempfile::tempdir()?;
    let mut downloads = Vec::new();
    for (from, host) in
        places.into_iter().flat_map(|from| [(from, SERVICE_ADDRESS.to_owned()), (from, format!("[{IPV6_ADDRESS}]"))])
    {
        let log = folder.path().join(downloads.len().to_string());
        let process = lab.spawn(from, &["curl", "-sSN", &format!("http://{host}/download")], &log)?;
        wait_for("the download to begin", SOON, || std::fs::metadata(&log).ok().filter(|it| it.len() > 0))?;
        downloads.push((format!("from {from:?} to {host}"), process, log));
    }
    relocate(&cluster, 1, 2)?;
    for (from, host) in
        places.into_iter().flat_map(|from| [(from, SERVICE_ADDRESS.to_owned()), (from, format!("[{IPV6_ADDRESS}]"))])
    {
        let server = lab.sh_ok(from, &format!("curl -sS --max-time 10 'http://{host}/slow'"))?;
        ensure!(server.trim() == "node2", "{from:?} has reached {server} at {host}");
    }
    for (name, mut process, log) in downloads {
        let is_complete = process.wait(SOON)?.success();
        let text = std::fs::read_to_string(log)?;
        ensure!(is_complete && text.len() == 1280 << 10, "the download {name} ended with: {:?}", text.lines().last());
    }
    wait_no_leftovers(&cluster, &[1, 2])
}

#[test]
fn lingering_ends_with_a_second_move_a_killed_daemon_or_a_power_cut() -> Result<()> {
    let cluster = boot("10m")?;
    let lab = &cluster.lab;
    let kill = |host| lab.sh_ok(Endpoint::Host(host), "systemctl kill --kill-whom=main -s KILL rgmanager").map(drop);
    let second_move = |old| lab.sh_ok(Endpoint::Host(old), &format!("clusvcadm -r web -m node{old}")).map(drop);
    let faults: [(&str, Fault<'_>); 5] = [
        ("a move back", &|old, _| second_move(old)),
        ("a kill on the old node", &|old, _| kill(old)),
        ("a kill on the new node", &|_, new| kill(new)),
        ("a power cut of the old node", &|old, _| lab.power_off(old).map(drop)),
        ("a power cut of the new node", &|_, new| lab.power_off(new).map(drop)),
    ];
    for (name, fault) in faults {
        println!("{name}");
        let old = cluster.formed()?;
        let new = old % 3 + 1;
        add_ipv6(lab, &[1, 2, 3])?;
        let mut clients = connect_all(lab)?;
        std::thread::sleep(REPORTED_AFTER);
        relocate(&cluster, old, new)?;
        clients.iter_mut().try_for_each(WaitingClient::ensure_waiting)?;

        fault(old, new)?;
        let logs = || format!("after {name}:\n{}\n{}", cluster.log(old), cluster.log(new));
        clients.iter_mut().try_for_each(WaitingClient::wait_ended).map_err(|error| error.context(logs()))?;
        for host in [old, new] {
            wait_for("the node to be on", SOON, || (lab.is_up(host) || lab.power_on(host).is_ok()).then_some(()))?;
        }
        let owner = cluster.formed()?;
        wait_no_leftovers(&cluster, &[1, 2, 3])?;
        ensure_only_answer_of(lab, owner)?;
    }
    Ok(())
}
