//! The daemon is killed or exits on lab hosts: no accepted request is lost, and services keep running.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, SERVICE_ADDRESS};
use lab::{Endpoint, HolderWatch, HttpPoller, wait_for};
use model::rhel6_text::ServiceState;

use crate::advice::{follow, sh, shows};

const SOON: Duration = Duration::from_secs(120);

fn watch(cluster: &Cluster) -> HolderWatch {
    cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap())
}

fn poll(cluster: &Cluster) -> HttpPoller {
    cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap()
}

/// The main process of the running unit. Its `ExecStopPost` commands have the name `rgmanager`, too.
fn daemon(cluster: &Cluster, host: usize) -> Option<String> {
    let shown = cluster.lab.sh_ok(Endpoint::Host(host), "systemctl show -p MainPID,SubState rgmanager").ok()?;
    let pid = shown.lines().find_map(|line| line.strip_prefix("MainPID="))?;
    shown.contains("SubState=running").then(|| pid.to_owned())
}

/// Sends `kill -9` and waits until the replacement daemon responds as a member.
fn kill(cluster: &Cluster, host: usize) -> SystemTime {
    let before = daemon(cluster, host).expect("a daemon runs");
    let at = SystemTime::now();
    cluster.lab.sh_ok(Endpoint::Host(host), &format!("kill -9 {before}")).unwrap();
    wait_for("another daemon", SOON, || daemon(cluster, host).filter(|pid| *pid != before)).unwrap();
    at
}

fn all_members(cluster: &Cluster) {
    for host in 1..=cluster.options.hosts {
        cluster.wait_members(host, &[1, 2, 3], SOON).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(host)));
    }
}

/// The parts share a cluster. Only the last one fences.
#[test]
fn service_survives_killed_and_stopped_daemons() {
    let cluster = Cluster::boot(ClusterOptions::web(3)).unwrap();
    a_daemon_killed_on_the_owner_takes_its_running_service_over_and_no_request_fails(&cluster);
    relocation_completes_when_the_coordinator_is_killed(&cluster);
    relocation_ends_when_any_involved_daemon_dies(&cluster);
    a_stopped_daemon_moves_its_service_away_and_no_node_is_fenced(&cluster);
    a_node_whose_corosync_is_killed_stops_its_service_and_is_fenced_before_another_starts_it(&cluster);
}

fn a_daemon_killed_on_the_owner_takes_its_running_service_over_and_no_request_fails(cluster: &Cluster) {
    let owner = cluster.formed().unwrap();
    let (watch, poller) = (watch(cluster), poll(cluster));
    let name = format!("node{owner}");
    poller.wait_page(SystemTime::UNIX_EPOCH, SOON, |page| page == name).unwrap();
    let boot = cluster.lab.boot_id(owner).unwrap();

    let at = kill(cluster, owner);
    all_members(cluster);
    cluster.wait_owner(owner, "web", owner, SOON).unwrap();

    // Wait for a check by the new daemon, and for pages served after it.
    poller.wait_page(SystemTime::now(), SOON, |page| page == name).unwrap();
    assert_eq!(poller.outage(at), Duration::ZERO, "requests failed\n{}", cluster.log(owner));
    assert_eq!(cluster.lab.boot_id(owner).unwrap(), boot);
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", cluster.log(cluster.others(owner)[0]));
    assert_eq!(watch.finish().unwrap().len(), 1, "the address stayed where it was");
}

/// Every node begins with a daemon that uses the previous release's protocol; then each is replaced in turn, the
/// coordinator and the owner among them.
#[test]
fn rgmanager_is_replaced_by_a_newer_one_on_every_node_in_turn_and_no_request_fails() {
    let old = "--protocol 12".to_owned();
    let cluster = Cluster::boot(ClusterOptions { daemon_arguments: old, ..ClusterOptions::web(3) }).unwrap();
    let owner = cluster.formed().unwrap();
    let (watch, poller) = (watch(&cluster), poll(&cluster));
    let name = format!("node{owner}");
    poller.wait_page(SystemTime::UNIX_EPOCH, SOON, |page| page == name).unwrap();
    let at = SystemTime::now();
    // First from old to new, then from new to new.
    for _ in 0..2 {
        for host in 1..=cluster.options.hosts {
            let before = daemon(&cluster, host).expect("a daemon runs");
            // From here on, use the packaged unit.
            let reload = format!("rm -f {FIRST_DAEMON}; systemctl daemon-reload; systemctl reload rgmanager");
            cluster.lab.sh_ok(Endpoint::Host(host), &reload).unwrap();
            let now = wait_for("another daemon", SOON, || daemon(&cluster, host).filter(|pid| *pid != before)).unwrap();
            let read = format!("tr '\\0' ' ' </proc/{now}/cmdline");
            let arguments = cluster.lab.sh_ok(Endpoint::Host(host), &read).unwrap();
            assert_eq!(arguments.trim(), "/usr/sbin/rgmanager", "the successor is the new one");
            all_members(&cluster);
            cluster.wait_owner(host, "web", owner, SOON).unwrap();
        }
        assert!(cluster.log(owner).contains("is about to restart"), "{}", cluster.log(owner));
    }
    poller.wait_page(SystemTime::now(), SOON, |page| page == name).unwrap();
    assert_eq!(poller.outage(at), Duration::ZERO, "requests failed\n{}", cluster.log(owner));
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", cluster.log(owner));
    assert_eq!(watch.finish().unwrap().len(), 1, "the address stayed where it was");
}

/// Runs `leave` with web on node1. The node must hand web over, and join again without having been fenced.
fn owner_leaves(cluster: &Cluster, leave: impl FnOnce()) {
    if cluster.formed().unwrap() != 1 {
        sh(cluster, 2, "clusvcadm -r web -m node1");
    }
    let departures = || cluster.log(2).matches("node1 left the cluster").count();
    let (before, watch, poller) = (departures(), watch(cluster), poll(cluster));
    leave();
    poller.wait_page(SystemTime::UNIX_EPOCH, SOON, |page| page == "node2").unwrap();
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", cluster.log(2));
    wait_for("the departure", SOON, || (departures() > before).then_some(())).unwrap();
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    watch.finish().unwrap();
}

#[test]
fn stop_or_reboot_during_a_reload_moves_the_service_without_fencing() {
    const PID: &str = "$(systemctl show --value -p MainPID rgmanager)";
    // While the file exists, a check lasts until the unit is stopped, so a new daemon does not join before that.
    const GATE: &str = "#!/bin/sh
        case $1 in start) exec touch /run/gate ;; stop) exec rm -f /run/gate ;; esac
        while [ -e /run/closed ] && systemctl -q is-active rgmanager; do touch /run/waits; sleep 0.1; done
        rm -f /run/closed; test -e /run/gate || exit 3";
    let mut options = ClusterOptions::web(2);
    options.rm += r#"<service name="gate" autostart="0"><script name="gate" file="/opt/gate"/></service>"#;
    options.files.push(("/opt/gate".into(), GATE.into(), 0o755));
    let cluster = Cluster::boot(options).unwrap();
    let stop = format!("systemctl stop rgmanager && ! ip addr | grep {SERVICE_ADDRESS}/ && systemctl start rgmanager");
    let reload = format!("old={PID}; systemctl reload rgmanager");
    let gap = format!("{reload}; while [ -e /proc/$old ]; do sleep 0.02; done");
    let probing = format!("touch /run/closed; {gap}; until [ -e /run/waits ]; do sleep 0.1; done");
    for moment in [&probing, &gap, &reload] {
        owner_leaves(&cluster, || drop(sh(&cluster, 1, &format!("{moment}; {stop}"))));
    }
    // The command may end with its node.
    owner_leaves(&cluster, || drop(cluster.lab.sh(Endpoint::Host(1), &format!("{gap}; systemctl reboot"))));
}

#[test]
fn reload_is_refused_while_the_configuration_is_unreadable() {
    let cluster = &Cluster::boot(ClusterOptions::web(2)).unwrap();
    cluster.formed().unwrap();
    let before = daemon(cluster, 1);
    sh(cluster, 1, "cp -p /etc/cluster/cluster.conf /root/good.conf");
    for (count, damage) in [(1, "iconv -t UTF-32 /root/good.conf"), (2, "head -c 100 /root/good.conf")] {
        sh(cluster, 1, &format!("{damage} >/etc/cluster/cluster.conf; systemctl reload rgmanager"));
        let refusals = "echo =$(journalctl -u rgmanager | grep -c 'refusing the reload')=";
        shows(cluster, 1, refusals, &format!("={count}="));
        assert_eq!(daemon(cluster, 1), before);
    }
    sh(cluster, 1, &format!("cp /root/good.conf /etc/cluster/cluster.conf; {}", lab::cluster::RELOAD));
    cluster.formed().unwrap();
}

#[test]
fn other_node_reports_a_reboot_that_waits_for_a_frozen_service() {
    let cluster = Cluster::boot(ClusterOptions::web(2)).unwrap();
    owner_leaves(&cluster, || {
        sh(&cluster, 1, "clusvcadm -Z web");
        drop(cluster.lab.sh(Endpoint::Host(1), "systemctl reboot"));
        shows(&cluster, 2, "clustat --problems", "node1 cannot leave the cluster or shut down while web is frozen");
        follow(&cluster, 2, "leave-waits");
    });
    shows(&cluster, 2, "clustat --problems | grep -q frozen || echo solved", "solved");
}

#[test]
fn ccs_reports_a_stop_that_waits_for_a_frozen_service() {
    const STOP: &str = "set -e
        echo ricci:westos | chpasswd; systemctl start ricci; clusvcadm -Z web
        ccs -h node1 -p westos --stop >/run/said 2>&1 &
        timeout 40 sh -c 'until grep -q \"clusvcadm -U service:web\" /run/said; do sleep 0.3; done'
        clusvcadm -U service:web; wait $!";
    let cluster = Cluster::boot(ClusterOptions::web(2)).unwrap();
    if cluster.formed().unwrap() != 1 {
        sh(&cluster, 2, "clusvcadm -r web -m node1");
    }
    let poller = poll(&cluster);
    sh(&cluster, 1, STOP);
    poller.wait_page(SystemTime::UNIX_EPOCH, SOON, |page| page == "node2").unwrap();
    assert_eq!(sh(&cluster, 1, "cat /run/said").matches("while web is frozen").count(), 1);
}

#[test]
fn copies_that_do_not_stop_are_reported_and_do_not_hold_a_reboot() {
    const SCRIPT: &str = "#!/bin/sh
        on=/run/${0##*/}.on
        case $1 in start) touch $on ;; stop) test ! -e /run/stuck && rm -f $on ;; *) test -e $on || exit 3 ;; esac";
    let mut options = ClusterOptions::web(2);
    options.rm += r#"<service name="all" copies="all"><script name="all" file="/opt/all"/></service>
        <service name="warm"><script name="warm" file="/opt/warm" __overlap="always"/>
        <ip address="10.77.0.102/24"/></service>"#;
    options.files.extend(["/opt/all", "/opt/warm"].map(|path| (path.into(), SCRIPT.into(), 0o755)));
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    shows(&cluster, 2, "clustat -s warm", "started");
    sh(&cluster, 2, "clusvcadm -r warm -m node2");
    shows(&cluster, 1, "echo /run/*.on", "/run/all.on /run/warm.on");
    sh(&cluster, 1, "touch /run/stuck; ! clusvcadm -d all && ! clusvcadm -s all && test -e /run/all.on");
    shows(&cluster, 2, "clustat --problems", "all failed to stop on node1 and may still run there");
    drop(cluster.lab.sh(Endpoint::Host(1), "systemctl reboot"));
    shows(&cluster, 2, "clustat --problems", "shut down, because warm fails to stop on that node");
    let has_booted = || cluster.lab.sh_ok(Endpoint::Host(1), "test ! -e /run/stuck").ok();
    wait_for("the reboot", SOON * 2, has_booted).unwrap();
}

fn relocation_completes_when_the_coordinator_is_killed(cluster: &Cluster) {
    let owner = cluster.formed().unwrap();
    // The lowest node id is the coordinator, which must be neither source nor target of the move.
    if owner != 2 {
        cluster.lab.sh_ok(Endpoint::Host(2), "clusvcadm -r web -m node2").unwrap();
    }
    cluster.wait_owner(2, "web", 2, SOON).unwrap();
    let watch = watch(cluster);
    let log = cluster.lab.folder().join("clusvcadm.out");
    let mut asked = cluster.lab.spawn(Endpoint::Host(3), &["clusvcadm", "-r", "web", "-m", "node3"], &log).unwrap();
    wait_for("the relocation to be under way", SOON, || {
        let state = cluster.service(3, "web")?.state;
        (state != ServiceState::Started).then_some(())
    })
    .unwrap();
    kill(cluster, 1);
    let ended = asked.wait(SOON).unwrap();
    assert!(ended.success(), "{}\n{}", std::fs::read_to_string(&log).unwrap(), cluster.log(3));
    cluster.wait_owner(3, "web", 3, SOON).unwrap();
    all_members(cluster);
    cluster.wait_owner(1, "web", 3, SOON).unwrap();
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", cluster.log(2));
    watch.finish().unwrap();
}

fn a_stopped_daemon_moves_its_service_away_and_no_node_is_fenced(cluster: &Cluster) {
    let owner = cluster.formed().unwrap();
    let watch = watch(cluster);
    cluster.lab.sh_ok(Endpoint::Host(owner), "systemctl stop rgmanager").unwrap();
    let others = cluster.others(owner);
    for &host in &others {
        cluster.wait_members(host, &others, SOON).unwrap();
    }
    cluster.wait_state(others[0], "web", ServiceState::Started, SOON).unwrap();
    let now = cluster.owner(others[0], "web").unwrap();
    assert_ne!(now, owner);
    assert!(cluster.log(owner).contains("has left the cluster"));
    let status = cluster.status(now).unwrap();
    assert!(status.waits_for_fencing_of.is_empty(), "{status:?}");
    cluster.lab.sh_ok(Endpoint::Host(owner), "systemctl start rgmanager").unwrap();
    all_members(cluster);
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
    watch.finish().unwrap();
}

/// Whose daemon is killed, in which state of the service, and how long after that state was seen. The web server takes
/// about two seconds to stop and half a second to start.
const KILLS: [(Role, ServiceState, u64); 4] = [
    (Role::Source, ServiceState::Stopping, 200),
    (Role::Target, ServiceState::Stopping, 0),
    (Role::Target, ServiceState::Starting, 0),
    (Role::Target, ServiceState::Starting, 250),
];

#[derive(Debug, Clone, Copy)]
enum Role {
    Source,
    Target,
}

fn relocation_ends_when_any_involved_daemon_dies(cluster: &Cluster) {
    let mut source = cluster.formed().unwrap();
    let watch = watch(cluster);
    let logs = || (1..=3).map(|host| format!("node{host}:\n{}", cluster.log(host))).collect::<String>();
    for (role, state, after_ms) in KILLS {
        let others = cluster.others(source);
        let (target, asker) = (others[0], others[1]);
        let log = cluster.lab.folder().join("clusvcadm.out");
        let words = ["clusvcadm", "-r", "web", "-m", &format!("node{target}")];
        let mut asked = cluster.lab.spawn(Endpoint::Host(asker), &words, &log).unwrap();
        cluster.wait_state(asker, "web", state, SOON).unwrap();
        std::thread::sleep(Duration::from_millis(after_ms));
        let killed = match role {
            Role::Source => source,
            Role::Target => target,
        };
        let story = format!("node{source} -> node{target}, {role:?} killed {after_ms} ms after {}", state.name());
        kill(cluster, killed);
        all_members(cluster);
        let ended = asked.wait(SOON);
        ended.unwrap_or_else(|error| panic!("{story}: clusvcadm waits on: {error:#}\n{}", logs()));
        cluster
            .wait_state(asker, "web", ServiceState::Started, SOON)
            .unwrap_or_else(|error| panic!("{story}: {error:#}"));
        let owner = cluster.owner(asker, "web").unwrap();
        watch.wait_holder(owner, SOON).unwrap_or_else(|error| panic!("{story}: {error:#}\n{}", logs()));
        assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{story}\n{}", logs());
        assert!(watch.overlaps().is_empty(), "{story}: {:?}\n{}", watch.overlaps(), logs());
        source = owner;
    }
    watch.finish().unwrap();
}

#[test]
fn running_and_disabled_services_survive_a_kill_of_all_daemons() {
    let mut options = ClusterOptions::web(3);
    options.rm += "<service name=\"spare\"><ip address=\"10.77.0.101/24\"/></service>\n";
    let cluster = Cluster::boot(options).unwrap();
    let owner = cluster.formed().unwrap();
    cluster.wait_state(1, "spare", ServiceState::Started, SOON).unwrap();
    cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -d spare").unwrap();
    let (watch, poller) = (watch(&cluster), poll(&cluster));
    let name = format!("node{owner}");
    let first = poller.wait_page(SystemTime::UNIX_EPOCH, SOON, |page| page == name).unwrap();

    std::thread::scope(|scope| {
        for host in 1..=3 {
            let cluster = &cluster;
            scope.spawn(move || kill(cluster, host));
        }
    });
    let logs = || (1..=3).map(|host| format!("node{host}:\n{}", cluster.log(host))).collect::<String>();
    all_members(&cluster);
    for host in 1..=3 {
        cluster.wait_owner(host, "web", owner, SOON).unwrap_or_else(|error| panic!("{error:#}\n{}", logs()));
        assert_eq!(cluster.service(host, "spare").unwrap().state, ServiceState::Disabled, "{}", logs());
    }
    assert_eq!(poller.outage(first.sent), Duration::ZERO, "requests failed\n{}", logs());
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", logs());
    assert_eq!(watch.finish().unwrap().len(), 1, "the address stayed where it was");
}

fn a_node_whose_corosync_is_killed_stops_its_service_and_is_fenced_before_another_starts_it(cluster: &Cluster) {
    let owner = cluster.formed().unwrap();
    let survivor = cluster.others(owner)[0];
    let watch = watch(cluster);
    watch.wait_holder(owner, SOON).unwrap();
    let boot = cluster.lab.boot_id(owner).unwrap();
    cluster.lab.sh_ok(Endpoint::Host(owner), "kill -9 $(pidof corosync)").unwrap();
    let logs = || (1..=3).map(|host| format!("node{host}:\n{}", cluster.log(host))).collect::<String>();
    wait_for("the service elsewhere", SOON, || cluster.owner(survivor, "web").filter(|now| *now != owner))
        .unwrap_or_else(|error| panic!("{error:#}\n{}", logs()));
    cluster.wait_state(survivor, "web", ServiceState::Started, SOON).unwrap();
    assert!(!cluster.fencings().unwrap().is_empty(), "{}", logs());
    // Fencing power-cycles the node, so it rejoins automatically.
    all_members(cluster);
    assert_ne!(cluster.lab.boot_id(owner).unwrap(), boot);
    watch.finish().unwrap();
}
