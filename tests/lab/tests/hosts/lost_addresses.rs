//! Floating IP addresses that another program removes, and a node without a carrier.

#![expect(clippy::print_stdout, reason = "the test prints the gap that its client has seen")]

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{CableFault, Endpoint, Nic, wait_for};

use crate::advice::{SOON, cause, follow, sh, shows};
use crate::trials::cluster_with;

const ENABLE_IPV6: &str = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6";
const LABELED: &str = "10.77.0.101";
const ADDRESS_V6: &str = "fd77::80";
const NETWORKD: &str = include_str!("networkd.sh");
const CONFIGURED: &str = "/lib/systemd/systemd-networkd-wait-online -i eth0 --timeout 30";
const DELETE: &str = "ip address del 10.77.0.100/24 dev eth0";
const SERVER: &str = "systemctl show -p InvocationID nginx";
const WEB: &str = "<ip address='10.77.0.100/24'/><systemd name='www' unit='nginx'/>";
const SLOW_STOP: &str = "mkdir -p /run/systemd/system/nginx.service.d; cd /run/systemd/system/nginx.service.d
printf '[Service]\\nTimeoutStopSec=60\\nExecStop=sh -c \"until test -e /run/may-stop; do sleep 0.1; done\"\\n' >slow.conf
systemctl daemon-reload";
/// Far longer than the cluster needs to put an address back.
const OBSERVED: Duration = Duration::from_secs(3);

/// Waits until the client gets the page of this host at each address.
fn serves(cluster: &Cluster, host: usize, addresses: &[&str]) -> Result<()> {
    for address in addresses {
        let url = format!("http://{}/", std::net::SocketAddr::new(address.parse()?, 80));
        let page = || cluster.lab.exec(Endpoint::Client, &["curl", "-gs", "--noproxy", "*", "-m1", &url]).ok();
        let served = wait_for(&url, SOON, || page().filter(|done| done.stdout.trim() == lab::host_name(host)));
        served.map_err(|error| error.context(cluster.log(host)))?;
    }
    Ok(())
}

/// Runs the command, and returns the addresses that the kernel has deleted. networkd works on after the command has
/// ended, so this waits up to `limit` for the deletion of the service's address.
fn deleted_by(cluster: &Cluster, command: &str, limit: Duration) -> String {
    let mark = "ip address replace 192.0.2.9/32 dev lo; ip address del 192.0.2.9/32 dev lo";
    let script = format!(
        "set -e; rm -f /run/events; ip -o monitor address >/run/events & trap \"kill $!\" EXIT
        until grep -qs 192.0.2.9 /run/events; do {mark}; sleep 0.05; done
        {command}; timeout {} sh -c 'until grep -q ^Deleted.*{SERVICE_ADDRESS} /run/events; do sleep 0.05; done' || true
        sleep 1; {CONFIGURED}; grep ^Deleted /run/events",
        limit.as_secs()
    );
    sh(cluster, 1, &script)
}

/// Fails if node1 gets the address of the service back.
fn stays_away(cluster: &Cluster) -> Result<()> {
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    std::thread::sleep(OBSERVED);
    let spans = watch.finish()?;
    ensure!(spans.iter().all(|span| span.host != 1), "{spans:?}\n{}", cluster.log(1));
    Ok(())
}

#[test]
fn restart_of_networkd_costs_no_recovery_also_when_frozen() -> Result<()> {
    let tree = format!(
        "<ip address='{ADDRESS_V6}/64'/><ocf name='labeled' provider='heartbeat' type='IPaddr2' ip='{LABELED}' \
         cidr_netmask='24' nic='eth0' iflabel='web'/>{WEB}"
    );
    let setup = format!("{ENABLE_IPV6}; {NETWORKD}{CONFIGURED}");
    let cluster = &cluster_with(ClusterOptions::web(2), &setup, &[("web", &tree)]);
    cluster.lab.sh_ok(Endpoint::Client, &format!("{ENABLE_IPV6}; ip address add fd77::200/64 dev eth0 nodad"))?;
    let addresses = [SERVICE_ADDRESS, LABELED, ADDRESS_V6];
    serves(cluster, 1, &addresses)?;
    shows(cluster, 2, "clustat --problems", "systemd-networkd on node1 removes floating IP addresses from eth0");
    let server = sh(cluster, 1, SERVER);
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let begun = client.wait_page(SystemTime::now(), SOON, |_| true)?.ended;

    // `netplan apply` runs the second command, which also removes the node's own addresses for a moment.
    for state in ["true", "clusvcadm -Z web"] {
        sh(cluster, 1, state);
        for command in ["systemctl restart systemd-networkd", "networkctl reconfigure eth0"] {
            // Only an announcement corrects this entry.
            let wrong = format!("ip neighbor replace {LABELED} dev eth0 lladdr 02:00:00:00:00:99 nud reachable");
            cluster.lab.sh_ok(Endpoint::Client, &wrong)?;
            let deleted = deleted_by(cluster, command, SOON / 3);
            ensure!(addresses.iter().all(|address| deleted.contains(address)), "{command} deleted only {deleted}");
            let entry = || cluster.lab.sh_ok(Endpoint::Client, &format!("ip neighbor show {LABELED}")).ok();
            wait_for("the announcement", OBSERVED, || entry().filter(|entry| !entry.contains(":00:99")))?;
            serves(cluster, 1, &addresses)?;
        }
    }
    sh(cluster, 1, "clusvcadm -U web");
    let outage = client.outage(begun);
    println!("the longest gap for the client: {outage:?}");
    ensure!(outage < Duration::from_secs(2), "{outage:?}\n{}", cluster.log(1));
    shows(cluster, 1, &format!("ip -o address show to {LABELED}"), "secondary eth0:web");
    shows(cluster, 2, "clustat --problems", "removed the address 10.77.0.100 of web from node1, and the cluster put");

    follow(cluster, 2, "address-removed");
    let deleted = deleted_by(cluster, &format!("{CONFIGURED}; systemctl restart systemd-networkd"), OBSERVED);
    ensure!(addresses.iter().all(|address| !deleted.contains(address)), "despite the remedy: {deleted}");
    (1..=2).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd; systemctl start ricci")));
    shows(cluster, 1, "ccs -p westos --setup lab nodes=node1,node2 2>&1", "warning: systemd-networkd on node2");
    ensure!(sh(cluster, 1, SERVER) == server, "the server was restarted: {}", cluster.log(1));
    ensure!(cluster.service(1, "web").is_some_and(|web| web.restarts == 0 && web.failure.is_none()));

    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    sh(cluster, 1, "clusvcadm -r web -m node2");
    serves(cluster, 2, &addresses)?;
    stays_away(cluster)?;
    watch.finish().map(drop)
}

/// Firewalls and access lists admit the nodes by their own addresses.
#[test]
fn floating_addresses_are_never_the_source_of_the_nodes_connections() -> Result<()> {
    let tree = format!("<ip address='{ADDRESS_V6}/64'/><ip address='{LABELED}/24'/>{WEB}");
    let setup = format!(
        "{ENABLE_IPV6}; ip address add fd77::1$(hostname | tr -cd 0-9)/64 dev eth0 nodad
        sysctl net.ipv4.conf.eth0.promote_secondaries=1"
    );
    let cluster = &cluster_with(ClusterOptions::web(2), &setup, &[("web", &tree)]);
    serves(cluster, 1, &[SERVICE_ADDRESS, LABELED])?;
    let server = sh(cluster, 1, SERVER);
    // Of two equal addresses, the kernel would choose the one that is more like the destination.
    shows(cluster, 1, "ip route get fd77::81", "src fd77::11 ");
    // As networkd does it with `KeepConfiguration=static`.
    sh(cluster, 1, "ip address del 10.77.0.11/24 dev eth0; ip address add 10.77.0.11/24 dev eth0");
    shows(cluster, 1, "ip route get 10.77.0.12", "src 10.77.0.11 ");
    serves(cluster, 1, &[SERVICE_ADDRESS, LABELED])?;
    sh(cluster, 1, &format!("ip address del {ADDRESS_V6}/64 dev eth0"));
    shows(cluster, 1, &format!("ip -o address show to {ADDRESS_V6}"), ADDRESS_V6);
    shows(cluster, 1, "ip route get fd77::81", "src fd77::11 ");
    ensure!(sh(cluster, 1, SERVER) == server, "the server was restarted: {}", cluster.log(1));
    Ok(())
}

#[test]
fn address_waits_for_the_own_one_stays_stopped_and_ends_a_fight() -> Result<()> {
    let cluster = &cluster_with(ClusterOptions::web(2), "", &[("web", WEB)]);
    let server = sh(cluster, 1, SERVER);
    // As NetworkManager activates a connection.
    let between = sh(
        cluster,
        1,
        "ip -4 address flush eth0; sleep 1; ip -4 address show eth0; ip address add 10.77.0.11/24 dev eth0",
    );
    ensure!(!between.contains(SERVICE_ADDRESS), "{between}");
    shows(cluster, 1, &format!("ip -o address show to {SERVICE_ADDRESS}"), "secondary");
    serves(cluster, 1, &[SERVICE_ADDRESS])?;

    sh(cluster, 1, "clusvcadm -Z web && rg_test test /etc/cluster/cluster.conf stop ip 10.77.0.100/24");
    stays_away(cluster)?;
    sh(cluster, 1, "rg_test test /etc/cluster/cluster.conf start ip 10.77.0.100/24 && clusvcadm -U web");
    sh(cluster, 1, &format!("{} && until clustat -s web | grep -q started; do sleep 0.1; done", lab::cluster::RELOAD));
    cluster.wait_members(1, &[1, 2], SOON)?;
    sh(cluster, 1, DELETE);
    serves(cluster, 1, &[SERVICE_ADDRESS])?;
    ensure!(sh(cluster, 1, SERVER) == server, "the server was restarted: {}", cluster.log(1));

    // The stop of the service has begun, but has not reached the address yet.
    sh(cluster, 1, &format!("{SLOW_STOP}; systemd-run clusvcadm -d web"));
    shows(cluster, 1, "systemctl is-active nginx", "deactivating");
    sh(cluster, 1, DELETE);
    stays_away(cluster)?;
    sh(cluster, 1, "touch /run/may-stop");
    shows(cluster, 1, "clustat -s web", "disabled");
    sh(cluster, 1, "clusvcadm -e web -m node1");

    sh(cluster, 1, &format!("clusvcadm -Z web; while {DELETE}; do sleep 0.3; done"));
    shows(
        cluster,
        2,
        "clustat --problems",
        "not put back, because another program has removed the IP address more than 10 times",
    );
    stays_away(cluster)?;
    sh(cluster, 1, "clusvcadm -U web");
    serves(cluster, 1, &[SERVICE_ADDRESS])?;
    cluster.wait_owner(1, "web", 1, SOON)?;
    sh(cluster, 1, DELETE);
    shows(
        cluster,
        1,
        "journalctl -u rgmanager",
        "was removed from this node, and another program has removed the IP address",
    );
    Ok(())
}

/// The interface is that of the management network, so that corosync is not disturbed.
#[test]
fn address_of_a_frozen_service_stays_away_after_a_long_absence() -> Result<()> {
    let cluster = &cluster_with(ClusterOptions::web(2), "", &[("web", "<ip address='10.78.0.80/24'/>")]);
    sh(cluster, 1, "clusvcadm -Z web; ip -4 address flush eth2");
    shows(cluster, 1, "clustat --problems", "another machine may be using it");
    sh(cluster, 2, "ip address add 10.78.0.80/24 dev eth2");
    let watch = cluster.lab.watch_address("10.78.0.80".parse()?);
    sh(cluster, 1, "ip address add 10.78.0.11/24 dev eth2");
    std::thread::sleep(OBSERVED);
    let spans = watch.finish()?;
    ensure!(!spans.is_empty() && spans.iter().all(|span| span.host == 2), "{spans:?}");
    Ok(())
}

/// The other node takes the service over while its owner has no addresses.
#[test]
fn address_is_not_put_back_after_a_failover_without_fencing() -> Result<()> {
    let rm = format!("<service name='web' require_fencing='0'>{WEB}</service>");
    let cluster =
        &Cluster::boot(ClusterOptions { rm, fencing: Fencing::Absent, token_ms: 1000, ..ClusterOptions::web(2) })?;
    if cluster.formed()? != 1 {
        sh(cluster, 1, "clusvcadm -r web -m node1");
    }
    cluster.lab.wait_survives("Yes", SOON)?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    sh(cluster, 1, "ip -4 address flush eth0");
    watch.wait_holder(2, SOON)?;
    // A merge cancels a start that has not finished.
    cluster.wait_owner(2, "web", 2, SOON)?;
    sh(cluster, 1, "ip address add 10.77.0.11/24 dev eth0");
    cluster.wait_members(1, &[1, 2], SOON)?;
    cluster.lab.wait_survives("Yes", SOON)?;
    serves(cluster, 2, &[SERVICE_ADDRESS])?;
    watch.finish().map(drop)
}

#[test]
fn node_without_carrier_reports_that_first() -> Result<()> {
    let options = ClusterOptions { fencing: Fencing::Absent, ..ClusterOptions::web(2) };
    let cluster = &Cluster::boot(options)?;
    let standby = 3 - cluster.formed()?;
    cluster.lab.cut(standby, &[Nic::Ring0], CableFault::Carrier)?;
    cluster.wait_members(standby, &[standby], SOON)?;
    let own = format!("node{standby} has no carrier on eth0");
    // The second time as a network manager leaves the link.
    for command in ["true", "ip -4 address flush eth0; sleep 3"] {
        sh(cluster, standby, command);
        shows(cluster, standby, "clustat --problems | head -n 1", &own);
        let problems = sh(cluster, standby, "clustat --problems || true");
        ensure!(problems.contains("cannot reach") && !problems.contains("stopped responding"), "{problems}");
        ensure!(cause(cluster, standby, "no-carrier")["problem"].to_string().contains(&own));
    }
    ensure!(!sh(cluster, 3 - standby, "clustat --problems || true").contains("carrier"));
    sh(cluster, standby, &format!("ip address add 10.77.0.1{standby}/24 dev eth0"));
    cluster.lab.heal()?;
    cluster.wait_members(standby, &[1, 2], SOON)?;
    shows(cluster, standby, "clustat --problems | grep -c carrier", "0");
    Ok(())
}
