//! Starts corosync-qdevice while cluster.conf contains a quorum device: otherwise the device does not vote, and a
//! cluster of two nodes stops all services at the next failure. ricci starts it with the cluster; this module follows
//! later configuration changes.
//!
//! Called by the driver at its start, and after corosync has read a configuration. Does nothing without systemd.

use std::time::Duration;

use machine::systemd::{self, systemctl};
use model::conf::cluster::corosync::{RenderOptions, render_corosync_conf};
use model::conf::types::Conf;
use node::corosync::query;

const UNIT: &str = "corosync-qdevice.service";
const WAIT: Duration = Duration::from_secs(90);
const ASK_WAIT: Duration = Duration::from_secs(2);

/// Starts the daemon and enables it at boot, or stops it.
pub(crate) async fn follow(wanted: bool) {
    if !systemd::is_running() || wanted == systemctl::succeeds(&["is-active", "--quiet", UNIT], WAIT).await {
        return;
    }
    if !wanted {
        return stop().await;
    }
    if !systemctl::succeeds(&["start", UNIT], WAIT).await {
        tracing::error!(
            "corosync-qdevice does not start, so the quorum device gives no vote. Install the package corosync-qdevice if it is \
             missing, then run: systemctl start corosync-qdevice"
        );
    } else if systemctl::succeeds(&["is-enabled", "--quiet", "corosync.service"], WAIT).await {
        systemctl::succeeds(&["enable", UNIT], WAIT).await;
    }
}

async fn stop() {
    systemctl::succeeds(&["disable", "--now", UNIT], WAIT).await;
    systemctl::succeeds(&["reset-failed", UNIT], WAIT).await;
}

/// Whether the running daemon is outdated by the new configuration: it reads its host and its timeouts only once.
pub(crate) fn is_outdated(old: &Conf, new: &Conf) -> bool {
    let section = |conf: &Conf| {
        let text = render_corosync_conf(conf, &RenderOptions::default());
        let (_, rest) = text.split_once("    device {\n")?;
        // The votes and the heuristics are read again at a reload.
        let lines = rest.lines().take_while(|line| !line.ends_with("heuristics {") && *line != "    }");
        Some(lines.filter(|line| !line.trim().starts_with("votes:")).collect::<String>())
    };
    old.qdevice.is_some() && section(old) != section(new)
}

/// Ends an outdated daemon; `follow` starts the new one. The vote is missing in between, so this returns `false`
/// and does nothing while quorum depends on it.
pub(crate) async fn replace(wanted: bool) -> bool {
    if !systemd::is_running() {
        return true;
    }
    if !wanted {
        // It is not active: it exits with an error when corosync drops the device, and systemd tries to restart it.
        stop().await;
        return true;
    }
    let has_quorum_without = query::votes(ASK_WAIT).await.is_ok_and(|votes| {
        votes.nodes.iter().filter(|node| node.is_member).map(|node| node.votes).sum::<u32>() >= votes.quorum
    });
    if has_quorum_without {
        systemctl::succeeds(&["stop", UNIT], WAIT).await;
    } else {
        tracing::warn!("corosync-qdevice keeps its old settings until the nodes have quorum without its vote");
    }
    has_quorum_without
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemon_is_outdated_by_settings_that_it_reads_only_once() {
        let conf = |inside: &str| {
            let nodes = "<clusternode name='a' nodeid='1'/><clusternode name='b' nodeid='2'/>";
            let text =
                format!("<cluster name='c' config_version='1'>{inside}<clusternodes>{nodes}</clusternodes></cluster>");
            model::conf::load_view(&text).unwrap()
        };
        let old = conf("<qdevice host='w'/>");
        for (new, expected) in [
            ("<qdevice host='w'/><logging debug='on'/>", false),
            ("<qdevice host='w'><heuristic name='h' program='/bin/true'/></qdevice>", false),
            ("<qdevice host='other'/>", true),
            ("<qdevice host='w' timeout='4000'/>", true),
            ("<qdevice host='w' tls='required'/>", true),
            ("", true),
        ] {
            assert_eq!(is_outdated(&old, &conf(new)), expected, "{new}");
        }
        assert!(!is_outdated(&conf(""), &old));
    }
}
