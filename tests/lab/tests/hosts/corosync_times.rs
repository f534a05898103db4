//! Watchdogs while corosync runs with longer timeouts than usual.

use lab::LabOptions;

use crate::fresh::FreshHosts;

#[test]
fn token_timeout_in_corosync_conf_resets_no_healthy_node_and_is_a_problem() {
    let fresh = FreshHosts::boot(3, LabOptions::hosts(3).without_bmcs());
    fresh.sh(1, &(fresh.setup("watchdog=1") + " && ccs --settotem token=5000"));
    fresh.add_web();
    fresh.wait_armed();
    for host in 1..=3 {
        fresh.sh(host, "sed -i '/ consensus:/d; s/ token: .*/ token: 15000/' /etc/corosync/corosync.conf");
    }
    fresh.sh(1, "corosync-cfgtool -R");
    fresh.shows(
        1,
        "clustat --problems",
        "node3 is running with token set to 15000 ms, but cluster.conf specifies 5000 ms",
    );
    fresh.lab.power_off(3).unwrap();
    fresh.shows(1, "journalctl -u rgmanager", "node3 stopped responding");

    let repair = "ccs --incversion && corosync-cfgtool -R";
    fresh.shows(1, "clustat --problems", repair);
    fresh.sh(1, repair);
    fresh.shows(2, "corosync-cmapctl -g runtime.config.totem.token", "= 5000");
    fresh.shows(1, "clustat --problems | grep -q 'is running with' || echo solved", "solved");
    assert!(
        fresh.served_by() == Some(1) && !fresh.lab.events().unwrap().contains("watchdog: reset"),
        "{}",
        fresh.logs()
    );
}

#[test]
fn switch_is_off_for_two_minutes_during_planned_work() {
    let fresh = FreshHosts::boot(2, LabOptions::hosts(3).without_bmcs());
    fresh.sh(3, "cluster-witness setup");
    fresh.sh(3, &fresh.setup("watchdog=1 witness=node3"));
    fresh.sh(1, &(fresh.setup("") + " && ccs --settotem token=5000"));
    fresh.add_web();
    fresh.sh(1, "ccs -h node1 --adddatabase db type=postgresql address=10.77.0.101/24");
    fresh.wait_armed();
    let servers = || {
        [1, 2].map(|host| {
            fresh.run(host, "pgrep -o nginx; pgrep -o -x postgres; pidof corosync; pgrep -o -x rgmanager").1
        })
    };
    let times = || fresh.sh(2, "corosync-cmapctl runtime.config.totem");
    let (before, usual) = (servers(), times());

    let said = fresh.sh(1, "ccs -h node1 --networkwork interruption=2m duration=2m");
    assert!(said.contains("interruptions of up to 120 s. While this setting is active, a failover can take"), "{said}");
    assert!(!fresh.run(1, "clustat --problems").1.contains("--networkwork"));
    let drbd = "ccs --addsubservice web drbd name=d resource=r0";
    fresh.refuses(1, drbd, "DRBD would fence a node during planned work");
    for host in 1..=3 {
        fresh.lab.cut(host, &lab::Nic::ALL, lab::CableFault::Carrier).unwrap();
    }
    let back = std::time::Instant::now() + std::time::Duration::from_secs(120);
    fresh.refuses(1, "ccs -h node1 --networkwork end", "node2");
    std::thread::sleep(back.saturating_duration_since(std::time::Instant::now()));
    fresh.lab.heal().unwrap();

    fresh.shows(2, "clustat --problems", "ccs -h node1 --networkwork end");
    fresh.sh(1, "ccs -h node1 --networkwork end");
    fresh.shows(2, "clustat --problems", "No problems");
    assert_eq!((servers(), times(), fresh.served_by()), (before, usual, Some(1)), "{}", fresh.logs());
    assert!(
        !fresh.logs().contains("Stopping service") && !fresh.logs().contains("watchdog: reset"),
        "{}",
        fresh.logs()
    );

    // The witness votes again.
    fresh.lab.power_off(1).unwrap();
    fresh.wait_served(|host| host == 2);
    fresh.refuses(3, "ccs -h node2 --networkwork interruption=1m", "node1");
}
