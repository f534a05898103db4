//! Starts corosync-qdevice while cluster.conf contains a quorum device: otherwise the device does not vote, and a
//! cluster of two nodes stops all services at the next failure. ricci starts it with the cluster; this module follows
//! later configuration changes.
//!
//! Called by the driver at its start, and after corosync has read a configuration. Does nothing without systemd.

use std::path::Path;
use std::time::Duration;

use node::process::Run;

const UNIT: &str = "corosync-qdevice.service";
const WAIT: Duration = Duration::from_secs(90);

/// Starts the daemon and enables it at boot, or stops it.
pub(super) async fn follow(wanted: bool) {
    if !super::systemd::is_running() || wanted == systemctl(&["is-active", "--quiet", UNIT]).await {
        return;
    }
    if !wanted {
        systemctl(&["disable", "--now", UNIT]).await;
        return;
    }
    if !systemctl(&["start", UNIT]).await {
        tracing::error!(
            "corosync-qdevice does not start, so the quorum device gives no vote. Install the package corosync-qdevice if it is \
             missing, then run: systemctl start corosync-qdevice"
        );
    } else if systemctl(&["is-enabled", "--quiet", "corosync.service"]).await {
        systemctl(&["enable", UNIT]).await;
    }
}

async fn systemctl(arguments: &[&str]) -> bool {
    let run = Run { program: Path::new("systemctl"), arguments, environment: &[], stdin: b"", wait: WAIT };
    run.end().await.is_ok_and(|ended| ended.code == Some(0))
}
