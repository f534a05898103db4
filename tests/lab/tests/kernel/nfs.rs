//! NFS on volume groups of RHEL 6: they are converted, and a client keeps its mount, its open file and its lock through
//! a failover.

use lab::cluster::Cluster;

use crate::{NODE2, SOON, boot, ccs, pair, sh, wait_sh};

/// LVM can no longer create a clustered volume group, but it restores the flag from a backup.
const MAKE_CLUSTERED: &str = r#"
vgchange -an old
vgcfgbackup -f /run/old old
sed -i 's/"RESIZEABLE", "READ", "WRITE"/&, "CLUSTERED"/' /run/old
vgcfgrestore -f /run/old old
"#;

/// The export is the root of NFSv4, because the kernel cannot export the 9p root of these hosts.
const SERVER: &str = r#"<nfsserver name="nfs">
    <nfsclient name="nfs" fsid="0" target="10.77.0.0/24" options="rw,sync,no_root_squash"/></nfsserver>"#;

/// Linux fails all writes to a file whose lock was lost.
const CLIENT: &str = r#"
mount -t nfs4 -o timeo=50 10.77.0.100:/ /mnt
exec 3>>/mnt/rows
flock 3
for step in before crashed moved; do
    until [ -e /run/$step ]; do sleep 1; done
    echo $step | dd conv=fsync status=none >&3
    touch /run/$step.done
done
"#;

fn with_converted_group(mkfs: &str, access: &str, service: &str) -> Cluster {
    let mut options = pair("");
    options.files = vec![("/etc/nfs.conf.d/lab.conf".into(), "[nfsd]\ngrace-time=40\nlease-time=15\n".into(), 0o644)];
    let mut cluster = boot(options, |lab| lab.disk("old", 300));
    let create = "vgcreate old /dev/disk/by-id/virtio-old; lvcreate -n data -l 100%FREE old";
    sh(&cluster, 1, &format!("{create}; {mkfs} /dev/old/data; udevadm settle{MAKE_CLUSTERED}"));
    ccs(&cluster, 1, &format!("--convertgroup old access={access} confirm=old"));
    cluster.options.rm =
        format!(r#"<service name="nfs" autostart="0">{service}<ip address="10.77.0.100/24"/></service>"#);
    let file = cluster.lab.folder().join("new.conf");
    std::fs::write(&file, cluster.options.conf(2)).unwrap();
    ccs(&cluster, 1, &format!("-f {} --setconf", file.display()));
    sh(&cluster, 1, "clusvcadm -e nfs -m node1");
    cluster
}

fn fail_over_and_back(cluster: &Cluster) {
    let log = cluster.lab.folder().join("client.log");
    let client = format!("trap 'touch /run/ended' EXIT; exec 2>/run/client.log{CLIENT}");
    let _client = cluster.lab.spawn(NODE2, &["bash", "-ec", &client], &log).unwrap();
    let write = |step: &str| {
        wait_sh(cluster, 2, &format!("touch /run/{step}; [ -e /run/{step}.done -o -e /run/ended ]"));
        sh(cluster, 2, &format!("cat /run/client.log; ls /run/{step}.done"));
    };
    write("before");
    cluster.lab.crash_kernel(1).unwrap();
    cluster.wait_owner(2, "nfs", 2, SOON).unwrap();
    write("crashed");
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    sh(cluster, 2, "clusvcadm -r nfs -m node1");
    write("moved");
    assert_eq!(sh(cluster, 1, "cat /srv/nfs/rows"), "before\ncrashed\nmoved\n");
}

#[test]
fn nfs_client_keeps_its_lock_on_ext4() {
    let service = format!(
        r#"<lvm name="old" vg_name="old" vg_access_mode="system_id"/>
        <fs name="nfs" device="/dev/old/data" mountpoint="/srv/nfs" fstype="ext4">{SERVER}</fs>"#
    );
    fail_over_and_back(&with_converted_group("mkfs.ext4 -q", "exclusive", &service));
}

#[test]
fn nfs_client_keeps_its_lock_on_gfs2() {
    let service = format!(
        r#"<clusterfs name="nfs" device="/dev/old/data" mountpoint="/srv/nfs" fstype="gfs2" options="localflocks"
        force_unmount="1">{SERVER}</clusterfs>"#
    );
    let cluster = with_converted_group("mkfs.gfs2 -qO -t lab:old -j 1", "shared", &service);
    for _ in 0..2 {
        assert!(ccs(&cluster, 1, "--sharevolume old/data").contains("old/data has 3 journals"));
    }
    fail_over_and_back(&cluster);
    sh(&cluster, 2, "test ! -e /dev/old/data");
    let ready = sh(&cluster, 1, "clustat --ready --try || true");
    assert!(ready.contains("node2") && !ready.contains("/dev/old/data does not exist"), "{ready}");
    let journals = sh(&cluster, 1, "gfs2_edit -p journals /dev/old/data");
    assert!(journals.contains("journal2") && !journals.contains("journal3"), "{journals}");
}
