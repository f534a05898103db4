//! A replicated folder from its creation to its removal. node1 has a volume group, node2 only its system disk.

use lab::Endpoint;
use lab::cluster::Cluster;

use crate::{Journals, SOON, boot, ccs, pair, power_cuts, sh, try_ccs, try_ccs_within, wait_sh};

const SERVICE: &str = r#"<service name="files" autostart="0"><ip address="10.77.0.100/24"/></service>"#;
const FILES: &str = "mkdir -p /srv/files/sub; cd /srv/files; echo one >sub/a; ln sub/a hard; ln -s sub/a soft; mkfifo pipe; \
    chown -h 1234:55 sub/a soft; chmod 4750 sub/a; chown 7:7 .; chmod 751 .; python3 -c 'import os; os.setxattr(\"sub/a\", \"user.tag\", b\"red\")'";
const LIST: &str = "cd /srv/files; find . -name lost+found -prune -o ! -name 'big*' -printf '%p %y %U:%G %m %l\\n' | sort; \
    stat -c %h hard; python3 -c 'import os; print(os.getxattr(\"sub/a\", \"user.tag\"))'";
const BACKING: &str = "/var/lib/cluster-folders/files*";
/// Takes all memory but 25 MB, and writes more than that.
const WRITE_WITHOUT_MEMORY: &str = "mount -t ramfs none /mnt; \
    dd if=/dev/zero of=/mnt/ballast bs=1M count=$(awk '/MemAvailable/ {print int($2 / 1024) - 25}' /proc/meminfo); \
    for n in 1 2 3; do dd if=/dev/zero of=/srv/files/big bs=1M count=120 conv=fsync; done; umount /mnt";

/// As in docs/guides/replicated-folders.md.
const REPLACE_DISK: &str = "drbdadm detach --force files; udevadm settle; lvremove -y data/folder_files; \
    lvcreate -y -L 200M -n folder_files data; drbdadm create-md --force files; drbdadm adjust files";

fn wait_two_copies(cluster: &Cluster) {
    wait_sh(cluster, 1, "drbdadm dstate all | grep UpToDate/UpToDate && clustat | grep 'very write is on two nodes'");
}

#[test]
fn folder_takes_the_files_grows_survives_boots_and_leaves_the_files() {
    let cluster = boot(pair(SERVICE), |lab| lab.local_disks(700));
    let (lab, _journals) = (&cluster.lab, Journals(&cluster));
    // The root of these hosts is on 9p.
    let mount = |at: &str| {
        format!("mkdir -p {at}; echo \"$disk {at} ext4 defaults\" >>/etc/fstab; mkfs.ext4 -q $disk; mount {at}")
    };
    sh(
        &cluster,
        1,
        &format!(
            "vgcreate data /dev/disk/by-id/virtio-local1; lvcreate -L 200M -n srv data; disk=/dev/data/srv; {}",
            mount("/srv")
        ),
    );
    sh(&cluster, 2, &format!("disk=/dev/disk/by-id/virtio-local2; {}", mount("/var/lib/cluster-folders")));
    let files = sh(&cluster, 1, &format!("{FILES}; {LIST}"));
    sh(&cluster, 1, "clusvcadm -e files -m node1");

    let said = ccs(&cluster, 1, "--addfolder files mountpoint=/srv/files size=64M");
    assert!(said.contains("every write is on two nodes"), "{said}");
    assert!(sh(&cluster, 2, "drbdsetup show files").contains("shared-secret"));
    sh(&cluster, 1, "clusvcadm -r files -m node2");
    assert_eq!(sh(&cluster, 2, &format!("mountpoint -q /srv/files; {LIST}")), files);

    let mounted = sh(&cluster, 2, "findmnt -no ID /srv/files");
    ccs(&cluster, 1, "--growfolder files 200M");
    assert_eq!(sh(&cluster, 2, "findmnt -no ID /srv/files"), mounted);
    wait_two_copies(&cluster);
    let allocated = format!("du -m {BACKING} | cut -f1");
    sh(&cluster, 2, "fstrim /srv/files || true");
    assert!(sh(&cluster, 2, &allocated).trim().parse::<u32>().unwrap() >= 200, "the file has holes");
    sh(&cluster, 2, WRITE_WITHOUT_MEMORY);
    wait_two_copies(&cluster);

    sh(&cluster, 1, REPLACE_DISK);
    wait_two_copies(&cluster);
    assert_eq!(power_cuts(&cluster), 0);

    // The standby loses its disk. Nothing stops for a move that cannot work.
    sh(&cluster, 1, "drbdadm detach --force files");
    wait_sh(&cluster, 2, "clustat --problems | grep 'The disk of the replicated folder files has failed on node1'");
    assert!(sh(&cluster, 2, "clustat").contains("ew writes are only on node2"));
    sh(&cluster, 2, "if clusvcadm -r files -m node1; then exit 1; fi; echo two >/srv/files/big; sync");
    assert_eq!(sh(&cluster, 2, "findmnt -no ID /srv/files"), mounted);
    assert!(!try_ccs(&cluster, 1, "--growfolder files 220M").ok());

    for host in [1, 2] {
        lab.power_off(host).unwrap();
    }
    lab.power_on_all().unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    wait_two_copies(&cluster);
    sh(&cluster, 1, "clusvcadm -e files -m node1; mountpoint -q /srv/files || clusvcadm -r files -m node1");
    assert_eq!(sh(&cluster, 1, "cat /srv/files/big"), "two\n");

    ccs(&cluster, 1, "--rmfolder files");
    assert_eq!(sh(&cluster, 1, &format!("findmnt /srv/files || true; {LIST}")), files);
    assert_eq!(sh(&cluster, 1, "cat /srv/files/big; lvs --noheadings -o name data | tr -d ' '"), "two\nsrv\n");
    assert_eq!(
        sh(&cluster, 2, "losetup -a; ls /etc/drbd.d; find /var/lib/cluster-folders -type f"),
        "global_common.conf\n"
    );
}

#[test]
fn folder_of_a_template_is_repaired_as_advised_and_survives_a_rolling_reboot() {
    let cluster = boot(pair(""), |lab| lab.local_disks(100));
    let _journals = Journals(&cluster);
    ccs(&cluster, 1, "--addfromtemplate web template=nginx address=10.77.0.100/24 size=64M source=node1");
    wait_two_copies(&cluster);
    sh(&cluster, 1, "clusvcadm -r web -m node2");
    let page = || cluster.lab.sh_ok(Endpoint::Client, "curl -s 10.77.0.100").unwrap();
    assert_eq!(page(), "node1\n");

    for (damage, problem) in [
        ("drbdadm disconnect web", "on node1 is disconnected from its other replica"),
        ("systemctl stop drbd@web", "does not replicate the folder web on node1"),
        ("drbdadm detach --force web", "has failed on node1"),
    ] {
        sh(&cluster, 1, damage);
        wait_sh(&cluster, 1, &format!("clustat --diagnose >/run/advice; head -n 1 /run/advice | grep '{problem}'"));
        sh(&cluster, 1, "grep -m 1 '^    ' /run/advice | sh -e");
        wait_two_copies(&cluster);
    }

    // node1 misses this write, so node2 must not reboot before node1 has caught up.
    let write = "while ping -c 1 -W 5 node1; do sleep 1; done; echo later >/var/www/html/index.html; sync";
    sh(&cluster, 2, &format!("systemd-run sh -c '{write}'"));
    let said = try_ccs_within(&cluster, 1, "--rollingmaintenance reboot nodes=node1,node2", 3 * SOON);
    assert!(said.ok(), "{said:?}");
    assert_eq!((page().as_str(), power_cuts(&cluster)), ("later\n", 0));
}
