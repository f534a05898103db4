//! A folder survives its administrator. The files on the hosts judge each command.

use anyhow::{Result, ensure};
use lab::loop_folder::{ADD, BUILT, CCS, LoopFolder, OPEN_SHELL, RELEASED, unpack_release};
use lab::shop::Shop;

const START: &str = r#"mount -t tmpfs none /srv; mkdir /srv/files; echo old >/srv/files/ledger; clusvcadm -e files -m node1
    sed 's/config_version="1"/config_version="50"/' /etc/cluster/cluster.conf >/root/earlier"#;
const UNDO: &str = "-f /root/earlier --setconf";
const DEVICE: &str = "/dev/drbd/by-res/files/0";

/// Waits after each copy while /run/hold exists, or while /run/hold-stopped does and the service is stopped.
const SLOW_COPY: &str = r#"cat >/usr/sbin/rsync <<'END'
#!/bin/sh
/usr/bin/rsync "$@" || exit
while [ -e /run/hold ] || { [ -e /run/hold-stopped ] && ! systemctl -q is-active app; }; do touch /run/held; sleep 1; done
END
chmod +x /usr/sbin/rsync; sed 's/rsync/cp/' /usr/sbin/rsync | install /dev/stdin /usr/sbin/cp"#;
/// Makes the last pass of a command fail, because a program outside of the service has a file open for writing.
const WRITER: &str = "9>>/srv/files/ledger";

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

/// The service runs on node1, on plain files.
fn plain() -> Result<LoopFolder> {
    let folder = LoopFolder::boot(None)?;
    folder.hosts().sh(1, START)?;
    Ok(folder)
}

/// The service runs on node1, and has written to its folder.
fn replicated() -> Result<LoopFolder> {
    let folder = plain()?;
    folder.hosts().sh(1, &format!("{CCS} {ADD}; echo new >/srv/files/ledger"))?;
    Ok(folder)
}

/// Returns what `ccs` has said.
fn delete_service(hosts: Shop<'_>) -> Result<String> {
    let said = hosts.sh(1, &format!("{CCS} --rmservice files 2>&1"))?;
    hosts.shows(1, "drbdadm role", "Secondary/").map(|()| said)
}

#[test]
fn task_that_is_killed_while_its_service_is_stopped_is_undone_from_the_other_node() -> Result<()> {
    let folder = plain()?;
    let hosts = folder.hosts();
    hosts.sh(1, &format!("{SLOW_COPY}; touch /run/hold-stopped"))?;
    refused(hosts, &while_held(ADD, "kill -KILL $!"), "")?;
    hosts.shows(2, "clustat --problems", "An interrupted task has left files disabled")?;
    hosts.sh(2, "HOME=/root $(clustat --problems | grep -o 'ccs -h .* --canceltask .*') -p westos")?;
    hosts.sh(1, "systemctl is-active app; grep old /srv/files/ledger")?;
    refused(hosts, &format!("{CCS} --retry $(cd /root/.ccs; ls task-*.json | cut -c6-17)"), "has already ended")
        .map(drop)
}

#[test]
fn interrupted_copy_starts_the_service_and_its_retry_brings_the_last_contents() -> Result<()> {
    let folder = plain()?;
    let hosts = folder.hosts();
    hosts.sh(1, &format!("{SLOW_COPY}; touch -d 2020-01-01 /run/hold-stopped /srv/files/gone /srv/files/ledger"))?;
    let retry = refused(hosts, &while_held(ADD, "kill -INT $!"), "interrupted")?;
    hosts.shows(1, "clustat | grep 'files.*started' && systemctl is-active app && drbdadm role", "Secondary/")?;

    hosts.sh(1, "mv /run/hold-stopped /run/hold")?;
    let rewrite = "systemctl is-active app; until grep 'MB copied' /run/said; do sleep 0.2; done; \
        echo new >/srv/files/ledger; touch -d 2020-01-01 /srv/files/ledger; rm /srv/files/gone /run/hold";
    hosts.sh(1, &while_held(&format!("{retry} >/run/said"), rewrite))?;
    assert_eq!(hosts.sh(1, "cd /srv/files; mountpoint -q .; ls; cat ledger")?, "ledger\nnew\n");
    Ok(())
}

#[test]
fn service_that_is_enabled_during_the_copy_keeps_its_files() -> Result<()> {
    let folder = plain()?;
    let hosts = folder.hosts();
    hosts.sh(1, &format!("{SLOW_COPY}; touch /run/hold-stopped"))?;
    let colleague = "echo order >/srv/files/order; clusvcadm -e files -m node1; rm /run/hold-stopped";
    let retry = refused(hosts, &while_held(ADD, colleague), "files have changed during the last pass")?;
    assert_eq!(hosts.sh(1, &format!("{CCS} {retry} >&2; cd /srv/files; mountpoint -q .; ls"))?, "ledger\norder\n");
    Ok(())
}

#[test]
fn many_small_files_fit() -> Result<()> {
    let folder = plain()?;
    let script = format!(
        "(cd /srv/files; seq 50000 | xargs touch); {CCS} {ADD} >&2; mountpoint -q /srv/files; ls /srv/files | wc -l"
    );
    assert_eq!(folder.hosts().sh(1, &script)?, "50001\n");
    Ok(())
}

#[test]
fn full_folder_and_files_in_its_mount_point_are_problems() -> Result<()> {
    let folder = replicated()?;
    let hosts = folder.hosts();
    hosts.sh(1, "fallocate -l 1G /srv/files/ballast || true")?;
    hosts.shows(1, "clustat --problems", "The folder files on node1 is full")?;
    hosts.sh(1, "rm /srv/files/ballast; clusvcadm -r files -m node2; echo report >/srv/files/of-cron")?;
    hosts.shows(1, "clustat --problems", "/srv/files on node1 has files that were written outside")?;
    hosts.sh(1, "clusvcadm -r files -m node1; grep report /srv/files.stray/of-cron")?;
    hosts.sh(1, &format!("clusvcadm -d files; echo later >/srv/files/of-cron; {CCS} --rmfolder files"))?;
    hosts.sh(1, "grep later /srv/files.stray-2/of-cron").map(drop)
}

#[test]
fn drbd_9_that_is_only_installed_is_refused_and_a_problem() -> Result<()> {
    let folder = plain()?;
    let (hosts, install) =
        (folder.hosts(), r"printf '#!/bin/sh\necho 9.2.12\n' | install /dev/stdin /usr/sbin/modinfo");
    hosts.sh(2, install)?;
    refused(hosts, &format!("{CCS} {ADD}"), "9.2.12")?;
    hosts.sh(2, &format!("rm /usr/sbin/modinfo; {CCS} {ADD}; {install}"))?;
    hosts.shows(1, "clustat --problems", "node2 has DRBD 9.2.12")
}

#[test]
fn drbd_9_under_an_imported_resource_fails_the_checks_of_its_node() -> Result<()> {
    let mut folder = LoopFolder::boot(None)?;
    [1, 2].into_iter().try_for_each(|host| folder.hosts().sh(host, "touch /etc/drbd.d/files.res").map(drop))?;
    folder.cluster.options.rm =
        "<service name='files' autostart='0'><drbd name='r0' resource='files'/></service>".into();
    folder.cluster.put_conf(1, 2)?;
    let hosts = folder.hosts();
    hosts.shows(1, "clusvcadm -e files -m node1", "is now running on node1")?;
    ensure!(!hosts.sh(1, "clustat --ready --try || true")?.contains("DRBD 9"));
    hosts.sh(2, "sed -i s/8.4.11/9.2.0/ /run/drbd /usr/sbin/drbdadm")?;
    hosts.shows(1, "clustat --ready --try", "DRBD 9.2.0 is not supported")?;
    hosts.shows(1, "clustat --problems", "node2 has DRBD 9.2.0")
}

#[test]
fn earlier_configuration_is_refused() -> Result<()> {
    let folder = replicated()?;
    let hosts = folder.hosts();
    // -i leaves the refusal to the cluster.
    refused(hosts, &format!("{CCS} -i {UNDO}"), "have been moved since this version")?;
    hosts.sh(1, &format!("clusvcadm -r files -m node2; {CCS} --rmfolder files"))?;
    refused(hosts, &format!("{CCS} {UNDO}"), "have been moved since this version")?;
    hosts.sh(2, "systemctl is-active app; grep new /srv/files/ledger").map(drop)
}

#[test]
fn service_that_is_added_again_gets_its_folder_and_never_the_originals() -> Result<()> {
    let folder = replicated()?;
    let hosts = folder.hosts();
    let said = delete_service(hosts)?;
    assert_eq!(hosts.sh(1, &format!("{CCS} {UNDO}; clusvcadm -e files -m node1 >&2; ls -A /srv/files"))?, "");
    assert!(said.contains("stay in the replicated folder files"), "{said}");
    hosts.shows(1, "clustat --problems", "No service uses the files in the folder files")?;
    hosts.shows(1, &format!("{CCS} --lsstorage"), "unused folder: files")?;
    assert_eq!(hosts.sh(1, &format!("{CCS} {ADD} >&2; cat /srv/files/ledger"))?, "new\n");
    Ok(())
}

#[test]
fn shell_in_the_folder_is_ended_and_named_but_not_a_retry() -> Result<()> {
    let folder = plain()?;
    let hosts = folder.hosts();
    let said = hosts.sh(1, &format!("cd /srv/files; {CCS} {ADD} 2>&1; echo new >/srv/files/ledger"))?;
    hosts.sh(1, &format!("{OPEN_SHELL}; clusvcadm -r files -m node2; clusvcadm -r files -m node1"))?;
    hosts.shows(1, "journalctl -u rgmanager | grep bash", "keeps /srv/files busy; killing it")?;
    assert!(said.contains("Run: cd /srv/files") && said.contains("continue to use the original files"), "{said}");

    let nested = OPEN_SHELL.replace("/srv/files", "/srv/files/sub");
    let sandboxed = OPEN_SHELL.replace("exec bash", "exec unshare -m --propagation slave bash");
    hosts.sh(
        1,
        &format!("mkdir /srv/files/sub; mount -t tmpfs none /srv/files/sub; {nested}; {sandboxed}; clusvcadm -R files"),
    )?;
    hosts.shows(1, "pgrep -f '^bash --norc' || echo none", "none")?;

    let retry = refused(hosts, &format!("clusvcadm -Z files; {CCS} --rmfolder files"), "unfreeze")?;
    hosts.sh(1, &format!("clusvcadm -U files; env -C /srv/files {CCS} {retry}; systemctl is-active app"))?;
    assert_eq!(hosts.sh(1, "cat /srv/files/ledger; ls /srv")?, "new\nfiles\nfiles.original\n");
    Ok(())
}

#[test]
fn retry_of_a_failed_removal_frees_nothing() -> Result<()> {
    let folder = replicated()?;
    let hosts = folder.hosts();
    hosts.sh(1, "clusvcadm -d files; mount -o remount,size=4k /srv")?;
    let retry = refused(hosts, &format!("{CCS} --rmfolder files"), "No space left")?;
    delete_service(hosts)?;
    refused(hosts, &format!("mount -o remount,size=8m /srv; {CCS} {retry}"), "has no verified copy")?;
    assert_eq!(hosts.sh(1, &format!("{CCS} --rmfolder files >&2; cat /srv/files.replicated/ledger"))?, "new\n");
    Ok(())
}

#[test]
fn damaged_folder_is_not_taken_for_empty() -> Result<()> {
    let folder = replicated()?;
    let hosts = folder.hosts();
    delete_service(hosts)?;
    hosts.sh(1, &format!("dd if=/dev/zero of={DEVICE} bs=1k seek=1 count=1 conv=fsync"))?;
    refused(hosts, &format!("{CCS} --rmfolder files"), "is damaged")?;
    hosts.sh(1, &format!("e2fsck -fy {DEVICE} || [ $? = 1 ]; {CCS} --rmfolder files"))?;
    assert_eq!(hosts.sh(1, "cat /srv/files.replicated/ledger")?, "new\n");
    Ok(())
}

#[test]
fn retry_does_not_overwrite_a_folder_that_has_served() -> Result<()> {
    let folder = plain()?;
    let hosts = folder.hosts();
    let retry = refused(hosts, &format!("{CCS} {ADD} {WRITER}"), "still writes")?;
    hosts.sh(1, &format!("{CCS} --rmfolder files; {CCS} {ADD}; echo new >/srv/files/ledger"))?;
    delete_service(hosts)?;
    refused(hosts, &format!("{CCS} {UNDO}; {CCS} {retry}"), "is not overwritten")?;
    assert_eq!(
        hosts.sh(1, &format!("{CCS} {ADD} >&2; clusvcadm -e files -m node1 >&2; cat /srv/files/ledger"))?,
        "new\n"
    );
    Ok(())
}

#[test]
fn template_copies_while_its_server_runs_and_again_after_later_writes() -> Result<()> {
    let folder = LoopFolder::boot(None)?;
    let hosts = folder.hosts();
    let on_both = |script| [1, 2].into_iter().try_for_each(|host| hosts.sh(host, script).map(drop));
    delete_service(hosts)?;
    on_both("mount -o bind,ro /etc/redis /etc/redis")?;
    hosts.sh(
        1,
        &format!("systemctl start redis-server; redis-cli set before 1; redis-cli save; {SLOW_COPY}; touch /run/hold"),
    )?;
    let add = "--addfromtemplate files template=redis address=10.77.0.100/24 size=700M source=node1";
    let retry = refused(hosts, &while_held(add, "redis-cli set during 2 || true; rm /run/hold"), "Read-only")?;

    on_both("umount /etc/redis")?;
    hosts.sh(
        1,
        &format!("systemctl start redis-server; redis-cli set after 3; systemctl stop redis-server; {CCS} {retry}"),
    )?;
    let ask = "redis-cli -h 10.77.0.100 -a $(grep -rh ^requirepass /etc/redis | xargs | cut -d' ' -f2) mget before during after";
    assert_eq!(hosts.sh(1, &format!("clusvcadm -r files -m node2 >&2; {ask}"))?, "1\n2\n3\n");
    Ok(())
}

/// The service runs on plain files, with the daemons of the previous release. `story` gets the `ccs` of that release.
fn on_release(story: impl FnOnce(&LoopFolder, &str) -> Result<()>) -> Result<()> {
    let unpacked = unpack_release("62508c84")?;
    let folder = LoopFolder::boot(Some(unpacked.path()))?;
    folder.hosts().sh(1, START)?;
    story(&folder, &CCS.replace("ccs", &format!("{RELEASED}/ccs")))
}

fn upgrade(folder: &LoopFolder) -> Result<()> {
    [2, 1].into_iter().try_for_each(|host| {
        folder.install(host, BUILT)?;
        folder.hosts().shows(host, "clustat 2>&1 | grep -c 'Online.*rgmanager'", "2")
    })
}

#[test]
fn folder_of_release_62508c84_is_completed_by_a_retry() -> Result<()> {
    on_release(|folder, old_ccs| {
        let hosts = folder.hosts();
        let retry = refused(hosts, &format!("{old_ccs} {ADD} {WRITER}"), "still writes")?;
        hosts.sh(1, "echo new >/srv/files/ledger")?;
        upgrade(folder)?;
        hosts.sh(1, &format!("{CCS} {retry}; clusvcadm -r files -m node2"))?;
        assert_eq!(hosts.sh(2, "ls -A /srv/files; cat /srv/files/ledger")?, "ledger\nnew\n");
        Ok(())
    })
}

/// These hosts have no LVM, so the test sends the steps of `ccs --addvolume` itself.
#[test]
fn volume_gets_the_files_in_two_passes_unless_it_has_data() -> Result<()> {
    let folder = LoopFolder::boot(None)?;
    let hosts = folder.hosts();
    let volume =
        format!("mkdir /dev/g; ln -s {DEVICE} /dev/g/v; mkfs.ext4 -q /dev/g/v; ln -sf /bin/true /usr/sbin/lvm");
    hosts.sh(1, &format!("{START}\n{volume}; chown 33 /srv/files; touch /srv/files/gone; {CCS} --getversion"))?;
    let pass = |pass: &str| {
        let step =
            format!(r#"{{"step":"fill-volume","group":"g","volume":"v","mountpoint":"/srv/files","pass":"{pass}"}}"#);
        format!(
            "curl -sk --noproxy '*' --fail-with-body --cert /root/.ccs/cacert.pem --key /root/.ccs/privkey.pem \
             --json '{step}' https://node1:11111/v1/folders/step"
        )
    };
    hosts.sh(1, &format!("{}; {}", pass("require-empty"), pass("first")))?;
    hosts.sh(1, &format!("echo new >/srv/files/ledger; rm /srv/files/gone; {}", pass("last")))?;
    let said = hosts.sh(1, &format!("! {}", pass("require-empty")))?;
    ensure!(said.contains("a service may have used /dev/g/v"), "{said}");
    assert_eq!(hosts.sh(1, "mount /dev/g/v /mnt; cd /mnt; stat -c %u .; ls; cat ledger")?, "33\nledger\nnew\n");
    Ok(())
}
