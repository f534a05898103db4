//! `ccs --setup` on hosts as `apt install` leaves them: what it refuses, and what a repetition adds.

use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, bmc_address};

use crate::support::SOON;

#[test]
fn setup_names_the_command_for_a_firewall_that_blocks_corosync() {
    let lab = Lab::create(LabOptions::hosts(2)).unwrap();
    let sh = |host, script: &str| lab.sh_ok(Endpoint::Host(host), script).unwrap();
    let setup = || {
        let script = "HOME=/root ccs -p westos --setup prod nodes=node1,node2";
        lab.exec_within(5 * SOON, Endpoint::Host(1), &["sh", "-c", script]).unwrap()
    };
    for host in [1, 2] {
        sh(host, "echo ricci:westos | chpasswd");
    }
    sh(2, "nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }'");
    sh(2, "nft add rule inet wall in meta l4proto udp drop");
    let failed = setup();
    let command = failed.stderr.split_once("run on node2: ").and_then(|(_, rest)| rest.lines().next());
    let command = command.unwrap_or_else(|| panic!("{failed:?}"));
    let repeated = setup();
    assert!(repeated.stdout.contains(command), "{repeated:?}");
    sh(2, command);
    lab::wait_for("the cluster", SOON, || setup().stdout.contains("is running on node1,node2").then_some(())).unwrap();
}

#[test]
fn setup_reviews_first_and_adds_only_what_is_missing() {
    let lab = Lab::create(LabOptions::hosts(3)).unwrap();
    let sh = |host, script: &str| lab.sh_ok(Endpoint::Host(host), script).unwrap();
    let setup = |words: &str, code: i32, expected: &[&str]| {
        let script = format!("HOME=/root ccs -p westos --setup {words}");
        let done = lab.exec_within(5 * SOON, Endpoint::Host(3), &["sh", "-c", &script]).unwrap();
        let said = done.stdout + &done.stderr;
        assert!(done.code == code && expected.iter().all(|text| said.contains(text)), "{words}: {}\n{said}", done.code);
    };
    setup("prod nodes=node1", 1, &["run on node1: passwd ricci"]);
    for host in [1, 2] {
        sh(host, "echo ricci:westos | chpasswd");
    }
    let pair = "prod nodes=node1,node2";
    sh(2, "touch /usr/bin/pmxcfs");
    setup(pair, 1, &["node2 is a Proxmox VE host", "Use virtual machines on this host"]);
    sh(2, "rm /usr/bin/pmxcfs");
    let boards = format!("agent=fence_ipmilan ip={},{} cipher=3 username={BMC_USER}", bmc_address(1), bmc_address(2));
    let fenced = format!("{pair} {boards} password={BMC_PASSWORD}");
    setup(
        &format!("{pair} {boards} password=wrong"),
        1,
        &["bmc-node1 of node1", "bmc-node2 of node2", "rejects the login of admin"],
    );
    // These boards do not list their cipher suites.
    setup(
        &fenced.replace("cipher=3", "power_timeout=50 --dry-run"),
        0,
        &["s for one query", "Try cipher=", "Only a power cycle"],
    );
    setup(&format!("{pair} watchdog=1"), 1, &["nothing was changed", "add voter=HOST"]);
    setup("prod nodes=node1,node1-r1", 1, &["node1 and node1-r1 are the same machine"]);
    setup(&format!("{fenced} --dry-run"), 0, &["- create the cluster prod", "- fence node2 with fence_ipmilan at"]);
    for host in [1, 2] {
        sh(host, "test ! -e /etc/cluster/cluster.conf");
    }

    setup(pair, 0, &["is running on node1,node2", "- Fencing of node1,node2", "fencing=none", "- A service"]);
    setup("other nodes=node1,node2", 1, &["node2 belongs to the cluster prod"]);
    setup("prod nodes=node1", 1, &["prod has the nodes node1,node2"]);
    setup(&fenced, 0, &["--runfencetest node1,node2 powercycle", "watchdog=1 voter=HOST"]);
    let conf = sh(2, "cat /etc/cluster/cluster.conf");
    assert!(conf.contains("bmc-node1") && !conf.contains(BMC_PASSWORD), "{conf}");
    setup(&fenced, 0, &["No change."]);
    setup(&format!("{pair} fencing=none"), 1, &["prod has fence methods"]);

    // The first node has lost its files, so the key must come from the second.
    let key = sh(2, "sha256sum /etc/corosync/authkey");
    sh(1, "systemctl stop rgmanager corosync; rm -r /etc/cluster/* /etc/corosync/authkey /var/lib/cluster/*");
    setup(&fenced, 0, &["- start it on node1,"]);
    assert_eq!((sh(1, "sha256sum /etc/corosync/authkey"), sh(1, "cat /etc/cluster/cluster.conf")), (key, conf));
    sh(1, "fence_check");

    sh(3, "cluster-witness setup");
    setup(&format!("{fenced} watchdog=1 witness=node3"), 0, &["node2 has the vote of the witness"]);
    let armed = || lab.sh_ok(Endpoint::Host(2), "clustat -l | grep 'Watchdog of node1: /dev/watchdog0'").ok();
    lab::wait_for("the watchdog of node1", SOON, armed).unwrap();
    setup(&format!("{fenced} watchdog=1 witness=node3"), 0, &["No change."]);
}
