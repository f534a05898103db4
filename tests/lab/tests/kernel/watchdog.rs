//! A watchdog resets a node whose rgmanager hangs, without any fence device.

use lab::cluster::Cluster;
use lab::{LabOptions, late_kills, wait_for};

use crate::{SOON, boot, ccs, pair, power_cuts, sh, wait_sh};

#[test]
fn softdog_and_i6300esb_reset_a_node_whose_rgmanager_hangs() {
    let mut options = pair("");
    options.fence_password = "wrong".to_owned();
    let cluster = boot(options, |lab| lab);
    sh(&cluster, 1, "modprobe softdog soft_margin=15; grep Software /sys/class/watchdog/watchdog0/identity");
    sh(&cluster, 2, "modprobe i6300esb heartbeat=15; grep i6300ESB /sys/class/watchdog/watchdog0/identity");
    ccs(&cluster, 1, "--setrm watchdog=/dev/watchdog");
    let boot_ids = [1, 2].map(|host| {
        wait_sh(&cluster, host, "grep -x active /sys/class/watchdog/watchdog0/state");
        (host, cluster.lab.boot_id(host).unwrap())
    });
    // Nothing happens while rgmanager runs.
    sh(&cluster, 1, "sleep 20");
    for (host, before) in &boot_ids {
        assert_eq!(cluster.lab.boot_id(*host).unwrap(), *before);
        sh(&cluster, *host, "kill -STOP $(pidof rgmanager)");
    }
    for (host, before) in boot_ids {
        wait_for("a new boot ID", SOON, || cluster.lab.boot_id(host).ok().filter(|now| *now != before)).unwrap();
    }
    assert_eq!(power_cuts(&cluster), 0);
}

const PREVIOUS_BOOT: &str = "journalctl -q -b -1 -o short-precise -n 60 || true";
const HOLDS_DEVICE: &str = "ls -l /proc/$(systemctl show --value -p MainPID rgmanager)/fd | grep /dev/watchdog";

/// `LAB_ROUNDS=20` for every kind of kill, twice.
#[test]
fn daemon_that_is_killed_after_its_lease_does_not_delay_the_reset_by_i6300esb() {
    // A restarted daemon opens the device only within its lease, and on an emulated host it needs about 10 s for that.
    let mut options = late_kills::options(12_000);
    // The default leaves survivors about 4 s to renew their leases in the new ring, and emulated hosts need that long.
    options.watchdog_timeout_s = Some(15);
    options.fence_daemon = "post_join_delay=\"200\" fast_detection=\"0\"".to_owned();
    options.files.push(("/etc/modules-load.d/watchdog.conf".to_owned(), "i6300esb\n".to_owned(), 0o644));
    let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).with_kernels().unwrap()).unwrap();
    println!("{}", late_kills::run(&cluster, 2, SOON).unwrap().join("\n"));
    // Unlike the watchdog of the lab, a real one can be opened only once, and stops only at its last close.
    let is = |state: &str| format!("grep -x {state} /sys/class/watchdog/watchdog0/state");
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();
    let boot_id = cluster.lab.boot_id(1).unwrap();
    let restart = |command: &str| {
        let pid = sh(&cluster, 1, "systemctl show --value -p MainPID rgmanager");
        sh(&cluster, 1, command);
        wait_sh(&cluster, 1, &format!("test ! -d /proc/{} && {HOLDS_DEVICE}", pid.trim()));
    };
    let assert_same_boot = |step: &str| {
        assert_eq!(cluster.lab.boot_id(1).unwrap(), boot_id, "{step}\n{}", sh(&cluster, 1, PREVIOUS_BOOT));
    };
    let wait_armed = || {
        wait_sh(&cluster, 1, "grep stays_open /run/cluster/watchdog-lease");
        wait_sh(&cluster, 1, "clustat | grep 'node1.*Online.*rgmanager'");
    };
    restart("systemctl reload rgmanager");
    wait_armed();
    assert_same_boot("reload");
    sh(&cluster, 1, &format!("{}; systemctl stop rgmanager; {}", is("active"), is("inactive")));
    assert_same_boot("stop");
    sh(&cluster, 1, "systemctl start rgmanager");
    wait_armed();
    // This comes last, because an emulated host cannot rejoin in the 10 s after which the others fence it.
    restart("systemctl kill --kill-who main --signal KILL rgmanager");
    assert_same_boot("kill");
}
