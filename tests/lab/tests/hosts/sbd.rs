//! A node whose `sbd` has stopped. The daemon and its agent are stand-ins, because the real daemon would reset the
//! machine of the lab. Like `fence_sbd`, the agent reports success whether or not a daemon reads the message.

use anyhow::Result;
use lab::Nic;
use lab::cluster::{Cluster, ClusterOptions, Fencing, RELOAD, SERVICE_ADDRESS};
use lab::{LabOptions, wait_for};

use crate::advice::{SOON, sh, shows};

const AGENT: &str = "#!/bin/sh\n[ $# = 0 ] && ! grep -q metadata && exit\nexec /usr/sbin/fence_sbd.real -o metadata\n";
const DAEMON: &str = "[Unit]\nBefore=rgmanager.service\n[Service]\n\
    ExecStartPre=cp /bin/sleep /usr/local/bin/sbd\n\
    ExecStart=bash -c 'exec -a \"sbd: inquisitor\" /usr/local/bin/sbd infinity 3>/dev/watchdog-stand-in'\n\
    [Install]\nWantedBy=multi-user.target\n";
const STOPPED: &str = "sbd is not running on node2";

fn cluster_with_sbd() -> Result<Cluster> {
    // Without that file rgmanager resets its node with reboot(2), which ends the host.
    let daemon_arguments = "--sysrq /run/absent".to_owned();
    let options = ClusterOptions { fencing: Fencing::Absent, daemon_arguments, ..ClusterOptions::web(2) };
    let machines = |hosts| {
        LabOptions::hosts(hosts).file("/etc/systemd/system/stand-in.service", DAEMON, 0o644).enable("stand-in.service")
    };
    let cluster = Cluster::boot_named(options, machines)?;
    cluster.formed()?;
    for host in [1, 2] {
        sh(
            &cluster,
            host,
            &format!("cd /usr/sbin && cp -p fence_sbd fence_sbd.real && printf %s '{AGENT}' >fence_sbd"),
        );
    }
    sh(&cluster, 1, "ccs --addfencedev disk agent=fence_sbd devices=/dev/disk/by-id/stand-in");
    for node in ["node1", "node2"] {
        sh(&cluster, 1, &format!("ccs --addmethod sbd {node} && ccs --addfenceinst disk {node} sbd plug={node}"));
    }
    Ok(cluster)
}

#[test]
fn sbd_fences_a_node_only_while_its_daemon_runs() -> Result<()> {
    let cluster = &cluster_with_sbd()?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    let stop_daemon = || {
        shows(cluster, 1, "clusvcadm -r web -m node2", "running on node2");
        sh(cluster, 2, "systemctl stop stand-in");
        shows(cluster, 1, "clustat --problems", STOPPED);
    };

    stop_daemon();
    sh(cluster, 2, "systemctl start stand-in");
    shows(cluster, 1, "echo =$(clustat --problems | grep -c 'sbd is not\\|does not rely')=", "=0=");
    cluster.lab.power_off(2)?;
    watch.wait_holder(1, SOON)?;
    cluster.lab.power_on(2)?;
    cluster.formed()?;

    stop_daemon();
    sh(cluster, 1, RELOAD);
    cluster.formed()?;
    // Both nodes keep quorum.
    cluster.lab.partition(&[&[1], &[2]], &[Nic::Ring0])?;
    let is_refused = || cluster.clustat(1).contains("does not rely on fence method sbd");
    let has_address = || sh(cluster, 1, "ip -o address").contains(SERVICE_ADDRESS);
    let has_failed = || sh(cluster, 1, "clustat --problems || true").contains("node2 cannot be fenced");
    wait_for("the result of fencing", SOON, || (has_address() || (is_refused() && has_failed())).then_some(()))?;
    watch.finish()?;
    Ok(())
}

#[test]
fn cut_off_node_resets_although_its_daemon_was_stopped() -> Result<()> {
    let (disk, _held) = lab::loop_folder::loop_device(8)?;
    let numbers = std::fs::read_to_string(format!("/sys/class/block/{}/dev", disk.trim_start_matches("/dev/")))?;
    let cluster = &cluster_with_sbd()?;
    let sbd = "/usr/sbin/sbd -d /dev/stand-in";
    // node1 writes a real message, and node2 loses the race.
    let writer = AGENT.replace("&& exit", &format!("&& exec {sbd} message node2 reset"));
    for (host, agent) in [(1, writer.as_str()), (2, "#!/bin/sh\nexit 1\n")] {
        sh(cluster, host, &format!("mknod /dev/stand-in b {}", numbers.trim().replace(':', " ")));
        sh(cluster, host, &format!("printf %s '{agent}' >/usr/sbin/fence_sbd"));
    }
    sh(cluster, 1, &format!("{sbd} -1 5 -4 10 create && {sbd} allocate node2"));
    sh(cluster, 1, "ccs --setfencedev disk devices=/dev/stand-in && ccs --setfencedaemon post_fail_delay=5");
    shows(cluster, 1, "clusvcadm -r web -m node2", "running on node2");
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);

    cluster.lab.partition(&[&[1], &[2]], &[Nic::Ring0])?;
    sh(cluster, 2, "systemctl stop stand-in");
    watch.wait_holder(1, SOON)?;
    watch.finish()?;
    Ok(())
}
