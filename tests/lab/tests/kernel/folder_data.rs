//! A replicated folder survives its administrator. The files on the hosts judge each command.

use std::path::Path;
use std::process::Command;

use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, released_daemon};
use lab::{Finished, Place, wait_for};

use crate::{Journals, SOON, boot, ccs, pair, sh, try_ccs, wait_sh};

const SERVICE: &str = r#"<service name="files" autostart="0"><systemd name="app" unit="app.service"/></service>"#;
const UNIT: (&str, &str) = ("/etc/systemd/system/app.service", "[Service]\nExecStart=/bin/sleep infinity\n");
const OLD_RICCI: &str = "/etc/systemd/system/ricci.service.d/old.conf";
const ADD: &str = "--addfolder files mountpoint=/srv/files size=600M";
const DEVICE: &str = "/dev/drbd/by-res/files/0";

/// No node fails here, and heartbeats take much of an emulated processor.
fn options() -> ClusterOptions {
    let usual = pair(SERVICE);
    ClusterOptions { token_ms: 30_000, fence_daemon: format!("{} fast_detection=\"0\"", usual.fence_daemon), ..usual }
}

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
fn script(cluster: &Cluster, program: &Path, script: &str) -> Finished {
    let (home, program) = (cluster.lab.folder().display(), program.display());
    let script = format!("export HOME={home}; cd; ccs='{program} -h node1 -p westos'; {script}");
    cluster.lab.exec_within(2 * SOON, Place::Client, &["sh", "-c", &script]).unwrap()
}

/// Returns the option that retries the task, if there is one.
fn refused(done: &Finished, text: &str) -> String {
    assert!(!done.ok() && done.stderr.contains(text), "{text}: {done:?}");
    done.stderr.rfind("--retry").map(|at| done.stderr[at..].trim().to_owned()).unwrap_or_default()
}

fn wait_problem(cluster: &Cluster, text: &str) {
    wait_sh(cluster, 1, &format!("clustat --problems | grep '{text}'"));
}

#[test]
fn folder_of_release_0_4_0_is_moved_grown_and_freed_only_after_a_copy() {
    let (daemon, unpacked) = (released_daemon("535cb9a9").unwrap(), tempfile::tempdir_in("/var/tmp").unwrap());
    assert!(
        Command::new("dpkg-deb")
            .arg("-x")
            .arg(daemon.with_file_name("ricci.deb"))
            .arg(unpacked.path())
            .status()
            .unwrap()
            .success()
    );
    let [old_ricci, old_ccs] = ["usr/sbin/ricci", "usr/sbin/ccs"].map(|program| unpacked.path().join(program));
    let options = ClusterOptions { daemons: [1, 2].map(|host| (host, OLD_DAEMON.to_owned())).into(), ..options() };
    let cluster = &boot(options, |lab| {
        let lab = lab.local_disks(620_000).bind(daemon, OLD_DAEMON).bind(old_ricci, "/opt/ricci");
        lab.file(OLD_RICCI, "[Service]\nExecStart=\nExecStart=/opt/ricci\n", 0o644).file(UNIT.0, UNIT.1, 0o644)
    });
    let _journals = Journals(cluster);
    start_on_plain_files(cluster);
    let added = script(cluster, &old_ccs, &format!("$ccs {ADD}"));
    assert!(added.ok() && added.stdout.contains("The originals stay below the mount"), "{added:?}");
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
    refused(&try_ccs(cluster, 1, &format!("-f {} --setconf", earlier.display())), "stay in the folder files");

    sh(cluster, 1, "systemd-run sh -c 'sleep 900 | script -qc \"cd /srv/files; exec bash -i\" /dev/null'");
    wait_sh(cluster, 1, "readlink /proc/[0-9]*/cwd | grep -x /srv/files");
    sh(
        cluster,
        1,
        "clusvcadm -r files -m node2; journalctl -u rgmanager | grep 'bash .* keeps /srv/files busy; killing it'",
    );
    assert_eq!(sh(cluster, 1, "ls -A /srv/files; cat /srv/files.original/ledger"), "old\n");
    // The disks are sparse, and must stay so.
    assert_eq!(sh(cluster, 2, "mount -o remount,noinit_itable /srv/files; cat /srv/files/ledger"), "new\n");
    for gb in [20, 200, 600] {
        ccs(cluster, 1, &format!("--growfolder files '{gb} GiB'"));
        let found: u64 = sh(cluster, 2, "df -BG --output=size /srv/files | tr -dc 0-9").parse().unwrap();
        assert!(found >= gb * 97 / 100, "{found} of {gb} GB");
    }

    sh(
        cluster,
        2,
        "head -c 3M /dev/urandom >/srv/files/big; md5sum </srv/files/big >/srv/files/sum; clusvcadm -d files",
    );
    sh(cluster, 1, "fallocate -l $(($(df -k --output=avail /srv | tail -n 1) - 1000))K /srv/ballast");
    let retry = refused(&try_ccs(cluster, 1, "--rmfolder files"), "No space left");
    sh(cluster, 1, "rm /srv/ballast");
    let deleted = try_ccs(cluster, 1, "--rmservice files");
    assert!(deleted.ok() && deleted.stderr.contains("stay in the folder files"), "{deleted:?}");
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

/// Waits after each run while /run/hold exists, or while /run/hold-stopped does and the service is stopped.
const SLOW_RSYNC: &str = r#"cat >/usr/sbin/rsync <<'END'
#!/bin/sh
/usr/bin/rsync "$@" || exit
while [ -e /run/hold ] || { [ -e /run/hold-stopped ] && ! systemctl -q is-active app; }; do touch /run/held; sleep 4; done
END
chmod +x /usr/sbin/rsync"#;

#[test]
fn files_are_copied_while_the_service_runs_and_outlive_it() {
    let cluster = &boot(options(), |lab| lab.local_disks(800).file(UNIT.0, UNIT.1, 0o644));
    let (_journals, program) = (Journals(cluster), std::env::current_exe().unwrap().with_file_name("../ccs"));
    start_on_plain_files(cluster);
    sh(
        cluster,
        1,
        &format!("{SLOW_RSYNC}; touch /run/hold-stopped /srv/files/gone; touch -d 2020-01-01 /srv/files/ledger"),
    );
    let while_held = |words: &str, meanwhile: &dyn Fn()| {
        sh(cluster, 1, "rm -f /run/held");
        std::thread::scope(|scope| {
            let command = scope.spawn(|| script(cluster, &program, &format!("echo $$ >pid; exec $ccs {words}")));
            let is_held = || {
                command.is_finished()
                    || cluster
                        .lab
                        .sh_ok(
                            Place::Host(1),
                            "for _ in 1 2 3 4 5; do sleep 2; [ ! -e /run/held ] || exit 0; done; false",
                        )
                        .is_ok()
            };
            wait_for("rsync", 2 * SOON, || is_held().then_some(())).unwrap();
            if !command.is_finished() {
                meanwhile();
            }
            command.join().unwrap()
        })
    };

    let interrupted = while_held(ADD, &|| assert!(script(cluster, &program, "kill -INT $(cat pid)").ok()));
    let retry = refused(&interrupted, "interrupted");
    wait_sh(cluster, 1, "systemctl is-active app && ! mountpoint /srv/files && drbdadm role files | grep ^Secondary");

    let colleague = "clusvcadm -e files -m node1 & echo order >/srv/files/order; wait";
    refused(&while_held(&retry, &|| drop(sh(cluster, 1, colleague))), "files have changed during the last pass");

    sh(cluster, 1, "mv /run/hold-stopped /run/hold");
    let rewrite =
        "systemctl is-active app; cd /srv/files; echo new >ledger; touch -d 2020-01-01 ledger; rm gone /run/hold";
    let done = while_held(&retry, &|| drop(sh(cluster, 1, rewrite)));
    assert!(done.ok() && (done.stdout + &interrupted.stdout).contains(" MB copied"), "{}", done.stderr);
    assert_eq!(
        sh(cluster, 1, "mountpoint -q /srv/files; cd /srv/files; ls; cat ledger; echo newest >ledger"),
        "ledger\norder\nnew\n"
    );

    sh(cluster, 1, "fallocate -l 1G /srv/files/ballast || true");
    wait_problem(cluster, "The folder files on node1 is full");
    sh(cluster, 1, "rm /srv/files/ballast");
    sh(cluster, 2, "echo report >/srv/files/of-cron");
    wait_problem(cluster, "/srv/files on node2 has files that were written outside");
    sh(cluster, 2, "rm /srv/files/of-cron");

    // -i leaves the refusal to the cluster.
    let earlier = cluster.lab.folder().join("earlier.conf");
    std::fs::write(&earlier, cluster.options.conf(50)).unwrap();
    let restore = format!("-i -f {} --setconf", earlier.display());
    refused(&try_ccs(cluster, 1, &restore), "were moved after this version");
    ccs(cluster, 1, "--rmservice files");
    wait_problem(cluster, "No service uses the files in the folder files");
    wait_sh(cluster, 1, "drbdadm role files | grep ^Secondary");
    assert!(ccs(cluster, 1, "--lsstorage").contains("unused folder: files"));
    ccs(cluster, 1, &restore);
    assert_eq!(sh(cluster, 1, "clusvcadm -e files -m node1 >&2; ls -A /srv/files"), "");
    ccs(cluster, 1, ADD);
    assert_eq!(sh(cluster, 1, "cat /srv/files/ledger"), "newest\n");

    ccs(cluster, 1, "--rmfolder files");
    let after = "systemctl is-active app; cat /srv/files/ledger; ls /dev/data; echo /srv/files*";
    assert_eq!(sh(cluster, 1, after), "active\nnewest\nsrv\n/srv/files /srv/files.original\n");
}
