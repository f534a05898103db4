//! Reports SBD disks and the daemon, writes new headers, and runs the daemon without Pacemaker.

use std::path::{Path, PathBuf};

use machine::atomic_files::{self, off_loop};
use machine::systemd::systemctl;
use management::setup::storage::sbd::{self, NodeSbd, SbdDisk};
use model::sentence;
use model::sentence::Sentence;
use node::fencing;

use super::facts::{LocalDisk, has_header};
use super::{WAIT, claims, disk, end_of, inspection, is_installed, path_of, refused, run, run_systemctl};
use crate::http::problem::ApiError;

/// Replaces the unit of the package, which stops with corosync: a node that has lost corosync may still run services.
const UNIT: &str = "/etc/systemd/system/sbd.service";
const UNIT_HEAD: &str = "# Written by ricci.";
const WATCHDOG: &str = "/dev/watchdog";
/// The kernel gives the name /dev/watchdog to the first watchdog.
const WATCHDOG_FACTS: &str = "/sys/class/watchdog/watchdog0";

pub(super) async fn read(disks: &[LocalDisk]) -> NodeSbd {
    let daemon = off_loop(fencing::sbd::daemon).await;
    let watched: Vec<(&str, u32)> = daemon.titles.iter().filter_map(|title| sbd::watched(title)).collect();
    let marked = disks.iter().filter(|found| found.disk.content == [sbd::CONTENT]).map(|found| found.device.clone());
    // A daemon that was set up by hand can use a partition, or any name of a disk.
    let named: Vec<PathBuf> = marked.chain(watched.iter().map(|(path, _)| PathBuf::from(path))).collect();
    let mut found: Vec<SbdDisk> = Vec::new();
    for paths in off_loop(move || names(&named)).await {
        let slot = watched.iter().find(|(path, _)| paths.iter().any(|one| one == path)).map(|(_, slot)| *slot);
        let disk = header(&paths[0]).await;
        found.extend(disk.map(|disk| SbdDisk { paths, watched: slot, ..disk }));
    }
    NodeSbd {
        disks: found,
        is_running: daemon.is_running,
        watches_pacemaker: daemon.titles.iter().any(|title| title.starts_with("sbd: watcher: Pacemaker")),
        is_armed: daemon.is_armed,
        watchdog: Path::new(WATCHDOG).exists().then(|| watchdog_fact("identity").unwrap_or_default()),
        is_virtual: run("systemd-detect-virt", &["--quiet"]).await.is_ok(),
    }
}

/// For each of the devices: its own name, then its links among `named` and in /dev/disk/by-id.
fn names(named: &[PathBuf]) -> Vec<Vec<String>> {
    let mut devices: Vec<PathBuf> = named.iter().filter_map(|path| path.canonicalize().ok()).collect();
    devices.sort();
    devices.dedup();
    let mut links: Vec<PathBuf> = claims::entries("/dev/disk/by-id").chain(named.iter().cloned()).collect();
    links.sort();
    links.dedup();
    let of = |device: &PathBuf| {
        let own = links.iter().filter(|link| *link != device && link.canonicalize().is_ok_and(|to| to == *device));
        [device].into_iter().chain(own).map(|path| path.display().to_string()).collect()
    };
    devices.iter().map(of).collect()
}

fn watchdog_fact(name: &str) -> Option<String> {
    claims::value(Path::new(WATCHDOG_FACTS).join(name))
}

/// sbd limits the time of its own reads.
async fn header(path: &str) -> Option<SbdDisk> {
    let dump = run("sbd", &["-d", path, "dump"]).await.ok()?;
    SbdDisk::read(&dump.stdout, &run("sbd", &["-d", path, "list"]).await.ok()?.stdout)
}

/// Succeeds if nothing on this node uses the disks that get a new header, and the daemon can have a watchdog.
pub(super) async fn prepare(new_disks: &[String]) -> Result<Sentence, ApiError> {
    refuse_container().await?;
    for id in new_disks {
        let users = inspection::all_users(disk::find(id).await?).await;
        if !users.is_empty() {
            return Err(refused(&sentence!("the disk {id} is in use: {users}", id, users = users.join(", "))));
        }
    }
    if !Path::new(WATCHDOG).exists() {
        run("modprobe", &["softdog"]).await?;
    }
    if watchdog_fact("state").as_deref() == Some("active") && !off_loop(fencing::sbd::daemon).await.is_armed {
        return Err(refused(&sentence!(
            "another program uses /dev/watchdog; stop it, or set RuntimeWatchdogSec=0 below [Manager] in \
             /etc/systemd/system.conf.d/99-cluster.conf and run: systemctl daemon-reexec"
        )));
    }
    Ok(sentence!("disks and watchdog are ready for SBD"))
}

/// In a container, sbd would reset the machine that runs it.
async fn refuse_container() -> Result<(), ApiError> {
    if end_of("systemd-detect-virt", &["--quiet", "--container"]).await?.is_success() {
        return Err(refused(&sentence!("SBD cannot be used in a container")));
    }
    Ok(())
}

pub(super) async fn format(disks: &[String], timeout_s: u64, erase: &[String]) -> Result<Sentence, ApiError> {
    let timeout = timeout_s.to_string();
    let msgwait = sbd::msgwait_s(timeout_s).to_string();
    let mut pending = Vec::new();
    for id in disks {
        let found = disk::find(id).await?;
        let device = found.device.display().to_string();
        let is_done = |disk: SbdDisk| {
            disk.slots.is_empty() && (disk.timeout_s, disk.msgwait_s) == (timeout_s, sbd::msgwait_s(timeout_s))
        };
        if has_header(&found.device).await && header(&device).await.is_some_and(is_done) {
            continue;
        }
        // Databases and encrypted disks can have data without a signature.
        if !erase.contains(id) && !disk::begins_with_zeros(&device).await? {
            return Err(refused(&sentence!(
                "the disk {id} contains data; to erase it, enter the disk ID as confirmation",
                id
            )));
        }
        pending.push((found, device, erase.contains(id)));
    }
    for (found, device, may_erase) in pending {
        disk::clear(&found, may_erase).await?;
        disk::zero_start(&found).await?;
        run("sbd", &["-d", &device, "-1", &timeout, "-4", &msgwait, "create"]).await?;
    }
    Ok(sentence!("SBD header written to {disks}", disks = disks.join(", ")))
}

/// Takes a slot, and starts the daemon now and before every start of corosync.
pub(super) async fn start(disks: &[String], slot: &str) -> Result<Sentence, ApiError> {
    refuse_container().await?;
    let mut paths = Vec::new();
    for id in disks {
        let found = disk::find(id).await?;
        disk::forget_content(&found).await?;
        paths.push(found.disk.link.unwrap_or_default());
    }
    let module = std::fs::read_link(Path::new(WATCHDOG_FACTS).join("device/driver/module")).ok();
    let module = module.as_ref().and_then(|path| path.file_name()?.to_str());
    let is_softdog = watchdog_fact("identity").as_deref() == Some(sbd::SOFTDOG);
    let text = unit(&paths, slot, if is_softdog { Some("softdog") } else { module })
        .filter(|_| is_installed("sbd"))
        .ok_or_else(|| refused(&sentence!("sbd is not installed, or the name of a disk or slot is invalid")))?;
    for path in &paths {
        run("sbd", &["-d", path, "allocate", slot]).await?;
    }
    let previous = atomic_files::read(Path::new(UNIT))?;
    atomic_files::write_atomic(Path::new(UNIT), text.as_bytes(), 0o644)?;
    run_systemctl(&["daemon-reload"]).await?;
    if run_systemctl(&["start", "sbd"]).await.is_err() {
        // The package has enabled the unit, and corosync must not depend on a daemon that fails.
        if previous.is_none() {
            atomic_files::remove(Path::new(UNIT))?;
            run_systemctl(&["daemon-reload"]).await?;
        }
        return Err(refused(&sentence!("sbd did not start; see: journalctl -u sbd")));
    }
    // Debian's package enables the unit for Pacemaker's remote nodes, which fails and keeps dlm from starting.
    systemctl::run_at(&path_of(systemctl::NAME)?, &["disable", "sbd_remote"], WAIT).await?;
    run_systemctl(&["enable", "sbd"]).await?;
    Ok(sentence!("sbd is running with the slot {slot}", slot))
}

/// Ends the daemon that ricci has set up. Otherwise a node that has left its cluster resets when it loses the disks.
pub(crate) async fn remove() -> Result<(), ApiError> {
    if atomic_files::read(Path::new(UNIT))?.is_some_and(|text| text.starts_with(UNIT_HEAD.as_bytes())) {
        run_systemctl(&["disable", "--now", "sbd"]).await?;
        atomic_files::remove(Path::new(UNIT))?;
        run_systemctl(&["daemon-reload"]).await?;
    }
    Ok(())
}

/// `None` if a word is not safe in a unit file.
fn unit(paths: &[String], slot: &str, module: Option<&str>) -> Option<String> {
    let is_plain = |word: &str| {
        let allowed = |c: char| c.is_ascii_alphanumeric() || "/_-.:+=@#".contains(c);
        !word.is_empty() && !word.starts_with('-') && word.chars().all(allowed)
    };
    if paths.is_empty() || !paths.iter().map(String::as_str).chain([slot]).chain(module).all(is_plain) {
        return None;
    }
    let disks = paths.join(" -d ");
    let load = module.map(|module| format!("ExecStartPre=-/sbin/modprobe {module}\n")).unwrap_or_default();
    Some(format!(
        "{UNIT_HEAD} /etc/default/sbd and /etc/sysconfig/sbd are not read.
[Unit]
Description=Fencing through shared disks (sbd)
Documentation=man:sbd(8)
AssertVirtualization=!container
Wants=network-online.target
After=network-online.target systemd-modules-load.service
After=iscsi.service iscsid.service open-iscsi.service multipathd.service blk-availability.service
# The node is a member only while it can be fenced.
Before=corosync.service

[Service]
Type=forking
PIDFile=/run/sbd.pid
Environment=SBD_PACEMAKER=no SBD_SYNC_RESOURCE_STARTUP=no SBD_STARTMODE=always SBD_TIMEOUT_ACTION=noflush,reboot
{load}ExecStart=/usr/sbin/sbd -d {disks} -n {slot} -w {WATCHDOG} -p /run/sbd.pid watch
# sbd waits 120 s for its disks.
TimeoutStartSec=150s
Restart=on-abort
OOMScoreAdjust=-1000

[Install]
RequiredBy=corosync.service
"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_names_every_disk_and_refuses_words_that_systemd_would_interpret() {
        let paths = ["/dev/a", "/dev/b"].map(str::to_owned);
        let text = unit(&paths, "node1", Some("softdog")).unwrap();
        assert!(text.contains("modprobe softdog\nExecStart=/usr/sbin/sbd -d /dev/a -d /dev/b -n node1 -w"), "{text}");
        for slot in ["", "-W", "a b", "a\nb", "%H", "$X"] {
            assert_eq!(unit(&paths, slot, None), None, "{slot}");
        }
    }
}
