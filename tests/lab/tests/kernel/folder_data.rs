//! A replicated folder survives its administrator. The files on the hosts judge each command.

use std::path::Path;

use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, released_daemon};
use lab::loop_folder::unpack_release;
use lab::{CommandOutput, Endpoint, wait_for};

use crate::{Journals, SOON, boot, calm_pair, ccs, sh, try_ccs, wait_sh};

const SERVICE: &str = r#"<service name="files" autostart="0"><systemd name="app" unit="app.service"/></service>"#;
const UNIT: (&str, &str) = ("/etc/systemd/system/app.service", "[Service]\nExecStart=/bin/sleep infinity\n");
const OLD_RICCI: &str = "/etc/systemd/system/ricci.service.d/old.conf";
const ADD: &str = "--addfolder files mountpoint=/srv/files size=600M";
const DEVICE: &str = "/dev/drbd/by-res/files/0";

/// The root of these hosts is on 9p, so /srv gets a volume.
fn start_on_plain_files(cluster: &Cluster) {
    let volume =
        "vgcreate data /dev/disk/by-id/virtio-local?; lvcreate -L 60M -n srv data; mkfs.ext4 -qm0 /dev/data/srv";
    for host in [1, 2] {
        sh(cluster, host, &format!("{volume}; mount /dev/data/srv /srv"));
    }
    sh(cluster, 1, "mkdir /srv/files; echo old >/srv/files/ledger; clusvcadm -e files -m node1");
}

/// A script on the administrator's machine, in which `$ccs` calls node1 with this program.
fn script(cluster: &Cluster, program: &Path, script: &str) -> CommandOutput {
    let (home, program) = (cluster.lab.folder().display(), program.display());
    let script = format!("export HOME={home}; cd; ccs='{program} -h node1 -p westos'; {script}");
    cluster.lab.exec_within(2 * SOON, Endpoint::Client, &["sh", "-c", &script]).unwrap()
}

/// Returns the option that retries the task, if there is one.
fn refused(done: &CommandOutput, text: &str) -> String {
    assert!(!done.ok() && done.stderr.contains(text), "{text}: {done:?}");
    done.stderr.rfind("--retry").map(|at| done.stderr[at..].trim().to_owned()).unwrap_or_default()
}

/// `host` has the folder mounted. Up to 8 % are inodes.
fn grow(cluster: &Cluster, host: usize, sizes_gb: &[u64]) {
    // The disks are sparse, and must stay so.
    sh(cluster, host, "mount -o remount,noinit_itable /srv/files");
    for gb in sizes_gb {
        ccs(cluster, 1, &format!("--growfolder files '{gb} GiB'"));
        let found: u64 = sh(cluster, host, "df -BG --output=size /srv/files | tr -dc 0-9").parse().unwrap();
        assert!(found >= gb * 92 / 100, "{found} of {gb} GB");
    }
}

#[test]
fn folder_of_release_62508c84_is_moved_grown_and_freed_only_after_a_copy() {
    let (daemon, unpacked) = (released_daemon("62508c84").unwrap(), unpack_release("62508c84").unwrap());
    let [old_ricci, old_ccs] = ["usr/sbin/ricci", "usr/sbin/ccs"].map(|program| unpacked.path().join(program));
    let options =
        ClusterOptions { daemons: [1, 2].map(|host| (host, OLD_DAEMON.to_owned())).into(), ..calm_pair(SERVICE) };
    let cluster = &boot(options, |lab| {
        let lab = lab.local_disks(620_000).bind(daemon, OLD_DAEMON).bind(old_ricci, "/opt/ricci");
        lab.file(OLD_RICCI, "[Service]\nExecStart=\nExecStart=/opt/ricci\n", 0o644).file(UNIT.0, UNIT.1, 0o644)
    });
    let _journals = Journals(cluster);
    start_on_plain_files(cluster);
    let added = script(cluster, &old_ccs, &format!("$ccs {ADD}"));
    assert!(added.ok(), "{added:?}");
    let mounted = "findmnt -no ID /srv/files; systemctl show -p InvocationID app";
    let before = sh(cluster, 1, &format!("echo new >/srv/files/ledger; fallocate -l 5M /srv/files/big; {mounted}"));
    for host in [2, 1] {
        sh(
            cluster,
            host,
            &format!(
                "rm {FIRST_DAEMON} {OLD_RICCI}; systemctl daemon-reload; systemctl restart ricci; systemctl reload rgmanager"
            ),
        );
        wait_for("the new daemon", SOON, || (!cluster.runs_release(host)).then_some(())).unwrap();
        wait_sh(cluster, host, "clustat | grep 'very write is on two nodes'");
    }
    assert_eq!(sh(cluster, 1, mounted), before, "the upgrade has restarted the service");

    let earlier = cluster.lab.folder().join("earlier.conf");
    std::fs::write(&earlier, cluster.options.conf(50)).unwrap();
    refused(
        &try_ccs(cluster, 1, &format!("-f {} --setconf", earlier.display())),
        "stay in the replicated folder files",
    );

    sh(cluster, 1, "systemd-run sh -c 'sleep 900 | script -qc \"cd /srv/files; exec bash -i\" /dev/null'");
    wait_sh(cluster, 1, "readlink /proc/[0-9]*/cwd | grep -x /srv/files");
    sh(
        cluster,
        1,
        "clusvcadm -r files -m node2; journalctl -u rgmanager | grep 'bash .* keeps /srv/files busy; killing it'",
    );
    assert_eq!(sh(cluster, 1, "ls -A /srv/files; cat /srv/files.original/ledger"), "old\n");
    assert_eq!(sh(cluster, 2, "cat /srv/files/ledger"), "new\n");
    grow(cluster, 2, &[20, 200, 600]);

    sh(
        cluster,
        2,
        "head -c 3M /dev/urandom >/srv/files/big; md5sum </srv/files/big >/srv/files/sum; clusvcadm -d files",
    );
    sh(cluster, 1, "fallocate -l $(($(df -k --output=avail /srv | tail -n 1) - 1000))K /srv/ballast");
    let retry = refused(&try_ccs(cluster, 1, "--rmfolder files"), "No space left");
    sh(cluster, 1, "rm /srv/ballast");
    let deleted = try_ccs(cluster, 1, "--rmservice files");
    assert!(deleted.ok() && deleted.stderr.contains("stay in the replicated folder files"), "{deleted:?}");
    refused(&try_ccs(cluster, 1, &retry), "has no verified copy");

    let on_primary =
        |work: &str| sh(cluster, 1, &format!("drbdadm primary files; {work}; udevadm settle; drbdadm secondary files"));
    let write = |from: &str| format!("dd if={from} of={DEVICE} bs=4k count=1 conv=fsync");
    on_primary(&format!("head -c 4k {DEVICE} >/run/superblock; {}", write("/dev/zero")));
    refused(&try_ccs(cluster, 1, "--rmfolder files"), "is damaged");
    refused(&script(cluster, &old_ccs, "$ccs --rmfolder files"), "cannot read the file system");
    on_primary(&write("/run/superblock"));

    ccs(cluster, 1, "--rmfolder files");
    assert_eq!(sh(cluster, 1, "cd /srv/files.replicated; md5sum <big | cmp - sum; cat ledger"), "new\n");
    for host in [1, 2] {
        assert_eq!(sh(cluster, host, "ls /dev/data"), "srv\n");
    }
}
