//! The checks before a new volume, with real disks, LVM and systemd; then the protection against a second mount.

use lab::cluster::Cluster;

use crate::{boot, ccs, pair, sh, try_ccs, wait_sh};

const DISK: &str = "/dev/disk/by-id/virtio-data";
const ADD: &str = "--addvolume data group=db mountpoint=/srv/db service=db erase=data mmp=1";

fn assert_refused(cluster: &Cluster, expected: &[&str]) {
    let done = try_ccs(cluster, 1, ADD);
    let missing: Vec<_> = expected.iter().filter(|text| !done.stderr.contains(**text)).collect();
    assert!(!done.ok() && missing.is_empty(), "missing {missing:?} in: {}{}", done.stdout, done.stderr);
}

#[test]
fn unsafe_setups_are_refused_and_ext4_refuses_a_second_mount() {
    let service = r#"<service name="db" autostart="0"><systemd name="redis" unit="redis-server.service"/></service>"#;
    let cluster = boot(pair(service), |lab| lab.disk("data", 400));
    let lvm_conf = |lines: &str| format!("printf '{lines}' >/etc/lvm/lvmlocal.conf");
    let same_id = r#"global/system_id_source="lvmlocal"\nlocal/system_id="clone"\n"#;

    // A mount in another namespace is invisible to the cluster, like one of another machine.
    sh(&cluster, 1, &format!("echo , | sfdisk -q {DISK}; udevadm settle; mkfs.ext4 -q -L old {DISK}-part1"));
    sh(&cluster, 1, &format!("systemd-run -u other -p PrivateMounts=yes sh -c 'mount {DISK}-part1 /mnt; sleep 999'"));
    wait_sh(&cluster, 1, &format!("dumpe2fs -h {DISK}-part1 | grep needs_recovery"));
    sh(&cluster, 1, &format!("mkdir /srv/db; touch /srv/db/file; {}", lvm_conf(same_id)));
    sh(
        &cluster,
        2,
        &format!("blockdev --rereadpt {DISK}; udevadm settle; echo LABEL=old /old ext4 noauto >>/etc/fstab"),
    );
    sh(&cluster, 2, &lvm_conf(&format!(r#"{same_id}devices/global_filter=["r|.*|"]\n"#)));
    sh(&cluster, 2, r"printf '[Mount]\nWhat=/dev/x\nWhere=/srv/db\n' >/etc/systemd/system/srv-db.mount");
    sh(&cluster, 2, "systemctl enable redis-server; touch /srv/db; date -s '1 minute'");
    assert_refused(
        &cluster,
        &[
            "The disk data is mounted on another machine",
            "Fencing of node1 is untested",
            "The disk data is in /etc/fstab of node2 as LABEL=old",
            "An LVM filter on node2 rejects the disk data",
            "node2 and node1 have the same LVM system ID",
            "systemd on node2 mounts /srv/db with the unit srv-db.mount",
            "redis-server.service starts when node2 boots",
            "/srv/db is not a directory on node2",
            "The clocks of node2 and node1 differ",
        ],
    );

    sh(&cluster, 1, &format!("systemctl stop other; {}", lvm_conf("")));
    sh(&cluster, 2, &format!("rm /srv/db /etc/systemd/system/srv-db.mount; : >/etc/fstab; {}", lvm_conf("")));
    sh(&cluster, 2, "systemctl disable redis-server; date -s '-1 minute'");
    // node2 still has the partition that node1 erases.
    ccs(&cluster, 1, ADD);
    sh(&cluster, 2, &format!("test ! -e {DISK}-part1"));

    // An administrator takes the volume group by force while node1 has mounted it.
    sh(&cluster, 1, "clusvcadm -e db -m node1; findmnt /srv/db; test -e /srv/db/file");
    let by_force = r#"--config 'global/system_id_source="lvmlocal" local/system_id="node1"'"#;
    let refused = sh(&cluster, 2, &format!("vgchange {by_force} -ay db; mount /dev/db/data /mnt || dmesg"));
    assert!(refused.contains("Device is already active on another node"), "{refused}");
}
