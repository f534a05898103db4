//! Watchdogs while corosync runs with longer timeouts than usual.

use lab::LabOptions;

use crate::fresh::Fresh;

#[test]
fn token_timeout_in_corosync_conf_resets_no_healthy_node_and_is_a_problem() {
    let fresh = Fresh::boot(3, LabOptions::hosts(3).without_bmcs());
    fresh.sh(1, &(fresh.setup("watchdog=1") + " && ccs --settotem token=5000"));
    fresh.add_web();
    fresh.wait_armed();
    for host in 1..=3 {
        fresh.sh(host, "sed -i '/ consensus:/d; s/ token: .*/ token: 15000/' /etc/corosync/corosync.conf");
    }
    fresh.sh(1, "corosync-cfgtool -R");
    fresh.shows(1, "clustat --problems", "node3 runs with token 15000 ms, but cluster.conf gives 5000 ms");
    fresh.lab.power_off(3).unwrap();
    fresh.shows(1, "journalctl -u rgmanager", "node3 stopped responding");

    let repair = "ccs --incversion && corosync-cfgtool -R";
    fresh.shows(1, "clustat --problems", repair);
    fresh.sh(1, repair);
    fresh.shows(2, "corosync-cmapctl -g runtime.config.totem.token", "= 5000");
    fresh.shows(1, "clustat --problems | grep -q 'runs with' || echo solved", "solved");
    assert!(
        fresh.served_by() == Some(1) && !fresh.lab.events().unwrap().contains("watchdog: reset"),
        "{}",
        fresh.logs()
    );
}
