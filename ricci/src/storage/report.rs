//! The storage report of this node: disks, volume groups, iSCSI sessions, DRBD, SBD, and what is not installed.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use machine::atomic_files::{self, off_loop};
use management::setup::storage::{NodeStorage, Session};
use node::corosync::query;
use node::lock_managers;

use super::facts::{disks, groups, hostname};
use super::{INITIATOR, drbd, end_of, is_installed, multipath, run, sbd};
use crate::http::problem::ApiError;

/// Programs that storage needs.
const PROGRAMS: [&str; 11] = [
    "drbdadm",
    "iscsiadm",
    "lvm",
    "mkfs.ext4",
    "mkfs.xfs",
    "mkfs.gfs2",
    "dlm_controld",
    "lvmlockd",
    "multipathd",
    "sbd",
    "fence_sbd",
];
/// Kernel modules that not every kernel has. gfs2 depends on dlm.
const MODULES: [&str; 3] = ["drbd", "gfs2", "softdog"];
/// On a busy node, the programs of this report delay corosync.
const COROSYNC_WAIT: Duration = Duration::from_secs(30);

/// Everything that a node reports.
pub(super) async fn read() -> Result<NodeStorage, ApiError> {
    let files = off_loop(|| {
        let text = |path: &str| {
            atomic_files::read(Path::new(path)).ok().flatten().map(|it| String::from_utf8_lossy(&it).into_owned())
        };
        let initiator = text(INITIATOR).and_then(|text| initiator(&text));
        (initiator, text("/etc/fstab").map(|text| mount_points(&text)).unwrap_or_default())
    });
    let (disks, groups, sessions, (initiator, fstab)) = tokio::join!(disks(), groups(), sessions(), files);
    let (drbd, addresses, missing_modules) = tokio::join!(drbd::read(), addresses(), missing_modules());
    let groups = groups?;
    let disks = disks?;
    Ok(NodeStorage {
        initiator,
        sessions: sessions?,
        sbd: Some(sbd::read(&disks).await),
        disks: disks.into_iter().map(|found| found.disk).collect(),
        groups: groups.usable,
        fstab,
        missing: PROGRAMS.into_iter().filter(|program| !is_installed(program)).map(str::to_owned).collect(),
        missing_modules,
        hostname: hostname(),
        addresses,
        clustered_groups: groups.clustered,
        locks: off_loop(lock_managers::read).await,
        drbd_problem: drbd.as_ref().err().cloned(),
        drbd: drbd.unwrap_or_default(),
        platform: machine::packages::distribution::platform(),
        multipath_running: Some(multipath::is_running().await),
        unlisted_groups: groups.unlisted,
        unused_folders: BTreeMap::new(),
        lacks_copies: false,
    })
}

/// The addresses from which corosync sends to another node.
async fn addresses() -> Vec<String> {
    let other = query::link_status(COROSYNC_WAIT).await.into_iter().flatten().find(|node| !node.is_local);
    other.into_iter().flat_map(|node| node.links).map(|link| link.from_address).collect()
}

async fn missing_modules() -> Vec<String> {
    let mut missing = Vec::new();
    for module in MODULES.into_iter().filter(|module| !Path::new("/sys/module").join(module).exists()) {
        if end_of("modprobe", &["--dry-run", module]).await.is_ok_and(|ended| !ended.is_success()) {
            missing.push(module.to_owned());
        }
    }
    missing
}

/// `InitiatorName=iqn…`; packages write `GenerateName=yes` if no name has been generated yet.
pub(super) fn initiator(text: &str) -> Option<String> {
    text.lines().find_map(|line| line.trim().strip_prefix("InitiatorName=")).map(|name| name.trim().to_owned())
}

pub(super) fn mount_points(fstab: &str) -> Vec<String> {
    let lines = fstab.lines().map(str::trim).filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split_whitespace().nth(1))
        .filter(|at| at.starts_with('/'))
        .map(str::to_owned)
        .collect()
}

pub(super) async fn sessions() -> Result<Vec<Session>, ApiError> {
    // Without a session it fails with code 21.
    let ended = run("iscsiadm", &["-m", "session"]).await;
    Ok(ended.map(|ended| read_sessions(&ended.stdout)).unwrap_or_default())
}

/// `tcp: [1] 10.0.0.3:3260,1 iqn.2026-01.org:disk (non-flash)`
pub(super) fn read_sessions(text: &str) -> Vec<Session> {
    let session = |line: &str| {
        let mut words = line.split_whitespace().skip(2);
        let portal = words.next()?;
        let target = words.next()?;
        Some(Session { portal: portal.split(',').next()?.to_owned(), target: target.to_owned() })
    };
    text.lines().filter_map(session).collect()
}
