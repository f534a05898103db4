//! A folder survives its administrator. The files on the hosts judge each command.

use std::process::Command;

use anyhow::{Result, ensure};
use lab::cluster::released_daemon;
use lab::loop_folder::{ADD, BUILT, CCS, LoopFolder, OPEN_SHELL, RELEASED};
use lab::shop::Shop;

const START: &str = r#"mount -t tmpfs none /srv; mkdir /srv/files; echo old >/srv/files/ledger; clusvcadm -e files -m node1
    sed 's/config_version="1"/config_version="50"/' /etc/cluster/cluster.conf >/root/earlier"#;
const UNDO: &str = "-f /root/earlier --setconf";
const DEVICE: &str = "/dev/drbd/by-res/files/0";

/// Waits after each run while /run/hold exists, or while /run/hold-stopped does and the service is stopped.
const SLOW_RSYNC: &str = r#"cat >/usr/sbin/rsync <<'END'
#!/bin/sh
/usr/bin/rsync "$@" || exit
while [ -e /run/hold ] || { [ -e /run/hold-stopped ] && ! systemctl -q is-active app; }; do touch /run/held; sleep 1; done
END
chmod +x /usr/sbin/rsync"#;

/// The last command of the script must fail with this text. Returns the option that retries its task.
fn refused(hosts: Shop<'_>, script: &str, text: &str) -> Result<String> {
    let said = hosts.sh(1, &format!("exec 2>&1; {script} && exit 1; true"))?;
    ensure!(said.contains(text), "{script}: no {text:?} in {said}");
    Ok(said.rfind("--retry").and_then(|at| said[at..].lines().next()).unwrap_or_default().to_owned())
}

/// A script that does something while the copy of a command waits.
fn while_held(words: &str, meanwhile: &str) -> String {
    format!(
        "rm -f /run/held; {CCS} {words} & until [ -e /run/held ]; do kill -0 $!; sleep 0.2; done; {meanwhile}; wait $!"
    )
}

#[test]
fn files_are_copied_while_the_service_runs_and_outlive_it() -> Result<()> {
    let folder = LoopFolder::boot(None)?;
    let hosts = folder.hosts();
    hosts.sh(
        1,
        &format!("{START}; {SLOW_RSYNC}; touch -d 2020-01-01 /run/hold-stopped /srv/files/gone /srv/files/ledger"),
    )?;
    let retry = refused(hosts, &while_held(ADD, "kill -INT $!"), "interrupted")?;
    hosts.shows(1, "clustat | grep 'files.*started' && systemctl is-active app && drbdadm role", "Secondary/")?;

    let colleague = "echo order >/srv/files/order; clusvcadm -e files -m node1";
    refused(hosts, &while_held(&retry, colleague), "files have changed during the last pass")?;

    hosts.sh(1, "mv /run/hold-stopped /run/hold")?;
    let rewrite = "systemctl is-active app; until grep 'MB copied' /run/said; do sleep 0.2; done; \
        echo new >/srv/files/ledger; touch -d 2020-01-01 /srv/files/ledger; rm /srv/files/gone /run/hold";
    hosts.sh(1, &while_held(&format!("{retry} >/run/said"), rewrite))?;
    assert_eq!(
        hosts.sh(1, "cd /srv/files; mountpoint -q .; ls; cat ledger; echo newest >ledger")?,
        "ledger\norder\nnew\n"
    );

    hosts.sh(1, "fallocate -l 1G /srv/files/ballast || true")?;
    hosts.shows(1, "clustat --problems", "The folder files on node1 is full")?;
    hosts.sh(1, "rm /srv/files/ballast; clusvcadm -r files -m node2; echo report >/srv/files/of-cron")?;
    hosts.shows(1, "clustat --problems", "/srv/files on node1 has files that were written outside")?;
    hosts.sh(1, "clusvcadm -r files -m node1; grep report /srv/files.stray/of-cron; rm -r /srv/files.stray")?;

    // -i leaves the refusal to the cluster.
    refused(hosts, &format!("{CCS} -i {UNDO}"), "were moved after this version")?;
    hosts.sh(1, &format!("{CCS} --rmservice files"))?;
    hosts.shows(1, "! mountpoint /srv/files && clustat --problems", "No service uses the files in the folder files")?;
    hosts.shows(1, &format!("{CCS} --lsstorage"), "unused folder: files")?;
    assert_eq!(hosts.sh(1, &format!("{CCS} {UNDO}; clusvcadm -e files -m node1 >&2; ls -A /srv/files"))?, "");
    assert_eq!(hosts.sh(1, &format!("{CCS} {ADD} >&2; cat /srv/files/ledger"))?, "newest\n");

    let after = format!("{CCS} --rmfolder files >&2; systemctl is-active app; cat /srv/files/ledger; ls /srv");
    assert_eq!(hosts.sh(1, &after)?, "active\nnewest\nfiles\nfiles.original\n");
    Ok(())
}

#[test]
fn folder_of_release_0_4_0_is_moved_and_freed_only_after_a_copy() -> Result<()> {
    let (package, unpacked) = (released_daemon("535cb9a9")?.with_file_name("ricci.deb"), tempfile::tempdir()?);
    ensure!(Command::new("dpkg-deb").arg("-x").arg(package).arg(unpacked.path()).status()?.success());
    let folder = LoopFolder::boot(Some(unpacked.path()))?;
    let (hosts, old_ccs) = (folder.hosts(), CCS.replace("ccs", &format!("{RELEASED}/ccs")));
    let said = hosts.sh(1, &format!("{START}; {old_ccs} {ADD}; echo new >/srv/files/ledger"))?;
    assert!(said.contains("The originals stay below the mount"), "{said}");
    let running = "findmnt -no ID /srv/files; cat /run/started; ls /srv";
    let before = hosts.sh(1, running)?;
    for host in [2, 1] {
        folder.install(host, BUILT)?;
        hosts.shows(
            host,
            "clustat | grep -c 'Online.*rgmanager' | grep 2 && clustat",
            "every write is on two nodes",
        )?;
    }
    assert_eq!(hosts.sh(1, running)?, before, "the upgrade has restarted the service");
    refused(hosts, &format!("{CCS} {UNDO}"), "stay in the folder files")?;

    hosts.sh(1, &format!("{OPEN_SHELL}; clusvcadm -r files -m node2"))?;
    hosts.shows(1, "journalctl -u rgmanager | grep bash", "keeps /srv/files busy; killing it")?;
    assert_eq!(hosts.sh(1, "ls -A /srv/files; cat /srv/files.original/ledger")?, "old\n");
    hosts.sh(2, "grep new /srv/files/ledger; clusvcadm -d files")?;

    let retry = refused(hosts, &format!("mount -o remount,size=4k /srv; {CCS} --rmfolder files"), "No space left")?;
    let said = hosts.sh(1, &format!("mount -o remount,size=8m /srv; {CCS} --rmservice files 2>&1"))?;
    assert!(said.contains("stay in the folder files"), "{said}");
    refused(hosts, &format!("{CCS} {retry}"), "has no verified copy")?;

    hosts.sh(1, &format!("dd if=/dev/zero of={DEVICE} bs=1k seek=1 count=1 conv=fsync"))?;
    refused(hosts, &format!("{CCS} --rmfolder files"), "is damaged")?;
    refused(hosts, &format!("{old_ccs} --rmfolder files"), "cannot read the file system")?;
    hosts.sh(1, &format!("e2fsck -fy {DEVICE} || [ $? = 1 ]; {CCS} --rmfolder files"))?;
    assert_eq!(hosts.sh(1, "cat /srv/files.replicated/ledger")?, "new\n");
    for host in [1, 2] {
        assert_eq!(hosts.sh(host, "find /var/lib/cluster-folders /etc/drbd.d -type f")?, "");
    }
    Ok(())
}
