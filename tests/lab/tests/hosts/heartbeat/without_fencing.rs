//! The pairs of the articles as they are: two machines, no fence device, and the times of their own files.

use std::net::{IpAddr, SocketAddrV4};
use std::time::{Duration, Instant, SystemTime};

use lab::{CableFault, Endpoint, HttpPoller, Lab, Nic, host_name, wait_for};

use super::{BLOCK_PINGS, Pair, SOON, with_mariadb};

/// `deadtime` and `initdead` of the article with the serial cable.
const DEADTIME: Duration = Duration::from_secs(5);
const INITDEAD: Duration = Duration::from_secs(30);

impl Pair {
    /// `first`: the name of node1 in the cluster.
    fn import_without_fencing(&self, names: &str, first: &str) {
        self.type_in(&format!("ccs --import-heartbeat ha.d -f new.conf {names} without-fencing=yes"));
        self.type_in("! grep '<fencedevice ' new.conf");
        self.start(first);
    }

    fn wait_protected(&self) {
        self.lab.wait_survives("Yes", SOON).unwrap();
    }

    /// Waits until clients see the page of this host, and no other host has the address.
    fn moves_to(&self, address: IpAddr, host: usize) {
        self.shows(&self.client(address), host, SystemTime::now());
        wait_for("one holder", SOON, || (self.lab.holders(address) == [host]).then_some(())).unwrap();
    }

    fn client(&self, address: IpAddr) -> HttpPoller {
        let IpAddr::V4(address) = address else { panic!("the articles have IPv4 addresses") };
        self.lab.poll_http_one_by_one(SocketAddrV4::new(address, 80), "/", Duration::from_secs(2)).unwrap()
    }

    fn shut_down(&self, host: usize) {
        self.lab.sh_ok(Endpoint::Host(host), "systemctl poweroff").unwrap();
        wait_for("the host to be off", SOON, || (!self.lab.is_up(host)).then_some(())).unwrap();
    }
}

#[test]
fn database_survives_its_cable_and_its_plug_and_does_not_fail_back() {
    let pair = Pair::boot("mysql", "192.168.0", 254, with_mariadb);
    let lab = &pair.lab;
    let _evidence = lab.evidence_on_panic();
    let address: IpAddr = "192.168.0.4".parse().unwrap();
    let watch = lab.watch_address(address);
    pair.import_without_fencing("ha1=node1 ha2=node2", "node1");
    pair.database_runs_on(1);
    pair.wait_protected();

    let told = pair.type_in("hb_standby");
    assert!(told.contains("Going standby [all]."), "{told}");
    pair.database_runs_on(2);
    pair.type_in("hb_takeover");
    pair.database_runs_on(1);
    pair.wait_protected();
    watch.finish().unwrap();

    lab.cut(1, &[Nic::Ring0], CableFault::Carrier).unwrap();
    pair.database_runs_on(2);
    lab.reconnect((address, 2), SOON, Lab::heal).unwrap();
    let stopped = || lab.sh_ok(Endpoint::Host(1), "! pgrep -x mariadbd").ok();
    wait_for("the former owner to stop its database", SOON, stopped).unwrap();
    pair.database_runs_on(2);

    let watch = lab.watch_address(address);
    pair.shut_down(2);
    pair.database_runs_on(1);
    lab.power_on(2).unwrap();
    pair.wait_protected();

    lab.pull_plug(1).unwrap();
    pair.database_runs_on(2);
    lab.restore(1).unwrap();
    pair.wait_protected();
    pair.database_runs_on(2);
    let holders = Vec::from_iter(watch.finish().unwrap().iter().map(|span| span.host));
    assert_eq!(holders, [2, 1, 2]);
}

#[test]
fn nginx_follows_the_gateway_survives_its_plug_and_fails_back() {
    let pair = Pair::boot("nginx", "192.168.122", 1, |options| options);
    let lab = &pair.lab;
    let _evidence = lab.evidence_on_panic();
    let address: IpAddr = "192.168.122.100".parse().unwrap();
    let watch = lab.watch_address(address);
    pair.import_without_fencing("master=node1 slave=node2 web1=node1", "node1");
    pair.moves_to(address, 1);
    pair.wait_protected();

    // The article tests a split on an interface that its heartbeats do not use.
    for host in 1..=2 {
        lab.cut(host, &[Nic::Ring1], CableFault::Carrier).unwrap();
    }
    pair.type_in(BLOCK_PINGS);
    pair.moves_to(address, 2);
    pair.type_in("nft delete table ip test");
    pair.moves_to(address, 1);

    pair.type_in("/etc/init.d/heartbeat stop");
    pair.moves_to(address, 2);
    pair.type_in("/etc/init.d/heartbeat start");
    pair.moves_to(address, 1);
    pair.wait_protected();

    lab.pull_plug(1).unwrap();
    pair.moves_to(address, 2);
    lab.restore(1).unwrap();
    pair.moves_to(address, 1);
    let holders = Vec::from_iter(watch.finish().unwrap().iter().map(|span| span.host));
    assert!(holders.ends_with(&[1, 2, 1, 2, 1, 2, 1]), "{holders:?}");
}

#[test]
fn web_server_with_heartbeat_cable_survives_each_cable_and_its_plug_and_boots_alone() {
    let pair = Pair::boot("serial", "192.168.2", 9, |options| options);
    let lab = &pair.lab;
    let _evidence = lab.evidence_on_panic();
    let address: IpAddr = "192.168.2.3".parse().unwrap();
    let watch = lab.watch_address(address);
    // These names resolve to the addresses on the crossover cable.
    pair.import_without_fencing("ha1.bogus.sh.cn=node1-r1 ha2.bogus.sh.cn=node2-r1", "node1-r1");
    pair.moves_to(address, 1);
    pair.wait_protected();

    lab.pull_plug(1).unwrap();
    pair.moves_to(address, 2);
    lab.restore(1).unwrap();
    pair.moves_to(address, 1);

    pair.shut_down(1);
    pair.moves_to(address, 2);
    lab.power_on(1).unwrap();
    pair.moves_to(address, 1);
    pair.wait_protected();

    lab.cut(1, &[Nic::Ring0], CableFault::Carrier).unwrap();
    pair.moves_to(address, 2);
    lab.heal().unwrap();
    pair.moves_to(address, 1);
    pair.wait_protected();

    heartbeat_cable_is_cut(&pair, address);
    // The standby keeps probing.
    lab.pull_plug(1).unwrap();
    pair.moves_to(address, 2);

    lab.pull_plug(2).unwrap();
    let powered = Instant::now();
    lab.restore(2).unwrap();
    pair.moves_to(address, 2);
    assert!(powered.elapsed() >= INITDEAD, "the node did not wait for the other one: {:?}", powered.elapsed());
    lab.restore(1).unwrap();
    pair.moves_to(address, 1);
    watch.finish().unwrap();
}

/// node1 must keep serving every request.
fn heartbeat_cable_is_cut(pair: &Pair, address: IpAddr) {
    let client = pair.client(address);
    for host in 1..=2 {
        pair.lab.cut(host, &[Nic::Ring1], CableFault::Carrier).unwrap();
    }
    for host in 1..=2 {
        let alone = || pair.lab.sh_ok(Endpoint::Host(host), "clustat | grep Offline").ok();
        wait_for(&format!("{} to lose the other node", host_name(host)), SOON, alone).unwrap();
    }
    std::thread::sleep(DEADTIME);
    let answers = client.finish();
    let wrong = Vec::from_iter(answers.iter().filter(|answer| answer.page() != Some("node1")));
    assert!(!answers.is_empty() && wrong.is_empty(), "{wrong:?}");
}
