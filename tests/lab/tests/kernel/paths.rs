//! One host and its paths to disks: a disk in use, a second iSCSI portal, LVM's devices file, and the loss of all paths.

use lab::cluster::{Cluster, ClusterOptions};
use lab::network::iscsi::{self, PORTAL, TARGET, USER};
use lab::{Endpoint, LabOptions};

use crate::{SOON, ccs, pair, sh, try_ccs, wait_sh};

const SERVICES: &str = r#"<service name="db"/><service name="spare" autostart="0"/>"#;

fn assert_refused(cluster: &Cluster, words: &str, expected: &str) {
    let done = try_ccs(cluster, 1, words);
    assert!(!done.ok() && done.stderr.contains(expected), "ccs {words}: {}{}", done.stdout, done.stderr);
}

fn log_in(port: u16) -> String {
    format!("--loginiscsi {PORTAL}:{port} {TARGET} user={USER}")
}

fn lun(number: u32) -> String {
    format!("/dev/disk/by-path/ip-{PORTAL}:3260-iscsi-{TARGET}-lun-{number}")
}

/// The numbers of sessions and of records.
fn logins(cluster: &Cluster) -> String {
    sh(cluster, 1, "echo $(iscsiadm -m session | wc -l) $(iscsiadm -m node | wc -l)")
}

#[test]
fn used_disk_is_kept_second_portal_needs_multipath_and_lost_disk_is_noticed() {
    let options = ClusterOptions { hosts: 1, ..pair(SERVICES) };
    let equip = |hosts| LabOptions::hosts(hosts).disk("first", 150).disk("second", 150).with_kernels().unwrap();
    let cluster = Cluster::boot_named(options, equip).unwrap();
    let _server = iscsi::serve(&cluster.lab, 100).unwrap();
    let disk = cluster.lab.folder().join("second-lun").display().to_string();
    let more = format!(
        "truncate -s 100M {disk} && tgtadm --lld iscsi --op new --mode logicalunit --tid 1 --lun 2 -b {disk} && \
         tgtadm --lld iscsi --op new --mode portal --param portal={PORTAL}:3261"
    );
    cluster.lab.sh_ok(Endpoint::Client, &more).unwrap();
    sh(&cluster, 1, "echo ricci:westos | chpasswd");
    cluster.wait_members(1, &[1], SOON).unwrap();

    second_disk_of_btrfs_is_not_erased(&cluster);
    sh(&cluster, 1, "echo devices/use_devicesfile=1 >/etc/lvm/lvmlocal.conf");
    sh(&cluster, 1, "mkdir -p /etc/lvm/devices; touch /etc/lvm/devices/system.devices");
    let spare = volume_moves_to_multipath(&cluster);
    partitioned_map_is_erased_with_a_warning_about_queueing(&cluster, &spare);

    // The state of a node that did not create the volume group.
    sh(&cluster, 1, ": >/etc/lvm/devices/system.devices; test -z \"$(vgs)\"");
    ccs(&cluster, 1, &log_in(3261));
    assert_eq!(sh(&cluster, 1, "echo $(vgs --noheadings -o vg_name)"), "db spare\n");

    only_the_loss_of_all_paths_fails_the_service(&cluster);
}

fn second_disk_of_btrfs_is_not_erased(cluster: &Cluster) {
    let disks = "/dev/disk/by-id/virtio-first /dev/disk/by-id/virtio-second";
    sh(cluster, 1, &format!("mkfs.btrfs -q {disks}; udevadm settle; mount /dev/disk/by-id/virtio-first /mnt"));
    // lsblk shows the mount on only one of them.
    let hidden = sh(cluster, 1, &format!("lsblk -nr -o SERIAL,MOUNTPOINTS {disks} | grep -v /mnt"));
    let hidden = hidden.trim();
    let add = format!("--addvolume {hidden} group=db mountpoint=/srv/db service=db erase={hidden}");
    assert_refused(cluster, &add, &format!("The disk {hidden} is in use on node1"));
    sh(cluster, 1, &format!("wipefs /dev/disk/by-id/virtio-{hidden} | grep btrfs; umount /mnt"));
}

/// Returns the ID of the second disk, which has a partition.
fn volume_moves_to_multipath(cluster: &Cluster) -> String {
    ccs(cluster, 1, &log_in(3260));
    assert_refused(cluster, &log_in(3261), "requires multipath. Start multipath on node1 with: systemctl enable --now");
    let [id, spare] = [1, 2].map(|number| sh(cluster, 1, &format!("lsblk -dn -o WWN {}", lun(number))));
    sh(cluster, 1, &format!("echo , | sfdisk -q {0}; udevadm settle; mkfs.ext4 -q {0}-part1", lun(2)));
    ccs(cluster, 1, &format!("--addvolume {} group=db mountpoint=/srv/db service=db", id.trim()));
    wait_sh(cluster, 1, "findmnt /srv/db && clustat | grep 'db .*started'");
    sh(cluster, 1, "echo kept >/srv/db/file");

    sh(cluster, 1, r"printf 'defaults {\nno_path_retry queue\n}\n' >/etc/multipath.conf; systemctl start multipathd");
    assert_refused(cluster, &log_in(3261), "multipath cannot take over a disk that is in use");
    assert_eq!(logins(cluster), "1 1\n");
    sh(cluster, 1, "clusvcadm -d db");
    let done = ccs(cluster, 1, &log_in(3261));
    assert!(done.contains("but multipath will queue I/O"), "{done}");
    assert_eq!(logins(cluster), "2 2\n");
    assert_eq!(sh(cluster, 1, "multipath -ll | grep -c 'active.*running'"), "4\n");
    let volumes = sh(cluster, 1, "clusvcadm -e db >&2; cat /srv/db/file; pvs --noheadings -o pv_name");
    assert!(volumes.starts_with("kept\n  /dev/mapper/"), "{volumes}");
    spare.trim().to_owned()
}

fn partitioned_map_is_erased_with_a_warning_about_queueing(cluster: &Cluster, id: &str) {
    wait_sh(cluster, 1, "ls /dev/mapper/*part1");
    let done = try_ccs(cluster, 1, &format!("--addvolume {id} group=spare mountpoint=/srv/x service=spare erase={id}"));
    assert!(done.ok() && done.stderr.contains("multipath on node1 queues I/O"), "{}{}", done.stdout, done.stderr);
    assert_eq!(sh(cluster, 1, "pvs --noheadings -o pv_name | grep -c /dev/mapper/"), "2\n");
}

fn only_the_loss_of_all_paths_fails_the_service(cluster: &Cluster) {
    sh(cluster, 1, r"printf 'defaults {\nno_path_retry fail\n}\n' >/etc/multipath.conf; multipathd reconfigure");
    wait_sh(cluster, 1, "! dmsetup table | grep queue_if_no_path");
    sh(cluster, 1, "nft 'add table ip cut; add chain ip cut out { type filter hook output priority 0; }'");
    let cut = |port: u16| sh(cluster, 1, &format!("nft add rule ip cut out tcp dport {port} drop"));
    cut(3260);
    sh(cluster, 1, "dd if=/dev/zero of=/srv/db/file bs=4k count=1 oflag=direct,sync; clustat | grep 'db .*started'");
    cut(3261);
    wait_sh(cluster, 1, "! findmnt /srv/db && ! clustat | grep 'db .*started'");
    let log = cluster.log(1);
    // The read test or the write test, whichever was running.
    assert!(log.contains("/srv/db: Input/output error"), "{log}");
}
