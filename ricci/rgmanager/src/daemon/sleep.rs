//! Keeps a member from suspending or hibernating. Its watchdog would sleep too, and it would wake up with services that
//! another node runs by then.
//!
//! An inhibitor lock would end with each reload of the daemon, and root can override it. systemd-logind and
//! systemd-sleep read this file before each attempt, and a drop-in of sleep.target tests for it. A boot deletes it.

use std::path::Path;

use machine::atomic_files;

const FOLDER: &str = "run/systemd/sleep.conf.d";
/// The file with the last name wins.
const FILE: &str = "zz-rgmanager.conf";
const SETTINGS: &str =
    "# Written by rgmanager: a member of a cluster must not sleep. To leave it: systemctl stop rgmanager
[Sleep]
AllowSuspend=no
AllowHibernation=no
AllowHybridSleep=no
AllowSuspendThenHibernate=no
";

pub(super) fn forbid(root: &Path) {
    let folder = root.join(FOLDER);
    let written = atomic_files::create_folder(&folder, 0o755)
        .and_then(|()| atomic_files::write_atomic(&folder.join(FILE), SETTINGS.as_bytes(), 0o644));
    if let Err(error) = written {
        tracing::warn!("cannot keep this node from sleeping: {}", model::chain(&error));
    }
}

/// Only after the node has left the cluster, and runs nothing.
pub(super) fn allow(root: &Path) {
    if let Err(error) = atomic_files::remove(&root.join(FOLDER).join(FILE)) {
        tracing::warn!("{}", model::chain(&error));
    }
}
